//! Manages the backup files in a folder, normally on a USB stick.

use std::{
    fs::{self, File},
    io::{self, Read as _, Write as _},
    path::Path,
};

use api::{
    backup::{ENDING, Header, MAX_HEAD_BYTES},
    text::replace,
};
use bytes::Bytes;

/// The number of backups retained per bramble.
const KEPT: usize = 7;

/// The length of the date suffix of a name, including its hyphen.
const DAY: usize = "-2026-11-21".len();

/// Returns a backup's name without its date.
fn bramble_of(name: &str) -> &str {
    &name[..name.len().saturating_sub(DAY)]
}

/// Returns whether the file `other` is a backup of the same bramble as the backup `name`.
fn is_of_same_bramble(other: &str, name: &str) -> bool {
    let day = other
        .strip_suffix(ENDING)
        .and_then(|other| other.strip_prefix(bramble_of(name)));
    day.is_some_and(|day| day.len() == DAY && day.bytes().all(|byte| byte == b'-' || byte.is_ascii_digit()))
}

/// Returns the names of the files in `folder`.
fn files(folder: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        names.extend(entry?.file_name().into_string());
    }
    names.sort();
    Ok(names)
}

/// The header of the backup in this file; `None` if it is damaged.
fn header_of(path: &Path) -> io::Result<Option<Header>> {
    let mut head = Vec::new();
    File::open(path)?
        .take(MAX_HEAD_BYTES as u64)
        .read_to_end(&mut head)?;
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    Ok(Header::find(&head).or_else(|| Header::of_age(&name, &head)))
}

