//! The actions that change nodes and membership.

use std::{collections::BTreeMap, fmt};

use api::{
    Devices, FunctionName, Message, NodeFacts, NodeId, Timestamp, i18n,
    nodes::{join::BrambleId, power::PowerAction},
};
use serde::{Deserialize, Serialize};

use crate::{
    nodes::{Authority, NodePhase, autopilot::ControllerPreference},
    roles::{Permission, Requirement},
    sealed::Sealed,
    state::{
        State,
        action::FeatureAction,
        activity::{About, kind_of_note},
        apply::Change,
        message_ids::stored,
        outcome::Refusal,
    },
};

/// A change to nodes and membership.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeAction {
    /// Create the bramble. This happens only once.
    Found {
        /// The bramble's name.
        name: String,
        /// Whether the bramble may rename itself if its name is already in use.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        may_rename: bool,
    },
    /// Admit a node, even if it was removed earlier.
    AdmitNode {
        /// Id of the node.
        id: NodeId,
        /// The node's facts.
        facts: Box<NodeFacts>,
        /// Whether the node runs a controller.
        controller: bool,
        /// Whether the node's agent has yet to send its first report. The node gets no work until then.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        awaited: bool,
    },
    /// Refuse a node that is waiting for admission, including its future requests.
    RefuseNode {
        /// Id of the node.
        id: NodeId,
        /// The name that the node reports.
        name: String,
    },
    /// Add an event to the activity list, such as a rejected join attempt or a function that started failing.
    NoteAttempt {
        /// The function that the event is about.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        function: Option<FunctionName>,
        /// The event's text, such as which node was rejected and why.
        #[serde(flatten, with = "i18n::text")]
        text: Message,
    },
    /// Start or stop the controller of a node.
    SetController {
        /// Id of the node.
        id: NodeId,
        /// Whether the node should run a controller.
        controller: bool,
    },
    /// Set whether a user wants a node to be a controller.
    #[serde(rename = "wish_controller")]
    SetControllerPreference {
        /// Id of the node.
        id: NodeId,
        /// The preference.
        #[serde(rename = "wish")]
        preference: ControllerPreference,
    },
    /// Set the number of controllers.
    WantControllers {
        /// The number of controllers, or `None` to derive it from the number of nodes.
        count: Option<u8>,
    },
    /// Rename a node.
    NameNode {
        /// Id of the node.
        id: NodeId,
        /// The new name.
        name: String,
    },
    /// Update a node's facts: new address, more memory, another version.
    UpdateFacts {
        /// Id of the node.
        id: NodeId,
        /// The node's current facts.
        facts: Box<NodeFacts>,
    },
    /// Mark a node as down or up. Marking it as up clears any order to shut down or reboot, because that order has been
    /// carried out or no longer applies.
    MarkNode {
        /// Id of the node.
        id: NodeId,
        /// Whether the node is up (reporting to the leader) or down.
        phase: NodePhase,
    },
    /// Cordon a node, so that no new replica is placed on it, or uncordon it.
    Cordon {
        /// Id of the node.
        id: NodeId,
        /// Whether to cordon or uncordon the node.
        cordoned: bool,
    },
    /// Cordon a node and move its replicas to other nodes that have room. Uncordoning it also stops the drain.
    DrainNode {
        /// Id of the node.
        id: NodeId,
    },
    /// Shut down or reboot nodes, once other nodes have taken over their work.
    Power {
        /// Whether the nodes shut down or reboot.
        action: PowerAction,
        /// The nodes, each with the [incarnation](api::leader::sync::SyncRequest::incarnation) of its process. The
        /// action no longer applies to a node once that process has restarted.
        nodes: BTreeMap<NodeId, u64>,
    },
    /// Set the devices that functions may use on a node.
    AllowDevices {
        /// Id of the node.
        id: NodeId,
        /// The complete new set. An empty set revokes all devices.
        devices: Devices,
    },
    /// Permanently remove a node from the bramble.
    RemoveNode {
        /// Id of the node.
        id: NodeId,
    },
    /// Replace a node whose card was reflashed. The new node inherits the old node's settings, and the old node is
    /// removed.
    ReplaceNode {
        /// The new node.
        id: NodeId,
        /// The old node.
        old: NodeId,
    },
    /// Record that a node has become the leader.
    Lead {
        /// Id of the node.
        id: NodeId,
    },
    /// Store the authority that issues certificates to new nodes.
    PutAuthority {
        /// Certificate of the bramble's authority, PEM.
        certificate: String,
        /// The authority's private key, encrypted with the bramble's key.
        key: Sealed,
    },
    /// Make a node identify itself with its status light, or stop doing so.
    Identify {
        /// Id of the node.
        id: NodeId,
        /// When the light stops signalling, by the proposer's clock. `None` stops it now.
        until: Option<Timestamp>,
    },
    /// Dissolve this bramble, so that its nodes move to another one.
    Dissolve {
        /// The other bramble.
        into: BrambleId,
        /// Whether a user agreed to lose this bramble's data. If not, the command is refused if a user has ever changed
        /// anything.
        give_up: bool,
    },
}

