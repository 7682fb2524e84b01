//! What a backup holds of the state, and what restoring one does.
//!
//! A backup holds what people made: functions, secrets, users, lessons, settings. It holds nothing of the machines: nodes,
//! replicas and authorities stay with the bramble that it was made of, and so do sessions, tokens and the projector's link. So does
//! *HTTPS only*, which would shut out whoever restores the backup.
//!
//! Restoring adds what is missing, and leaves alone what is there: it loses nothing, and may be done again.
//!
//! Not here: the file, the values of secrets, and queued calls (`controller::backup`).

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use api::{
    FunctionName, FunctionSpec, Revision, Timestamp, gateway::GatewaySettings, images::ImageSource,
    light::LightSettings,
};
use serde::{Deserialize, Serialize};

use crate::{
    access::namespaces::{Lesson, Namespace},
    functions::{
        secrets::{Sealed, SecretName},
        source::SourceVersion,
    },
    kv::Value,
    settings::https::SealedChain,
    state::{State, User},
};

/// One thing that a backup holds, as the state has it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Item {
    /// How gateways work.
    Gateway(GatewaySettings),
    /// How lights shine.
    Lights(LightSettings),
    /// After how many seconds functions sleep whose labels do not say so.
    Sleep(u32),
    /// Backups to USB sticks.
    Sticks(StickBackups),
    /// The name that the portal shows.
    PortalName(String),
    /// The time zone.
    TimeZone(String),
    /// The certificate for HTTPS that a user gave.
    Certificate(SealedChain),
    /// A namespace.
    Namespace {
        /// Its name.
        name: String,
        /// The namespace.
        namespace: Arc<Namespace>,
    },
    /// A lesson.
    Lesson {
        /// Its code.
        code: String,
        /// The lesson.
        lesson: Arc<Lesson>,
    },
    /// A user.
    User {
        /// The name.
        name: String,
        /// The user.
        user: User,
    },
    /// A secret.
    Secret {
        /// Namespace and name.
        name: SecretName,
        /// The value, sealed with the bramble's key.
        value: Sealed,
    },
    /// A function.
    Function(Box<KeptFunction>),
}

/// A function, with all that belongs to it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeptFunction {
    /// Its spec.
    pub spec: Arc<FunctionSpec>,
    /// How many replicas it has.
    pub wanted: u32,
    /// Its source code, if it has that in place of an image of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Arc<SourceVersion>>,
    /// Earlier versions of the source code, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_sources: Vec<Arc<SourceVersion>>,
    /// What it keeps in the key-value store.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub keys: BTreeMap<String, Value>,
}

/// Backups to USB sticks, while they are switched on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StickBackups {
    /// The salt with which the passphrase was made a key, in hexadecimal.
    pub salt: String,
    /// That key, sealed with the bramble's. The passphrase itself is not kept.
    pub key: Sealed,
    /// The last one that was saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<SavedBackup>,
}

/// A backup on a USB stick.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedBackup {
    /// When it was saved.
    pub at: Timestamp,
    /// Name of the node with the stick.
    pub node: String,
}

/// What items are called when they are counted: one, and several.
const KINDS: [(&str, &str); 6] = [
    ("function", "functions"),
    ("secret", "secrets"),
    ("user", "users"),
    ("namespace", "namespaces"),
    ("lesson", "lessons"),
    ("setting", "settings"),
];

impl Item {
    /// Its place in [`KINDS`].
    fn kind(&self) -> usize {
        match self {
            Self::Function(_) => 0,
            Self::Secret { .. } => 1,
            Self::User { .. } => 2,
            Self::Namespace { .. } => 3,
            Self::Lesson { .. } => 4,
            Self::Gateway(_)
            | Self::Lights(_)
            | Self::Sleep(_)
            | Self::Sticks(_)
            | Self::PortalName(_)
            | Self::TimeZone(_)
            | Self::Certificate(_) => 5,
        }
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gateway(_) => f.write_str("the settings of the gateways"),
            Self::Lights(_) => f.write_str("the settings of the lights"),
            Self::Sleep(_) => f.write_str("the setting for sleep"),
            Self::Sticks(_) => f.write_str("the setting for backups to USB sticks"),
            Self::PortalName(_) => f.write_str("the name of the portal"),
            Self::TimeZone(_) => f.write_str("the time zone"),
            Self::Certificate(_) => f.write_str("the certificate for HTTPS"),
            Self::Namespace { name, .. } => write!(f, "the namespace {name}"),
            Self::Lesson { lesson, .. } => write!(f, "the lesson {}", lesson.title),
            Self::User { name, .. } => write!(f, "the user {name}"),
            Self::Secret { name, .. } => write!(f, "the secret {name}"),
            Self::Function(function) => write!(f, "the function {}", function.spec.name),
        }
    }
}

