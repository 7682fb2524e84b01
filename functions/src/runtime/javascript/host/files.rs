//! The file system. A failure throws the number of the system's error, which node/fs.js turns into an `Error`.

use std::fs::{self, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};

use rquickjs::function::Func;
use rquickjs::{Ctx, Error, Object, Value};
use rustix::fs::Access;
use rustix::io::Errno;

use super::Content;

pub(super) fn add_to(host: &Object<'_>) -> Result<(), Error> {
    let files = Object::new(host.ctx().clone())?;
    macro_rules! add {
        ($name:literal, |$($argument:ident: $kind:ty),*| $work:expr) => {
            files.set($name, Func::from(|ctx: Ctx<'_>, $($argument: $kind),*| thrown(&ctx, $work)))?
        };
    }
    add!("read", |path: String| fs::read(path).map(Content));
    add!("write", |path: String,
                   content: Content,
                   flag: String,
                   mode: u32| write(
        &path, &content.0, &flag, mode
    ));
    add!("stat", |path: String| fs::metadata(path).map(numbers));
    add!("lstat", |path: String| fs::symlink_metadata(path).map(numbers));
    add!("access", |path: String, mode: u32| access(&path, mode));
    add!("list", |path: String| list(&path));
    add!("realpath", |path: String| fs::canonicalize(path)
        .map(|path| path.to_string_lossy().into_owned()));
    add!("mkdir", |path: String| fs::create_dir(path));
    add!("rmdir", |path: String| fs::remove_dir(path));
    add!("unlink", |path: String| fs::remove_file(path));
    add!("rename", |from: String, to: String| fs::rename(from, to));
    host.set("files", files)
}

fn thrown<T>(ctx: &Ctx<'_>, result: io::Result<T>) -> Result<T, Error> {
    result.map_err(|why| {
        let number = why.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error());
        ctx.throw(Value::new_int(ctx.clone(), number))
    })
}

/// `flag` is one of Node's flags, such as `w`, `a` or `wx`.
fn write(path: &str, content: &[u8], flag: &str, mode: u32) -> io::Result<()> {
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

fn access(path: &str, mode: u32) -> io::Result<()> {
    let mut access = Access::EXISTS;
    for (bit, wanted) in [(4, Access::READ_OK), (2, Access::WRITE_OK), (1, Access::EXEC_OK)] {
        if mode & bit != 0 {
            access |= wanted;
        }
    }
    Ok(rustix::fs::access(path, access)?)
}

fn list(path: &str) -> io::Result<Vec<String>> {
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
