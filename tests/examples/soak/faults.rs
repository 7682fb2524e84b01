//! The faults that are injected during a simulation run (a history).

use std::{net::IpAddr, time::Duration};

use fastrand::Rng;

use crate::{
    pi::{MAX_WRITE_LATENCY, Pi},
    switch::Switch,
};

const YEAR_S: u64 = 365 * 86_400;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Crash,
    Pause,
    PowerCut,
    /// A power cut in the middle of the next sync.
    TornWrite,
    /// A power cut on all nodes. Each node loses power during its next disk sync, or when the fault ends if it does not
    /// sync by then.
    Blackout,
    Partition,
    InboundBlocked,
    OutboundBlocked,
    /// Two nodes cannot reach each other, but can reach all other nodes.
    BrokenLink,
    SlowNetwork,
    SlowCard,
    FullCard,
    ClockJump,
}

const KINDS: [Kind; 13] = {
    use Kind::*;
    [
        Crash,
        Pause,
        PowerCut,
        TornWrite,
        Blackout,
        Partition,
        InboundBlocked,
        OutboundBlocked,
        BrokenLink,
        SlowNetwork,
        SlowCard,
        FullCard,
        ClockJump,
    ]
};

/// Picks a random subset of fault kinds. A simulation run with fewer kinds tests each kind more thoroughly.
pub(crate) fn random_kinds(random: &mut Rng) -> Vec<Kind> {
    let count = random.usize(3..=KINDS.len());
    random.choose_multiple(KINDS, count)
}

#[derive(Debug)]
pub(crate) struct Fault {
    kind: Kind,
    node: usize,
    pub(crate) until: Duration,
}

impl Fault {
    /// Creates a fault with a random duration, which may be shorter or longer than the election, node and controller
    /// timeouts.
    pub(crate) fn new(kind: Kind, node: usize, now: Duration, random: &mut Rng) -> Self {
        let max_millis = match kind {
            Kind::Blackout => 1000,
            _ => random.choice([1000, 4000, 10_000, 30_000]).unwrap(),
        };
        Self {
            kind,
            node,
            until: now + Duration::from_millis(random.u64(max_millis / 4..max_millis)),
        }
    }

    pub(crate) fn begin(&self, pis: &mut [Pi], switch: &Switch, random: &mut Rng) {
        switch.links().cut.extend(self.links(pis));
        let pi = &mut pis[self.node];
        match self.kind {
            Kind::Crash => pi.crash(self.until),
            Kind::Pause => pi.is_paused = true,
            Kind::PowerCut => pi.unplug(),
            Kind::TornWrite => pi.card.cut_power_in_next_sync(),
            Kind::Blackout => pis.iter().for_each(|pi| pi.card.cut_power_in_next_sync()),
            Kind::SlowNetwork => {
                let delay = Duration::from_millis(random.u64(50..1500));
                switch.links().slow.insert(pi.address.into(), delay);
            }
            Kind::SlowCard => pi.max_write_latency = Duration::from_millis(random.u64(200..6000)),
            Kind::FullCard => pi.card.set_full(true),
            Kind::ClockJump => {
                pi.wall_offset = Duration::from_secs(random.choice([0, 56, 57, 130]).unwrap() * YEAR_S)
            }
            Kind::Partition | Kind::InboundBlocked | Kind::OutboundBlocked | Kind::BrokenLink => {}
        }
    }

    pub(crate) fn end(&self, pis: &mut [Pi], switch: &Switch, now: Duration) {
        for link in self.links(pis) {
            // Remove only one entry, because another fault may have cut the same link.
            let cut = &mut switch.links().cut;
            cut.swap_remove(cut.iter().position(|other| *other == link).unwrap());
        }
        let pi = &mut pis[self.node];
        match self.kind {
            Kind::Pause => pi.is_paused = false,
            Kind::PowerCut | Kind::TornWrite => pi.power_on(now),
            Kind::Blackout => {
                for pi in pis {
                    pi.unplug();
                    pi.power_on(now);
                }
            }
            Kind::SlowNetwork => _ = switch.links().slow.remove(&pi.address.into()),
            Kind::SlowCard => pi.max_write_latency = MAX_WRITE_LATENCY,
            Kind::FullCard => pi.card.set_full(false),
            _ => {}
        }
    }

    /// Returns the links that this fault cuts.
    fn links(&self, pis: &[Pi]) -> Vec<(IpAddr, IpAddr)> {
        let address = |node: usize| IpAddr::from(pis[node % pis.len()].address);
        let (own, next) = (address(self.node), address(self.node + 1));
        let outgoing = (0..pis.len()).map(|other| (own, address(other)));
        let incoming = outgoing.clone().map(|(own, other)| (other, own));
        match self.kind {
            Kind::Partition => outgoing.chain(incoming).collect(),
            Kind::InboundBlocked => incoming.collect(),
            Kind::OutboundBlocked => outgoing.collect(),
            Kind::BrokenLink => vec![(own, next), (next, own)],
            _ => Vec::new(),
        }
    }
}
