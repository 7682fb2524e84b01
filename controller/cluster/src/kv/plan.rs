//! Computes the result of a batch of writes. Each write sees the effects of the earlier ones.

use std::{collections::BTreeMap, error::Error, fmt, time::Duration};

use api::{FunctionName, Message, ToMessage, message};

use super::{Allowances, KeyChanges, Keys, MAX_FUNCTION_BYTES, Value, size};
use crate::{
    access::shares::{Exhausted, Resource, Usage},
    state::State,
    time::Moment,
};

/// A write that a function requests.
#[derive(Clone, Debug)]
pub struct Write {
    /// The function.
    pub function: FunctionName,
    /// The key.
    pub key: String,
    /// A precondition. If it fails, nothing changes.
    pub condition: Option<Condition>,
    /// The change.
    pub change: Change,
}

/// A precondition for a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The current value's `ETag` must be in this list, which has the format of an `If-Match` header. `*` matches any
    /// value.
    Matches(String),
    /// The key must not exist yet.
    Absent,
}

/// A change to a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Replace the value.
    Put(Value),
    /// Delete the key.
    Delete,
    /// Add to the value. A missing value is treated as 0.
    Add(i64),
}

/// The reason why a write is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The condition does not hold.
    Changed,
    /// The value to add to is not an integer.
    NotAnInteger,
    /// The sum does not fit in 64 bits.
    TooLarge,
    /// The function has reached its storage limit.
    Full,
    /// The function's namespace has used up its share of the key-value storage.
    Share(Exhausted),
    /// The function has written too much recently, and can write again after this delay.
    RateLimited(Duration),
    /// The function was removed.
    Removed,
}

impl ToMessage for Refused {
    fn message(&self) -> Message {
        match self {
            Self::Changed => message!(
                "kv.value-changed",
                "the value has changed: read it again, then retry"
            ),
            Self::NotAnInteger => message!(
                "kv.not-an-integer",
                "cannot add to a value that is not an integer: replace it with an integer, or delete it to start from 0"
            ),
            Self::TooLarge => message!(
                "kv.sum-too-large",
                "the sum is too large: reset the value to a smaller number"
            ),
            Self::Full => message!(
                "kv.function-full",
                "this would exceed the limit of {size} MB per function: delete keys that the function no longer needs",
                size = MAX_FUNCTION_BYTES >> 20
            ),
            Self::Share(exhausted) => exhausted.message(),
            Self::RateLimited(wait) => message!(
                "kv.too-many-writes",
                "this function writes so much that it would wear out the SD cards: wait {seconds} s, then write less data or write less often",
                seconds = wait.as_secs() + 1
            ),
            Self::Removed => message!(
                "kv.function-removed",
                "this function and its data were removed: deploy it again"
            ),
        }
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message())
    }
}

impl Error for Refused {}

/// The result of a batch of writes.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The changes for [`crate::KvAction::WriteKeys`], which may be empty.
    pub functions: BTreeMap<FunctionName, KeyChanges>,
    /// The response to each write once the changes are applied. For a `Change::Add`, the response contains the new
    /// total.
    pub responses: Vec<Result<Option<i64>, Refused>>,
}

/// Computes the result of performing `writes` in order.
pub fn plan(state: &State, allowances: &Allowances, writes: &[Write], now: Moment) -> Plan {
    let mut usage = Usage::of(state, Resource::KeyValue);
    let mut drafts = BTreeMap::new();
    let responses = writes.iter().map(|write| {
        let function = &write.function;
        if state.function(function).is_none() {
            return Err(Refused::Removed);
        }
        if let Some(wait) = allowances.wait(function, now) {
            return Err(Refused::RateLimited(wait));
        }
        let draft = drafts
            .entry(function)
            .or_insert_with(|| Draft::new(state.keys(function)));
        draft.apply(write, &mut usage)
    });
    let responses = responses.collect();
    let functions = drafts
        .into_iter()
        .map(|(name, draft)| (name.clone(), draft.changes()));
    let functions = functions
        .filter(|(_, changes)| !changes.values.is_empty())
        .collect();
    Plan { functions, responses }
}

/// A function's data partway through a batch.
struct Draft<'a> {
    before: Option<&'a Keys>,
    bytes: usize,
    written: BTreeMap<&'a str, Option<Value>>,
}

impl<'a> Draft<'a> {
    fn new(before: Option<&'a Keys>) -> Self {
        Self {
            before,
            bytes: before.map_or(0, Keys::bytes),
            written: BTreeMap::new(),
        }
    }

    fn value(&self, key: &str) -> Option<&Value> {
        match self.written.get(key) {
            Some(written) => written.as_ref(),
            None => self.before?.values.get(key),
        }
    }

    fn apply(&mut self, write: &'a Write, usage: &mut Usage) -> Result<Option<i64>, Refused> {
        let value = self.value(&write.key);
        let holds = match &write.condition {
            None => true,
            Some(Condition::Absent) => value.is_none(),
            Some(Condition::Matches(tags)) => value.is_some_and(|value| {
                let tag = value.tag();
                tags.split(',')
                    .any(|listed| ["*", tag.as_str()].contains(&listed.trim()))
            }),
        };
        if !holds {
            return Err(Refused::Changed);
        }
        let (new, sum) = match &write.change {
            Change::Put(new) => (Some(new.clone()), None),
            Change::Delete => (None, None),
            Change::Add(number) => {
                let before = value
                    .map_or(Some(0), Value::number)
                    .ok_or(Refused::NotAnInteger)?;
                let sum = before.checked_add(*number).ok_or(Refused::TooLarge)?;
                (Some(Value::from(sum.to_string().as_bytes())), Some(sum))
            }
        };
        let bytes = |value: Option<&Value>| value.map_or(0, |value| size(&write.key, value));
        let (freed, taken) = (bytes(value), bytes(new.as_ref()));
        let new_total = self.bytes - freed + taken;
        // A write that does not increase the size is always allowed.
        if taken > freed && new_total > MAX_FUNCTION_BYTES {
            return Err(Refused::Full);
        }
        let namespace = write.function.namespace();
        let growth = taken.saturating_sub(freed) as u64;
        usage.check(namespace, growth).map_err(Refused::Share)?;
        usage.release(namespace, freed as u64);
        usage.add(namespace, taken as u64);
        self.bytes = new_total;
        self.written.insert(&write.key, new);
        Ok(sum)
    }

    /// Returns the net changes, so that rewriting the same value causes no card wear.
    fn changes(self) -> KeyChanges {
        let before = |key: &str| self.before.and_then(|before| before.values.get(key));
        let values = self.written.into_iter();
        let values = values.filter(|(key, value)| value.as_ref() != before(key));
        KeyChanges {
            relies_on: self.before.map_or(0, |before| before.revision),
            values: values.map(|(key, value)| (key.to_owned(), value)).collect(),
        }
    }
}
