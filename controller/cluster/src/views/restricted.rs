//! The lists of functions, nodes, events and classes, where each entry records who may see it. A list is built once and then
//! filtered for each user.

use std::collections::BTreeMap;

use api::{FunctionName, ToMessage, functions::openfaas::FunctionStatus, message, problems::ProblemKind, v1};

use super::{causes, event, function_summaries_where};
use crate::{
    access::visibility::{Audience, is_about_shared_problem, is_private_namespace},
    leader::memory::LeaderMemory,
    lessons,
    state::{
        State,
        activity::{Event, Kind, kind_of_note},
        command::Actor,
    },
};

/// A list entry with a different version for each audience. A user gets the first version whose audience includes them,
/// or nothing if there is no such version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restricted<T>(Vec<(Audience, T)>);

impl<T: PartialEq> Restricted<T> {
    /// Shows `whole` to the owners of `function`, and `without_causes` to the others who may view the function.
    fn of_function(state: &State, function: &FunctionName, whole: T, without_causes: T) -> Self {
        let owners = Audience::Owners(function.namespace().to_owned());
        let for_owners = (whole != without_causes).then_some((owners, whole));
        let for_viewers = (Audience::of_details(state, function), without_causes);
        Self(for_owners.into_iter().chain([for_viewers]).collect())
    }
}

impl<T> Restricted<T> {
    /// Returns the version that `user` may see.
    pub fn seen_by(&self, state: &State, user: &str) -> Option<&T> {
        let mut versions = self.0.iter();
        versions.find_map(|(audience, value)| audience.includes(state, user).then_some(value))
    }

    /// Applies `convert` to each audience's version of the entry.
    pub fn map<U>(self, convert: impl Fn(T) -> U) -> Restricted<U> {
        let versions = self.0.into_iter();
        Restricted(
            versions
                .map(|(audience, value)| (audience, convert(value)))
                .collect(),
        )
    }
}

/// Returns the entries of `list` that `user` may see.
pub fn seen_by<T: Clone>(list: &[Restricted<T>], state: &State, user: &str) -> Vec<T> {
    let visible = list.iter().filter_map(|entry| entry.seen_by(state, user));
    visible.cloned().collect()
}

/// Lists the functions that match `wanted`. A user who may only call a function gets no more than its name.
pub fn functions(
    state: &State,
    memory: &LeaderMemory,
    wanted: impl Fn(&FunctionName) -> bool,
) -> Vec<Restricted<v1::FunctionSummary>> {
    let restrict = |(name, summary): (&FunctionName, v1::FunctionSummary)| {
        let outline = Audience::of_name(state, name).map(|audience| (audience, outline(&summary)));
        let without_causes = causes::summary(summary.clone());
        let mut versions = Restricted::of_function(state, name, summary, without_causes);
        versions.0.extend(outline);
        versions
    };
    let summaries = function_summaries_where(state, memory, wanted);
    summaries.into_iter().map(restrict).collect()
}

/// Reduces a summary to the details needed to call the function. The result reveals nothing about the function's code
/// or behaviour.
fn outline(summary: &v1::FunctionSummary) -> v1::FunctionSummary {
    let sentence = message!(
        "privacy.outline",
        "This function is private. You can call it, but only its owner and the teacher can open it."
    );
    v1::FunctionSummary {
        function: FunctionStatus {
            name: summary.function.name.clone(),
            namespace: summary.function.namespace.clone(),
            ..FunctionStatus::default()
        },
        status: v1::FunctionPhase::ScaledToZero,
        falls_back: false,
        sentence,
        ready: 0,
        nodes: Vec::new(),
        placements: Vec::new(),
        rate: 0.0,
        error: None,
        pupil: summary.pupil.clone(),
        private: true,
        uses_map: None,
    }
}

/// Lists the nodes. Limited users get them without the parts that name functions or images.
pub fn nodes(state: &State, memory: &LeaderMemory) -> Vec<Restricted<v1::Node>> {
    let restrict = |whole: v1::Node| {
        let mut node = whole.clone();
        if let Some(light) = &mut node.light {
            light.replicas.clear();
        }
        for damage in node
            .problems
            .extract_if(.., |warning| warning.is(ProblemKind::ImageDamaged))
        {
            node.warnings.retain(|text| *text != damage.message());
        }
        Restricted(vec![(Audience::Unlimited, whole), (Audience::Everyone, node)])
    };
    super::nodes(state, memory).into_iter().map(restrict).collect()
}

/// Lists the events, newest first.
pub fn events(state: &State) -> Vec<Restricted<v1::Event>> {
    let has_private_class = state.lessons().values().any(|lesson| lesson.is_private);
    let restrict = |stored: &Event| {
        let shown = event(state, stored);
        let audience = match &stored.function {
            Some(name) => return Restricted::of_function(state, name, shown.clone(), causes::event(shown)),
            None if stored.kind == Kind::Problem
                && stored.node.is_none()
                && !is_about_shared_problem(&stored.text) =>
            {
                Audience::Admins
            }
            // Actions by a pupil in a private class, such as changing a secret.
            None if is_private_namespace(state, &shown.actor) => Audience::Owners(shown.actor.clone()),
            None if has_private_class && may_name_pupil(stored) => Audience::Staff,
            // These concern only the Pis, and never name a function, an image or an app.
            None if matches!(
                kind_of_note(&stored.text),
                Kind::Node | Kind::Problem | Kind::Update
            ) =>
            {
                Audience::Everyone
            }
            None => Audience::Unlimited,
        };
        // Whoever changed a secret may see that.
        let own = match &stored.actor {
            Actor::User(user) if matches!(stored.kind, Kind::Secret | Kind::SecretRemoved) => {
                Some((Audience::User(user.clone()), shown.clone()))
            }
            _ => None,
        };
        Restricted([(audience, shown)].into_iter().chain(own).collect())
    };
    state.activity().rev().map(restrict).collect()
}

/// Whether `event` might name a pupil. This errs on the side of privacy, because a pupil may have left their class.
fn may_name_pupil(event: &Event) -> bool {
    let is_impersonal = kind_of_note(&event.text) != Kind::Other;
    !event.names.is_empty() || (event.node.is_none() && !is_impersonal)
}

/// Lists the classes without their join codes, so that a user who may view a class cannot join it as a pupil. Pupils
/// see only their own class.
pub fn classes(state: &State) -> Vec<Restricted<v1::Lesson>> {
    let restrict = |mut class: v1::Lesson| {
        let code = std::mem::take(&mut class.code);
        let mut for_others = class.clone();
        if state.lessons().get(&code).is_some_and(|lesson| lesson.is_private) {
            for_others.pupils = BTreeMap::new();
        }
        Restricted(vec![
            (Audience::Class(code), class.clone()),
            (Audience::Staff, class),
            (Audience::Unlimited, for_others),
        ])
    };
    lessons::view::all(state).into_iter().map(restrict).collect()
}
