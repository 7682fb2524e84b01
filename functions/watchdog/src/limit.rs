//! Counts in-flight calls and enforces `max_inflight`.

use std::cell::Cell;
use std::rc::Rc;

/// Counts in-flight calls. Clones share the same count.
#[derive(Clone)]
pub(crate) struct Limiter {
    under_way: Rc<Cell<usize>>,
    /// The maximum number of in-flight calls, or 0 for no limit.
    most: usize,
}

impl Limiter {
    pub(crate) fn new(most: usize) -> Self {
        Self {
            under_way: Rc::default(),
            most,
        }
    }

    pub(crate) fn most(&self) -> usize {
        self.most
    }

    pub(crate) fn under_way(&self) -> usize {
        self.under_way.get()
    }

    /// Whether the limit is reached.
    pub(crate) fn is_met(&self) -> bool {
        self.most > 0 && self.under_way.get() >= self.most
    }

    /// Returns a permit for one call, or `None` if the limit is reached.
    pub(crate) fn admit(&self) -> Option<Permit> {
        (!self.is_met()).then(|| self.count())
    }

    /// Returns a permit regardless of the limit, which does not apply to readiness probes.
    pub(crate) fn count(&self) -> Permit {
        self.under_way.set(self.under_way.get() + 1);
        Permit {
            under_way: self.under_way.clone(),
        }
    }
}

/// Counts a call as in flight until it is dropped.
pub(crate) struct Permit {
    under_way: Rc<Cell<usize>>,
}

impl Permit {
    /// Returns a second permit for a call that continues as a tunnel after its response.
    pub(crate) fn share(&self) -> Self {
        self.under_way.set(self.under_way.get() + 1);
        Self {
            under_way: self.under_way.clone(),
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.under_way.set(self.under_way.get() - 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_a_permit_frees_its_slot() {
        let limiter = Limiter::new(1);
        let permit = limiter.admit().unwrap();
        assert!(limiter.admit().is_none());

        drop(permit);

        assert!(limiter.admit().is_some());
        assert_eq!(limiter.under_way(), 0);
    }

    #[test]
    fn unlimited_limiter_admits_and_counts_every_call() {
        let limiter = Limiter::new(0);
        let permits: Vec<_> = (0..100).map(|_| limiter.admit().unwrap()).collect();

        assert_eq!(limiter.under_way(), permits.len());
        assert!(!limiter.is_met());
    }
}
