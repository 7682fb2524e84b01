//! Keeps a folder on this controller's card in step with the state. It fetches missing and damaged files, for example after
//! a card was replaced, and deletes files that the state no longer lists.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use crate::leader::Bramble;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The grace period for the files of a pupil who has been removed.
const PUPIL_GRACE: Duration = Duration::from_secs(60);

pub(crate) type Names = BTreeSet<String>;

/// A folder of which every controller has a copy.
pub(crate) trait Folder {
    /// How long an unlisted file is kept, in case the state is about to list it.
    const GRACE: Duration;

    /// Returns the files that `state` lists.
    fn needed(state: &cluster::State) -> Names;

    /// Returns whether the folder may have changed since the last call. The first call returns `true`.
    fn may_have_changed(&self) -> bool;

    /// Returns the files whose grace period has restarted since the last call.
    fn take_renewed(&self) -> Names {
        Names::new()
    }

    async fn stored(&self) -> Names;

    /// Returns the stored files that must be replaced.
    fn damaged(&self) -> Names {
        Names::new()
    }

    async fn delete(&self, names: Vec<String>);

    /// Copies a file from another controller. Returns whether it is now stored here.
    async fn obtain(&self, name: &str) -> bool;

    /// Receives the needed files that no controller could supply.
    fn report_lost(&self, _names: &Names) {}
}

/// Mirrors `folder` until cancelled. Does not access the card while nothing changes.
pub(crate) async fn run<F: Folder>(bramble: &Bramble, folder: &F) {
    let listing = || {
        let state = bramble.state();
        let pupils = state.lessons().keys().flat_map(|code| state.pupils(code));
        Listing {
            files: F::needed(&state),
            pupils: pupils.map(|(namespace, _)| namespace.to_owned()).collect(),
        }
    };
    // Start from the state on this card, in order to notice pupils who were removed while this controller was off.
    let mut expiry = Expiry::new(listing(), F::GRACE);
    let mut lost = Names::new();
    loop {
        sleep(CHECK_INTERVAL).await;
        if bramble.raft.leadership().borrow().leader.is_none() {
            // The state may not list the latest files until there is a leader.
            expiry.postpone(Instant::now());
            continue;
        }
        let is_settled = expiry.update(listing(), &folder.take_renewed(), Instant::now());
        if !folder.may_have_changed() && is_settled && lost.is_empty() {
            continue;
        }
        let stored = folder.stored().await;
        let due = expiry.due(&stored, Instant::now());
        if !due.is_empty() {
            folder.delete(due).await;
        }
        lost.clear();
        let intact = &stored - &folder.damaged();
        for name in expiry.listing.files.difference(&intact) {
            if !folder.obtain(name).await {
                lost.insert(name.clone());
            }
        }
        folder.report_lost(&lost);
    }
}

/// The parts of the state that decide which files are kept.
struct Listing {
    files: Names,
    pupils: Names,
}

/// Decides when unlisted files are deleted.
struct Expiry {
    listing: Listing,
    grace: Duration,
    /// The start and length of each unlisted file's grace period.
    unlisted: BTreeMap<String, (Instant, Duration)>,
}

impl Expiry {
    fn new(listing: Listing, grace: Duration) -> Self {
        Self {
            listing,
            grace,
            unlisted: BTreeMap::new(),
        }
    }

    /// Restarts every grace period.
    fn postpone(&mut self, now: Instant) {
        self.unlisted.values_mut().for_each(|(start, _)| *start = now);
    }

    /// Records the latest listing. Returns `true` if its files are unchanged and none awaits deletion.
    fn update(&mut self, listing: Listing, renewed: &Names, now: Instant) -> bool {
        let is_settled = listing.files == self.listing.files && self.unlisted.is_empty();
        if !self.listing.pupils.is_subset(&listing.pupils) {
            for name in self.listing.files.difference(&listing.files) {
                self.unlisted.insert(name.clone(), (now, PUPIL_GRACE));
            }
        }
        self.unlisted.retain(|name, _| !renewed.contains(name));
        self.listing = listing;
        is_settled
    }

    /// Returns the `stored` files whose grace period has ended.
    fn due(&mut self, stored: &Names, now: Instant) -> Vec<String> {
        let unlisted = stored - &self.listing.files;
        self.unlisted.retain(|name, _| unlisted.contains(name));
        let is_due = |name: &String| {
            let (start, grace) = *self.unlisted.entry(name.clone()).or_insert((now, self.grace));
            start + grace <= now
        };
        unlisted.into_iter().filter(is_due).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRACE: Duration = Duration::from_secs(1800);

    fn names(text: &str) -> Names {
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn listing(files: &str, pupils: &str) -> Listing {
        Listing {
            files: names(files),
            pupils: names(pupils),
        }
    }

    #[test]
    fn unlisted_file_expires_unless_it_is_renewed_or_listed_again() {
        let start = Instant::now();
        let stored = names("kept old relisted renewed");
        let mut expiry = Expiry::new(listing("kept", ""), GRACE);
        assert!(expiry.due(&stored, start).is_empty());
        assert!(!expiry.update(listing("kept relisted", ""), &names("renewed"), start + GRACE));
        assert_eq!(expiry.due(&stored, start + GRACE), ["old"]);
        let end = start + GRACE * 2;
        assert_eq!(expiry.due(&stored, end), ["old", "renewed"]);
        assert!(expiry.due(&names("kept relisted"), end).is_empty());
        assert!(expiry.update(listing("kept relisted", ""), &Names::new(), end));
    }

    #[test]
    fn removed_pupils_files_keep_their_short_grace_period_after_an_election() {
        let start = Instant::now();
        let stored = names("diary old");
        let mut expiry = Expiry::new(listing("diary", "pupil"), GRACE);
        expiry.update(listing("", ""), &Names::new(), start);
        assert!(expiry.due(&stored, start).is_empty());
        let elected = start + GRACE;
        expiry.postpone(elected);
        assert!(expiry.due(&stored, elected).is_empty());
        assert_eq!(expiry.due(&stored, elected + PUPIL_GRACE), ["diary"]);
    }
}
