//! Decides which of the copies that were made before updates are no longer needed.
//!
//! The newest copy and the one for a rollback are kept at any age. Of the last 14 days, so are the oldest, the three
//! newest, and any from before a failed or reverted update. A Pi's clock can jump by years, so age is counted on the
//! leader's monotonic clock instead.

use std::{collections::BTreeMap, time::Duration};

use api::{Generation, Timestamp, apps::sync::CopyPhase};

use super::{Label, Origin};
use crate::{
    apps::{App, AppAction, AppChange, Location, UnusedCopy, place::Nodes},
    state::State,
    time::Moment,
};

/// The period for which more than the newest copy is kept.
const WINDOW: Duration = Duration::from_hours(14 * 24);

/// How many of the newest copies are kept within [`WINDOW`].
const NEWEST: usize = 3;

/// How often the ages are stored. A change of leader loses up to this much, which only keeps copies for longer.
const AGE_STEP: Duration = Duration::from_hours(6);

impl Label {
    /// Records that a later update failed or was reverted. If the copy is already too old for that to protect it, it is
    /// kept until an admin deletes it.
    pub(in crate::apps) fn mark(&mut self, origin: Origin) {
        self.origin = origin;
        self.age_seconds.take_if(|age| *age >= WINDOW.as_secs());
    }
}

fn is_recent(copy: &UnusedCopy) -> bool {
    copy.age_seconds().is_some_and(|age| age < WINDOW.as_secs())
}

/// Returns the copies that need not be kept. `older` lists an app's automatic copies except the newest, newest first.
pub(in crate::apps) fn surplus<'a>(older: &[&'a UnusedCopy], newest_at: Timestamp) -> Vec<&'a UnusedCopy> {
    let oldest = older.iter().rposition(|copy| is_recent(copy));
    // Time is not counted while the bramble is off, so the dates may name another copy as the oldest. Keep both.
    let oldest_by_date = older.iter().rposition(|copy| {
        is_recent(copy)
            && copy
                .label
                .as_ref()
                .is_some_and(|label| newest_at.since(label.at) < WINDOW)
    });
    let is_kept = |index: usize, copy: &UnusedCopy| {
        is_recent(copy)
            && (index + 1 < NEWEST
                || [oldest, oldest_by_date].contains(&Some(index))
                || copy.origin() != Some(Origin::Update))
    };
    let copies = older.iter().copied().enumerate();
    copies
        .filter(|(index, copy)| !is_kept(*index, copy))
        .map(|(_, copy)| copy)
        .collect()
}

/// Returns the change that deletes one of the app's surplus copies.
pub(in crate::apps) fn next(nodes: Nodes<'_>, name: &str, app: &App) -> Option<AppChange> {
    let is_present = |location: &Location| {
        let report = nodes.apps.copy(location);
        nodes.state.is_up(location.node) && report.is_some_and(|report| report.phase == CopyPhase::Present)
    };
    let mut copies = nodes.state.apps.automatic_copies(name);
    let among = copies.iter().map(|copy| copy.location.generation).collect();
    // A copy that may be lost cannot take the place of another.
    copies.retain(|copy| is_present(&copy.location));
    let (newest, older) = copies.split_first()?;
    let surplus = surplus(older, newest.label.as_ref()?.at);
    let mut surplus = surplus.iter().map(|copy| copy.location.generation);
    let offered = app
        .updates
        .earlier
        .as_ref()
        .map(|earlier| [earlier.copy, earlier.matching_copy])
        .unwrap_or_default();
    let copy = surplus.find(|copy| !offered.contains(&Some(*copy)))?;
    Some(AppChange::ThinCopy { copy, among })
}

/// Counts the age of automatic copies until they are 14 days old.
#[derive(Debug, Default)]
pub struct Ages {
    /// When this leader first saw each copy, and the copy's age in seconds at that moment.
    first_seen: BTreeMap<Generation, (Moment, u64)>,
}

impl Ages {
    /// Returns the action that stores the copies' ages, if that is due.
    pub fn observe(&mut self, state: &State, now: Moment) -> Option<AppAction> {
        let (mut seconds, mut is_due) = (BTreeMap::new(), false);
        for copy in state.apps.unused().filter(|copy| is_recent(copy)) {
            let (generation, stored) = (copy.location.generation, copy.age_seconds().unwrap_or_default());
            let (seen, age_then) = *self.first_seen.entry(generation).or_insert((now, stored));
            let age = age_then + now.since(seen).as_secs();
            is_due |= age >= (stored + AGE_STEP.as_secs()).min(WINDOW.as_secs());
            seconds.insert(generation, age);
        }
        self.first_seen
            .retain(|generation, _| seconds.contains_key(generation));
        is_due.then_some(AppAction::AgeCopies { seconds })
    }
}
