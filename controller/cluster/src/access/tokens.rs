//! API tokens and their expiry.
//!
//! A Pi has no battery-backed clock, so its time may be wrong by decades until the clock is set. A token with an expiry
//! date is rejected while the clock shows a time well before the token's creation, so that such a clock cannot make an
//! expired token valid again.

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    fmt,
    sync::Arc,
    time::Duration,
};

use api::{FunctionName, Message, SessionId, Timestamp, ToMessage, message};
use serde::{Deserialize, Serialize};

use crate::{state::State, time::CLOCK_IS_SET_FROM};

/// The allowed clock difference between leaders, so that a new token remains valid after an election.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(24 * 3600);

const DAY: Duration = Duration::from_secs(24 * 3600);

/// The maximum number of tokens per user, enough for one per program and machine.
pub const MAX_TOKENS: usize = 16;

/// A token that a program uses to sign in as a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The user.
    pub user: String,
    /// The token's purpose, as entered by its user.
    pub name: String,
    /// When the token was created.
    pub created: Timestamp,
    /// The expiry time, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Timestamp>,
    /// The only functions that the token can call. If the set is empty, the token has all the rights of its user.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub functions: BTreeSet<FunctionName>,
}

impl State {
    /// All users' tokens, by hash.
    pub fn tokens(&self) -> &BTreeMap<SessionId, Arc<Token>> {
        &self.tokens
    }
}

/// The reason why a token is currently not valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidToken {
    /// The token has expired.
    Expired,
    /// The expiry cannot be checked, because the clock shows a time before the token was created.
    ClockBehind,
}

impl ToMessage for InvalidToken {
    fn message(&self) -> Message {
        match self {
            Self::Expired => message!("access.token-expired", "this token has expired: create a new one"),
            Self::ClockBehind => message!(
                "access.token-needs-clock",
                "this token's expiry date cannot be checked, because the leader's clock shows a time before its creation: ask an admin to set the clock under Settings or with `bramble clock --set`, or create a new token if the clock is correct"
            ),
        }
    }
}

impl fmt::Display for InvalidToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message())
    }
}

impl Error for InvalidToken {}

/// Checks whether `token` is valid at `now`.
///
/// # Errors
/// [`InvalidToken`] with the reason.
pub fn check(token: &Token, now: Timestamp) -> Result<(), InvalidToken> {
    match token.expires {
        Some(end) if now >= end => Err(InvalidToken::Expired),
        Some(_) if now.after(MAX_CLOCK_SKEW) < token.created => Err(InvalidToken::ClockBehind),
        _ => Ok(()),
    }
}

/// If `user` has reached the token limit, returns the token that expired first, so that it can be removed to make room.
///
/// Expired tokens are kept until the limit is reached, because they become valid again if the clock turns out to have
/// been ahead.
pub fn displaced(state: &State, user: &str, now: Timestamp) -> Option<SessionId> {
    let own = || state.tokens.iter().filter(|(_, token)| token.user == user);
    let (expiry, id) = own()
        .filter_map(|(id, token)| Some((token.expires?, *id)))
        .min()?;
    (expiry <= now && own().count() >= MAX_TOKENS).then_some(id)
}

/// Returns the period in which [`check`] accepts `token`, or `None` if the token never expires.
pub(crate) fn validity(token: &Token) -> Option<(Timestamp, Timestamp)> {
    let start = token
        .created
        .millis()
        .saturating_sub(MAX_CLOCK_SKEW.as_secs() * 1000);
    Some((Timestamp::from_millis(start), token.expires?))
}

/// Returns the expiry time of a token that is valid for `days` from `now`, or `None` if the clock is not set.
pub fn expiry_after(now: Timestamp, days: u32) -> Option<Timestamp> {
    (now >= CLOCK_IS_SET_FROM).then(|| now.after(DAY * days))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        Timestamp::from_rfc3339(text).unwrap()
    }

    fn token(days: Option<u32>) -> Token {
        let created = at("2026-12-01T12:00:00Z");
        Token {
            user: "zoe".to_owned(),
            name: "ci".to_owned(),
            created,
            expires: days.map(|days| expiry_after(created, days).unwrap()),
            functions: [].into(),
        }
    }

    #[test]
    fn a_token_is_valid_until_it_expires() {
        let token = token(Some(30));
        assert_eq!(check(&token, at("2026-12-31T11:59:59Z")), Ok(()));
        assert_eq!(
            check(&token, at("2026-12-31T12:00:00Z")),
            Err(InvalidToken::Expired)
        );
        assert_eq!(
            check(&token, at("2080-01-01T00:00:00Z")),
            Err(InvalidToken::Expired)
        );
    }

    #[test]
    fn expiring_tokens_are_rejected_while_the_clock_is_not_set() {
        let long_ago = at("1970-01-01T00:01:00Z");
        assert_eq!(check(&token(Some(30)), long_ago), Err(InvalidToken::ClockBehind));
        assert_eq!(check(&token(None), long_ago), Ok(()));
        assert_eq!(expiry_after(long_ago, 30), None);
    }

    #[test]
    fn a_token_is_valid_on_a_leader_whose_clock_is_slightly_behind() {
        assert_eq!(check(&token(Some(30)), at("2026-12-01T11:00:00Z")), Ok(()));
    }
}
