//! States what the owner is promised. It knows the true time and what the owner did, but none of the leader's labels.

use std::collections::{BTreeMap, BTreeSet};

use api::Generation;

pub(super) const DAY: u64 = 86_400;

/// The rows in each copy that the owner can reach.
pub(super) type Copies = BTreeMap<Generation, BTreeSet<u32>>;

/// A copy that was made before an update.
#[derive(Clone)]
pub(super) struct Automatic {
    pub(super) second: u64,
    pub(super) has_failed_or_was_reverted: bool,
}

#[derive(Default)]
pub(super) struct Oracle {
    /// The acknowledged rows that must still exist.
    pub(super) owed: BTreeSet<u32>,
    /// The earlier copies at the last check.
    pub(super) earlier: Copies,
    /// The copies that may ever be thinned out, oldest first.
    pub(super) automatic: BTreeMap<Generation, Automatic>,
    /// The rows that may be gone at the next check, because a copy of them was rightly deleted or skipped.
    pub(super) excused: BTreeSet<u32>,
    /// Broken promises, whether or not they have lost a row.
    pub(super) breaches: Vec<String>,
    pub(super) thinned: usize,
}

impl Oracle {
    /// Accepts the deletion of an earlier copy.
    pub(super) fn release(&mut self, copy: Generation) {
        self.automatic.remove(&copy);
        self.excused
            .extend(self.earlier.remove(&copy).unwrap_or_default());
    }

    /// Accepts that a script's update has dropped a copy for lack of room.
    pub(super) fn drop_for_space(&mut self, copy: Generation) {
        if self.automatic.keys().rev().skip(1).any(|other| *other == copy) {
            self.release(copy);
        }
    }

    /// Records that the update for which `copy` was made has been undone, and with it all later ones.
    pub(super) fn revert_to(&mut self, copy: Generation) {
        if self.automatic.contains_key(&copy) {
            for (_, later) in self.automatic.range_mut(copy..) {
                later.has_failed_or_was_reverted = true;
            }
        }
    }

    /// Returns why a copy must be kept, if it must.
    fn protection(&self, id: Generation, remaining: &Copies, now: u64) -> Option<&'static str> {
        let Some(copy) = self.automatic.get(&id) else {
            return Some("only its owner may delete it");
        };
        let newer = self.automatic.range(id..).count() - 1;
        // A change of leader loses a few hours of a copy's age, so a slightly older copy may still count as the oldest.
        let mut older = self.automatic.range(..id);
        let has_older = older.any(|(id, other)| remaining.contains_key(id) && now - other.second < 15 * DAY);
        match newer {
            0 => Some("it is the newest"),
            _ if now - copy.second >= 14 * DAY => None,
            _ if copy.has_failed_or_was_reverted => Some("it is from before a failed or reverted update"),
            1 | 2 => Some("it is one of the three newest"),
            _ => (!has_older).then_some("it is the oldest of the last 14 days"),
        }
    }

    /// Judges the copies that have disappeared, and fails if a row is lost. `copies` includes `home`, the copy in use.
    /// A row that is only in the `standby` copy is still owed.
    pub(super) fn check(
        &mut self,
        mut copies: Copies,
        home: Generation,
        standby: &BTreeSet<u32>,
        now: u64,
        was_told: impl Fn(Generation) -> bool,
    ) -> Result<(), String> {
        self.automatic.remove(&home);
        let gone = self.earlier.keys().filter(|id| !copies.contains_key(*id));
        for (id, protection) in Vec::from_iter(gone.map(|id| (*id, self.protection(*id, &copies, now)))) {
            match protection.or((!was_told(id)).then_some("the owner was not told")) {
                Some(reason) => self.breaches.push(format!("copy {id} was deleted, but {reason}")),
                None => {
                    self.release(id);
                    self.thinned += 1;
                }
            }
        }
        let is_present = |row: &u32| copies.values().any(|rows| rows.contains(row));
        let excused = std::mem::take(&mut self.excused);
        self.owed.retain(|row| !excused.contains(row) || is_present(row));
        let lost = self
            .owed
            .difference(standby)
            .filter(|row| !is_present(row))
            .count();
        copies.remove(&home);
        self.earlier = copies;
        match lost {
            0 => Ok(()),
            _ => Err(format!(
                "{lost} acknowledged writes are in no copy: {:?}",
                self.breaches
            )),
        }
    }
}
