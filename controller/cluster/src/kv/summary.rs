//! Summarises a function's key-value data for users: the storage used, and one page of search results.

use api::{FunctionName, v1};

use super::{Keys, MAX_FUNCTION_BYTES, Value};
use crate::{
    access::shares::{Resource, Usage},
    state::State,
};

/// The length of a preview, in characters.
const PREVIEW_CHARS: usize = 120;

/// Summarises the data of `function`. Lists up to `limit` entries whose key or text contains `search`, ignoring case,
/// after skipping `offset` matches.
pub fn summary(
    state: &State,
    function: &FunctionName,
    search: &str,
    offset: usize,
    limit: usize,
) -> v1::KvSummary {
    let keys = state.keys(function);
    let search = search.to_lowercase();
    let contains = |text: &str| search.is_empty() || text.to_lowercase().contains(&search);
    let entries = keys.into_iter().flat_map(Keys::values);
    let matches: Vec<_> = entries
        .filter(|(key, value)| contains(key) || value.text().is_some_and(contains))
        .collect();
    let page = matches.iter().skip(offset).take(limit);
    let used_bytes = keys.map_or(0, Keys::bytes) as u64;
    let room = Usage::of(state, Resource::KeyValue).room(function.namespace());
    v1::KvSummary {
        used_bytes,
        limit_bytes: used_bytes.saturating_add(room).min(MAX_FUNCTION_BYTES as u64),
        keys: keys.map_or(0, |keys| keys.values.len()),
        matches: matches.len(),
        entries: page.map(|(key, value)| preview(key, value)).collect(),
    }
}

fn preview(key: &str, value: &Value) -> v1::KvPreview {
    let shorten = |text: &str| match text.char_indices().nth(PREVIEW_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    };
    v1::KvPreview {
        key: key.to_owned(),
        bytes: value.bytes().len(),
        preview: value.text().map(shorten),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preview_truncates_long_text_and_omits_binary_data() {
        let preview_of = |bytes: &[u8]| preview("key", &bytes.into()).preview;
        let longest = "ä".repeat(PREVIEW_CHARS);
        assert_eq!(preview_of(longest.as_bytes()), Some(longest.clone()));
        assert_eq!(
            preview_of(format!("{longest}ä").as_bytes()),
            Some(format!("{longest}…"))
        );
        assert_eq!(preview_of(b"\x89PNG"), None);
    }
}
