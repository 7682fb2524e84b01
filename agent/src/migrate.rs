//! Converts what earlier releases left on a node, so that features know only today's shape.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use api::{
    FunctionName,
    encoding::versioned::{Versioned, decode},
};

use crate::folders::{FunctionVersion, entries};

/// Distinguishes the directories of source code and secrets from those of 0.10. After a rollback, 0.10 empties its own of
/// all folders that it does not know, even if containers have them mounted.
pub(crate) const HOME_SUFFIX: &str = "-by-version";

/// Returns the folders beside `home` that 0.10 has shared between all versions of a function. Containers that outlive the
/// update still have them mounted, so they are kept up to date until their function leaves the node.
pub(crate) fn shared_folders(home: &Path) -> BTreeMap<FunctionName, PathBuf> {
    let old_home = home.to_str().and_then(|home| home.strip_suffix(HOME_SUFFIX));
    let folders = old_home.into_iter().flat_map(|home| entries(Path::new(home)));
    folders
        .filter_map(|folder| Some((folder.file_name()?.to_str()?.parse().ok()?, folder)))
        .collect()
}

/// Whether the shared folder of a function gets the files of `owner`. It follows the oldest version that is `present`,
/// because all later ones were normally started after the update.
pub(crate) fn owns_shared_folder(owner: &FunctionVersion, present: &BTreeSet<FunctionVersion>) -> bool {
    let previous = present.range::<FunctionVersion, _>(..owner).next_back();
    previous.is_none_or(|previous| previous.function != owner.function)
}

/// Decodes a file that may lack the envelope, as the first releases' record of the card's speed does.
pub(crate) fn decode_with_or_without_envelope<T: Versioned>(file: &[u8]) -> Option<T> {
    decode(file).or_else(|_| serde_json::from_slice(file)).ok()
}

/// A file that is being uploaded for an app's volume.
pub(crate) struct Upload<'a> {
    pub(crate) path: String,
    pub(crate) hash: String,
    /// The hash of what the volume has at that path, if anything.
    pub(crate) found: Option<&'a str>,
}

/// Finds the paths for a volume's marker from 0.7, which lists only the `hashes` of the files that were copied. Returns
/// each path with its hash, which is `None` for a file that the app may have deleted, so that it does not come back.
pub(crate) fn marker_paths<'a>(
    hashes: &[String],
    uploads: impl Iterator<Item = Upload<'a>>,
) -> BTreeMap<String, Option<String>> {
    let (mut unmatched, mut files) = (hashes.to_vec(), BTreeMap::new());
    let mut take = |hash: &str| {
        let index = unmatched.iter().position(|other| other == hash)?;
        Some(unmatched.swap_remove(index))
    };
    let mut absent = Vec::new();
    for Upload { path, hash, found } in uploads {
        match found {
            Some(found) => files.extend(take(found).or_else(|| take(&hash)).map(|hash| (path, Some(hash)))),
            None => absent.push((path, hash)),
        }
    }
    let matches: Vec<_> = absent.iter().filter_map(|(_, hash)| take(hash)).collect();
    absent.retain(|(_, hash)| matches.contains(hash) || !unmatched.is_empty());
    files.extend(absent.into_iter().map(|(path, _)| (path, None)));
    files
}

#[cfg(test)]
mod tests {
    use api::encoding::versioned::encode_checked;
    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Speed {
        writes: u32,
    }

    impl Versioned for Speed {
        const NAME: &'static str = "speed";
        const VERSION: u32 = 1;
    }

    #[test]
    fn file_is_read_with_or_without_its_envelope() {
        let read = decode_with_or_without_envelope::<Speed>;
        assert_eq!(read(br#"{"writes":7}"#), Some(Speed { writes: 7 }));
        assert_eq!(
            read(&encode_checked(&Speed { writes: 7 })),
            Some(Speed { writes: 7 })
        );
        assert_eq!(read(br#"{"v":1,"crc32":1,"body":{"writes":7}}"#), None);
    }

    #[test]
    fn shared_folder_follows_the_oldest_version_of_its_function() {
        let present = ["a.ada@9", "b.ada@5", "b.ada@10"];
        let present = present.map(|name| FunctionVersion::of_folder(Path::new(name)).unwrap());
        let all = BTreeSet::from(present.clone());
        assert_eq!(
            present.map(|owner| owns_shared_folder(&owner, &all)),
            [true, true, false]
        );
    }

    #[test]
    fn absent_file_counts_as_deleted_only_while_a_hash_is_unexplained() {
        let paths = |hashes: &[&str]| {
            let hashes = Vec::from_iter(hashes.iter().map(|hash| (*hash).to_owned()));
            let uploads = [("/kept", "new", Some("old")), ("/absent", "other", None)];
            let uploads = uploads.into_iter().map(|(path, hash, found)| Upload {
                path: path.to_owned(),
                hash: hash.to_owned(),
                found,
            });
            Vec::from_iter(marker_paths(&hashes, uploads))
        };
        let kept = ("/kept".to_owned(), Some("old".to_owned()));
        assert_eq!(
            paths(&["old", "gone"]),
            [("/absent".to_owned(), None), kept.clone()]
        );
        assert_eq!(paths(&["old"]), [kept]);
    }
}
