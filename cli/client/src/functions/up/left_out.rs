//! Names the files that a deployment as source code leaves out, and keeps Git's rules from withdrawing deployed files.

use std::collections::BTreeSet;

use api::{FunctionName, v1::FunctionSource};

use super::{folder::Listing, source};
use crate::{
    connection::connect::Api,
    failure::{Exit, Failure},
    functions::describe,
    output::table,
};

/// The maximum number of files and folders that a message lists.
const MAX_LISTED: usize = 20;

/// The files that Git's rules keep out of a function's source code.
#[derive(Debug, Default)]
pub(super) struct Ignored {
    pub(super) names: BTreeSet<String>,
    /// Whether the function would need an image if it had them.
    pub(super) need_image: bool,
}

/// Returns a note for each reason why files of `listing` are not part of the source code.
pub(super) fn notes(listing: &Listing) -> Vec<String> {
    let kept = listing
        .files
        .keys()
        .filter(|name| !listing.git_ignored.contains(*name));
    let (hidden, sent): (Vec<_>, Vec<_>) = kept.partition(|name| source::omits(name));
    let reasons = [
        ("what Git ignores", Vec::from_iter(&listing.git_ignored)),
        (
            "what .dockerignore lists",
            Vec::from_iter(&listing.docker_ignored),
        ),
        ("hidden and generated files", hidden),
    ];
    let notes = reasons.into_iter().filter_map(|(reason, mut names)| {
        names.retain(|name| {
            !name
                .split('/')
                .any(|part| part.starts_with(".git") || part == ".dockerignore")
        });
        (!names.is_empty()).then(|| format!("leaving out {reason}: {}", list(&names, &sent)))
    });
    notes.collect()
}

/// Lists `names`. A folder that contains none of the `others` stands for its contents.
fn list(names: &[&String], others: &[&String]) -> String {
    fn folders(name: &str) -> impl Iterator<Item = &str> {
        name.match_indices('/').map(|(end, _)| &name[..=end])
    }
    let shared: BTreeSet<_> = others.iter().flat_map(|name| folders(name)).collect();
    let entries: BTreeSet<&str> = names
        .iter()
        .map(|name| {
            folders(name)
                .find(|folder| !shared.contains(folder))
                .unwrap_or(name)
        })
        .collect();
    let listed = Vec::from_iter(entries.iter().copied().take(MAX_LISTED)).join(", ");
    table::plain(&match entries.len().saturating_sub(MAX_LISTED) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    })
}

impl Ignored {
    /// Checks that the function `name` has none of these files yet.
    ///
    /// # Errors
    /// A [`Failure`] that names the files, and says how to keep or withdraw them.
    pub(super) async fn check_unsent(&self, api: &Api, name: &FunctionName) -> Result<(), Failure> {
        if self.names.is_empty() {
            return Ok(());
        }
        let path = format!("{}/source", describe::path(name));
        let (files, withdrawal) = match api.get::<FunctionSource>(&path).await {
            Ok(stored) => (self.sent_in(&stored), "delete them in the portal's editor"),
            Err(failure) if failure.exit != Exit::NotFound => return Err(failure),
            // The function exists but has no source code, so it runs the image that these files called for.
            Err(_)
                if self.need_image && api.get::<serde_json::Value>(&describe::path(name)).await.is_ok() =>
            {
                (
                    Some(list(&Vec::from_iter(&self.names), &[])),
                    "run `bramble remove` for the function",
                )
            }
            Err(_) => return Ok(()),
        };
        files.map_or(Ok(()), |files| {
            Err(Failure::failed(format!(
                "nothing was deployed, because {} would lose files that Git ignores: {files}\n\
                 To keep sending them, create a .dockerignore file in the function's folder, and list in it only \
                 what must stay on this computer.\n\
                 To withdraw them, {withdrawal}, and run this command again.",
                name.name()
            )))
        })
    }

    /// Lists the ignored files that were deployed as `stored`. Files that runs wrote stay in any case.
    fn sent_in(&self, stored: &FunctionSource) -> Option<String> {
        let (sent, others): (Vec<_>, Vec<_>) = (stored.files.keys().chain(stored.data.keys()))
            .partition(|path| self.names.contains(*path) && !stored.superseded.contains_key(*path));
        (!sent.is_empty()).then(|| list(&sent, &others))
    }
}

#[cfg(test)]
mod tests {
    use api::functions::source::DataFile;
    use serde_json::{from_value, json};

    use super::*;

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn notes_name_whole_folders_and_single_files() {
        let git_ignored = set(&["dist/a.js", "dist/css/b.css", "lib/token.txt"]);
        let others = set(&[".env", ".git/HEAD", ".gitignore", "handler.py", "lib/a.py"]);
        let listing = Listing {
            files: (&git_ignored | &others)
                .into_iter()
                .map(|name| (name, Default::default()))
                .collect(),
            git_ignored,
            docker_ignored: BTreeSet::new(),
        };
        assert_eq!(
            notes(&listing),
            [
                "leaving out what Git ignores: dist/, lib/token.txt",
                "leaving out hidden and generated files: .env"
            ]
        );
    }

    #[test]
    fn files_that_runs_wrote_do_not_count_as_sent() {
        let file = DataFile::of(b"x");
        let stored = json!({
            "runtime": "python", "version": 1, "versions": [], "files": {"handler.py": "", "dist/a.js": ""},
            "data": {"logo.png": file, "scores.db": file}, "superseded": {"scores.db": ["0"]},
        });
        let sent = |names| {
            let ignored = Ignored {
                names: set(names),
                need_image: false,
            };
            ignored.sent_in(&from_value(stored.clone()).unwrap())
        };
        assert_eq!(
            sent(&["dist/a.js", "logo.png", "scores.db"]).unwrap(),
            "dist/, logo.png"
        );
        assert_eq!(sent(&["scores.db", "token.txt"]), None);
    }
}
