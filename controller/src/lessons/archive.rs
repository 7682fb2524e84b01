//! Streams ZIP archives that also unpack on Windows and macOS.

use std::{
    collections::BTreeSet,
    io::{self, BufWriter, Write},
    sync::Arc,
};

use api::functions::source::Source;
use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use cluster::functions::source::SourceVersion;
use futures_util::stream;
use http::header;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::{runtime::Handle, sync::mpsc, task::spawn_blocking};
use zip::{DateTime, ZipWriter, write::SimpleFileOptions};

use crate::storage::Storage;

/// The media type of the archives.
pub(super) const ZIP: &str = "application/zip";

/// The text of the placeholder file that is exported instead of a lost data file, so that the export can still succeed.
pub(super) const MISSING: &[u8] = b"No running controller had this file.\n";

/// The size of the response body's chunks.
const CHUNK_BYTES: usize = 64 << 10;

#[derive(Debug)]
enum Contents {
    Bytes(Vec<u8>),
    /// A text file, given as a function's source code and the file's path within it.
    Text(Arc<Source>, String),
    /// A data file, identified by its SHA-256.
    Data(String),
}

/// The list of an archive's files. Source code and data files are not copied into the list, but are read while the
/// archive is sent.
#[derive(Debug, Default)]
pub(super) struct Archive {
    files: Vec<(String, Contents)>,
    /// The paths in use, in lower case.
    taken: BTreeSet<String>,
}

impl Archive {
    /// Reserves and returns a form of `path` that is valid on all operating systems, and is unique in the archive even
    /// if case is ignored.
    pub(super) fn reserve(&mut self, path: &str) -> String {
        let path = path.split('/').map(portable).collect::<Vec<_>>().join("/");
        let (mut unique, mut number) = (path.clone(), 1);
        while !self.taken.insert(unique.to_lowercase()) {
            number += 1;
            unique = format!("{path} ({number})");
        }
        unique
    }

    fn push(&mut self, path: &str, contents: Contents) {
        let path = self.reserve(path);
        self.files.push((path, contents));
    }

    /// Adds one file.
    pub(super) fn add(&mut self, path: &str, contents: impl Into<Vec<u8>>) {
        self.push(path, Contents::Bytes(contents.into()));
    }

    /// Adds the files of `source` to `folder`.
    pub(super) fn add_source(&mut self, folder: &str, source: &Arc<Source>) {
        for file in source.files.keys() {
            self.push(
                &format!("{folder}/{file}"),
                Contents::Text(Arc::clone(source), file.clone()),
            );
        }
    }

    /// Adds a function's source code and data files to `folder`.
    pub(super) fn add_function(&mut self, folder: &str, version: &SourceVersion) {
        self.add_source(folder, &version.source);
        for (file, stored) in &version.data {
            self.push(
                &format!("{folder}/{file}"),
                Contents::Data(stored.file.sha256.clone()),
            );
        }
    }

    /// Returns a response that downloads the archive as `name`.zip. `now` is the modification time of all files.
    pub(super) fn download(self, name: &str, storage: Storage, now: &jiff::ZonedDateTime) -> Response {
        let options = SimpleFileOptions::default()
            .unix_permissions(0o644)
            .last_modified_time(dos_time(now).unwrap_or_default());
        let (sender, mut receiver) = mpsc::channel(2);
        let runtime = Handle::current();
        spawn_blocking(move || {
            let open = |sha256: &str| {
                runtime.block_on(async { Some(storage.open_file(sha256).await?.into_std().await) })
            };
            let output = BufWriter::with_capacity(CHUNK_BYTES, BodyWriter(sender.clone()));
            if let Err(error) = self.write(output, options, open) {
                _ = sender.blocking_send(Err(error));
            }
        });
        let name = format!("{}.zip", portable(name));
        let disposition = format!(
            "attachment; filename=\"{}\"; filename*=UTF-8''{}",
            name.replace(|c: char| !c.is_ascii(), "_"),
            utf8_percent_encode(&name, NON_ALPHANUMERIC)
        );
        let headers = [
            (header::CONTENT_TYPE, ZIP.to_owned()),
            (header::CONTENT_DISPOSITION, disposition),
            (header::CACHE_CONTROL, "no-store".to_owned()),
        ];
        let chunks = stream::poll_fn(move |context| receiver.poll_recv(context));
        (headers, Body::from_stream(chunks)).into_response()
    }

    /// Writes the archive. `open` opens a data file.
    pub(super) fn write<R: io::Read>(
        self,
        output: impl Write,
        options: SimpleFileOptions,
        open: impl Fn(&str) -> Option<R>,
    ) -> io::Result<()> {
        let mut zip = ZipWriter::new_stream(output);
        for (path, contents) in self.files {
            let (path, mut reader): (_, Box<dyn io::Read>) = match &contents {
                Contents::Bytes(bytes) => (path, Box::new(bytes.as_slice())),
                Contents::Text(source, file) => (path, Box::new(source.files[file].as_bytes())),
                Contents::Data(sha256) => match open(sha256) {
                    Some(file) => (path, Box::new(file)),
                    None => (format!("{path}.missing"), Box::new(MISSING)),
                },
            };
            zip.start_file(path, options)?;
            io::copy(&mut reader, &mut zip)?;
        }
        zip.finish()?.flush()
    }
}

/// A writer that sends its bytes to a response body.
struct BodyWriter(mpsc::Sender<io::Result<Vec<u8>>>);

impl Write for BodyWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(bytes.to_vec()));
        sent.map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn dos_time(time: &jiff::ZonedDateTime) -> Option<DateTime> {
    let parts = [
        time.month(),
        time.day(),
        time.hour(),
        time.minute(),
        time.second(),
    ];
    let [month, day, hour, minute, second] = parts.map(i8::unsigned_abs);
    DateTime::from_date_and_time(time.year().unsigned_abs(), month, day, hour, minute, second).ok()
}

/// Converts `name` to a file name that is valid on Windows and is not treated as a hidden file on any system.
pub(super) fn portable(name: &str) -> String {
    let name = name.replace(|c: char| c.is_control() || "<>:\"/\\|?*".contains(c), "_");
    let name = name.trim_matches(['.', ' ']);
    let stem = name
        .split('.')
        .next()
        .unwrap_or_default()
        .trim_end()
        .to_uppercase();
    let is_port = |port: &str| {
        stem.strip_prefix(port)
            .is_some_and(|number| number.parse::<char>().is_ok_and(char::is_numeric))
    };
    if ["", "CON", "PRN", "AUX", "NUL"].contains(&stem.as_str()) || is_port("COM") || is_port("LPT") {
        format!("_{name}")
    } else {
        name.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_valid_and_distinct_on_windows() {
        let mut archive = Archive::default();
        for (path, expected) in [
            ("7b/Zoë", "7b/Zoë"),
            ("7b/ZOË", "7b/ZOË (2)"),
            ("7b/Ada L.", "7b/Ada L"),
            ("7b/Con/com1.txt", "7b/_Con/_com1.txt"),
            ("7b/Connor/log 12:30.txt", "7b/Connor/log 12_30.txt"),
            ("7b/../a\\b", "7b/_/a_b"),
        ] {
            assert_eq!(archive.reserve(path), expected);
        }
    }
}
