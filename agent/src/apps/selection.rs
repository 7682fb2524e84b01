//! The parts of a volume copy that a backup or a transfer may leave out.

use api::{apps::losses::ACCEPT_HEADER, backup::EXCLUDE_HEADER};
use http::HeaderMap;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Selection {
    /// The volumes whose content is left out. Their folders and markers are archived, so that the restored copy is intact.
    pub(super) excluded: Vec<String>,
    /// Whether unreadable files are left out and listed. Otherwise the first one ends the archive with an error.
    pub(super) accepts_losses: bool,
}

impl Selection {
    /// Returns the selection of a request, or `None` if a volume's name is invalid.
    pub(super) fn of(headers: &HeaderMap) -> Option<Self> {
        let checked = |name: &str| {
            let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
            (!name.is_empty() && name.chars().all(is_plain)).then(|| name.to_owned())
        };
        let excluded = match headers.get(EXCLUDE_HEADER) {
            Some(names) => names
                .to_str()
                .ok()?
                .split(',')
                .map(checked)
                .collect::<Option<_>>()?,
            None => Vec::new(),
        };
        Some(Self {
            excluded,
            accepts_losses: headers.contains_key(ACCEPT_HEADER),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_volume_names_are_accepted() {
        let excluded = |names: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(EXCLUDE_HEADER, names.parse().unwrap());
            Selection::of(&headers).map(|selection| selection.excluded)
        };
        assert!(Selection::of(&HeaderMap::new()).unwrap().excluded.is_empty());
        assert_eq!(excluded("media,a.b").unwrap(), ["media", "a.b"]);
        for names in ["", "a,", "*", "a/b", "it's", "a b"] {
            assert_eq!(excluded(names), None, "{names}");
        }
    }
}
