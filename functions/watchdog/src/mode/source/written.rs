//! Collects the files that a call has written in its copy of the code's folder, and sends them to the node.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsStr;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::client::conn::http1::Builder;
use hyper::header::HOST;
use hyper_util::rt::TokioIo;
use sha2::{Digest as _, Sha256};
use tokio::task::spawn_local;
use tokio::time::timeout;

use super::choice::number;
use crate::changes::{self, Changes, Original, read_chunks, walk};
use crate::link::encode_control;
use crate::mode::pool::Pool;
use crate::scratch::Scratch;
use crate::upload::Upload;
use crate::upstream::Upstream;

/// The node's limits for one save. The watchdog checks them first, because it reads the files into memory.
pub(super) const MAX_BYTES: u64 = 8 << 20;
pub(super) const MAX_FILES: usize = 200;

/// The number of added files and folders at which a comparison is given up.
const MAX_ADDED: usize = 10_000;

/// The folder in which the runtimes make their copies.
const COPIES: &str = ".bramble/calls";

/// The time limit for a save. The node's own limits are shorter.
const SAVE_TIMEOUT: Duration = Duration::from_secs(90);

const MAX_REASON_BYTES: usize = 16 << 10;

/// Why the files of a call were not kept.
#[derive(Clone, Debug)]
pub(super) enum Unkept {
    TooLarge,
    /// This entry is not an ordinary file.
    Special(String),
    /// The code is part of an image.
    Image,
    /// Any other reason, with the JSON of its message id if the node has given one.
    Other(String, Option<String>),
}

fn other(error: impl Display) -> Unkept {
    Unkept::Other(error.to_string(), None)
}

/// The changes that a call has made to its files.
#[derive(Clone, Debug)]
pub(super) struct Written {
    pub(super) names: Vec<PathBuf>,
    /// The request's body, which has the frames with which a console run ends.
    frames: Result<Bytes, Unkept>,
}

impl Written {
    /// Reads and then deletes the `copy` that a runtime has made of the folder `code`. Returns `None` if it is unchanged.
    pub(super) fn collect(copy: &Path, code: &Path) -> Option<Self> {
        let is_home = |folder: &&Path| folder.parent().is_some_and(|parent| parent.ends_with(COPIES));
        let home = copy.ancestors().find(is_home).filter(|_| copy.is_absolute());
        let written = Self::read(copy, code).unwrap_or_else(|error| {
            let is_too_large = error.kind() == io::ErrorKind::QuotaExceeded;
            Some(Self {
                names: Vec::new(),
                frames: Err(if is_too_large {
                    Unkept::TooLarge
                } else {
                    other(error)
                }),
            })
        });
        if let Some(home) = home {
            changes::remove(home);
        }
        written
    }