/// Writes the backup from `pieces`, replacing one from the same day, and removes the oldest backups. If the latest
/// backup has the same content, changes nothing and returns its header.
pub(super) fn save(
    folder: &Path,
    header: &Header,
    mut pieces: impl Iterator<Item = io::Result<Bytes>>,
) -> io::Result<Option<Header>> {
    let name = &header.name;
    let mut earlier = files(folder)?;
    // These files remain if a stick is removed too early.
    let is_half = |file: &&String| {
        file.strip_prefix('.')
            .is_some_and(|file| is_of_same_bramble(file, name))
    };
    for half in earlier.iter().filter(is_half) {
        fs::remove_file(folder.join(half))?;
    }
    earlier.retain(|file| is_of_same_bramble(file, name));
    if let Some(last) = earlier.last() {
        let last = header_of(&folder.join(last))?;
        if last.as_ref().is_some_and(|last| last.content == header.content) {
            return Ok(last);
        }
    }
    let file = format!("{name}{ENDING}");
    if earlier.contains(&file) {
        if header_of(&folder.join(&file))?.is_some_and(|today| today.salt != header.salt) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        // The change may be the very mistake that the user plugged in the stick to undo.
        fs::rename(
            folder.join(&file),
            folder.join(format!("{}-replaced{ENDING}", bramble_of(name))),
        )?;
    }
    replace(&folder.join(&file), 0o600, |file| {
        pieces.try_for_each(|piece| file.write_all(&piece?))
    })
    // With volumes, the partial file may fill the stick.
    .inspect_err(|_| _ = fs::remove_file(folder.join(format!(".{file}"))))?;
    // A backup with a different passphrase may be the only copy of a lost bramble with the same name.
    let has_same_key = |old: &String| {
        let old = header_of(&folder.join(old)).ok().flatten();
        old.is_some_and(|old| old.salt == header.salt)
    };
    earlier.retain(|old| *old != file && has_same_key(old));
    let surplus = (earlier.len() + 1).saturating_sub(KEPT);
    for old in earlier.iter().take(surplus) {
        fs::remove_file(folder.join(old))?;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use api::{
        backup::{AGE_MAGIC, MAGIC},
        versioned::encode,
    };

    use super::*;

    fn header(name: &str, content: &str) -> Header {
        Header {
            name: name.to_owned(),
            content: content.to_owned(),
            salt: String::new(),
            id: String::new(),
            proof: String::new(),
        }
    }

    /// Returns the first bytes of a backup file with this header.
    fn head(header: &Header) -> Vec<u8> {
        [MAGIC.as_bytes(), b"00000000\n", &encode(header), b"\n"].concat()
    }

    /// Saves a backup with this name and content, unless the latest one is identical.
    fn saved(folder: &Path, name: &str, content: &str) -> bool {
        let header = header(name, content);
        let pieces = [head(&header), b"sealed".to_vec()].map(|piece| Ok(Bytes::from(piece)));
        save(folder, &header, pieces.into_iter()).unwrap().is_none()
    }

    #[test]
    fn saves_changed_backups_and_retains_the_last_seven_days() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        for other in [
            "photo.jpg",
            "class-4b-2026-11-01.txt",
            "class-4bc-2026-11-01.bramble",
            "class-4b-final-copy.bramble",
        ] {
            fs::write(folder.join(other), "x").unwrap();
        }
        for day in 10..20 {
            let name = format!("class-4b-2026-11-{day}");
            assert!(saved(folder, &name, "before the lesson"));
            assert!(
                saved(folder, &name, &name),
                "the stick is plugged in again after the lesson"
            );
        }
        assert!(
            !saved(folder, "class-4b-2026-11-20", "class-4b-2026-11-19"),
            "no change"
        );
        let files = files(folder).unwrap();
        let its: Vec<_> = files
            .iter()
            .filter(|file| file.contains("4b-2026-11-1"))
            .collect();
        assert_eq!(its.len(), 7);
        assert_eq!(its[0], "class-4b-2026-11-13.bramble");
        let replaced = header_of(&folder.join("class-4b-replaced.bramble")).unwrap();
        assert_eq!(replaced, Some(header("class-4b-2026-11-19", "before the lesson")));
        assert_eq!(
            files.len(),
            7 + 1 + 4,
            "other files should be untouched: {files:?}"
        );
    }

    #[test]
    fn age_files_are_rotated_unless_they_have_a_different_passphrase() {
        let folder = tempfile::tempdir().unwrap();
        for day in 10..20 {
            let salt = if day == 10 { "AAAA" } else { "BBBB" };
            let file = Bytes::from(format!("{AGE_MAGIC}{salt} 16\nkey\n--- mac\n{day:016}"));
            let header = Header::of_age(&format!("class-4b-2026-11-{day}"), &file).unwrap();
            assert_eq!(
                save(folder.path(), &header, [Ok(file)].into_iter()).unwrap(),
                None
            );
        }
        let kept = [10, 13, 14, 15, 16, 17, 18, 19].map(|day| format!("class-4b-2026-11-{day}.bramble"));
        assert_eq!(files(folder.path()).unwrap(), kept);
    }

    #[test]
    fn a_backup_with_a_different_passphrase_is_never_removed() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let mut other = header("class-4b-2026-10-01", "a");
        other.salt = "another".to_owned();
        let other_file = folder.join("class-4b-2026-10-01.bramble");
        fs::write(&other_file, head(&other)).unwrap();
        let same_day = save(folder, &header(&other.name, "b"), [].into_iter());
        assert_eq!(same_day.unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        for day in 10..20 {
            let name = format!("class-4b-2026-11-{day}");
            assert!(saved(folder, &name, &name));
        }
        assert!(other_file.exists());
        assert_eq!(files(folder).unwrap().len(), 7 + 1);
    }

    #[test]
    fn a_partial_backup_is_removed_at_once_or_by_the_next_save() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let pieces = [
            Ok(Bytes::from_static(b"bramble backup")),
            Err(io::ErrorKind::StorageFull.into()),
        ];
        let half = save(folder, &header("class-4b-2026-11-10", "a"), pieces.into_iter());
        assert_eq!(half.unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert_eq!(files(folder).unwrap(), [""; 0]);
        fs::write(folder.join(".class-4b-2026-11-10.bramble"), "unplugged").unwrap();
        assert!(saved(folder, "class-4b-2026-11-11", "a"));
        assert_eq!(files(folder).unwrap(), ["class-4b-2026-11-11.bramble"]);
    }
}
