//! `primes`: counts prime numbers the slow way, to keep a processor busy.

use crate::builtin::call::{Call, CallError, CallResponse, Reply};

/// The largest accepted input, which takes a few seconds on a Pi.
const MAX_LIMIT: u32 = 10_000_000;

pub(crate) fn handle(call: &Call) -> Reply {
    let input = if call.body.is_empty() {
        call.option("below")
            .or_else(|| call.option("text"))
            .unwrap_or("1000000")
    } else {
        call.line("a number")?
    };
    let below = input
        .trim()
        .parse()
        .ok()
        .filter(|below| (3..=MAX_LIMIT).contains(below));
    let below = below.ok_or_else(|| {
        CallError::new(format!(
            "`{}` is not valid; send a number from 3 to {MAX_LIMIT}.",
            input.trim()
        ))
    })?;
    let (count, largest) = primes(below);
    Ok(CallResponse::text(format!(
        "There are {count} prime numbers below {below}. The largest is {largest}.\n"
    )))
}

/// Counts the primes below a limit by trial division, and also returns the largest.
pub(crate) fn primes(below: u32) -> (u32, u32) {
    let mut divisors: Vec<u32> = Vec::new();
    let (mut count, mut largest) = (0, 0);
    for candidate in 2..below {
        let possible_divisors = divisors
            .iter()
            .take_while(|divisor| *divisor * *divisor <= candidate);
        if possible_divisors
            .into_iter()
            .all(|divisor| candidate % divisor != 0)
        {
            count += 1;
            largest = candidate;
            // Larger primes are never needed as divisors, and their squares could overflow.
            if candidate <= below.isqrt() {
                divisors.push(candidate);
            }
        }
    }
    (count, largest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn primes_are_counted() {
        assert_eq!(primes(3), (1, 2));
        assert_eq!(primes(100), (25, 97));
        assert_eq!(primes(100_000), (9_592, 99_991));
    }

    #[test]
    fn input_that_would_take_too_long_is_refused() {
        assert!(handle(&Call::post(b"10000001", "")).is_err());
        assert!(handle(&Call::post(b"many", "")).is_err());
    }
}
