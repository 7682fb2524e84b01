//! Packages a function's files as source code, which needs no build.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf, is_separator},
};

use api::{
    Message,
    functions::source::{Runtime, Source, check_data_name, check_data_size},
    packages::{REQUIREMENTS_FILE, Requirements},
    text,
};
use serde_json::Value;

use super::folder::Files;
use crate::{output::human, project_file::ProjectFile};

/// The contents of data files, by path.
pub(super) type Data = BTreeMap<String, Vec<u8>>;

/// The start of the error for a file that cannot be read, which an image would not fix.
pub(super) const UNREADABLE: &str = "cannot read";

/// Folders that development tools generate inside a function's folder.
pub(super) const GENERATED_FOLDERS: [&str; 2] = ["__pycache__", "node_modules"];

/// Collects `files` as source code for `runtime`. Binary files, and files that exceed the limits for source code,
/// become data files.
///
/// # Errors
/// A sentence fragment that explains why the function needs an image.
pub(super) fn collect(runtime: Runtime, files: &Files) -> Result<(Source, Data), Message> {
    let mut source = Source {
        runtime,
        files: Default::default(),
    };
    let mut others = Vec::new();
    for (name, path) in files.iter().filter(|(name, _)| !omits(name)) {
        let file = ProjectFile::read(path).map_err(|error| format!("{UNREADABLE} {name}: {error}"))?;
        let bytes = file.content;
        // The handler and the requirements are always text, whatever their encoding.
        if name == runtime.handler() || name == REQUIREMENTS_FILE {
            source
                .files
                .insert(name.clone(), text::decode_verbatim(&bytes).0.into_owned());
        } else {
            others.push((name.clone(), bytes));
        }
    }
    // Add code files first, so that they fit within the size limit for source code and can be edited in the portal.
    let is_code = |name: &str| Path::new(name).extension() == Path::new(runtime.handler()).extension();
    others.sort_by_key(|(name, bytes)| (!is_code(name), bytes.len()));
    let mut data = Data::new();
    for (name, bytes) in others {
        if !add_text(&mut source, &name, &bytes) {
            check_data_name(&name)?;
            data.insert(name, bytes);
        }
    }
    check_size(&data)?;
    // A function with data files may also rely on files that work only in an image.
    if !data.is_empty()
        && packages(files).is_none()
        && let Some((name, _)) = files
            .iter()
            .find(|(name, path)| *name != runtime.handler() && needs_image(&source, name, path))
    {
        return Err(format!("{name} works only in an image").into());
    }
    let mut lists = files.clone();
    if let Some(text) = source.requirements() {
        Requirements::parse(text)?;
        lists.remove(REQUIREMENTS_FILE);
    }
    if let Some(list) = packages(&lists) {
        return Err(format!("{list} lists packages").into());
    }
    source.check().map_err(|error| error.to_string())?;
    Ok((source, data))
}

/// Checks the limits for data files. The error says how much there is, and names the largest file.
fn check_size(data: &Data) -> Result<(), Message> {
    let total = data.values().map(|bytes| bytes.len() as u64).sum();
    check_data_size(data.len(), total).map_err(|limit| {
        let largest = data.iter().max_by_key(|(_, bytes)| bytes.len());
        let found = format!(
            "it has too much data (files: {}, total: {}, largest: {})",
            data.len(),
            human::bytes(total),
            largest.map_or("", |(name, _)| name.as_str())
        );
        Message::join("; ", [found.into(), limit])
    })
}

/// Adds a file to `source`, unless that would make `source` invalid. Returns whether the file was added.
fn add_text(source: &mut Source, name: &str, bytes: &[u8]) -> bool {
    let text = text::decode_with_bom(bytes).or_else(|| str::from_utf8(bytes).ok().map(str::to_owned));
    text.is_some_and(|text| source.add_text(name, text))
}

/// Whether this file requires an image: the function might use the file, but deploying it as source code would omit it,
/// re-encode it or make it non-executable.
fn needs_image(source: &Source, name: &str, path: &Path) -> bool {
    if omits(name) {
        let is_mentioned = |part| source.files.values().any(|text| text.contains(part));
        let hidden = name.split('/').find(|part| part.starts_with('.'));
        return name == ".env" || name.starts_with("node_modules/") || hidden.is_some_and(is_mentioned);
    }
    let Ok(file) = ProjectFile::read(path) else {
        return false;
    };
    let bytes = &file.content;
    if source.files.contains_key(name) && str::from_utf8(bytes).is_err() {
        return true;
    }
    // The mode alone is not enough, because every file on a USB stick is marked as executable.
    file.is_executable() && (bytes.starts_with(b"#!") || bytes.starts_with(b"\x7fELF"))
}

/// Whether `path` is left out of the source code because it is hidden or generated by a tool.
pub(super) fn omits(path: &str) -> bool {
    let mut names = path
        .split(is_separator)
        .filter(|name| !matches!(*name, "." | ".."));
    names.any(|name| name.starts_with('.') || GENERATED_FOLDERS.contains(&name)) || is_temporary(path)
}

/// Whether `path` is an editor's backup, lock or swap file.
pub(super) fn is_temporary(path: &str) -> bool {
    const ENDINGS: [&str; 8] = [
        "~",
        ".swp",
        ".swo",
        ".swx",
        ".crswap",
        ".kate-swp",
        "___jb_tmp___",
        "___jb_old___",
    ];
    let name = path.rsplit('/').next().unwrap_or(path);
    ENDINGS.iter().any(|ending| name.ends_with(ending)) || name.starts_with('#') && name.ends_with('#')
}

