//! What an action does, in words.

use std::fmt;

use super::Action;
use crate::{
    nodes::{NodePhase, autopilot::ControllerPreference},
    settings::https::HttpsChange,
    updates::UpdateChange,
};

impl fmt::Display for Action {
    /// One line for logs and errors; never contains secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Found { name } => write!(f, "found the bramble {name}"),
            Self::AdmitNode { facts, .. } => write!(f, "admit {}", facts.name),
            Self::RefuseNode { name, .. } => write!(f, "refuse {name}"),
            Self::NoteAttempt { text } => write!(f, "note: {text}"),
            Self::SetController { id, controller: true } => write!(f, "run a controller on node {id}"),
            Self::SetController {
                id,
                controller: false,
            } => write!(f, "run no controller on node {id}"),
            Self::WishController {
                id,
                wish: ControllerPreference::Pinned,
            } => write!(f, "pin node {id} as a controller"),
            Self::WishController {
                id,
                wish: ControllerPreference::Excluded,
            } => write!(f, "exclude node {id} from being a controller"),
            Self::WishController {
                id,
                wish: ControllerPreference::None,
            } => {
                write!(f, "remove the controller preference of node {id}")
            }
            Self::WantControllers { count: Some(count) } => write!(f, "want {count} controllers"),
            Self::WantControllers { count: None } => write!(f, "want as many controllers as fit"),
            Self::NameNode { id, name } => write!(f, "name node {id} {name}"),
            Self::UpdateFacts { facts, .. } => write!(f, "update facts of {}", facts.name),
            Self::MarkNode { id, phase } => match phase {
                NodePhase::Up => write!(f, "mark node {id} as up"),
                NodePhase::Down => write!(f, "mark node {id} as down"),
            },
            Self::Cordon { id, cordoned: true } => write!(f, "cordon node {id}"),
            Self::Cordon { id, cordoned: false } => write!(f, "uncordon node {id}"),
            Self::DrainNode { id } => write!(f, "drain node {id}"),
            Self::Power { action, nodes } => write!(f, "have {} nodes {action}", nodes.len()),
            Self::AllowDevices { id, devices } if devices.is_empty() => {
                write!(f, "allow no devices on node {id}")
            }
            Self::AllowDevices { id, devices } => write!(f, "allow {devices} on node {id}"),
            Self::RemoveNode { id } => write!(f, "remove node {id}"),
            Self::ReplaceNode { id, old } => write!(f, "replace node {old} with node {id}"),
            Self::Lead { id } => write!(f, "node {id} leads"),
            Self::PutFunction { spec, .. } => write!(f, "put function {}", spec.name),
            Self::DeploySource { spec, .. } => write!(f, "put function {} with its source code", spec.name),
            Self::ChangeSource { name, .. } => write!(f, "change the source code of {name}"),
            Self::RemoveFunction { name } => write!(f, "remove function {name}"),
            Self::ScaleFunction { name, replicas, .. } | Self::Rescale { name, replicas, .. } => {
                write!(f, "scale {name} to {replicas}")
            }
            Self::Assign { place, drain, .. } => write!(f, "place {} and drain {}", place.len(), drain.len()),
            Self::ReplicaPhases { node, changes, gone } => {
                write!(
                    f,
                    "node {node}: {} replicas changed, {} gone",
                    changes.len(),
                    gone.len()
                )
            }
            Self::PutImageFacts { image, .. } => write!(f, "put facts of image {image}"),
            Self::PinImage { function, facts, .. } => match &facts.problem {
                Some(_) => write!(f, "the image of {function} is not found"),
                None => write!(f, "the image of {function} is {}", facts.digest),
            },
            Self::PutImage { name, facts } => write!(f, "put image {name}: {}", facts.digest),
            Self::RemoveImage { name } => write!(f, "remove image {name}"),
            Self::CleanImages { node, cleaned } => {
                write!(f, "node {node} removed {} images", cleaned.images.len())
            }
            Self::PutSecret { name, .. } => write!(f, "put secret {name}"),
            Self::RemoveSecret { name } => write!(f, "remove secret {name}"),
            Self::PutKey { node, .. } => write!(f, "give node {node} the bramble's key"),
            Self::PutAuthority { .. } => f.write_str("store the bramble's authority"),
            Self::PutFirstVisitCode { .. } => f.write_str("store the code for the first visit"),
            Self::Identify { id, until: Some(_) } => write!(f, "identify node {id}"),
            Self::Identify { id, until: None } => write!(f, "stop identifying node {id}"),
            Self::SetLights { settings } => {
                write!(f, "set the brightness of the lights to {} %", settings.brightness)
            }
            Self::SetSleep { after_s: Some(after) } => write!(f, "let functions sleep after {after} s"),
            Self::SetSleep { after_s: None } => f.write_str("let functions sleep only by their labels"),
            Self::SetGateway { .. } => f.write_str("set how gateways work"),
            Self::PutUser { name, .. } => write!(f, "put user {name}"),
            Self::OpenSession { user, .. } => write!(f, "open a session for {user}"),
            Self::CloseSessions { ids } => write!(f, "close {} sessions", ids.len()),
            Self::SaveUser { name, .. } => write!(f, "save user {name}"),
            Self::TakeCardPassword { node, .. } => write!(f, "take the password on the card of {node}"),
            Self::RemoveUser { name } => write!(f, "remove user {name}"),
            Self::PutToken { token, .. } => write!(f, "put the token {} of {}", token.name, token.user),
            Self::RemoveTokens { ids } => write!(f, "remove {} tokens", ids.len()),
            Self::PutNamespace { name, .. } => write!(f, "put namespace {name}"),
            Self::ChangeNamespace { name, .. } => write!(f, "change namespace {name}"),
            Self::RemoveNamespace { name } => write!(f, "remove namespace {name}"),
            Self::StartLesson { lesson, .. } => write!(f, "start the lesson {}", lesson.title),
            Self::JoinLesson { pupil, .. } => write!(f, "let {} join a lesson", pupil.name),
            Self::PauseLesson { paused: true, .. } => f.write_str("pause a lesson"),
            Self::PauseLesson { paused: false, .. } => f.write_str("go on with a lesson"),
            Self::EndLesson { keep: true, .. } => f.write_str("end a lesson and keep its work"),
            Self::EndLesson { keep: false, .. } => f.write_str("end a lesson and remove its work"),
            Self::Dissolve { into, .. } => write!(f, "dissolve into the bramble {into}"),
            Self::CheckpointTotals { totals } => write!(f, "store totals of {} functions", totals.len()),
            Self::QueueCalls { calls, .. } => write!(f, "queue {} calls", calls.len()),
            Self::SettleCalls { done, failed } => {
                write!(f, "{} queued calls ended, {} given up", done.len(), failed.len())
            }
            Self::RetryCalls { calls } => write!(f, "try {} queued calls again", calls.len()),
            Self::RecordMqtt { .. } => f.write_str("record the MQTT subscriptions"),
            Self::ChangeUpdate { change } => match change {
                UpdateChange::Start { version, .. } => write!(f, "bring version {version} to all nodes"),
                UpdateChange::Turn { node, .. } => write!(f, "update node {node}"),
                UpdateChange::Stop { reason, .. } => write!(f, "stop the update: {reason}"),
                UpdateChange::SetAddress { .. } => f.write_str("set the address for updates"),
            },
            Self::WriteKeys { functions } => write!(f, "change what {} functions keep", functions.len()),
            Self::DeleteKeys { name, .. } => write!(f, "delete what {name} keeps"),
            Self::Restore { items, .. } => write!(f, "restore {} things of a backup", items.len()),
            Self::SetStickBackups { sticks: Some(_) } => f.write_str("back up to USB sticks"),
            Self::SetStickBackups { sticks: None } => f.write_str("no longer back up to USB sticks"),
            Self::NoteBackup { .. } => f.write_str("note what came of a backup"),
            Self::Admitted { action, .. } => action.fmt(f),
            Self::SetPortalName { .. } => f.write_str("set the name of the portal"),
            Self::SetTimeZone { .. } => f.write_str("set the time zone"),
            Self::SetShowCode { code: Some(_) } => f.write_str("make a link for the projector"),
            Self::SetShowCode { code: None } => f.write_str("end the link for the projector"),
            Self::ChangeHttps { change } => f.write_str(match change {
                HttpsChange::Authority(_) => "store the authority for HTTPS",
                HttpsChange::Given(Some(_)) => "store a certificate for HTTPS",
                HttpsChange::Given(None) => "remove the certificate for HTTPS",
                HttpsChange::Only(true) => "serve only HTTPS",
                HttpsChange::Only(false) => "serve HTTP beside HTTPS",
            }),
        }
    }
}
