//! Publishes apps' `.local` names on one network. The publishing node and any conflicts are determined per name, but
//! all names share one mDNS daemon.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};

use agent::discovery::{Network, name::Publication};
use tracing::debug;

use super::conflicts::{Conflict, NameState, Step};

/// The apps' names on one network.
#[derive(Default)]
pub(super) struct AppLink {
    states: BTreeMap<String, NameState>,
    published: BTreeSet<String>,
    publication: Option<Publication>,
}

impl AppLink {
    /// Updates the state of the current `names`, and returns those that this node should publish.
    pub(super) fn decide(
        &mut self,
        names: &BTreeSet<String>,
        deferred: &BTreeSet<String>,
        is_friend: impl Fn(IpAddr) -> bool,
    ) -> BTreeSet<String> {
        self.states.retain(|name, _| names.contains(name));
        let mut wanted = BTreeSet::new();
        for name in names {
            let state = self.states.entry(name.clone()).or_default();
            if state.decide(deferred.contains(name), &is_friend) == Step::Publish {
                wanted.insert(name.clone());
            }
        }
        wanted
    }

    /// Publishes exactly the `wanted` names, and returns whether an announcement was sent. `has_moved` forces an
    /// announcement even if the names are unchanged.
    pub(super) fn publish(
        &mut self,
        wanted: BTreeSet<String>,
        network: &Network,
        port: u16,
        has_moved: bool,
    ) -> bool {
        if wanted == self.published && !has_moved {
            return false;
        }
        let before = std::mem::take(&mut self.published);
        if let Some(publication) = self.publication.take() {
            for name in before.iter().filter(|name| !self.states.contains_key(*name)) {
                publication.withdraw(name);
            }
            publication.hand_over();
        }
        if wanted.is_empty() {
            return false;
        }
        match Publication::start(wanted.iter().map(String::as_str), network, port) {
            Ok(publication) => (self.publication, self.published) = (Some(publication), wanted),
            Err(error) => debug!(%error, "failed to publish the apps' names"),
        }
        self.publication.is_some()
    }

    /// Returns the names that this node publishes.
    pub(super) fn published(&self) -> &BTreeSet<String> {
        &self.published
    }

    /// Records which addresses responded to an mDNS lookup of `name`.
    pub(super) fn record_lookup(&mut self, name: &str, responders: BTreeSet<IpAddr>) {
        if let Some(state) = self.states.get_mut(name) {
            state.record_lookup(responders);
        }
    }

    /// Returns whether any name needs another mDNS lookup. `since_last` is the time since the previous lookup ended.
    pub(super) fn needs_lookup(&self, since_last: Duration) -> bool {
        self.states.values().any(|state| state.needs_lookup(since_last))
    }

    /// Resets every name's state, so that a new mDNS lookup must first show that the name is free.
    pub(super) fn check_again(&mut self) {
        self.states
            .values_mut()
            .for_each(|state| *state = NameState::default());
    }

    /// Returns the first confirmed conflict.
    pub(super) fn conflict(&mut self) -> Option<Conflict> {
        let mut states = self.states.iter_mut();
        states.find_map(|(name, state)| state.conflict(name, |_| false))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unused_and_unclaimed_names_are_published() {
        let names: BTreeSet<String> = ["claimed", "free", "taken"].map(str::to_owned).into();
        let deferred: BTreeSet<String> = ["claimed".to_owned()].into();
        let mut link = AppLink::default();
        assert!(link.decide(&names, &deferred, |_| false).is_empty());
        assert!(link.needs_lookup(Duration::ZERO));
        for _ in 0..2 {
            link.record_lookup("free", BTreeSet::new());
            link.record_lookup("taken", [IpAddr::from([10, 0, 0, 9])].into());
            assert_eq!(
                Vec::from_iter(link.decide(&names, &deferred, |_| false)),
                ["free"]
            );
        }
        assert_eq!(link.conflict().unwrap().name, "taken");
        let alone = link.decide(&names, &BTreeSet::new(), |_| false);
        assert_eq!(Vec::from_iter(alone), ["claimed", "free"]);
    }
}
