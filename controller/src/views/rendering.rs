//! Live data as JSON. Each list entry is serialised only once, and is reused for every user who may see it.

use std::hash::{DefaultHasher, Hash, Hasher};

use cluster::{State, views::restricted::Restricted};
use serde::Serialize;

/// JSON with its hash. Comparing hashes is a cheap way to check whether a listener already has this JSON.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HashedJson {
    hash: u64,
    json: String,
}

impl HashedJson {
    fn of(value: &impl Serialize) -> Self {
        let json = serde_json::to_string(value).unwrap_or_else(|_| "null".to_owned());
        Self {
            hash: hash_of([&json]),
            json,
        }
    }
}

fn hash_of(parts: impl IntoIterator<Item = impl Hash>) -> u64 {
    let mut hasher = DefaultHasher::new();
    parts.into_iter().for_each(|part| part.hash(&mut hasher));
    hasher.finish()
}

/// One kind of live data.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Rendering {
    /// The same for every listener.
    Whole(HashedJson),
    /// A list that is filtered per user and truncated to `limit` entries.
    List {
        entries: Vec<Restricted<HashedJson>>,
        limit: usize,
    },
}

impl Rendering {
    pub(crate) fn whole(value: &impl Serialize) -> Self {
        Self::Whole(HashedJson::of(value))
    }

    pub(crate) fn list(entries: Vec<Restricted<impl Serialize>>, limit: usize) -> Self {
        let entries = entries
            .into_iter()
            .map(|entry| entry.map(|value| HashedJson::of(&value)));
        Self::List {
            entries: entries.collect(),
            limit,
        }
    }

    /// Returns the JSON that `user` may see, or `None` if its hash equals `sent`. Changes to hidden entries therefore
    /// cause no update, so not even the timing of updates reveals them.
    pub(crate) fn update_for(&self, state: &State, user: &str, sent: &mut Option<u64>) -> Option<String> {
        let mut is_new = |hash| sent.replace(hash) != Some(hash);
        match self {
            Self::Whole(item) => is_new(item.hash).then(|| item.json.clone()),
            Self::List { entries, limit } => {
                let visible = entries.iter().filter_map(|entry| entry.seen_by(state, user));
                let (hashes, parts): (Vec<_>, Vec<_>) = visible
                    .take(*limit)
                    .map(|item| (item.hash, item.json.as_str()))
                    .unzip();
                is_new(hash_of(hashes)).then(|| format!("[{}]", parts.join(",")))
            }
        }
    }
}
