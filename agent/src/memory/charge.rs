//! Charges each replica the larger of its request and its version's recent peak.
//!
//! Measurements can make a call wait for other work, but never for ever: a replica whose request fits the cache can
//! always run in it alone, `overdraw` admits it if the work there never ends, and a reservation starts on its request.

use api::Memory;

use super::{Claim, Need, Snapshot, update};

impl Snapshot<'_> {
    /// Turns a snapshot of requests into one of charges.
    #[must_use]
    pub fn with_charges(mut self) -> Self {
        let withheld = std::mem::take(&mut self.withheld);
        let cache = self.account().cache();
        let reserved = self.entries.iter().filter(|entry| entry.claim == Claim::Reserved);
        let overuse: Memory = reserved
            .filter_map(|entry| Some(entry.peak?.saturating_sub(entry.charge)))
            .sum();
        let needed = self
            .entries
            .iter()
            .filter(|entry| entry.claim == Claim::Cached && entry.need != Need::Nothing);
        let largest = needed
            .map(|entry| entry.charge)
            .filter(|request| *request <= cache)
            .max();
        self.withheld = withheld
            .saturating_add(overuse)
            .min(cache.saturating_sub(largest.unwrap_or_default()));

        let cache = cache.saturating_sub(self.withheld);
        for entry in self
            .entries
            .iter_mut()
            .filter(|entry| entry.claim != Claim::Reserved)
        {
            entry.overuse = entry
                .peak
                .unwrap_or_default()
                .min(cache)
                .saturating_sub(entry.charge);
            entry.charge = entry.charge.saturating_add(entry.overuse);
        }
        if !self.is_short && withheld == Memory::ZERO {
            update::share_charges(&mut self);
        }
        self
    }
}