    fn read(copy: &Path, code: &Path) -> io::Result<Option<Self>> {
        changes::unlock(copy);
        let original = Code(code.canonicalize()?);
        let changes = Changes::find(copy, &original, MAX_ADDED)?;
        if changes.names().next().is_none() {
            return Ok(None);
        }
        if changes.bytes > MAX_BYTES || changes.written.len() > MAX_FILES {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        let scratch = Scratch {
            folders: vec![copy.to_owned()],
            memory_limit_bytes: None,
        };
        // A program does not notice that there was no room for the end of a file that it has left open.
        if scratch.is_full() {
            return Err(rustix::io::Errno::NOSPC.into());
        }
        let base = code.file_name().and_then(OsStr::to_str).and_then(number);
        let frames = match (changes.skipped.first(), base) {
            (Some(name), _) => Err(Unkept::Special(name.to_string_lossy().into_owned())),
            // The code of an image is not in a numbered folder.
            (None, None) => Err(Unkept::Image),
            (None, Some(base)) => Ok(encode(&changes, &original, base)?),
        };
        let names = changes.names().cloned().collect();
        Ok(Some(Self { names, frames }))
    }

    /// Returns once the files are stored, and the next call would find them. The result is whether that changed anything.
    pub(super) async fn save(self, has_failed: bool) -> Result<bool, Unkept> {
        let saved = timeout(SAVE_TIMEOUT, send(self.frames?, has_failed)).await;
        saved.map_err(|_| other("the node did not respond"))?
    }
}

fn encode(changes: &Changes, original: &Code, base: u64) -> io::Result<Bytes> {
    let mut frames = Vec::new();
    changes.send(|command, argument| {
        // A process that the call has left behind may still be writing.
        if frames.len() as u64 > MAX_BYTES + (1 << 20) {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        encode_control(&mut frames, command, argument)
    })?;
    for name in changes.names() {
        let path = original.0.join(name);
        if path.is_file() {
            let mut hasher = Sha256::new();
            read_chunks(&path, |chunk| {
                hasher.update(chunk);
                Ok(())
            })?;
            let hash = text::hex(&hasher.finalize());
            let argument = [hash.as_bytes(), name.as_os_str().as_bytes()].join(&b' ');
            encode_control(&mut frames, "original", &argument)?;
        }
    }
    encode_control(&mut frames, "done", base.to_string().as_bytes())?;
    Ok(frames.into())
}

async fn send(frames: Bytes, has_failed: bool) -> Result<bool, Unkept> {
    // The node's services are beside its key-value store, and take the same token.
    let store = env::var("kv_url").unwrap_or_default();
    let (node, token) = store.rsplit_once("/kv").unwrap_or_default();
    let node = Upstream::parse(node).ok_or_else(|| other("the variable kv_url does not name a node"))?;
    let query = if has_failed { "?failed" } else { "" };
    let request = hyper::Request::post(format!("/system/files{}{query}", token.trim_end_matches('/')))
        .header(HOST, node.authority)
        .body(Upload::buffered(frames))
        .map_err(other)?;
    let connections = Pool::new(node.host, node.port);
    let stream = connections.open_stream().await.map_err(other)?;
    let (mut sender, connection) = Builder::new()
        .handshake(TokioIo::new(stream))
        .await
        .map_err(other)?;
    spawn_local(async { _ = connection.await });
    let (head, body) = sender.send_request(request).await.map_err(other)?.into_parts();
    let header = |name: &str| head.headers.get(name)?.to_str().ok();
    if let Some(version) = header("x-bramble-files-version") {
        return Ok(version != "0");
    }
    let Some(id) = header("x-bramble-i18n") else {
        return Err(other(format!("the node responded with status {}", head.status)));
    };
    let body = Limited::new(body, MAX_REASON_BYTES)
        .collect()
        .await
        .map_err(other)?;
    let reason = String::from_utf8_lossy(&body.to_bytes()).trim_end().to_owned();
    Err(Unkept::Other(reason, Some(id.to_owned())))
}

/// Returns the names of the files in which two folders of code differ, apart from their packages.
pub(super) fn differences(old: &Path, new: &Path) -> io::Result<Vec<PathBuf>> {
    let changes = Changes::find(new, &Code(old.canonicalize()?), MAX_ADDED)?;
    Ok(changes.names().cloned().collect())
}

/// The canonical path of a folder of code, which never changes.
struct Code(PathBuf);

impl Original for Code {
    fn names(&self) -> io::Result<BTreeSet<PathBuf>> {
        let mut names = BTreeSet::new();
        walk(&self.0, |name, kind| {
            names.extend(kind.is_file().then(|| name.to_owned()));
            Ok(())
        })?;
        Ok(names)
    }

    fn is_same(&self, name: &Path, copy: &Path) -> io::Result<bool> {
        let (path, new) = (self.0.join(name), fs::metadata(copy)?);
        let old = fs::metadata(&path).ok();
        let Some(old) = old.filter(|old| old.is_file() && old.len() == new.len()) else {
            return Ok(false);
        };
        if (old.dev(), old.ino()) == (new.dev(), new.ino()) {
            return Ok(true);
        }
        let (mut file, mut buffer, mut is_same) = (File::open(path)?, Vec::new(), true);
        read_chunks(copy, |chunk| {
            buffer.resize(chunk.len(), 0);
            is_same = is_same && file.read_exact(&mut buffer).is_ok() && buffer == chunk;
            Ok(())
        })?;
        Ok(is_same)
    }

    /// The Python runtime links large files instead of copying them.
    fn follow(&self, link: &Path) -> Option<PathBuf> {
        let target = link.canonicalize().ok()?;
        (target.starts_with(&self.0) && target.is_file()).then_some(target)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    const NAMES: [&str; 4] = ["a.db", "large", "note", "sub/deep"];

    /// Returns what is collected after `change` has been applied to a copy. It also gets the original's path.
    fn collected(version: &str, change: impl FnOnce(&Path, &Path)) -> Option<Written> {
        let root = tempfile::tempdir().unwrap();
        let (code, home) = (root.path().join(version), root.path().join(COPIES).join("1-1"));
        let copy = home.join("files");
        for folder in [&code, &copy] {
            fs::create_dir_all(folder.join("sub")).unwrap();
            for name in NAMES {
                fs::write(folder.join(name), name).unwrap();
            }
        }
        change(&copy, &code);
        let written = Written::collect(&copy, &code);
        assert!(!home.exists());
        written
    }

    #[test]
    fn traces_of_reading_are_no_changes() {
        let written = collected("7", |copy, code| {
            fs::write(copy.join("note"), "note").unwrap();
            fs::write(copy.join("a.db-shm"), "index").unwrap();
            fs::write(copy.join("a.db-wal"), "").unwrap();
            fs::create_dir(copy.join("__pycache__")).unwrap();
            fs::write(copy.join("__pycache__/a.pyc"), "1").unwrap();
            fs::remove_file(copy.join("large")).unwrap();
            symlink(code.join("large"), copy.join("large")).unwrap();
            symlink(".", copy.join("function")).unwrap();
        });
        assert!(written.is_none(), "{written:?}");
    }

    #[test]
    fn changes_are_sent_with_the_hashes_of_their_originals() {
        let written = collected("7-fallback", |copy, code| {
            fs::write(copy.join("note"), "NOTE").unwrap();
            fs::write(copy.join("own-shm"), "1").unwrap();
            fs::remove_file(copy.join("large")).unwrap();
            symlink(code.join("large"), copy.join("moved")).unwrap();
        });
        let Written { names, frames } = written.unwrap();
        assert_eq!(names, ["own-shm", "note", "moved", "large"].map(PathBuf::from));
        let frames = String::from_utf8_lossy(&frames.unwrap()).into_owned();
        let original = format!("original {} note", text::hex(&Sha256::digest("note")));
        for expected in ["data NOTE", "data large", "deleted large", &original, "done 7"] {
            assert!(frames.contains(expected), "{expected}: {frames:?}");
        }
    }

    #[test]
    fn files_that_cannot_be_stored_are_never_dropped_silently() {
        let reason = |version, change: fn(&Path, &Path)| {
            format!("{:?}", collected(version, change).unwrap().frames.unwrap_err())
        };
        let link = reason("7", |copy, _| symlink("note", copy.join("link")).unwrap());
        assert_eq!(link, r#"Special("link")"#);
        let large = reason("7", |copy, _| {
            fs::write(copy.join("note"), vec![0; 9 << 20]).unwrap()
        });
        assert_eq!(large, "TooLarge");
        let many = reason("7", |copy, _| {
            (0..=MAX_FILES).for_each(|name| fs::write(copy.join(name.to_string()), "").unwrap());
        });
        assert_eq!(many, "TooLarge");
        let image = reason("function", |copy, _| fs::write(copy.join("new"), "1").unwrap());
        assert_eq!(image, "Image");
        assert!(reason("7", |copy, _| fs::remove_dir_all(copy).unwrap()).starts_with("Other"));
    }
}
