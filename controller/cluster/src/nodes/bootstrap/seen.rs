//! A candidate's record of one other node.

use std::net::SocketAddr;

use api::nodes::join::Standing;

use super::SeenBramble;
use crate::Moment;

/// A visible node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Seen {
    /// The status that the node announces.
    pub(super) standing: Standing,
    pub(super) addresses: Vec<SocketAddr>,
    /// The time when this announcement was first seen.
    pub(super) first: Moment,
    /// Earliest time of the next join request.
    pub(super) next_try: Moment,
    /// Whether a join request is in flight.
    pub(super) request_in_flight: bool,
    /// The start of the current run of failed connection attempts.
    pub(super) failing_since: Option<Moment>,
    /// Whether the node has proved that its announcement is genuine, in a response or a join request.
    pub(super) verified: bool,
    /// Whether our most recent join request to the node carried a vote.
    pub(super) vote_sent: bool,
    /// When the other node last voted for this node.
    pub(super) voted: Option<Moment>,
    ignored_until: Option<Moment>,
}

impl Seen {
    pub(super) fn new(standing: Standing, addresses: Vec<SocketAddr>, now: Moment) -> Self {
        Self {
            standing,
            addresses,
            first: now,
            next_try: now,
            request_in_flight: false,
            failing_since: None,
            verified: false,
            vote_sent: false,
            voted: None,
            ignored_until: None,
        }
    }

    /// Records an announcement, which may be unchanged. A node that has founded, joined or left a bramble starts
    /// with a clean record.
    pub(super) fn record_announcement(&mut self, standing: Standing, addresses: &[SocketAddr], now: Moment) {
        if !addresses.is_empty() && self.addresses != addresses {
            self.addresses = addresses.to_vec();
            self.next_try = self.next_try.min(now);
        }
        let bramble = |standing| SeenBramble::of(standing).map(|seen| seen.bramble);
        if bramble(&self.standing) != bramble(&standing) {
            let (asking, addresses) = (self.request_in_flight, std::mem::take(&mut self.addresses));
            *self = Self {
                request_in_flight: asking,
                ..Self::new(standing, addresses, now)
            };
        }
        self.standing = standing;
    }

    /// Records a sign of life that cannot be forged.
    pub(super) fn mark_verified(&mut self) {
        self.failing_since = None;
        self.verified = true;
        self.ignored_until = None;
    }

    pub(super) fn ignore_until(&mut self, until: Moment) {
        self.ignored_until = Some(until);
        self.next_try = self.next_try.max(until);
    }

    pub(super) fn is_ignored(&self) -> bool {
        self.ignored_until.is_some()
    }

    /// Stops ignoring the node once `ignored_until` has passed, and restarts its timeout.
    pub(super) fn expire_ignore(&mut self, now: Moment) {
        if self.ignored_until.is_some_and(|until| until <= now) {
            self.ignored_until = None;
            self.failing_since = None;
            self.verified = false;
        }
    }
}