impl NodeAction {
    /// Creates a [`Self::NoteAttempt`].
    pub fn note_attempt(text: impl Into<Message>) -> Self {
        Self::NoteAttempt {
            function: None,
            text: stored(text.into()),
        }
    }

    /// Creates a [`Self::NoteAttempt`] about `function`.
    pub(crate) fn note_about(function: &FunctionName, text: Message) -> Self {
        Self::NoteAttempt {
            function: Some(function.clone()),
            text: stored(text),
        }
    }
}

impl FeatureAction for NodeAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::Found { name, may_rename } => change.found(name, may_rename),
            Self::AdmitNode {
                id,
                facts,
                controller,
                awaited,
            } => {
                change.admit_node(id, *facts, controller, awaited);
                Ok(())
            }
            Self::RefuseNode { id, name } => {
                change.refuse_node(id, &name);
                Ok(())
            }
            Self::NoteAttempt { function, text } => {
                match function {
                    Some(function) => change.record_health(function, text),
                    None => change.record(kind_of_note(&text), About::bramble(), text),
                }
                Ok(())
            }
            Self::SetController { id, controller } => change.set_controller(id, controller),
            Self::SetControllerPreference { id, preference } => {
                change.set_controller_preference(id, preference)
            }
            Self::WantControllers { count } => {
                change.state.controllers_wanted = count;
                Ok(())
            }
            Self::NameNode { id, name } => change.name_node(id, name),
            Self::UpdateFacts { id, facts } => change.update_facts(id, *facts),
            Self::MarkNode { id, phase } => change.mark_node(id, phase),
            Self::Cordon { id, cordoned } => change.cordon(id, cordoned),
            Self::DrainNode { id } => change.drain_node(id),
            Self::Power { action, nodes } => change.power(action, nodes),
            Self::AllowDevices { id, devices } => change.allow_devices(id, devices),
            Self::RemoveNode { id } => change.remove_node(id),
            Self::ReplaceNode { id, old } => change.replace_node(id, old),
            Self::Lead { id } => change.lead(id),
            Self::PutAuthority { certificate, key } => {
                change.state.authority = Some(Authority { certificate, key });
                Ok(())
            }
            Self::Identify { id, until } => change.identify(id, until),
            Self::Dissolve { into, give_up } => change.dissolve(into, give_up),
        }
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::ChangeNodes)
    }

    fn takes_space(&self) -> bool {
        matches!(self, Self::NoteAttempt { .. })
    }
}

impl fmt::Display for NodeAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Found { name, .. } => write!(f, "found the bramble {name}"),
            Self::AdmitNode { facts, .. } => write!(f, "admit {}", facts.name),
            Self::RefuseNode { name, .. } => write!(f, "refuse {name}"),
            Self::NoteAttempt { text, .. } => write!(f, "record an event: {text}"),
            Self::SetController { id, controller: true } => write!(f, "run a controller on node {id}"),
            Self::SetController {
                id,
                controller: false,
            } => write!(f, "stop the controller on node {id}"),
            Self::SetControllerPreference {
                id,
                preference: ControllerPreference::Pinned,
            } => write!(f, "pin node {id} as a controller"),
            Self::SetControllerPreference {
                id,
                preference: ControllerPreference::Excluded,
            } => write!(f, "exclude node {id} from being a controller"),
            Self::SetControllerPreference {
                id,
                preference: ControllerPreference::None,
            } => {
                write!(f, "remove the controller preference of node {id}")
            }
            Self::WantControllers { count: Some(count) } => {
                write!(f, "set the number of controllers to {count}")
            }
            Self::WantControllers { count: None } => {
                write!(f, "choose the number of controllers automatically")
            }
            Self::NameNode { id, name } => write!(f, "rename node {id} to {name}"),
            Self::UpdateFacts { facts, .. } => write!(f, "update the facts of {}", facts.name),
            Self::MarkNode { id, phase } => match phase {
                NodePhase::Up => write!(f, "mark node {id} as up"),
                NodePhase::Down => write!(f, "mark node {id} as down"),
            },
            Self::Cordon { id, cordoned: true } => write!(f, "cordon node {id}"),
            Self::Cordon { id, cordoned: false } => write!(f, "uncordon node {id}"),
            Self::DrainNode { id } => write!(f, "drain node {id}"),
            Self::Power { action, nodes } => write!(f, "{action} {} nodes", nodes.len()),
            Self::AllowDevices { id, devices } if devices.is_empty() => {
                write!(f, "revoke all devices on node {id}")
            }
            Self::AllowDevices { id, devices } => write!(f, "allow {devices} on node {id}"),
            Self::RemoveNode { id } => write!(f, "remove node {id}"),
            Self::ReplaceNode { id, old } => write!(f, "replace node {old} with node {id}"),
            Self::Lead { id } => write!(f, "record node {id} as the leader"),
            Self::PutAuthority { .. } => f.write_str("store the bramble's certificate authority"),
            Self::Identify { id, until: Some(_) } => write!(f, "identify node {id}"),
            Self::Identify { id, until: None } => write!(f, "stop identifying node {id}"),
            Self::Dissolve { into, .. } => write!(f, "dissolve into the bramble {into}"),
        }
    }
}
