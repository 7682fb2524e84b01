//! Limits connections that have not sent anything yet. They cost a file descriptor each, and anyone can open them.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of pending connections, which is half of a service's default file descriptor limit. Further
/// connections wait in the kernel's backlog.
const ALL: usize = 512;

/// The maximum number of pending connections per address. A real node opens only a few at a time.
const ONE_ADDRESS: u32 = 64;

/// The connections that have not sent anything yet. Clones share the count.
#[derive(Clone, Debug)]
pub(crate) struct Pending {
    all: Arc<Semaphore>,
    by_address: Arc<Mutex<HashMap<IpAddr, u32>>>,
}

/// Counts one pending connection until dropped.
#[derive(Debug)]
pub(crate) struct PendingSlot {
    _all: OwnedSemaphorePermit,
    from: Option<IpAddr>,
    by_address: Arc<Mutex<HashMap<IpAddr, u32>>>,
}

impl Pending {
    pub(crate) fn new() -> Self {
        Self {
            all: Arc::new(Semaphore::new(ALL)),
            by_address: Arc::default(),
        }
    }

    /// Waits until there is room for another connection.
    pub(crate) async fn room(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.all).acquire_owned().await;
        permit.expect("never closed")
    }

    /// Returns a slot for a connection from `from`, or `None` if that address is at its limit. Loopback is exempt,
    /// because nodes on one machine share it and a local process could do more harm anyway.
    pub(crate) fn place(&self, room: OwnedSemaphorePermit, from: IpAddr) -> Option<PendingSlot> {
        let counted = (!from.is_loopback()).then_some(from);
        if let Some(from) = counted {
            let mut by_address = self.by_address.lock();
            let count = by_address.entry(from).or_default();
            if *count >= ONE_ADDRESS {
                return None;
            }
            *count += 1;
        }
        Some(PendingSlot {
            _all: room,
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
    async fn slots_are_limited_per_address_and_freed_on_drop() {
        let pending = Pending::new();
        let (one, other) = (
            Ipv4Addr::new(10, 0, 0, 1).into(),
            Ipv4Addr::new(10, 0, 0, 2).into(),
        );
        let mut places = Vec::new();
        for _ in 0..100 {
            places.extend(pending.place(pending.room().await, one));
        }
        assert_eq!(places.len(), 64);
        assert!(pending.place(pending.room().await, other).is_some());
        places.clear();
        assert!(pending.place(pending.room().await, one).is_some());
        assert!(pending.by_address.lock().is_empty());
    }
}
