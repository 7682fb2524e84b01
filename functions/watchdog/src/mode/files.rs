//! `mode=static`: no process, the files of one folder.
//!
//! A path leads to a file inside the folder or to 404: `..` is refused, and so are links that lead out. A folder is
//! served as its `index.html`; there are no listings. Every method is answered, as upstream does, but only `GET` and
//! `HEAD` support ranges and conditional requests.
//!
//! Files are read in pieces on the only thread. That is a copy from the page cache; otherwise, a card delivers a piece
//! in less time than a thread of its own would cost in memory.

use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http1::name::CONTENT_TYPE;
use http1::{Name, Response};
use hyper::{Method, StatusCode};

use super::range::Range;
use super::{failed_with, media};
use crate::answer::Content;
use crate::cgi;
use crate::log::log;
use crate::request::Head;

const ACCEPT_RANGES: Name = Name::new("accept-ranges");
const CONTENT_RANGE: Name = Name::new("content-range");
const IF_MODIFIED_SINCE: Name = Name::new("if-modified-since");
const IF_RANGE: Name = Name::new("if-range");
const LAST_MODIFIED: Name = Name::new("last-modified");
const LOCATION: Name = Name::new("location");
const RANGE: Name = Name::new("range");

/// The file that is served for its folder.
const INDEX: &str = "index.html";

/// Dates from here on (the year 10000) cannot be written in a header.
const UNWRITABLE_DATE: Duration = Duration::from_secs(253_402_300_800);

/// A file inside the folder, with the facts for its answer.
struct OpenFile {
    file: File,
    length: u64,
    /// In whole seconds; `None` where a header cannot express it.
    modified: Option<SystemTime>,
    kind: &'static str,
}

pub(crate) struct Files {
    /// Without links, so that the path shows whether a file is inside.
    root: PathBuf,
}

/// The target of a path.
enum Found {
    File(OpenFile),
    /// A folder requested without its final slash; relative links on its page would be wrong.
    Folder,
}

impl Files {
    /// # Errors
    /// When there is no such folder.
    pub(crate) fn new(root: &Path) -> io::Result<Self> {
        let explained = |error: io::Error| {
            io::Error::new(error.kind(), format!("`static_path` {}: {error}", root.display()))
        };
        let canonical = fs::canonicalize(root).map_err(explained)?;
        fs::read_dir(&canonical).map_err(explained)?;
        log!("Serving files at: {}", root.display());
        Ok(Self { root: canonical })
    }

    pub(crate) fn call(&self, head: &Head) -> Response<Content> {
        let answered = match self.find(head.path()) {
            Ok(Found::File(file)) => file.answer(head),
            Ok(Found::Folder) => Ok(to_folder(head)),
            Err(error) => Err(error),
        };
        answered.unwrap_or_else(|error| match error.kind() {
            io::ErrorKind::PermissionDenied => failed_with(StatusCode::FORBIDDEN, "403 Forbidden"),
            _ => failed_with(StatusCode::NOT_FOUND, "404 page not found"),
        })
    }

    fn find(&self, path: &str) -> io::Result<Found> {
        let inner = inner_path(path).ok_or(io::ErrorKind::NotFound)?;
        let mut full = self.resolve(&inner)?;
        let mut facts = fs::metadata(&full)?;
        if facts.is_dir() {
            if !path.ends_with('/') {
                return Ok(Found::Folder);
            }
            full = self.resolve(&inner.join(INDEX))?;
            facts = fs::metadata(&full)?;
        } else if path.ends_with('/') {
            return Err(io::ErrorKind::NotFound.into());
        }
        // Pipes and devices are no files, and would block.
        if !facts.is_file() {
            return Err(io::ErrorKind::NotFound.into());
        }
        Ok(Found::File(OpenFile {
            file: File::open(&full)?,
            length: facts.len(),
            modified: facts.modified().ok().and_then(whole_seconds),
            kind: media::of(&full),
        }))
    }

