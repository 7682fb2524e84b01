//! Limits the use of a resource, per owner and in total. Usage is counted in the leader's memory.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;

/// A semaphore that also limits how many permits each owner (a namespace or a user) can hold. Clones share the same
/// counts.
#[derive(Clone, Debug)]
pub(crate) struct Permits {
    total: usize,
    held: Arc<Mutex<BTreeMap<String, usize>>>,
}

/// An amount of the resource, which is released on drop.
#[derive(Debug)]
pub(crate) struct Permit {
    permits: Permits,
    owner: String,
    amount: usize,
}

impl Permits {
    pub(crate) fn new(total: usize) -> Self {
        let held = Arc::default();
        Self { total, held }
    }

    /// Acquires `amount` for `owner`. Returns `None` if that would exceed the owner's `share` or the total.
    pub(crate) fn try_acquire(&self, owner: &str, amount: usize, share: usize) -> Option<Permit> {
        let mut held = self.held.lock();
        let own = held.get(owner).copied().unwrap_or_default();
        if amount > share.saturating_sub(own) || amount > self.total - held.values().sum::<usize>() {
            return None;
        }
        held.insert(owner.to_owned(), own + amount);
        Some(Permit {
            permits: self.clone(),
            owner: owner.to_owned(),
            amount,
        })
    }
}

impl Permit {
    /// Reduces this permit to `amount`, and releases the rest.
    pub(crate) fn shrink_to(&mut self, amount: usize) {
        let released = self.amount.saturating_sub(amount);
        self.amount -= released;
        let mut held = self.permits.held.lock();
        if let Some(own) = held.get_mut(&self.owner) {
            *own -= released;
        }
        held.retain(|_, own| *own > 0);
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permits_are_limited_per_owner_and_in_total() {
        let permits = Permits::new(10);
        let mut ada = permits.try_acquire("ada", 6, 6).unwrap();
        assert!(permits.try_acquire("ada", 1, 6).is_none());
        let ben = permits.try_acquire("ben", 4, 6).unwrap();
        assert!(permits.try_acquire("cleo", 1, 6).is_none());
        ada.shrink_to(5);
        assert!(permits.try_acquire("cleo", 1, 6).is_some());
        drop((ada, ben));
        assert!(permits.held.lock().is_empty());
    }
}
