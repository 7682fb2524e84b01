//! Says whom and what an event concerns, so that nothing depends on its wording.

use api::{FunctionName, Message, NodeId, ids::DEFAULT_NAMESPACE};

use super::{Event, Kind};
use crate::state::{State, command::Actor};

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

    /// Adds the namespaces of the functions and secrets that the text quotes, as `function.namespace` or
    /// `namespace/secret`. An error or a note can quote any of them.
    pub(crate) fn add_quoted_names(&mut self, state: &State) {
        let own = self.function.as_ref().map(FunctionName::namespace);
        let is_part = |letter: char| letter.is_alphanumeric() || "-_./".contains(letter);
        for word in self.text.as_str().split(|letter| !is_part(letter)) {
            let word = word.trim_end_matches('.');
            let of_functions = word.split('/').filter_map(|part| Some(part.split_once('.')?.1));
            let of_secret = word.split_once('/').map(|(namespace, _)| namespace);
            for name in of_functions.chain(of_secret) {
                if Some(name) != own && name != DEFAULT_NAMESPACE && state.namespaces.contains_key(name) {
                    self.names.insert(name.to_owned());
                }
            }
        }
    }
}
