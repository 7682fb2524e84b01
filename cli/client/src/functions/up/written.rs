//! Keeps a deployment from undoing what console runs have written.

use std::collections::BTreeSet;

use api::{
    functions::source::{Source, database_of},
    v1::FunctionSource,
};

use super::data::Data;
use crate::output::{out::Out, table};

/// Skips and names the files that only runs have changed.
pub(super) fn skip(stored: &FunctionSource, source: &mut Source, data: &mut Data, out: &Out) {
    let kept = Vec::from_iter(keep(stored, source, data));
    if !kept.is_empty() {
        out.note(format!(
            "Skipping files that runs have changed: {}. To replace them, add --replace-files.",
            table::plain(&kept.join(", "))
        ));
    }
}

/// Changes a deployment so that it keeps the files that runs have changed, unless they have changed in the folder too.
/// Returns their paths.
fn keep(stored: &FunctionSource, source: &mut Source, data: &mut Data) -> BTreeSet<String> {
    let local = |path: &str| {
        let text = source.files.get(path).map(String::as_bytes);
        text.or_else(|| data.get(path).map(Vec::as_slice))
    };
    let is_kept = |path: &&String| {
        // A journal shares the fate of its database.
        let deciding = Some(database_of(path)).filter(|database| local(database).is_some());
        let deciding = deciding.unwrap_or(path.as_str());
        match local(deciding) {
            Some(contents) => stored.is_superseded(deciding, contents),
            None => stored.superseded.contains_key(deciding),
        }
    };
    let paths = source.files.keys().chain(data.keys()).chain(stored.files.keys());
    let kept: BTreeSet<String> = paths.filter(is_kept).cloned().collect();
    source.files.retain(|path, _| !kept.contains(path));
    data.retain(|path, _| !kept.contains(path));
    // A deployment keeps the data files that it omits, but deletes the text files.
    for (path, text) in stored.files.iter().filter(|(path, _)| kept.contains(*path)) {
        source.files.insert(path.clone(), text.clone());
        if source.check().is_err() {
            source.files.remove(path);
            data.insert(path.clone(), text.clone().into_bytes());
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use api::functions::source::{DataFile, MAX_SOURCE_BYTES};
    use serde_json::{Value, from_value, json};

    use super::*;

    /// Returns a function in which runs have changed the files `changed`, which were uploaded with the text `seed`.
    fn stored(files: &Value, changed: &[&str]) -> FunctionSource {
        let mut stored: FunctionSource =
            from_value(json!({"runtime": "python", "version": 1, "files": files, "versions": []})).unwrap();
        for path in changed {
            stored
                .superseded
                .insert((*path).to_owned(), [DataFile::of(b"seed").sha256].into());
        }
        stored
    }

    fn python(files: &Value) -> Source {
        from_value(json!({"runtime": "python", "files": files})).unwrap()
    }

    #[test]
    fn text_that_runs_changed_is_kept_unless_it_changed_in_the_folder() {
        let stored = stored(
            &json!({"handler.py": "1", "same": "run", "edited": "run", "remote": "run", "unused.py": ""}),
            &["same", "edited", "remote", "deleted"],
        );
        let mut source =
            python(&json!({"handler.py": "2", "same": "seed", "edited": "new", "deleted": "seed"}));
        let kept = keep(&stored, &mut source, &mut Data::new());
        assert_eq!(Vec::from_iter(kept), ["deleted", "remote", "same"]);
        assert_eq!(
            json!(source.files),
            json!({"handler.py": "2", "same": "run", "edited": "new", "remote": "run"})
        );
    }

    #[test]
    fn journals_are_skipped_or_sent_with_their_database() {
        let stored = stored(&json!({}), &["a.db", "b.db", "b.db-wal"]);
        let files = [
            ("a.db", "seed"),
            ("a.db-wal", "new"),
            ("b.db", "new"),
            ("b.db-wal", "seed"),
        ];
        let mut data = Data::from(files.map(|(path, text)| (path.to_owned(), text.as_bytes().to_vec())));
        keep(&stored, &mut python(&json!({"handler.py": ""})), &mut data);
        assert_eq!(Vec::from_iter(data.into_keys()), ["b.db", "b.db-wal"]);
    }

    #[test]
    fn kept_text_that_no_longer_fits_becomes_a_data_file() {
        let half = "x".repeat(MAX_SOURCE_BYTES / 2);
        let (mut source, mut data) = (python(&json!({"handler.py": half, "log": "seed"})), Data::new());
        keep(&stored(&json!({"log": half}), &["log"]), &mut source, &mut data);
        assert!(source.check().is_ok() && data["log"] == half.as_bytes());
    }
}
