//! Simulates how Pis with identical SD cards form a bramble when they are powered on together. Here, a *card* is one
//! such Pi. The faults are network links that come up late, lost announcements and join requests, network partitions,
//! and forged candidates.
//!
//! The real [`Bootstrap`](cluster::nodes::bootstrap::Bootstrap) and [`meet`](cluster::nodes::bootstrap::meet) make the
//! decisions. In the end, all cards must belong to the same bramble. Unless the network was split or blocked, a card
//! that has discovered another card must never create a second bramble.
//!
//! The join protocol is tested in `transport`, and real multicast in `agent`.

mod world;

use super::Violation;
use world::World;

/// The parameters of a founding simulation.
#[derive(Clone, Copy, Debug)]
pub struct Founding {
    /// The seed that determines the whole run.
    pub seed: u64,
    /// The number of Pis, which all have identical SD cards.
    pub cards: usize,
    /// Whether the cards have a join key.
    pub keyed: bool,
    /// All Pis boot within this many milliseconds.
    pub booted_within_ms: u64,
    /// Each Pi's network link comes up within this many milliseconds of booting.
    pub link_within_ms: u64,
    /// The share of announcements and join requests that get lost.
    pub loss: f64,
    /// The number of network partitions. Each starts at a random time and lasts up to three minutes.
    pub splits: u32,
    /// Whether a user modifies one of the brambles before the network heals.
    pub used: bool,
    /// The minimum and maximum time for which the switch blocks a port after its link comes up, in milliseconds.
    pub blocked_ms: (u64, u64),
    /// Whether a user sets the admin password on the first bramble whose switch port is unblocked.
    pub first_visit: bool,
    /// Whether the last Pi is switched on only after the others have been running for ten minutes.
    pub newcomer: bool,
    /// Whether an attacker announces a fake node with a low id every second, as a candidate for founding the bramble.
    pub rogue: bool,
    /// An injected bug that the simulation must detect.
    pub bug: Option<FoundingBug>,
}

impl Founding {
    /// Returns a scenario in which a classroom's Pis share one power strip.
    pub fn new(seed: u64, cards: usize) -> Self {
        Self {
            seed,
            cards,
            keyed: true,
            booted_within_ms: 120_000,
            link_within_ms: 90_000,
            loss: 0.1,
            splits: 0,
            used: false,
            blocked_ms: (0, 0),
            first_visit: false,
            newcomer: false,
            rogue: false,
            bug: None,
        }
    }
}

/// A deliberate bug, used to test the simulation's checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FoundingBug {
    /// The link is treated as up while it is still down.
    LinkIsIgnored,
    /// A node founds a bramble without waiting for the other nodes' votes.
    NoWaitForVotes,
    /// Brambles dissolve even if a user has modified them.
    UserChangesAreIgnored,
    /// Leaders do not actively search for other brambles, and rely on the normal, increasingly rare mDNS queries
    /// instead.
    NoSearch,
    /// When two brambles meet, an established bramble is not preferred over a newly founded one.
    AgeIsIgnored,
}

/// The statistics of a successful founding simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Founded {
    /// The number of brambles founded, including those that later dissolved.
    pub brambles: usize,
    /// The time from the first network link coming up until the first bramble is founded, in milliseconds.
    pub first_founded_ms: u64,
    /// The time from the network becoming fully connected until all Pis are in one bramble, in milliseconds.
    pub complete_after_ms: u64,
}

/// Simulates the founding of one bramble.
///
/// # Errors
/// The [`Violation`], if there is one.
pub fn found(scenario: &Founding) -> Result<Founded, Violation> {
    World::new(*scenario).run()
}
