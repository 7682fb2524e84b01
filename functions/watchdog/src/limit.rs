//! Counts in-flight calls and enforces `max_inflight`.

use std::cell::Cell;
use std::rc::Rc;

/// Counts in-flight calls. Clones share the same count.
#[derive(Clone)]
pub(crate) struct Limiter {
    in_flight: Rc<Cell<usize>>,
    /// The maximum number of in-flight calls, or 0 for no limit.
    limit: usize,
}

impl Limiter {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            in_flight: Rc::default(),
            limit,
        }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight.get()
    }

    /// Whether the limit is reached.
    pub(crate) fn is_full(&self) -> bool {
        self.limit > 0 && self.in_flight.get() >= self.limit
    }

    /// Returns a permit for one call, or `None` if the limit is reached.
    pub(crate) fn admit(&self) -> Option<Permit> {
        (!self.is_full()).then(|| self.force_admit())
    }

    /// Returns a permit even if the limit is reached. Used for readiness probes, which are exempt from the limit.
    pub(crate) fn force_admit(&self) -> Permit {
        self.in_flight.set(self.in_flight.get() + 1);
        Permit {
            in_flight: self.in_flight.clone(),
        }
    }
}

/// A guard for one call. The call counts as in flight until the guard is dropped.
pub(crate) struct Permit {
    in_flight: Rc<Cell<usize>>,
}

impl Permit {
    /// Returns a second permit, for a call whose connection stays open as a tunnel (such as a WebSocket) after the
    /// response.
    pub(crate) fn share(&self) -> Self {
        self.in_flight.set(self.in_flight.get() + 1);
        Self {
            in_flight: self.in_flight.clone(),
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.in_flight.set(self.in_flight.get() - 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unlimited_limiter_admits_and_counts_every_call() {
        let limiter = Limiter::new(0);
        let permits: Vec<_> = (0..100).map(|_| limiter.admit().unwrap()).collect();

        assert_eq!(limiter.in_flight(), permits.len());
        assert!(!limiter.is_full());
    }
}
