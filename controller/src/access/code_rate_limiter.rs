//! Rate-limits attempts to enter a first-visit code or a lesson code. Each IP address has a low limit, so that one
//! pupil who guesses codes cannot lock others out. A higher limit applies to all addresses together. The caller
//! supplies the current time.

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
const MAX_ATTEMPTS: usize = 5;

/// Attempts per address for lesson codes. A school network may put a whole class behind one address, and most pupils mistype once
/// or twice. At one attempt per second, guessing one of 2^14 codes takes hours.
const MAX_LESSON_ATTEMPTS: usize = 50;

/// The maximum number of attempts from all addresses within [`WINDOW`]. This limit also bounds memory use. At ten
/// attempts per second, guessing one of 2^40 codes takes about two thousand years.
const MAX_TOTAL_ATTEMPTS: usize = 500;

/// The sender of a request, identified by IP address.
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

/// Rate-limits attempts to enter a code. Clones share the recorded attempts.
#[derive(Clone, Debug, Default)]
pub(crate) struct CodeRateLimiter(Arc<Mutex<Vec<(Instant, Visitor)>>>);

impl CodeRateLimiter {
    /// Returns whether `visitor` may try the first-visit code at `now`.
    pub(crate) fn allow_attempt(&self, visitor: Visitor, now: Instant) -> bool {
        self.allow(visitor, now, MAX_ATTEMPTS, false)
    }

    /// Returns whether `visitor` may enter a lesson code. A correct code does not use up an attempt.
    pub(crate) fn allow_lesson_attempt(&self, visitor: Visitor, now: Instant, is_correct: bool) -> bool {
        self.allow(visitor, now, MAX_LESSON_ATTEMPTS, is_correct)
    }

    fn allow(&self, visitor: Visitor, now: Instant, limit: usize, is_correct: bool) -> bool {
        let mut attempts = self.0.lock();
        attempts.retain(|(tried, _)| now.duration_since(*tried) < WINDOW);
        let own = attempts.iter().filter(|(_, tried)| *tried == visitor).count();
        let is_allowed = own < limit && attempts.len() < MAX_TOTAL_ATTEMPTS;
        if is_allowed && !is_correct {
            attempts.push((now, visitor));
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(address: &str) -> Visitor {
        Visitor::at(address.parse().unwrap())
    }

    #[test]
    fn code_attempts_are_rate_limited_per_address() {
        let (limiter, started) = (CodeRateLimiter::default(), Instant::now());
        let allowed_at = |seconds: u64| {
            (0..20)
                .filter(|_| limiter.allow_attempt(at("192.168.1.9"), started + Duration::from_secs(seconds)))
                .count()
        };
        assert_eq!(allowed_at(0), 5);
        assert_eq!(allowed_at(30), 0);
        assert_eq!(allowed_at(51), 5);
    }

    #[test]
    fn lesson_code_limit_tolerates_typos_but_blocks_guessing() {
        let (limiter, now) = (CodeRateLimiter::default(), Instant::now());
        let class = at("192.168.1.9");
        let enter = |is_correct| limiter.allow_lesson_attempt(class, now, is_correct);
        assert!((0..30).all(|_| enter(false) && enter(true)));
        while enter(false) {}
        assert!(
            !enter(true),
            "otherwise each response would reveal whether a code is correct"
        );
        assert!(limiter.allow_lesson_attempt(class, now + WINDOW, true));
    }

    #[test]
    fn guessing_from_one_address_does_not_lock_out_others() {
        let (limiter, now) = (CodeRateLimiter::default(), Instant::now());
        while limiter.allow_attempt(at("192.168.1.9"), now) {}
        assert!(limiter.allow_attempt(at("192.168.1.10"), now));
        while limiter.allow_attempt(at("2001:db8:0:1::9"), now) {}
        assert!(
            !limiter.allow_attempt(at("2001:db8:0:1:ffff::1"), now),
            "the same computer with another address"
        );
        assert!(limiter.allow_attempt(at("2001:db8:0:2::9"), now));
        assert!(!limiter.allow_attempt(at("::ffff:192.168.1.9"), now));
    }

    #[test]
    fn attempts_from_all_addresses_share_a_total_limit() {
        let (limiter, now) = (CodeRateLimiter::default(), Instant::now());
        let allowed = (0..10_000_u32).filter(|number| {
            let address = IpAddr::from((0x0a00_0000 + number).to_be_bytes());
            limiter.allow_attempt(Visitor::at(address), now)
        });
        assert_eq!(allowed.count(), MAX_TOTAL_ATTEMPTS);
        assert_eq!(limiter.0.lock().len(), MAX_TOTAL_ATTEMPTS);
        assert!(limiter.allow_attempt(at("192.168.1.9"), now + WINDOW));
    }
}
