//! Excludes the content of selected volumes from a backup. Their empty folders and marker files are still archived, so
//! that the restored volume copy is intact.

use api::backup::EXCLUDE_HEADER;
use http::HeaderMap;

/// Returns the volumes that a request excludes, or `None` if a name is invalid.
pub(super) fn volumes(headers: &HeaderMap) -> Option<Vec<String>> {
    let Some(names) = headers.get(EXCLUDE_HEADER) else {
        return Some(Vec::new());
    };
    let checked = |name: &str| {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        (!name.is_empty() && name.chars().all(is_plain)).then(|| name.to_owned())
    };
    names.to_str().ok()?.split(',').map(checked).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_volume_names_are_accepted() {
        let excluded = |names: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(EXCLUDE_HEADER, names.parse().unwrap());
            volumes(&headers)
        };
        assert_eq!(volumes(&HeaderMap::new()), Some(Vec::new()));
        assert_eq!(excluded("media,a.b").unwrap(), ["media", "a.b"]);
        for names in ["", "a,", "*", "a/b", "it's", "a b"] {
            assert_eq!(excluded(names), None, "{names}");
        }
    }
}
