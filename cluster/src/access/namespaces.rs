//! Namespaces, and the lessons that some of them belong to.
//!
//! Not here: who may change what in them ([`crate::access::permissions`]), what their functions take (`quota`).

use std::{collections::BTreeMap, sync::Arc};

use api::{Egress, FunctionSpec, Quota, Timestamp, ids::DEFAULT_NAMESPACE};
use serde::{Deserialize, Serialize};

use crate::{
    access::shares::Shares,
    state::{Function, State},
};

/// Maximum number of namespaces: a school's classes, with one for each pupil.
pub const MAX_NAMESPACES: usize = 512;

/// Maximum number of lessons.
pub const MAX_LESSONS: usize = 32;

/// Maximum number of pupils in one lesson: whoever knows its code can join it.
pub const MAX_PUPILS: usize = 100;

/// A namespace.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Namespace {
    /// When it was created.
    pub created: Timestamp,
    /// Labels, as OpenFaaS clients send them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations, as OpenFaaS clients send them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Limits on what its functions take together.
    #[serde(default)]
    pub quota: Quota,
    /// The shares that an admin has set; the others have their defaults.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shares: Shares,
    /// What functions without the annotation [`api::namespaces::ANNOTATION`] reach.
    pub egress: Egress,
    /// The most that this annotation can open.
    pub egress_allowed: Egress,
    /// Its owner, if it belongs to a lesson.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pupil: Option<Pupil>,
}

impl Default for Namespace {
    /// Without limits; its functions reach the Internet, and nothing in the local network.
    fn default() -> Self {
        Self {
            created: Timestamp::default(),
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
            quota: Quota::default(),
            shares: Shares::new(),
            egress: Egress::INTERNET,
            egress_allowed: Egress::INTERNET,
            pupil: None,
        }
    }
}

impl Namespace {
    /// The most that one of its functions can reach.
    pub(crate) fn most_egress(&self) -> Egress {
        self.egress.either(&self.egress_allowed)
    }
}

/// The owner of a namespace in a lesson; signs in as the user with the name of the namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pupil {
    /// The code of the lesson.
    pub lesson: String,
    /// The name, as typed.
    pub name: String,
    /// A colour, from 0 to 11.
    pub colour: u8,
}

/// A lesson: whoever knows its code can join it, and has a namespace of their own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lesson {
    /// Its title.
    pub title: String,
    /// When it began.
    pub began: Timestamp,
    /// The user who began it.
    pub by: String,
    /// The quota of each pupil's namespace.
    #[serde(default)]
    pub quota: Quota,
    /// Whether it is paused: its pupils change nothing, and their functions have no replicas.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_paused: bool,
}

impl State {
    /// The namespace `name`.
    pub fn namespace(&self, name: &str) -> Option<Arc<Namespace>> {
        let stored = self.namespaces.get(name).cloned();
        stored.or_else(|| (name == DEFAULT_NAMESPACE).then(default_namespace))
    }

    /// All namespaces, by name.
    pub fn namespaces(&self) -> BTreeMap<String, Arc<Namespace>> {
        let mut all = self.namespaces.clone();
        all.entry(DEFAULT_NAMESPACE.to_owned())
            .or_insert_with(default_namespace);
        all
    }

    /// All lessons, by code.
    pub fn lessons(&self) -> &BTreeMap<String, Arc<Lesson>> {
        &self.lessons
    }

    /// The namespaces of the lesson `code`, with their owners.
    pub fn pupils<'a>(&'a self, code: &'a str) -> impl Iterator<Item = (&'a str, &'a Pupil)> {
        let owned = self.namespaces.iter();
        let owned = owned.filter_map(|(name, namespace)| Some((name.as_str(), namespace.pupil.as_ref()?)));
        owned.filter(move |(_, pupil)| pupil.lesson == code)
    }

    /// The lesson that the namespace `name` belongs to, while it is paused.
    pub fn paused_lesson(&self, name: &str) -> Option<&Lesson> {
        let pupil = self.namespaces.get(name)?.pupil.as_ref()?;
        let lesson = self.lessons.get(&pupil.lesson)?;
        lesson.is_paused.then_some(lesson)
    }

    /// How many replicas `function` has while nothing is in their way: none while its lesson is paused.
    pub fn wanted(&self, function: &Function) -> u32 {
        match self.paused_lesson(function.spec.name.namespace()) {
            Some(_) => 0,
            None => function.wanted,
        }
    }

    /// Why no call starts a replica of `function`, whatever room the nodes have; `None` where one does.
    pub(crate) fn held_back(&self, function: &Function) -> Option<String> {
        if let Some(lesson) = self.paused_lesson(function.spec.name.namespace()) {
            return Some(format!("the lesson {} is paused", lesson.title));
        }
        let sleeps = function.wanted == 0;
        sleeps
            .then(|| self.exceeded(&function.spec, function.replicas_when_woken()))
            .flatten()
    }

    /// What replicas of `function` reach that run this version of it, besides the gateway; `None` is everything.
    pub(crate) fn egress_of(&self, function: &Function, version: u64) -> Option<Egress> {
        match function.older_egress.get(&version) {
            Some(egress) => (!egress.is_all()).then(|| egress.clone()),
            None => self.egress(function.spec_of(version)?),
        }
    }

    /// The same for new replicas with `spec`.
    pub fn egress(&self, spec: &FunctionSpec) -> Option<Egress> {
        let namespace = self.namespaces.get(spec.name.namespace())?;
        let egress = match spec.egress() {
            Some(asked) => asked.both(&namespace.most_egress()),
            None => namespace.egress.clone(),
        };
        (!egress.is_all()).then_some(egress)
    }
}

/// The one that every bramble has. Its functions reach everything until an admin changes that: they always have.
fn default_namespace() -> Arc<Namespace> {
    Arc::new(Namespace {
        egress: Egress::ALL,
        egress_allowed: Egress::ALL,
        ..Namespace::default()
    })
}

pub(crate) mod apply;
#[cfg(test)]
mod tests;
