//! Finds the pictures that a task's instructions show. An address is only ever compared with the names of the task's
//! own pictures outside the teacher's folder, so it cannot lead anywhere else.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use api::tasks::{self, INSTRUCTIONS_FILE, is_for_teacher};
use icu_normalizer::ComposingNormalizerBorrowed;
use percent_encoding::percent_decode_str;
use pulldown_cmark::{Event, Options, Parser, Tag};

use super::Task;
use crate::functions::source::SourceVersion;

/// The extensions of Markdown that instructions can use.
pub const MARKDOWN: Options = Options::ENABLE_TABLES.union(Options::ENABLE_STRIKETHROUGH);

/// Returns the media type of `path`, if it is a picture that all browsers can show.
pub fn media_type(path: &str) -> Option<&'static str> {
    Some(match path.rsplit_once('.')?.1.to_ascii_lowercase().as_str() {
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "webp" => "image/webp",
        "svg" => "image/svg+xml",
        _ => return None,
    })
}

/// Ignores case and the spelling of accents, as the file systems of Windows and macOS do.
fn folded(path: &str) -> String {
    ComposingNormalizerBorrowed::new_nfc()
        .normalize(path)
        .to_lowercase()
}

impl<'a> Task<'a> {
    /// Returns the paths of the pictures that pupils may see.
    fn pictures(self) -> impl Iterator<Item = &'a str> {
        let paths = self.source.source.files.keys().chain(self.source.data.keys());
        paths
            .map(String::as_str)
            .filter(|path| media_type(path).is_some() && !is_for_teacher(path))
    }

    /// Returns the instructions, with the angle brackets that Markdown needs around a picture's name with spaces.
    pub fn markdown(self) -> String {
        let mut text = tasks::instructions(&self.source.source).to_owned();
        for path in self.pictures().filter(|path| path.contains(' ')) {
            text = text.replace(&format!("]({path})"), &format!("](<{path}>)"));
        }
        text
    }

    /// Returns the path of the picture that `address` refers to in the instructions.
    pub fn picture_at(self, address: &str) -> Option<&'a str> {
        let address = address.trim_start_matches("./");
        let decoded = percent_decode_str(address).decode_utf8_lossy();
        let exact = self.pictures().find(|path| *path == address || *path == decoded);
        exact.or_else(|| {
            let wanted = folded(&decoded);
            self.pictures().find(|path| folded(path) == wanted)
        })
    }

    /// Returns the paths of the pictures that the instructions show.
    pub fn shown_pictures(self) -> BTreeSet<&'a str> {
        if self.pictures().next().is_none() {
            return BTreeSet::new();
        }
        let markdown = self.markdown();
        let shown = Parser::new_ext(&markdown, MARKDOWN).filter_map(|event| match event {
            Event::Start(Tag::Image { dest_url, .. }) => self.picture_at(&dest_url),
            _ => None,
        });
        shown.collect()
    }

    /// Returns the pictures that neither the code, the model answer nor the checks name, newest first.
    pub(crate) fn unnamed_pictures(self) -> Vec<&'a str> {
        let mut paths = Vec::from_iter(self.pictures().filter(|path| !self.names(path)));
        paths.sort_by_cached_key(|path| Reverse(self.added_at(path)));
        paths
    }

    /// Returns the pictures that only the instructions use. They have no effect on checks.
    pub(crate) fn illustrations(self) -> Vec<&'a str> {
        Vec::from_iter(self.shown_pictures().into_iter().filter(|path| !self.names(path)))
    }

    /// Returns the starter for pupils who keep their work. An illustration that is stored as text is left out, because it
    /// would change their code and so outdate their score.
    pub fn additions(self) -> SourceVersion {
        let mut starter = self.starter();
        for path in self.illustrations() {
            Arc::make_mut(&mut starter.source).files.remove(path);
        }
        starter
    }

    /// Whether a text file other than the instructions contains the name of the file at `path`.
    fn names(self, path: &str) -> bool {
        let name = path.rsplit('/').next().unwrap_or(path);
        self.source.source.files.iter().any(|(other, text)| {
            !other.eq_ignore_ascii_case(INSTRUCTIONS_FILE)
                && media_type(other).is_none()
                && text.contains(name)
        })
    }

    /// Returns the version with which the file at `path` arrived.
    fn added_at(self, path: &str) -> Option<u64> {
        let stored = self.source.data.get(path).map(|stored| stored.version);
        stored.or_else(|| {
            let first = self
                .function
                .sources()
                .find(|saved| saved.source.files.contains_key(path));
            first.map(|saved| saved.first_version())
        })
    }
}
