//! File system access. Failures throw the OS error number, which node/fs.js turns into an `Error`.

use std::fs::{self, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::rc::Rc;

use rquickjs::function::Func;
use rquickjs::{Ctx, Error, Object, Value};
use rustix::fs::Access;
use rustix::io::Errno;

use super::Content;
use super::overlay::Overlay;

pub(super) fn add_to(host: &Object<'_>, overlay: &Rc<Overlay>) -> Result<(), Error> {
    let files = Object::new(host.ctx().clone())?;
    macro_rules! add {
        ($name:literal, |$paths:ident, $($argument:ident: $kind:ty),*| $work:expr) => {{
            let $paths = overlay.clone();
            files.set($name, Func::from(move |ctx: Ctx<'_>, $($argument: $kind),*| thrown(&ctx, || $work)))?
        }};
    }
    add! { "read", |paths, path: String| fs::read(paths.for_reading(&path)).map(Content) }
    add! { "write", |paths, path: String, content: Content, flag: String, mode: u32| {
        write(&paths.for_writing(&path)?, &content.0, &flag, mode)
    }}
    add! { "stat", |paths, path: String| fs::metadata(paths.for_reading(&path)).map(numbers) }
    add! { "lstat", |paths, path: String| fs::symlink_metadata(paths.for_reading(&path)).map(numbers) }
    add! { "access", |paths, path: String, mode: u32| access(&paths, &path, mode) }
    add! { "list", |paths, path: String| list(&paths.for_reading(&path)) }
    add! { "realpath", |paths, path: String| Ok(paths.canonicalize(&path)?.to_string_lossy().into_owned()) }
    add! { "mkdir", |paths, path: String| fs::create_dir(paths.for_writing(&path)?) }
    add! { "rmdir", |paths, path: String| fs::remove_dir(paths.for_writing(&path)?) }
    add! { "unlink", |paths, path: String| fs::remove_file(paths.for_writing(&path)?) }
    add! { "rename", |paths, from: String, to: String| fs::rename(paths.for_writing(&from)?, paths.for_writing(&to)?) }
    host.set("files", files)
}

fn thrown<T>(ctx: &Ctx<'_>, work: impl FnOnce() -> io::Result<T>) -> Result<T, Error> {
    work().map_err(|error| {
        let number = error.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error());
        ctx.throw(Value::new_int(ctx.clone(), number))
    })
}

/// Writes a file. `flag` is a Node.js file system flag, such as `w`, `a` or `wx`.
fn write(path: &Path, content: &[u8], flag: &str, mode: u32) -> io::Result<()> {
    OpenOptions::new()
        .write(true)
        .append(flag.contains('a'))
        .truncate(flag.contains('w'))
        .create(!flag.contains('r'))
        .create_new(flag.contains('x'))
        .mode(mode)
        .open(path)?
        .write_all(content)
}

fn access(paths: &Overlay, path: &str, mode: u32) -> io::Result<()> {
    let mut access = Access::EXISTS;
    for (bit, wanted) in [(4, Access::READ_OK), (2, Access::WRITE_OK), (1, Access::EXEC_OK)] {
        if mode & bit != 0 {
            access |= wanted;
        }
    }
    if paths.relative(path).is_some() {
        // Skip the write check. The original file is read-only, but writes go to a writable copy in the working folder.
        access.remove(Access::WRITE_OK);
    }
    Ok(rustix::fs::access(paths.for_reading(path), access)?)
}

fn list(path: &Path) -> io::Result<Vec<String>> {
    let names = fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect()
}

/// Returns the mode, size, owner, group, and the times of access, modification and change in milliseconds.
fn numbers(file: Metadata) -> Vec<f64> {
    let time = |seconds: i64, nanoseconds: i64| seconds as f64 * 1e3 + nanoseconds as f64 / 1e6;
    vec![
        file.mode().into(),
        file.size() as f64,
        file.uid().into(),
        file.gid().into(),
        time(file.atime(), file.atime_nsec()),
        time(file.mtime(), file.mtime_nsec()),
        time(file.ctime(), file.ctime_nsec()),
    ]
}
