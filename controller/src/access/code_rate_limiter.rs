//! Rate-limits attempts to enter a first-visit code or a lesson code. There is a low limit per address, so that one pupil who
//! guesses cannot lock others out, and a limit for all addresses together. Time is passed in.

use std::{
    net::{IpAddr, Ipv6Addr},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long an attempt counts towards the limit.
const WINDOW: Duration = Duration::from_secs(50);

/// The maximum attempts per address within [`WINDOW`]. This allows a burst of five, and then one every ten seconds on
/// average.
const TRIES: usize = 5;

/// Attempts per address for lesson codes. A school network may put a whole class behind one address, and most pupils mistype once
/// or twice. At one attempt per second, guessing one of 2^14 codes takes hours.
const TRIES_OF_CLASS: usize = 50;

/// The maximum attempts from all addresses within [`WINDOW`], which also bounds memory use. At ten a second, finding
/// one of 2^40 codes takes about two thousand years.
const TRIES_OF_ALL: usize = 500;

/// The origin of a request.
#[derive(Clone, Copy, Debug)]
pub struct Visitor(IpAddr);

impl PartialEq for Visitor {
    /// An IPv6 host can use any address in its network, so each network is treated as one visitor.
    fn eq(&self, other: &Self) -> bool {
        let network = |address: IpAddr| match address {
            IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() & (u128::MAX << 64)).into(),
            v4 => v4,
        };
        network(self.0) == network(other.0)
    }
}

impl Visitor {
    /// Creates a visitor with this address.
    pub fn at(address: IpAddr) -> Self {
        Self(address.to_canonical())
    }

    /// Returns the visitor's address.
    pub fn address(self) -> IpAddr {
        self.0
    }

    /// Creates a visitor whose address is unknown.
    pub fn unknown() -> Self {
        Self(Ipv6Addr::UNSPECIFIED.into())
    }
}

/// Limits attempts. Clones share the count.
#[derive(Clone, Debug, Default)]
pub(crate) struct CodeRateLimiter(Arc<Mutex<Vec<(Instant, Visitor)>>>);

impl CodeRateLimiter {
    /// Returns whether `visitor` may try the first-visit code at `now`.
    pub(crate) fn lets_try(&self, visitor: Visitor, now: Instant) -> bool {
        self.lets(visitor, now, TRIES, false)
    }

    /// Returns whether `visitor` may enter a lesson code. A correct code does not use up an attempt.
    pub(crate) fn lets_enter(&self, visitor: Visitor, now: Instant, right: bool) -> bool {
        self.lets(visitor, now, TRIES_OF_CLASS, right)
    }

    fn lets(&self, visitor: Visitor, now: Instant, most: usize, right: bool) -> bool {
        let mut tries = self.0.lock();
        tries.retain(|(tried, _)| now.duration_since(*tried) < WINDOW);
        let own = tries.iter().filter(|(_, tried)| *tried == visitor).count();
        let free = own < most && tries.len() < TRIES_OF_ALL;
        if free && !right {
            tries.push((now, visitor));
        }
        free
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(address: &str) -> Visitor {
        Visitor::at(address.parse().unwrap())
    }

    #[test]
    fn five_attempts_are_allowed_and_further_ones_must_wait() {
        let (code_rate_limiter, began) = (CodeRateLimiter::default(), Instant::now());
        let tries = |seconds: u64| {
            (0..20)
                .filter(|_| {
                    code_rate_limiter.lets_try(at("192.168.1.9"), began + Duration::from_secs(seconds))
                })
                .count()
        };
        assert_eq!(tries(0), 5);
        assert_eq!(tries(30), 0);
        assert_eq!(tries(51), 5);
    }

    #[test]
    fn a_class_behind_one_address_can_mistype_its_code_but_guessing_is_limited() {
        let (code_rate_limiter, now) = (CodeRateLimiter::default(), Instant::now());
        let class = at("192.168.1.9");
        let enter = |right| code_rate_limiter.lets_enter(class, now, right);
        assert!((0..30).all(|_| enter(false) && enter(true)));
        while enter(false) {}
        assert!(
            !enter(true),
            "otherwise each response would reveal whether a code is correct"
        );
        assert!(code_rate_limiter.lets_enter(class, now + WINDOW, true));
    }

    #[test]
    fn guessing_from_one_address_does_not_lock_out_others() {
        let (code_rate_limiter, now) = (CodeRateLimiter::default(), Instant::now());
        while code_rate_limiter.lets_try(at("192.168.1.9"), now) {}
        assert!(code_rate_limiter.lets_try(at("192.168.1.10"), now));
        while code_rate_limiter.lets_try(at("2001:db8:0:1::9"), now) {}
        assert!(
            !code_rate_limiter.lets_try(at("2001:db8:0:1:ffff::1"), now),
            "the same computer with another address"
        );
        assert!(code_rate_limiter.lets_try(at("2001:db8:0:2::9"), now));
        assert!(!code_rate_limiter.lets_try(at("::ffff:192.168.1.9"), now));
    }

    #[test]
    fn total_attempts_and_memory_are_limited_across_all_addresses() {
        let (code_rate_limiter, now) = (CodeRateLimiter::default(), Instant::now());
        let tries = (0..10_000_u32).filter(|number| {
            let address = IpAddr::from((0x0a00_0000 + number).to_be_bytes());
            code_rate_limiter.lets_try(Visitor::at(address), now)
        });
        assert_eq!(tries.count(), TRIES_OF_ALL);
        assert_eq!(code_rate_limiter.0.lock().len(), TRIES_OF_ALL);
        assert!(code_rate_limiter.lets_try(at("192.168.1.9"), now + WINDOW));
    }
}
