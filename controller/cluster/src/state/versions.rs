//! Keeps the leader from writing anything that a controller cannot read (docs/internals/decisions/0023-versions-side-by-side.md).

use crate::{
    BackupAction, FunctionAction, LeaderAction,
    backup::Item,
    state::{State, action::Action},
};

/// A release of Bramble. Versions 0.2 to 0.5 were never released, and are treated like 0.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// The first release.
    V0_1,
    /// Adds the queue, source code, builds, namespaces, lessons, tokens, backups, updates, shutting down and rebooting
    /// nodes, and most settings.
    V0_6,
    /// Adds per-namespace resource shares, schedules that need no `cron-function` topic, the stored MQTT session, topic
    /// prefixes, system updates, Python packages and apps.
    V0_7,
    /// Adds the `.local` name, data files, and app updates that can be rolled back.
    V0_8,
    /// Adds replacing a Pi, earlier copies and files, an app's extra names, and the cache of sleeping replicas.
    V0_9,
    /// Adds the fallback of a function's update, and the teacher's reviews of answers.
    V0_10,
    /// The release in development.
    V0_11,
}

impl Release {
    /// The release of this program.
    pub(crate) const CURRENT: Self = Self::V0_11;

    /// Returns the latest release that a node with this version fully supports.
    pub fn of(version: &str) -> Self {
        let mut numbers = version.split('.').map(|part| part.parse::<u32>().unwrap_or(0));
        match (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0)) {
            (0, ..6) => Self::V0_1,
            (0, 6) => Self::V0_6,
            (0, 7) => Self::V0_7,
            (0, 8) => Self::V0_8,
            (0, 9) => Self::V0_9,
            (0, 10) => Self::V0_10,
            _ => Self::V0_11,
        }
    }

    /// Returns the release that a value needs: this one if the value uses its feature, and otherwise the first.
    pub(crate) fn when(self, is_used: bool) -> Self {
        if is_used { self } else { Self::V0_1 }
    }

    /// Returns the release that a value needs, given the releases that its parts need.
    pub(crate) fn newest(parts: impl IntoIterator<Item = Self>) -> Self {
        parts.into_iter().fold(Self::V0_1, Self::max)
    }

    /// Returns the envelope version of a command that earlier releases must refuse.
    pub(super) const fn command_version(self) -> u32 {
        match self {
            Self::V0_1 | Self::V0_6 => 1,
            Self::V0_7 => 2,
            Self::V0_8 => 3,
            Self::V0_9 => 4,
            Self::V0_10 => 5,
            Self::V0_11 => 6,
        }
    }

    /// Returns the envelope version of a state that earlier releases must refuse. Release 0.6 also has versions 2 to 5.
    pub(super) const fn state_version(self) -> u32 {
        match self {
            Self::V0_1 | Self::V0_6 => 1,
            Self::V0_7 => 6,
            Self::V0_8 => 7,
            Self::V0_9 => 8,
            Self::V0_10 => 9,
            Self::V0_11 => 10,
        }
    }
}

/// Returns the names of the controllers that run a release older than `first`.
pub fn controllers_before(state: &State, first: Release) -> Vec<&str> {
    let controllers = state.nodes().values().filter(|node| node.controller);
    controllers
        .filter(|node| Release::of(&node.facts.version) < first)
        .map(|node| node.facts.name.as_str())
        .collect()
}

/// Returns the names of all nodes that run a release older than `first`, whether or not they are controllers.
pub fn nodes_before(state: &State, first: Release) -> Vec<&str> {
    let facts = state.nodes().values().map(|node| &node.facts);
    facts
        .filter(|facts| Release::of(&facts.version) < first)
        .map(|facts| facts.name.as_str())
        .collect()
}

/// Returns the names of the controllers that are too old to read `action`. They would stop when they reached it in the
/// log.
pub fn controllers_without<'a>(state: &'a State, action: &Action) -> Vec<&'a str> {
    controllers_before(state, action.release())
}

#[cfg(test)]
mod tests {
    use api::Revision;

    use super::*;
    use crate::{settings::SavedSetting, testing::bramble};

    #[test]
    fn controllers_too_old_to_restore_a_backup_are_listed() {
        let items = vec![Item::Setting(SavedSetting::TimeZone("Europe/Berlin".to_owned()))];
        let restore = Action::from(BackupAction::Restore {
            revision: Revision(1),
            items,
        });
        for (version, outdated) in [("0.1.0", 1), ("0.6.0", 0)] {
            let world = bramble().node_with(1, 900, |facts| version.clone_into(&mut facts.version));
            assert_eq!(controllers_without(&world.state, &restore).len(), outdated);
            assert_eq!(controllers_before(&world.state, Release::V0_1).len(), 0);
            assert_eq!(controllers_before(&world.state, Release::V0_7).len(), 1);
        }
    }

    #[test]
    fn nodes_with_an_older_release_are_listed() {
        let world = bramble().current_node(1);
        assert_eq!(nodes_before(&world.state, Release::V0_8).len(), 0);
        let world = world.node_with(2, 900, |facts| "0.7.0".clone_into(&mut facts.version));
        assert_eq!(nodes_before(&world.state, Release::V0_8).len(), 1);
        assert_eq!(nodes_before(&world.state, Release::V0_7).len(), 0);
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        for old in ["0.1.0", "0.1.99", "0.5.0", "", "none"] {
            assert_eq!(Release::of(old), Release::V0_1, "{old}");
        }
        assert_eq!(Release::of("0.6.2"), Release::V0_6);
        assert_eq!(Release::of("0.7.0"), Release::V0_7);
        assert_eq!(Release::of("0.8.1"), Release::V0_8);
        assert_eq!(Release::of("0.9.0"), Release::V0_9);
        assert_eq!(Release::of("0.10.3"), Release::V0_10);
        for new in ["0.11.2", "1.0.0", env!("CARGO_PKG_VERSION")] {
            assert_eq!(Release::of(new), Release::CURRENT, "{new}");
        }
    }
}
