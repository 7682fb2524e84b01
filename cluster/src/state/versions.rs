//! What the leader may write to the log: only what every controller knows (docs/internals/decisions/0023-versions-side-by-side.md).

use crate::{
    backup::Item,
    settings::SavedSetting,
    state::{State, command::Action},
};

/// The first version of this program that has the queue.
pub const QUEUE: [u32; 2] = [0, 2];

/// The first one that knows [`crate::Action::Rescale`] and [`crate::Action::SetSleep`].
pub const RESCALE: [u32; 2] = [0, 3];

/// The first one that knows source code in place of images: [`crate::Action::DeploySource`] and [`crate::Action::ChangeSource`].
/// Only its agents run it, and build images. And the first one that knows what functions keep ([`crate::Action::WriteKeys`]),
/// settings of gateways, namespaces, lessons, tokens, and users who change things only in some namespaces; only its agents limit
/// what functions reach.
pub const SOURCE: [u32; 2] = [0, 4];

/// The first one that can be told to drain a node, to shut it down ([`crate::Action::Power`]) and to update itself, that knows backups
/// ([`crate::backup`]), and [`crate::Action::ChangeNamespace`].
pub const POWER: [u32; 2] = [0, 5];

/// The first one that knows the portal's name, the time zone, the projector's link, and HTTPS.
pub const SETTINGS: [u32; 2] = [0, 6];

/// The first one that gives each namespace a share of common resources.
pub const SHARES: [u32; 2] = [0, 7];

/// Whether `version`, as a node reports it, is older than `first`.
pub(crate) fn is_before(version: &str, first: [u32; 2]) -> bool {
    let mut numbers = version.split('.').map(|part| part.parse::<u32>().unwrap_or(0));
    [numbers.next().unwrap_or(0), numbers.next().unwrap_or(0)] < first
}

/// Names of the controllers that run a version before `first`: they would stop at the first command that they do not know.
pub fn controllers_before(state: &State, first: [u32; 2]) -> Vec<&str> {
    let controllers = state.nodes().values().filter(|node| node.controller);
    controllers
        .filter(|node| is_before(&node.facts.version, first))
        .map(|node| node.facts.name.as_str())
        .collect()
}

/// Names of the controllers that would stop at `action`, because their version does not know it.
pub fn controllers_without<'a>(state: &'a State, action: &Action) -> Vec<&'a str> {
    let is_setting = |item: &Item| {
        matches!(
            item,
            Item::Setting(SavedSetting::PortalName(_))
                | Item::Setting(SavedSetting::TimeZone(_))
                | Item::Setting(SavedSetting::Certificate(_))
        )
    };
    let first = match action {
        Action::Admitted { .. } => SHARES,
        _ if action.sets_shares() || action.has_standalone_schedule() => SHARES,
        Action::Restore { items, .. } if items.iter().any(is_setting) => SETTINGS,
        Action::SetPortalName { .. }
        | Action::SetTimeZone { .. }
        | Action::SetShowCode { .. }
        | Action::ChangeHttps { .. } => SETTINGS,
        Action::RecordMqtt { .. } => SHARES,
        Action::QueueCalls { .. } | Action::SettleCalls { .. } | Action::RetryCalls { .. } => QUEUE,
        Action::Rescale { .. } | Action::SetSleep { .. } => RESCALE,
        Action::DeploySource { .. }
        | Action::ChangeSource { .. }
        | Action::WriteKeys { .. }
        | Action::DeleteKeys { .. }
        | Action::SaveUser { .. }
        | Action::RemoveUser { .. }
        | Action::PutToken { .. }
        | Action::RemoveTokens { .. }
        | Action::PutNamespace { .. }
        | Action::RemoveNamespace { .. }
        | Action::StartLesson { .. }
        | Action::JoinLesson { .. }
        | Action::PauseLesson { .. }
        | Action::EndLesson { .. }
        | Action::SetGateway { .. }
        | Action::TakeCardPassword { .. } => SOURCE,
        Action::DrainNode { .. }
        | Action::Power { .. }
        | Action::ChangeNamespace { .. }
        | Action::Restore { .. }
        | Action::SetStickBackups { .. }
        | Action::NoteBackup { .. }
        | Action::ChangeUpdate { .. } => POWER,
        _ => return Vec::new(),
    };
    controllers_before(state, first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::bramble;

    #[test]
    fn a_controller_of_an_earlier_version_is_named() {
        let world = bramble().node_with(1, 900, |facts| "0.1.0".clone_into(&mut facts.version));
        assert_eq!(controllers_before(&world.state, QUEUE).len(), 1);
        let world = bramble().node_with(1, 900, |facts| "0.2.0".clone_into(&mut facts.version));
        assert!(controllers_before(&world.state, QUEUE).is_empty());
        assert_eq!(controllers_before(&world.state, RESCALE).len(), 1);
    }

    #[test]
    fn a_backup_with_a_new_setting_waits_for_controllers_that_know_it() {
        let world = bramble().node_with(1, 900, |facts| "0.5.0".clone_into(&mut facts.version));
        let waits_for = |item| {
            let (revision, items) = (api::Revision(1), vec![item]);
            controllers_without(&world.state, &Action::Restore { revision, items }).len()
        };
        assert_eq!(waits_for(Item::Setting(SavedSetting::Sleep(60))), 0);
        assert_eq!(
            waits_for(Item::Setting(SavedSetting::TimeZone("Europe/Berlin".to_owned()))),
            1
        );
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        for old in ["0.1.0", "0.1.99", "", "none"] {
            assert!(is_before(old, QUEUE), "{old}");
        }
        for new in ["0.2.0", "0.10.3", "1.0.0"] {
            assert!(!is_before(new, QUEUE), "{new}");
        }
        assert!(is_before("0.2.0", RESCALE));
        assert!(!is_before(env!("CARGO_PKG_VERSION"), SETTINGS));
    }
}
