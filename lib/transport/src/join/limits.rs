//! Rate limits for join sessions with unknown nodes. The caller passes in the time.
//!
//! A handshake takes several milliseconds on a Pi, and anyone on the network can start one. Each address may start a
//! small burst of sessions, and then three per second. The global limit is high enough to set up a bramble of a hundred
//! nodes, yet restricts handshakes to a third of a core.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

/// The burst size and sustained rate of new sessions for one address.
const ADDRESS_BURST: u32 = 12;
const ADDRESS_PER_SECOND: u32 = 3;

/// The burst size and sustained rate across all addresses.
const GLOBAL_BURST: u32 = 200;
const GLOBAL_PER_SECOND: u32 = 100;

/// The maximum number of tracked addresses. At this limit, idle addresses are evicted.
const MAX_ADDRESSES: usize = 1024;

const MAX_SESSIONS_PER_ADDRESS: u32 = 8;

/// A token bucket, in thousandths of a token.
#[derive(Clone, Debug)]
struct Bucket {
    millitokens: u64,
    last_refill: Duration,
}

impl Bucket {
    fn full(burst: u32, now: Duration) -> Self {
        Self {
            millitokens: u64::from(burst) * 1000,
            last_refill: now,
        }
    }

    fn refill(&mut self, burst: u32, per_second: u32, now: Duration) {
        let elapsed_ms = u64::try_from(now.saturating_sub(self.last_refill).as_millis()).unwrap_or(u64::MAX);
        let gained = elapsed_ms.saturating_mul(u64::from(per_second));
        self.millitokens = self
            .millitokens
            .saturating_add(gained)
            .min(u64::from(burst) * 1000);
        self.last_refill = now;
    }

    fn take(&mut self) -> bool {
        let left = self.millitokens.checked_sub(1000);
        self.millitokens = left.unwrap_or(self.millitokens);
        left.is_some()
    }
}

#[derive(Clone, Debug)]
struct Address {
    bucket: Bucket,
    open: u32,
}

/// The global and per-address rate limiters.
#[derive(Clone, Debug)]
pub(super) struct Limits {
    global: Bucket,
    addresses: BTreeMap<IpAddr, Address>,
}

impl Limits {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            global: Bucket::full(GLOBAL_BURST, now),
            addresses: BTreeMap::new(),
        }
    }

    /// Returns whether `from` may start a session at `now`. If so, call [`end`](Self::end) when the session ends.
    pub(super) fn try_start(&mut self, from: IpAddr, now: Duration) -> bool {
        self.global.refill(GLOBAL_BURST, GLOBAL_PER_SECOND, now);
        // Loopback has no per-address limit, because all demo nodes share it and a local process could do more harm
        // anyway.
        if from.is_loopback() {
            return self.global.take();
        }
        if !self.addresses.contains_key(&from) && self.addresses.len() >= MAX_ADDRESSES {
            self.evict_idle(now);
            if self.addresses.len() >= MAX_ADDRESSES {
                return false;
            }
        }
        let address = self.addresses.entry(from).or_insert_with(|| Address {
            bucket: Bucket::full(ADDRESS_BURST, now),
            open: 0,
        });
        address.bucket.refill(ADDRESS_BURST, ADDRESS_PER_SECOND, now);
        if address.open >= MAX_SESSIONS_PER_ADDRESS || !address.bucket.take() {
            return false;
        }
        let allowed = self.global.take();
        address.open += u32::from(allowed);
        allowed
    }

    /// Records the end of a session.
    pub(super) fn end(&mut self, from: IpAddr) {
        if let Some(address) = self.addresses.get_mut(&from) {
            address.open = address.open.saturating_sub(1);
        }
    }

    fn evict_idle(&mut self, now: Duration) {
        self.addresses.retain(|_, address| {
            address.bucket.refill(ADDRESS_BURST, ADDRESS_PER_SECOND, now);
            address.open > 0 || address.bucket.millitokens < u64::from(ADDRESS_BURST) * 1000
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(number: u32) -> IpAddr {
        IpAddr::from(std::net::Ipv4Addr::from(0x0a00_0000 + number))
    }

    /// Returns how many of `tries` simultaneous attempts are allowed, if each ends immediately.
    fn allowed(limits: &mut Limits, from: IpAddr, at: u64, tries: u32) -> u32 {
        let now = Duration::from_secs(at);
        let mut allowed = 0;
        for _ in 0..tries {
            if limits.try_start(from, now) {
                limits.end(from);
                allowed += 1;
            }
        }
        allowed
    }

    #[test]
    fn address_gets_a_burst_then_three_attempts_per_second() {
        let mut limits = Limits::new(Duration::ZERO);
        assert_eq!(allowed(&mut limits, address(1), 0, 100), 12);
        assert_eq!(allowed(&mut limits, address(1), 2, 100), 6);
        assert_eq!(
            allowed(&mut limits, address(2), 2, 1),
            1,
            "other addresses are unaffected"
        );
    }

    #[test]
    fn one_hundred_nodes_can_join_simultaneously() {
        let mut limits = Limits::new(Duration::ZERO);
        for node in 0..100 {
            assert_eq!(allowed(&mut limits, address(node), 0, 2), 2);
        }
    }

    #[test]
    fn global_limit_caps_a_flood_from_many_addresses() {
        let mut limits = Limits::new(Duration::ZERO);
        let flood = |limits: &mut Limits, at| {
            (0..5_000)
                .map(|node| allowed(limits, address(node), at, 1))
                .sum::<u32>()
        };
        assert_eq!(flood(&mut limits, 0), 200);
        assert!(flood(&mut limits, 1) <= 100);
        assert!(limits.addresses.len() <= MAX_ADDRESSES);
        assert_eq!(
            allowed(&mut limits, address(9_999), 60, 1),
            1,
            "the limit recovers after the flood"
        );
    }

    #[test]
    fn open_sessions_are_limited_per_address() {
        let mut limits = Limits::new(Duration::ZERO);
        let open = (0..12)
            .filter(|_| limits.try_start(address(1), Duration::ZERO))
            .count();
        assert_eq!(open, 8);
        limits.end(address(1));
        assert!(limits.try_start(address(1), Duration::from_secs(60)));
    }

    #[test]
    fn loopback_is_exempt_from_the_per_address_limit() {
        let mut limits = Limits::new(Duration::ZERO);
        let loopback = IpAddr::from(std::net::Ipv4Addr::LOCALHOST);
        assert_eq!(allowed(&mut limits, loopback, 0, 100), 100);
    }
}