    /// Follows links, as long as they do not lead out.
    fn resolve(&self, inner: &Path) -> io::Result<PathBuf> {
        let full = fs::canonicalize(self.root.join(inner))?;
        if full.starts_with(&self.root) {
            Ok(full)
        } else {
            Err(io::ErrorKind::NotFound.into())
        }
    }
}

/// The requested path below the folder; `None` when it tries to leave it.
fn inner_path(path: &str) -> Option<PathBuf> {
    let decoded = String::from_utf8(cgi::decoded(path)).ok()?;
    let mut inner = PathBuf::new();
    for name in decoded.split('/').filter(|name| !matches!(*name, "" | ".")) {
        if name == ".." {
            return None;
        }
        inner.push(name);
    }
    Some(inner)
}

/// Relative, because the caller knows the function by another path than we do.
fn to_folder(head: &Head) -> Response<Content> {
    let name = head.path().rsplit('/').next().unwrap_or_default();
    let query = head.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut response = Response::new(StatusCode::MOVED_PERMANENTLY, Content::empty());
    response.headers.append(LOCATION, format!("./{name}/{query}"));
    response
}

impl OpenFile {
    /// The answer to a request that may be for a range, or conditional.
    fn answer(mut self, asked: &Head) -> io::Result<Response<Content>> {
        let reads = matches!(asked.method, Method::GET | Method::HEAD);

        let mut response = Response::new(StatusCode::OK, Content::empty());
        let headers = &mut response.headers;
        if let Some(modified) = self.modified {
            headers.append(LAST_MODIFIED, httpdate::fmt_http_date(modified));
            let is_old_news = date_in(asked, IF_MODIFIED_SINCE).is_some_and(|known| modified <= known);
            if reads && is_old_news {
                response.status = StatusCode::NOT_MODIFIED;
                return Ok(response);
            }
        }
        headers.append(CONTENT_TYPE, self.kind);
        headers.append(ACCEPT_RANGES, "bytes");

        // A range of the present file is of no use to a client that has the rest of an older one.
        let is_same = !asked.headers.contains(IF_RANGE)
            || self
                .modified
                .is_some_and(|modified| date_in(asked, IF_RANGE) == Some(modified));
        let range = match asked.text(RANGE).filter(|_| reads && is_same) {
            Some(text) => Range::parse(text, self.length),
            None => Range::Whole,
        };
        let left = match range {
            Range::Whole => self.length,
            Range::Part { first, last } => {
                self.file.seek(SeekFrom::Start(first))?;
                headers.append(CONTENT_RANGE, format!("bytes {first}-{last}/{}", self.length));
                response.status = StatusCode::PARTIAL_CONTENT;
                last - first + 1
            }
            Range::Outside => {
                let mut refused = failed_with(StatusCode::RANGE_NOT_SATISFIABLE, "416 Range Not Satisfiable");
                refused
                    .headers
                    .append(CONTENT_RANGE, format!("bytes */{}", self.length));
                return Ok(refused);
            }
        };
        response.body = Content::File {
            file: self.file,
            left,
        };
        Ok(response)
    }
}

fn date_in(head: &Head, name: Name) -> Option<SystemTime> {
    httpdate::parse_http_date(head.text(name)?).ok()
}

/// A file's date as a header can express it; `None` where it cannot.
fn whole_seconds(modified: SystemTime) -> Option<SystemTime> {
    let since = modified.duration_since(UNIX_EPOCH).ok()?;
    let can_be_said = !since.is_zero() && since < UNWRITABLE_DATE;
    can_be_said.then(|| UNIX_EPOCH + Duration::from_secs(since.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_stay_inside() {
        for (path, inner) in [
            ("/", Some("")),
            ("/a/b.txt", Some("a/b.txt")),
            ("/a//./b", Some("a/b")),
            ("/a%20b", Some("a b")),
            ("/%2Fetc/passwd", Some("etc/passwd")),
            ("/../etc/passwd", None),
            ("/a/../../etc", None),
            ("/%2e%2e/etc", None),
            ("/..%2fetc", None),
            ("/...", Some("...")),
        ] {
            assert_eq!(inner_path(path), inner.map(PathBuf::from), "{path}");
        }
    }
}
