//! `mode=static` serves the files in one folder, without running a process.
//!
//! Paths with `..` and symlinks that leave the folder return 404. A folder is served as its `index.html`, and there are
//! no listings. All methods are accepted, as in of-watchdog, but only `GET` and `HEAD` support ranges and conditional
//! requests.
//!
//! Files are read in chunks on the main thread. Most reads hit the page cache, and even an SD card is fast enough that
//! another thread is not worth its memory.

use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http1::name::CONTENT_TYPE;
use http1::{Name, Response};
use hyper::{Method, StatusCode};

use super::content::Content;
use super::range::Range;
use super::{error_response, media};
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

/// The file that is served when a folder is requested.
const INDEX: &str = "index.html";

/// The start of the year 10000, which is too late for an HTTP date.
const HTTP_DATE_LIMIT: Duration = Duration::from_secs(253_402_300_800);

/// An open file and the metadata for its response.
struct OpenFile {
    file: File,
    length: u64,
    /// The modification time in whole seconds, or `None` if an HTTP date cannot represent it.
    modified: Option<SystemTime>,
    content_type: &'static str,
}

pub(crate) struct Files {
    /// The canonical path of the served folder, so that a prefix check shows whether a file is inside the folder.
    root: PathBuf,
}

/// What a request path resolves to.
enum Target {
    File(OpenFile),
    /// A folder requested without a trailing slash. It needs a redirect, or relative links on its page would break.
    Folder,
}

impl Files {
    /// Serves the files in `root`.
    ///
    /// # Errors
    /// If the folder does not exist or cannot be read.
    pub(crate) fn new(root: &Path) -> io::Result<Self> {
        let with_context = |error: io::Error| {
            io::Error::new(error.kind(), format!("`static_path` {}: {error}", root.display()))
        };
        let canonical = fs::canonicalize(root).map_err(with_context)?;
        fs::read_dir(&canonical).map_err(with_context)?;
        log!("Serving files at: {}", root.display());
        Ok(Self { root: canonical })
    }

    pub(crate) fn call(&self, head: &Head) -> Response<Content> {
        let result = match self.find(head.path()) {
            Ok(Target::File(file)) => file.into_response(head),
            Ok(Target::Folder) => Ok(redirect_to_folder(head)),
            Err(error) => Err(error),
        };
        result.unwrap_or_else(|error| match error.kind() {
            io::ErrorKind::PermissionDenied => error_response(StatusCode::FORBIDDEN, "403 Forbidden"),
            _ => error_response(StatusCode::NOT_FOUND, "404 page not found"),
        })
    }

    fn find(&self, path: &str) -> io::Result<Target> {
        let relative = relative_path(path).ok_or(io::ErrorKind::NotFound)?;
        let mut full = self.resolve(&relative)?;
        let mut metadata = fs::metadata(&full)?;
        if metadata.is_dir() {
            if !path.ends_with('/') {
                return Ok(Target::Folder);
            }
            full = self.resolve(&relative.join(INDEX))?;
            metadata = fs::metadata(&full)?;
        } else if path.ends_with('/') {
            return Err(io::ErrorKind::NotFound.into());
        }
        // Reject pipes and devices, because reading them could block.
        if !metadata.is_file() {
            return Err(io::ErrorKind::NotFound.into());
        }
        Ok(Target::File(OpenFile {
            file: File::open(&full)?,
            length: metadata.len(),
            modified: metadata.modified().ok().and_then(whole_seconds),
            content_type: media::content_type(&full),
        }))
    }

    /// Resolves symlinks, and fails if the result is outside the root.
    fn resolve(&self, relative: &Path) -> io::Result<PathBuf> {
        let full = fs::canonicalize(self.root.join(relative))?;
        if full.starts_with(&self.root) {
            Ok(full)
        } else {
            Err(io::ErrorKind::NotFound.into())
        }
    }
}

/// Converts a request path to a path relative to the root. Returns `None` if it contains `..` or is not UTF-8.
fn relative_path(path: &str) -> Option<PathBuf> {
    let decoded = String::from_utf8(cgi::decode_path(path)).ok()?;
    let mut relative = PathBuf::new();
    for name in decoded.split('/').filter(|name| !matches!(*name, "" | ".")) {
        if name == ".." {
            return None;
        }
        relative.push(name);
    }
    Some(relative)
}

/// Redirects to the path with a trailing slash. The location is relative, because the gateway adds a path prefix.
fn redirect_to_folder(head: &Head) -> Response<Content> {
    let name = head.path().rsplit('/').next().unwrap_or_default();
    let query = head.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut response = Response::new(StatusCode::MOVED_PERMANENTLY, Content::empty());
    response.headers.append(LOCATION, format!("./{name}/{query}"));
    response
}

impl OpenFile {
    /// Builds the response, honouring range and conditional headers.
    fn into_response(mut self, head: &Head) -> io::Result<Response<Content>> {
        let is_read = matches!(head.method, Method::GET | Method::HEAD);

        let mut response = Response::new(StatusCode::OK, Content::empty());
        let headers = &mut response.headers;
        if let Some(modified) = self.modified {
            headers.append(LAST_MODIFIED, httpdate::fmt_http_date(modified));
            let is_unmodified = date_header(head, IF_MODIFIED_SINCE).is_some_and(|since| modified <= since);
            if is_read && is_unmodified {
                response.status = StatusCode::NOT_MODIFIED;
                return Ok(response);
            }
        }
        headers.append(CONTENT_TYPE, self.content_type);
        headers.append(ACCEPT_RANGES, "bytes");

        // Ignore the range if the client's partial copy is from another version of the file.
        let is_same_version = !head.headers.contains(IF_RANGE)
            || self
                .modified
                .is_some_and(|modified| date_header(head, IF_RANGE) == Some(modified));
        let range = match head.text(RANGE).filter(|_| is_read && is_same_version) {
            Some(text) => Range::parse(text, self.length),
            None => Range::Whole,
        };
        let remaining = match range {
            Range::Whole => self.length,
            Range::Part { first, last } => {
                self.file.seek(SeekFrom::Start(first))?;
                headers.append(CONTENT_RANGE, format!("bytes {first}-{last}/{}", self.length));
                response.status = StatusCode::PARTIAL_CONTENT;
                last - first + 1
            }
            Range::Unsatisfiable => {
                let mut rejection =
                    error_response(StatusCode::RANGE_NOT_SATISFIABLE, "416 Range Not Satisfiable");
                rejection
                    .headers
                    .append(CONTENT_RANGE, format!("bytes */{}", self.length));
                return Ok(rejection);
            }
        };
        response.body = Content::File {
            file: self.file,
            remaining,
        };
        Ok(response)
    }
}

fn date_header(head: &Head, name: Name) -> Option<SystemTime> {
    httpdate::parse_http_date(head.text(name)?).ok()
}

/// Truncates a modification time to seconds, or returns `None` if it is unset or out of range for an HTTP date.
fn whole_seconds(modified: SystemTime) -> Option<SystemTime> {
    let since = modified.duration_since(UNIX_EPOCH).ok()?;
    let is_valid = !since.is_zero() && since < HTTP_DATE_LIMIT;
    is_valid.then(|| UNIX_EPOCH + Duration::from_secs(since.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_cannot_escape_the_root() {
        for (path, expected) in [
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
            assert_eq!(relative_path(path), expected.map(PathBuf::from), "{path}");
        }
    }
}
