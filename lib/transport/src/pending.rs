//! Limits connections that have not sent anything yet. They cost a file descriptor each, and anyone can open them.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of pending connections, which is half of a service's default file descriptor limit. Further
/// connections wait in the kernel's backlog.
const MAX_PENDING: usize = 512;

/// The maximum number of pending connections per address. A real node opens only a few at a time.
const MAX_PENDING_PER_ADDRESS: u32 = 64;

/// The connections that have not sent anything yet. Clones share the count.
#[derive(Clone, Debug)]
pub(crate) struct Pending {
    permits: Arc<Semaphore>,
    by_address: Arc<Mutex<HashMap<IpAddr, u32>>>,
}

/// Counts one pending connection until dropped.
#[derive(Debug)]
pub(crate) struct PendingSlot {
    _permit: OwnedSemaphorePermit,
    from: Option<IpAddr>,
    by_address: Arc<Mutex<HashMap<IpAddr, u32>>>,
}

impl Pending {
    pub(crate) fn new() -> Self {
        Self {
            permits: Arc::new(Semaphore::new(MAX_PENDING)),
            by_address: Arc::default(),
        }
    }

    /// Waits until there is room for another connection.
    pub(crate) async fn acquire(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        permit.expect("never closed")
    }

    /// Returns a slot for a connection from `from`, or `None` if that address is at its limit. Loopback is exempt,
    /// because nodes on one machine share it and a local process could do more harm anyway.
    pub(crate) fn register(&self, permit: OwnedSemaphorePermit, from: IpAddr) -> Option<PendingSlot> {
        let counted = (!from.is_loopback()).then_some(from);
        if let Some(from) = counted {
            let mut by_address = self.by_address.lock();
            let count = by_address.entry(from).or_default();
            if *count >= MAX_PENDING_PER_ADDRESS {
                return None;
            }
            *count += 1;
        }
        Some(PendingSlot {
            _permit: permit,
            from: counted,
            by_address: Arc::clone(&self.by_address),
        })
    }
}

impl Drop for PendingSlot {
    fn drop(&mut self) {
        let Some(from) = self.from else { return };
        let mut by_address = self.by_address.lock();
        if let Some(count) = by_address.get_mut(&from) {
            *count -= 1;
            if *count == 0 {
                by_address.remove(&from);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[tokio::test]
    async fn pending_connections_are_limited_per_address() {
        let pending = Pending::new();
        let (one, other) = (
            Ipv4Addr::new(10, 0, 0, 1).into(),
            Ipv4Addr::new(10, 0, 0, 2).into(),
        );
        let mut slots = Vec::new();
        for _ in 0..100 {
            slots.extend(pending.register(pending.acquire().await, one));
        }
        assert_eq!(slots.len(), 64);
        assert!(pending.register(pending.acquire().await, other).is_some());
        slots.clear();
        assert!(pending.register(pending.acquire().await, one).is_some());
        assert!(pending.by_address.lock().is_empty());
    }
}
