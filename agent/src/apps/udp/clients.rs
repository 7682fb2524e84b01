//! Limits the number of UDP clients that a node tracks. UDP has no disconnect, so a new client evicts the least
//! recently used one.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

pub(super) const MAX_PER_APP: usize = 256;
const MAX_PER_NODE: usize = 1024;

#[derive(Debug, Default)]
pub(in crate::apps) struct Clients {
    by_app: Mutex<BTreeMap<String, Vec<Weak<Slot>>>>,
    /// A logical clock that advances whenever a slot is used.
    clock: Arc<AtomicU64>,
}

/// A client's entry in [`Clients`], valid until it is dropped or evicted.
#[derive(Debug)]
pub(super) struct Slot {
    clock: Arc<AtomicU64>,
    last_use: AtomicU64,
    pub(super) evicted: CancellationToken,
}

impl Slot {
    pub(super) fn touch(&self) {
        self.last_use.store(self.clock.fetch_add(1, Relaxed), Relaxed);
    }
}

impl Clients {
    /// Admits a client of `app`. If that exceeds a limit, finds the app with the most clients and evicts its least
    /// recently used client.
    pub(super) fn admit(&self, app: &str) -> Arc<Slot> {
        let slot = Arc::new(Slot {
            clock: self.clock.clone(),
            last_use: AtomicU64::default(),
            evicted: CancellationToken::new(),
        });
        slot.touch();
        let mut by_app = self.by_app.lock();
        by_app
            .entry(app.to_owned())
            .or_default()
            .push(Arc::downgrade(&slot));
        by_app.retain(|_, slots| {
            slots.retain(|slot| slot.strong_count() > 0);
            !slots.is_empty()
        });
        let total: usize = by_app.values().map(Vec::len).sum();
        if let Some(slots) = by_app.values_mut().max_by_key(|slots| slots.len())
            && (slots.len() > MAX_PER_APP || total > MAX_PER_NODE)
            && let Some(idlest) = slots
                .iter()
                .filter_map(Weak::upgrade)
                .min_by_key(|slot| slot.last_use.load(Relaxed))
        {
            slots.retain(|slot| slot.as_ptr() != Arc::as_ptr(&idlest));
            idlest.evicted.cancel();
        }
        slot
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remaining(slots: &[Arc<Slot>]) -> usize {
        slots.iter().filter(|slot| !slot.evicted.is_cancelled()).count()
    }

    #[test]
    fn new_client_evicts_an_idle_client_of_the_busiest_app() {
        let clients = Clients::default();
        let mut slots = vec![clients.admit("game"), clients.admit("dns")];
        for _ in 0..2 * MAX_PER_APP {
            slots[1].touch();
            slots.push(clients.admit("dns"));
        }
        assert_eq!(remaining(&slots[1..]), MAX_PER_APP);
        slots.extend((0..2 * MAX_PER_NODE).map(|number| clients.admit(&format!("app-{}", number % 8))));
        assert_eq!(remaining(&slots), MAX_PER_NODE);
        assert_eq!(remaining(&slots[..2]), 2);
    }
}
