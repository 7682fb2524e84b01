//! Resolves a callee name such as `dice`, `dice.ada` or `Ada/dice` to a function.

#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, fmt::Write as _};

use api::{FunctionName, Message, ids::DEFAULT_NAMESPACE, message};

use crate::state::State;

/// The words that separate a function's name from its owner in each of the portal's languages, as in `dice by Ada`.
const OWNER_WORDS: [&str; 3] = [" by ", " von ", " in "];

/// The maximum number of functions that an error lists.
const MAX_LISTED: usize = 5;

/// A function, and the path and query to call it with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Callee {
    /// The function.
    pub function: FunctionName,
    rest: String,
}

impl Callee {
    /// Returns the invocation's path and query, percent-encoded.
    pub fn path(&self) -> String {
        let mut path = format!("/function/{}", self.function);
        for byte in self.rest.bytes() {
            if byte.is_ascii_graphic() && !b"\"#<>\\^`{|}".contains(&byte) {
                path.push(byte.into())
            } else {
                _ = write!(path, "%{byte:02X}");
            }
        }
        path
    }
}

/// One way to parse the name that the caller passed.
struct Candidate<'a> {
    name: &'a str,
    /// A namespace or a pupil's name.
    owner: &'a str,
    rest: &'a str,
}

impl Candidate<'_> {
    fn in_namespace(&self, namespace: &str) -> Option<Callee> {
        Some(Callee {
            function: FunctionName::new(&self.name.trim().to_lowercase(), namespace).ok()?,
            rest: self.rest.to_owned(),
        })
    }
}

/// Splits `text` before the first occurrence of any character in `marks`.
fn split_before<'a>(text: &'a str, marks: &[char]) -> (&'a str, &'a str) {
    text.split_at(text.find(marks).unwrap_or(text.len()))
}

/// Returns the possible ways to parse `input` for a caller in the namespace `own`, with the preferred one first.
fn candidates<'a>(input: &'a str, own: &'a str) -> Vec<Candidate<'a>> {
    let input = input.trim();
    let is_address = split_before(input, &['?']).0.contains("/function/");
    let address = input.split_once("/function/").filter(|_| is_address);
    let (first, rest) = split_before(address.map_or(input, |(_, after)| after), &['/', '?']);
    let candidate = |(name, owner)| Candidate { name, owner, rest };
    if is_address {
        return vec![candidate(
            first.split_once('.').unwrap_or((first, DEFAULT_NAMESPACE)),
        )];
    }
    let mut owners = OWNER_WORDS.into_iter().chain(["."]);
    let owned = owners.find_map(|word| first.split_once(word));
    let mut candidates = vec![candidate(owned.unwrap_or((first, own)))];
    if let Some(after) = rest.strip_prefix('/').filter(|_| !first.is_empty()) {
        let (name, rest) = split_before(after, &['/', '?']);
        let owner = first;
        candidates.push(Candidate { name, owner, rest });
    }
    if owned.is_none() {
        candidates.push(candidate((first, DEFAULT_NAMESPACE)));
    }
    candidates
}

/// Finds the function that `input` names, if `input` gives a namespace or no owner at all. Any node can do this, even
/// without a leader.
pub fn by_namespace(input: &str, own: &str, exists: impl Fn(&FunctionName) -> bool) -> Option<Callee> {
    let candidates = candidates(input, own);
    let mut callees = candidates
        .iter()
        .filter_map(|candidate| candidate.in_namespace(candidate.owner));
    callees.find(|callee| exists(&callee.function))
}

/// Finds the function that `input` names. The owner may be given as a pupil's name. If no owner is given, falls back to
/// a classmate's function, provided that exactly one matches.
///
/// # Errors
/// A message if no function matches, or if several do.
pub fn find(state: &State, input: &str, own: &str) -> Result<Callee, Message> {
    let exists = |function: &FunctionName| state.function(function).is_some();
    if let Some(callee) = by_namespace(input, own, exists) {
        return Ok(callee);
    }
    let lesson_of = |namespace: &str| Some(&state.namespaces.get(namespace)?.pupil.as_ref()?.lesson);
    let lesson = lesson_of(own);
    let candidates = candidates(input, own);
    let namespaces = state.namespaces.iter();
    let owners = namespaces.map(|(namespace, stored)| (namespace, stored.pupil.as_ref()));
    // A pupil's call matches only classmates, even if another lesson has a pupil of the same name.
    let owners =
        owners.filter(|(_, pupil)| lesson.zip(*pupil).is_none_or(|(own, pupil)| pupil.lesson == *own));
    let names: BTreeSet<_> = owners
        .clone()
        .filter_map(|(_, pupil)| Some(simplified(&pupil?.name)))
        .collect();
    let mut found = Vec::new();
    for (namespace, pupil) in owners {
        let matches_owner = |candidate: &&Candidate| {
            let owner = simplified(candidate.owner);
            match pupil {
                // Prefer pupils' names to namespaces, because a renamed pupil's namespace may match a classmate's name.
                Some(pupil) if names.contains(&owner) => simplified(&pupil.name) == owner,
                _ => simplified(namespace) == owner,
            }
        };
        let callees = candidates.iter().filter(matches_owner);
        let mut callees = callees.filter_map(|candidate| candidate.in_namespace(namespace));
        found.extend(callees.find(|callee| exists(&callee.function)));
    }
    let is_open = |callee: &Callee| !state.is_in_closed_class(callee.function.namespace());
    if found.iter().any(is_open) {
        found.retain(is_open);
    }
    let name = split_before(input.trim(), &['/', '?']).0;
    let is_bare = candidates.len() > 1 && candidates[0].name == name;
    if found.is_empty()
        && is_bare
        && let Some(lesson) = lesson
    {
        let classmates = state.pupils(lesson);
        let callees = classmates.filter_map(|(namespace, _)| candidates[0].in_namespace(namespace));
        found.extend(callees.filter(|callee| exists(&callee.function)));
    }
    let shown: String = split_before(input.trim(), &['?']).0.chars().take(100).collect();
    match found.as_slice() {
        [callee] => Ok(callee.clone()),
        [] => Err(message!(
            "helpers.callee-not-found",
            "the function `{name}` does not exist; check its name, and write a classmate's function as in \
             `dice.ada` or `Ada/dice`",
            name = shown
        )),
        several => {
            let names = several.iter().take(MAX_LISTED);
            let names: Vec<_> = names.map(|callee| callee.function.to_string()).collect();
            Err(message!(
                "helpers.callee-ambiguous",
                "several functions match `{name}`; use one of their full names: {names}",
                name = shown,
                names = names.join(", ")
            ))
        }
    }
}

/// Returns the letters and digits of a name in lower case, so that `Ada B.` matches `ada-b`.
fn simplified(name: &str) -> String {
    let letters = name.chars().filter(|letter| letter.is_alphanumeric());
    letters.flat_map(char::to_lowercase).collect()
}
