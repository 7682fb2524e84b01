//! `ls`: lists files, one per line.

use std::cmp::Reverse;
use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use lexopt::prelude::{Short, Value};

use super::{Failure, Streams};
use crate::{args, zone};

type Entry = (OsString, Metadata);

pub(super) fn ls(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let (mut parser, mut flags, mut names) = (args::parser(arguments), String::new(), Vec::new());
    while let Some(argument) = parser.next()? {
        match argument {
            Short(flag) if "aAlhdrtS1".contains(flag) => flags.push(flag),
            Value(name) => names.push(name),
            other => return Err(other.unexpected().into()),
        }
    }
    if names.is_empty() {
        names.push(".".into());
    }
    names.sort();
    let (mut files, mut folders, mut status) = (Vec::new(), Vec::new(), 0);
    for name in &names {
        let path = Path::new(name);
        let found = if path.is_dir() && !flags.contains('d') {
            read(path, &flags).map(|entries| folders.push((path, entries)))
        } else {
            path.symlink_metadata()
                .map(|metadata| files.push((name.clone(), metadata)))
        };
        if let Err(error) = found {
            writeln!(io::stderr(), "ls: {}: {error}", path.display())?;
            status = 2;
        }
    }
    let out = &mut streams.output;
    let mut gap = if files.is_empty() { "" } else { "\n" };
    print(out, Path::new(""), files, &flags)?;
    for (folder, entries) in folders {
        if names.len() > 1 {
            writeln!(out, "{gap}{}:", folder.display())?;
            gap = "\n";
        }
        if flags.contains('l') {
            let blocks: u64 = entries.iter().map(|(_, metadata)| metadata.blocks()).sum();
            if flags.contains('h') {
                writeln!(out, "total {}", rounded(blocks * 512))?
            } else {
                writeln!(out, "total {}", blocks.div_ceil(2))?
            }
        }
        print(out, folder, entries, &flags)?;
    }
    out.flush()?;
    Ok(status)
}

fn read(folder: &Path, flags: &str) -> io::Result<Vec<Entry>> {
    let dots = [".", ".."].into_iter().filter(|_| flags.contains('a'));
    let names = fs::read_dir(folder)?.flatten().map(|entry| entry.file_name());
    Ok(names
        .filter(|name| flags.contains(['a', 'A']) || !name.as_bytes().starts_with(b"."))
        .chain(dots.map(OsString::from))
        .filter_map(|name| {
            folder
                .join(&name)
                .symlink_metadata()
                .ok()
                .map(|metadata| (name, metadata))
        })
        .collect())
}

fn print(out: &mut impl Write, folder: &Path, mut entries: Vec<Entry>, flags: &str) -> io::Result<()> {
    entries.sort_by(|(one, _), (other, _)| one.cmp(other));
    if flags.contains('S') {
        entries.sort_by_key(|(_, metadata)| Reverse(metadata.len()));
    } else if flags.contains('t') {
        entries.sort_by_key(|(_, metadata)| Reverse(metadata.modified().ok()));
    }
    if flags.contains('r') {
        entries.reverse();
    }
    let zone = zone::local().unwrap_or(TimeZone::UTC);
    for (name, metadata) in entries {
        if flags.contains('l') {
            let size = if flags.contains('h') {
                rounded(metadata.len())
            } else {
                metadata.len().to_string()
            };
            let time = Timestamp::from_second(metadata.mtime()).unwrap_or_default();
            let time = time.to_zoned_datetime(zone.clone()).strftime("%b %e %H:%M");
            let (links, user, group) = (metadata.nlink(), metadata.uid(), metadata.gid());
            write!(
                out,
                "{} {links:2} {user:5} {group:5} {size:>8} {time} ",
                mode(metadata.mode())
            )?;
        }
        out.write_all(name.as_bytes())?;
        if flags.contains('l')
            && let Ok(target) = folder.join(name).read_link()
        {
            write!(out, " -> {}", target.display())?;
        }
        writeln!(out)?;
    }
    Ok(())
}

/// Formats a file's type and permissions, such as `drwxr-xr-x`.
fn mode(bits: u32) -> String {
    let kind = char::from(b"?pc?d?b?-?l?s???"[(bits >> 12) as usize & 15]);
    let rights = "rwxrwxrwx"
        .char_indices()
        .map(|(at, right)| if bits & (0o400 >> at) == 0 { '-' } else { right });
    std::iter::once(kind).chain(rights).collect()
}

/// Rounds a size up to a form such as `1.5K` or `12M`.
fn rounded(bytes: u64) -> String {
    let mut units = [(1 << 30, 'G'), (1 << 20, 'M'), (1 << 10, 'K')].into_iter();
    let Some((unit, letter)) = units.find(|(unit, _)| bytes >= *unit) else {
        return bytes.to_string();
    };
    match bytes.saturating_mul(10).div_ceil(unit) {
        tenths @ ..100 => format!("{}.{}{letter}", tenths / 10, tenths % 10),
        _ => format!("{}{letter}", bytes.div_ceil(unit)),
    }
}
