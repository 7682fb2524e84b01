//! Decides when a controller deletes the files that the state no longer lists.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;

/// The time at which each unneeded file is due to be deleted.
pub(crate) type Deadlines = BTreeMap<String, Instant>;

/// Updates `deadlines` to cover exactly the `unneeded` files, giving new ones `grace`. Returns those that are due.
pub(crate) fn expired(deadlines: &mut Deadlines, unneeded: BTreeSet<String>, grace: Duration) -> Vec<String> {
    let now = Instant::now();
    deadlines.retain(|name, _| unneeded.contains(name));
    let is_due = |name: &String| *deadlines.entry(name.clone()).or_insert(now + grace) <= now;
    unneeded.into_iter().filter(is_due).collect()
}