/// Returns the file that lists the function's third-party packages, if there are any.
pub(super) fn packages(files: &Files) -> Option<&'static str> {
    // Windows PowerShell writes files in UTF-16.
    let text = |name| {
        let path: &PathBuf = files.get(name)?;
        Some(text::decode(&fs::read(path).ok()?).0)
    };
    let is_package = |line: &str| !line.trim().is_empty() && !line.trim_start().starts_with('#');
    if text("requirements.txt").is_some_and(|list| list.split(['\r', '\n']).any(is_package)) {
        return Some("requirements.txt");
    }
    let settings: Value = serde_json::from_str(&text("package.json")?).ok()?;
    let dependencies = settings["dependencies"].as_object()?;
    (!dependencies.is_empty()).then_some("package.json")
}

#[cfg(test)]
mod tests {
    use api::functions::source::{MAX_DATA_BYTES, MAX_SOURCE_BYTES};

    use super::*;

    fn write_files(folder: &Path, files: &[(&str, &[u8])]) -> Files {
        let write = |(name, content): &(&str, &[u8])| {
            let path = folder.join(name.replace('/', "-"));
            fs::write(&path, content).unwrap();
            ((*name).to_owned(), path)
        };
        files.iter().map(write).collect()
    }

    #[test]
    fn source_code_excludes_hidden_and_generated_files() {
        let folder = tempfile::tempdir().unwrap();
        let files = write_files(
            folder.path(),
            &[
                ("handler.py", b"import dice  # gew\xfcrfelt\n"),
                ("dice.py", "\u{feff}# gewürfelt\n".as_bytes()),
                ("requirements.txt", b"\n# games\ndice\n"),
                ("__pycache__/dice.cpython-313.pyc", b"\xf3\r\r\n\0"),
                (".DS_Store", b"\0\0\0\x01Bud1"),
            ],
        );
        let (source, data) = collect(Runtime::Python, &files).unwrap();
        assert!(data.is_empty());
        let names: Vec<&str> = source.files.keys().map(String::as_str).collect();
        assert_eq!(names, ["dice.py", "handler.py", "requirements.txt"]);
        assert_eq!(source.files["handler.py"], "import dice  # gewürfelt\n");
        assert_eq!(source.files["dice.py"], "# gewürfelt\n");
    }

    #[test]
    fn binary_and_oversized_files_become_data_files() {
        let folder = tempfile::tempdir().unwrap();
        let long = vec![b'x'; MAX_SOURCE_BYTES];
        let mut files = write_files(
            folder.path(),
            &[
                ("handler.py", b"x"),
                ("requirements.txt", b"# f\xfcr Bilder\npillow\n"),
                ("logo.png", b"\x89PNG"),
                ("list.csv", &long),
                ("my notes.txt", b"x"),
                (".env", b"A=1"),
            ],
        );
        let (source, data) = collect(Runtime::Python, &files).unwrap();
        assert_eq!(source.files["requirements.txt"], "# für Bilder\npillow\n");
        assert_eq!(
            Vec::from_iter(data.into_keys()),
            ["list.csv", "logo.png", "my notes.txt"]
        );
        files.remove("requirements.txt");
        assert_eq!(
            collect(Runtime::Python, &files).unwrap_err(),
            ".env works only in an image"
        );
    }

    #[test]
    fn function_that_relies_on_hidden_or_utf16_files_needs_an_image() {
        let rows: [(&str, &[u8], bool); 3] = [
            (".settings/key", b"1", true),
            ("utf-16.csv", b"\xff\xfe1\0", true),
            (".DS_Store", b"1", false),
        ];
        for (name, contents, needs_image) in rows {
            let folder = tempfile::tempdir().unwrap();
            let files = write_files(
                folder.path(),
                &[
                    ("handler.py", b"open('.settings/key')"),
                    ("logo.png", b"\x89PNG"),
                    (name, contents),
                ],
            );
            assert_eq!(collect(Runtime::Python, &files).is_err(), needs_image, "{name}");
        }
    }

    #[test]
    fn unsupported_files_report_why_an_image_is_needed() {
        let long = vec![b'x'; MAX_DATA_BYTES + 1];
        let utf16_requirements: Vec<u8> = "\u{feff}-r base.txt\r\n"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        let rows: [(&str, &[u8], &str); 6] = [
            ("list.txt", &long, "largest: list.txt); a function"),
            ("a\\b.txt", b"x", "invalid file name"),
            (
                "requirements.txt",
                b"requests\n./dice\n",
                "requirements.txt, line 2: files and paths",
            ),
            ("requirements.txt", &utf16_requirements, "line 1: pip options"),
            (
                "package.json",
                br#"{"dependencies":{"left-pad":"1"}}"#,
                "package.json lists packages",
            ),
            (
                "package.json",
                b"\xef\xbb\xbf{\"dependencies\":{\"left-pad\":\"1\"}}",
                "package.json lists packages",
            ),
        ];
        for (name, content, expected) in rows {
            let folder = tempfile::tempdir().unwrap();
            let files = write_files(folder.path(), &[("handler.py", b"x"), (name, content)]);
            let reason = collect(Runtime::Python, &files).unwrap_err();
            assert!(reason.contains(expected), "{reason}");
        }
        assert!(
            collect(Runtime::Python, &Files::new())
                .unwrap_err()
                .contains("handler.py is missing")
        );
    }
}
