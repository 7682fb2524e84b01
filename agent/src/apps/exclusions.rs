//! Leaves the content of volumes out of a backup. Their folders and markers stay, so a restored copy is still intact.

use api::backup::EXCLUDE_HEADER;
use http::HeaderMap;

/// Returns the options of `tar` for the volumes that a request excludes, or `None` if a name is invalid.
pub(super) fn tar_options(headers: &HeaderMap) -> Option<String> {
    let Some(names) = headers.get(EXCLUDE_HEADER) else {
        return Some(String::new());
    };
    let option = |name: &str| {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        (!name.is_empty() && name.chars().all(is_plain))
            .then(|| format!("--anchored --exclude='volumes/{name}/*' "))
    };
    names.to_str().ok()?.split(',').map(option).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_volume_names_reach_the_shell() {
        let options = |names: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(EXCLUDE_HEADER, names.parse().unwrap());
            tar_options(&headers)
        };
        assert_eq!(tar_options(&HeaderMap::new()).unwrap(), "");
        assert_eq!(
            options("media,a.b").unwrap(),
            "--anchored --exclude='volumes/media/*' --anchored --exclude='volumes/a.b/*' "
        );
        for names in ["", "a,", "*", "a/b", "it's", "a b"] {
            assert_eq!(options(names), None, "{names}");
        }
    }
}