/// Everything in `state` that belongs in a backup, in the order in which it is restored.
pub fn items(state: &State) -> Vec<Item> {
    let gateway = (!state.gateway.is_usual()).then(|| Item::Gateway(state.gateway.clone()));
    let lights = (state.lights != LightSettings::default()).then_some(Item::Lights(state.lights));
    let sticks = state
        .sticks
        .clone()
        .map(|sticks| Item::Sticks(StickBackups { last: None, ..sticks }));
    let settings = gateway
        .into_iter()
        .chain(lights)
        .chain(state.sleep_after_s.map(Item::Sleep))
        .chain(sticks)
        .chain(state.portal_name.clone().map(Item::PortalName))
        .chain(state.time_zone.clone().map(Item::TimeZone))
        .chain(state.https.given.clone().map(Item::Certificate));
    let namespaces = state.namespaces.iter().map(|(name, namespace)| Item::Namespace {
        name: name.clone(),
        namespace: Arc::clone(namespace),
    });
    let lessons = state.lessons.iter().map(|(code, lesson)| Item::Lesson {
        code: code.clone(),
        lesson: Arc::clone(lesson),
    });
    let users = state.users.iter().map(|(name, user)| Item::User {
        name: name.clone(),
        user: user.clone(),
    });
    let secrets = state.secrets.iter().map(|(name, secret)| Item::Secret {
        name: name.clone(),
        value: secret.value.clone(),
    });
    let functions = state.functions.iter().map(|(name, function)| {
        Item::Function(Box::new(KeptFunction {
            spec: Arc::clone(&function.spec),
            // The load may be another one by then.
            wanted: match function.scaled_by_load {
                true => function.replicas_when_woken(),
                false => function.wanted,
            },
            source: function.source.clone(),
            earlier_sources: function.earlier_sources.clone(),
            keys: state
                .keys(name)
                .map(|keys| keys.values.clone())
                .unwrap_or_default(),
        }))
    });
    let made = namespaces.chain(lessons).chain(users).chain(secrets);
    settings.chain(made).chain(functions).collect()
}

/// The images of functions that came by hand. A backup only names them: they are large, and whoever built them can send them again.
pub fn images(state: &State) -> BTreeSet<String> {
    let by_hand = |source: &ImageSource| matches!(source, ImageSource::Engine(_) | ImageSource::Pushed(_));
    let functions = state.functions.values();
    let theirs = functions.filter(|function| {
        function
            .image
            .as_ref()
            .is_some_and(|facts| by_hand(&facts.source))
    });
    theirs.map(|function| function.spec.image.clone()).collect()
}

/// Whether `state` has something of this name already, which restoring leaves as it is.
pub fn is_there(state: &State, item: &Item) -> bool {
    match item {
        Item::Gateway(_) => !state.gateway.is_usual(),
        Item::Lights(_) => state.lights != LightSettings::default(),
        Item::Sleep(_) => state.sleep_after_s.is_some(),
        Item::Sticks(_) => state.sticks.is_some(),
        Item::PortalName(_) => state.portal_name.is_some(),
        Item::TimeZone(_) => state.time_zone.is_some(),
        Item::Certificate(_) => state.https.given.is_some(),
        Item::Namespace { name, .. } => state.namespaces.contains_key(name),
        Item::Lesson { code, .. } => state.lessons.contains_key(code),
        Item::User { name, .. } => state.users.contains_key(name),
        Item::Secret { name, .. } => state.secrets.contains_key(name),
        Item::Function(function) => state.functions.contains_key(&function.spec.name),
    }
}

/// The functions whose queued calls come back when the `items` of the backup with this `revision` are restored: those that are missing,
/// and those that an earlier try added before it broke off. The calls of all others may have been made long ago.
pub fn with_calls<'a>(
    state: &State,
    revision: Revision,
    items: impl Iterator<Item = &'a Item>,
) -> BTreeSet<FunctionName> {
    let functions = items.filter_map(|item| match item {
        Item::Function(function) => Some(&function.spec.name),
        _ => None,
    });
    let restoring = &state.queue().restoring;
    let is_due =
        |name: &&FunctionName| state.function(name).is_none() || restoring.get(*name) == Some(&revision);
    functions.filter(is_due).cloned().collect()
}

/// Whether nobody has made anything in a bramble yet, but for the user who restores a backup.
pub fn is_fresh(state: &State) -> bool {
    matches!(&items(state)[..], [] | [Item::User { .. }])
}

/// What restoring a backup does, in words.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// What is added: `2 functions`, `1 user`.
    pub added: Vec<String>,
    /// What is there already, and stays as it is: `the user admin`.
    pub kept: Vec<String>,
}

/// What restoring these items would do to `state`.
pub fn changes<'a>(state: &State, items: impl Iterator<Item = &'a Item>) -> Changes {
    let (there, missing): (Vec<&Item>, Vec<&Item>) = items.partition(|item| is_there(state, item));
    let count = |kind: usize| missing.iter().filter(|item| item.kind() == kind).count();
    let added = KINDS
        .iter()
        .enumerate()
        .filter_map(|(kind, (one, several))| match count(kind) {
            0 => None,
            1 => Some(format!("1 {one}")),
            count => Some(format!("{count} {several}")),
        });
    Changes {
        added: added.collect(),
        kept: there.iter().map(ToString::to_string).collect(),
    }
}

pub(crate) mod apply;
#[cfg(test)]
mod tests;
