//! Says whom and what an event concerns, so that nothing depends on its wording.

use api::{FunctionName, Message, NodeId, ids::DEFAULT_NAMESPACE, message::Argument};

use super::{Event, Kind};
use crate::{
    merges::leftovers::has_pupil_settings,
    state::{State, command::Actor},
};

/// The subjects of an event that is being recorded.
#[derive(Default)]
pub(crate) struct About {
    pub(crate) function: Option<FunctionName>,
    pub(crate) node: Option<NodeId>,
    /// A user, a namespace, or a pupil by the name of their namespace.
    pub(crate) name: Option<String>,
}

impl About {
    /// For an event that names no function, node, user, namespace or pupil.
    pub(crate) fn bramble() -> Self {
        Self::default()
    }

    pub(crate) fn new(function: Option<FunctionName>, node: Option<NodeId>) -> Self {
        Self {
            function,
            node,
            name: None,
        }
    }

    pub(crate) fn function(function: FunctionName) -> Self {
        Self::new(Some(function), None)
    }

    pub(crate) fn node(node: NodeId) -> Self {
        Self::new(None, Some(node))
    }

    pub(crate) fn name(name: &str) -> Self {
        Self {
            name: Some(name.to_owned()),
            ..Self::default()
        }
    }
}

/// Whether an event of this kind must be about a user, a namespace or a pupil.
pub(super) const fn needs_name(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::Namespace
            | Kind::NamespaceCreated
            | Kind::NamespaceRemoved
            | Kind::Secret
            | Kind::SecretRemoved
            | Kind::User
            | Kind::UserRemoved
            | Kind::ClassJoined
    )
}

/// Returns the kind for a message that a command brings along, from the feature in its id.
pub(crate) fn kind_of_note(note: &Message) -> Kind {
    match note.id().and_then(|id| id.id.split('.').next()) {
        Some("apps") => Kind::App,
        Some("backup") => Kind::Backup,
        Some("clocks" | "nodes") => Kind::Node,
        Some("images") => Kind::Image,
        Some("problems") => Kind::Problem,
        Some("settings") => Kind::Setting,
        Some("updates") => Kind::Update,
        _ => Kind::Other,
    }
}

impl Event {
    /// Whether the event concerns the namespace `name`, one of its functions or secrets, or the user of that name.
    pub(crate) fn concerns(&self, name: &str) -> bool {
        self.names.contains(name)
            || (self.function.as_ref()).is_some_and(|function| function.namespace() == name)
            || matches!(&self.actor, Actor::User(user) if user == name)
    }

    /// Adds the names that an error or a note happens to contain: the namespace of any `function.namespace` or
    /// `namespace/secret` in the text, and any pupil whose name is a word in `quoted`.
    pub(crate) fn add_quoted_names(&mut self, state: &State, quoted: &str) {
        let mut names = Vec::new();
        for word in words(&self.text) {
            names.extend(word.split('/').filter_map(|part| Some(part.split_once('.')?.1)));
            names.extend(word.split_once('/').map(|(namespace, _)| namespace));
        }
        let quoted = quoted.to_lowercase();
        // A pupil who joins may be called the same as a pupil in another class.
        if self.kind != Kind::ClassJoined {
            names.extend(words(&quoted).filter(|word| {
                let namespace = state.namespaces.get(*word);
                namespace.is_some_and(|found| found.pupil.is_some() || has_pupil_settings(found))
            }));
        }
        let own = self.function.as_ref().map(FunctionName::namespace);
        for name in names {
            if Some(name) != own && name != DEFAULT_NAMESPACE && state.namespaces.contains_key(name) {
                self.names.insert(name.to_owned());
            }
        }
    }
}

/// Splits `text` into words. The name of a function or a secret is one word.
pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && !"-_./".contains(letter));
    words
        .map(|word| word.trim_end_matches('.'))
        .filter(|word| !word.is_empty())
}

/// Returns what `message` holds apart from Bramble's own wording: its arguments, or all of it if it has no id.
pub(crate) fn quotes(message: &Message) -> String {
    fn join<'a>(arguments: impl Iterator<Item = &'a Argument>) -> String {
        Vec::from_iter(arguments.map(text_of)).join(" ")
    }
    fn text_of(argument: &Argument) -> String {
        match argument {
            Argument::Text(text) => text.clone(),
            Argument::List(items) => join(items.iter()),
            Argument::Message(id) => join(id.args.values()),
        }
    }
    let id = message.id();
    id.map_or_else(|| message.to_string(), |id| join(id.args.values()))
}
