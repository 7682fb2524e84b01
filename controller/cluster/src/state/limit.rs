//! The names of the limits in [`Refusal::TooMany`], and their messages.
//!
//! The names are sent between controllers, which look them up by their text, so they must not change.

use api::{Message, message};

use crate::state::outcome::Refusal;

pub(crate) const USERS: &str = "users";
pub(crate) const TOKENS: &str = "tokens of one user";
pub(crate) const NAMESPACES: &str = "namespaces";
pub(crate) const LESSONS: &str = "lessons";
pub(crate) const PUPILS: &str = "pupils in one lesson";
pub(crate) const KEY_VALUE_MB: &str = "MB in the key-value store";

/// Returns the refusal for the limit `name`, whose value is `max`.
pub(crate) fn too_many(name: &str, max: usize) -> Refusal {
    Refusal::TooMany {
        what: name.to_owned(),
        most: u32::try_from(max).unwrap_or(u32::MAX),
    }
}

/// Returns the message for the limit `name`. The name may be unknown if it comes from a newer version.
pub(super) fn reached(name: &str, most: u32) -> Message {
    match name {
        USERS => message!(
            "access.too-many-users",
            "the limit of {most} users has been reached: remove users that you no longer need",
            most
        ),
        TOKENS => message!(
            "access.too-many-tokens",
            "the limit of {most} tokens per user has been reached: remove tokens that you no longer need",
            most
        ),
        NAMESPACES => message!(
            "namespaces.too-many",
            "the limit of {most} namespaces has been reached: remove namespaces that you no longer need",
            most
        ),
        LESSONS => message!(
            "lessons.too-many",
            "the limit of {most} lessons has been reached: end lessons that you no longer need",
            most
        ),
        PUPILS => message!(
            "lessons.too-many-pupils",
            "the limit of {most} pupils per lesson has been reached: remove pupils who no longer take part",
            most
        ),
        KEY_VALUE_MB => message!(
            "kv.store-full",
            "the key-value store is limited to {most} MB: delete keys that you no longer need",
            most
        ),
        _ => message!(
            "access.limit-reached",
            "the limit of {most} {name} has been reached: remove some that you no longer need",
            most,
            name
        ),
    }
}
