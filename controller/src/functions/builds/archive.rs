//! Reads the archive of a build request, as created by `faas-cli` and the OpenFaaS SDKs. Pure.
//!
//! ```text
//!   com.openfaas.docker.config   JSON: image, buildArgs, platforms
//!   context/…                    the build context, with its Dockerfile
//!   com.openfaas.secrets         sealed secrets: refused
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use api::{
    Message, Platform, ToMessage,
    encoding::any_case,
    functions::images::{Reference, built_in},
    message,
    text::{self, ignored::IgnoreRules},
};
use bytes::Bytes;
use serde::Deserialize;
use tar::{Archive, Builder, EntryType, Header};

use super::{dockerfile::Dockerfile, secrets_unsupported};

/// The tar block size. Each file's content is padded to whole blocks.
const BLOCK: [u8; 512] = [0; 512];

/// The build configuration. `skipPush` is ignored, because images are never pushed to a registry.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    #[serde(default)]
    image: String,
    #[serde(default)]
    build_args: Option<BTreeMap<String, String>>,
    #[serde(default)]
    platforms: Option<Vec<String>>,
}

/// A parsed build request.
#[derive(Debug)]
pub(super) struct BuildRequest {
    /// The image's name in its short form, such as `hello:latest`.
    pub(super) image: String,
    pub(super) args: BTreeMap<String, String>,
    /// The requested platforms. If empty, all of the bramble's platforms are built.
    pub(super) platforms: BTreeSet<Platform>,
    pub(super) dockerfile: Dockerfile,
    /// The build context as a tar archive. File contents may be large, so the chunks are slices of the request body
    /// instead of copies where possible.
    pub(super) context: Vec<Bytes>,
}

/// A file in the build context.
struct File {
    path: String,
    kind: EntryType,
    mode: u32,
    modified: u64,
    link: Option<String>,
    content: Bytes,
}

impl BuildRequest {
    /// Reads `archive`.
    ///
    /// # Errors
    /// A message that explains the problem to the sender.
    pub(super) fn read(archive: &Bytes) -> Result<Self, Message> {
        let (config, mut files) = unpack(archive)?;
        let config: Config = any_case::from_slice(&config).map_err(|error| {
            message!(
                "builds.config-invalid",
                "invalid com.openfaas.docker.config: {error}",
                error
            )
        })?;
        let image = config
            .image
            .parse::<Reference>()
            .map_err(|error| error.message())?;
        let image = image.to_string();
        if built_in(&image).is_some() {
            return Err(message!(
                "builds.name-reserved",
                "{image} is reserved for a built-in function; choose another name for the image",
                image
            ));
        }
        let content = |name: &str| {
            let file = files.iter().find(|file| file.path == name);
            file.map(|file| text::decode(&file.content).0)
        };
        let dockerfile = content("Dockerfile").ok_or_else(|| {
            message!(
                "builds.dockerfile-missing",
                "the function's folder has no Dockerfile"
            )
        })?;
        let dockerfile = Dockerfile::read(&dockerfile)?;
        let ignored = IgnoreRules::parse(&content(".dockerignore").unwrap_or_default());
        files.retain(|file| file.path == "Dockerfile" || !ignored.is_ignored(&file.path));
        let platforms = config.platforms.unwrap_or_default();
        Ok(Self {
            image,
            args: config.build_args.unwrap_or_default(),
            platforms: parse_platforms(&platforms)?,
            context: pack(files, &dockerfile).map_err(|error| {
                message!(
                    "builds.packing-failed",
                    "failed to pack the function's folder: {error}",
                    error
                )
            })?,
            dockerfile,
        })
    }
}

/// Returns the platforms that the user chose. A list of only `linux/amd64` counts as no choice, because `faas-cli`
/// sends that by default.
fn parse_platforms(platforms: &[String]) -> Result<BTreeSet<Platform>, Message> {
    let platforms = platforms.iter().map(|text| text.trim());
    let platforms: Vec<&str> = platforms.filter(|text| !text.is_empty()).collect();
    match platforms.as_slice() {
        ["linux/amd64"] => Ok(BTreeSet::new()),
        platforms => platforms
            .iter()
            .map(|text| text.parse().map_err(Message::from))
            .collect(),
    }
}

/// Extracts the configuration and the files of the build context.
fn unpack(archive: &Bytes) -> Result<(Bytes, Vec<File>), Message> {
    let damaged = |error: io::Error| {
        message!(
            "builds.archive-invalid",
            "the build request is not a complete tar archive: {error}",
            error
        )
    };
    let (mut config, mut files) = (None, Vec::new());
    for entry in Archive::new(&archive[..]).entries().map_err(damaged)? {
        let entry = entry.map_err(damaged)?;
        let content = content(archive, entry.raw_file_position(), entry.size())
            .ok_or_else(|| damaged(io::ErrorKind::UnexpectedEof.into()))?;
        let path = normalise_path(&entry.path_bytes())?;
        match path.as_str() {
            "com.openfaas.docker.config" => {
                config = Some(content);
                continue;
            }
            "com.openfaas.secrets" => return Err(secrets_unsupported()),
            _ => {}
        }
        let Some(path) = path.strip_prefix("context/") else {
            continue;
        };
        let header = entry.header();
        let kind = header.entry_type();
        let target = entry.link_name_bytes();
        let link = match kind {
            EntryType::Regular | EntryType::Continuous | EntryType::Directory => None,
            EntryType::Symlink => target.map(|target| String::from_utf8_lossy(&target).into_owned()),
            EntryType::Link => {
                let target = normalise_path(&target.unwrap_or_default())?;
                Some(target.trim_start_matches("context/").to_owned())
            }
            // Skip devices and other special files.
            _ => continue,
        };
        files.push(File {
            path: path.to_owned(),
            kind,
            mode: header.mode().map_err(damaged)?,
            modified: header.mtime().unwrap_or_default(),
            link,
            content,
        });
    }
    let config = config.ok_or_else(|| {
        message!(
            "builds.config-missing",
            "the build request does not contain com.openfaas.docker.config"
        )
    })?;
    Ok((config, files))
}

fn content(archive: &Bytes, offset: u64, size: u64) -> Option<Bytes> {
    let offset = usize::try_from(offset).ok()?;
    let end = offset.checked_add(usize::try_from(size).ok()?)?;
    (end <= archive.len()).then(|| archive.slice(offset..end))
}

/// Normalises a path. On Windows, `faas-cli` writes paths with backslashes.
fn normalise_path(path: &[u8]) -> Result<String, Message> {
    let path = String::from_utf8_lossy(path).replace('\\', "/");
    let parts: Vec<&str> = path
        .split('/')
        .filter(|part| !matches!(*part, "" | "."))
        .collect();
    if parts.contains(&"..") {
        Err(message!(
            "builds.path-outside",
            "{path} is outside the function's folder",
            path
        ))
    } else {
        Ok(parts.join("/"))
    }
}

/// Packs the files into a tar archive, with `dockerfile` in place of the original.
fn pack(files: Vec<File>, dockerfile: &Dockerfile) -> io::Result<Vec<Bytes>> {
    let mut chunks = Vec::new();
    for file in files {
        let content = match file.path.as_str() {
            "Dockerfile" => Bytes::from(dockerfile.text.clone()),
            _ => file.content,
        };
        // Omit the owner, so that identical files hit the build cache regardless of the sender.
        let mut header = Header::new_gnu();
        header.set_entry_type(file.kind);
        header.set_mode(file.mode);
        header.set_mtime(file.modified);
        header.set_uid(0);
        header.set_gid(0);
        header.set_size(u64::try_from(content.len()).unwrap_or(u64::MAX));
        // Use the tar builder only for the header, because a long path needs several header blocks. The content is
        // appended separately.
        let mut head = Builder::new(Vec::new());
        match &file.link {
            Some(target) => head.append_link(&mut header, &file.path, target)?,
            None => head.append_data(&mut header, &file.path, io::empty())?,
        }
        chunks.push(Bytes::from(std::mem::take(head.get_mut())));
        let padding = content.len().next_multiple_of(BLOCK.len()) - content.len();
        chunks.push(content);
        chunks.push(Bytes::from_static(&BLOCK[..padding]));
    }
    chunks.extend([Bytes::from_static(&BLOCK), Bytes::from_static(&BLOCK)]);
    chunks.retain(|chunk| !chunk.is_empty());
    Ok(chunks)
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    const CONFIG: &str = r#"{"image":"hello:latest","buildArgs":{"A":"b"},"platforms":["linux/amd64"]}"#;

    fn add(archive: &mut Builder<Vec<u8>>, name: &str, bytes: &[u8]) {
        let mut header = Header::new_ustar();
        header.set_mode(0o664);
        header.set_size(bytes.len() as u64);
        // Write the path verbatim, because `set_path` would normalise it.
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_cksum();
        archive.append(&header, bytes).unwrap();
    }

    fn archive(files: &[(&str, &str)]) -> Bytes {
        let mut archive = Builder::new(Vec::new());
        for (name, text) in files {
            add(&mut archive, name, text.as_bytes());
        }
        archive.into_inner().unwrap().into()
    }

    fn read_error(files: &[(&str, &str)]) -> Message {
        BuildRequest::read(&archive(files)).unwrap_err()
    }

    /// Returns the names and contents of the files in the context.
    fn context(request: &BuildRequest) -> Vec<(String, String)> {
        let bytes = request.context.concat();
        let mut archive = Archive::new(bytes.as_slice());
        let files = archive.entries().unwrap().map(|entry| {
            let mut entry = entry.unwrap();
            let mut text = String::new();
            entry.read_to_string(&mut text).unwrap();
            (entry.path().unwrap().display().to_string(), text)
        });
        files.collect()
    }

    #[test]
    fn archive_created_by_faas_cli_is_parsed() {
        let long = format!("function/{}.js", "x".repeat(150));
        let mut archive = Builder::new(Vec::new());
        for (name, text) in [
            ("context/Dockerfile", "FROM --platform=$TARGETPLATFORM node\n"),
            ("context/.dockerignore", "*/node_modules"),
            ("context/function/node_modules/a.js", "a"),
            ("context/function/handler.js", "b"),
        ] {
            add(&mut archive, name, text.as_bytes());
        }
        let mut header = Header::new_gnu();
        header.set_mode(0o644);
        header.set_size(1000);
        let path = format!("context/{long}");
        archive
            .append_data(&mut header, path, [b'c'; 1000].as_slice())
            .unwrap();
        // The configuration comes last.
        add(&mut archive, "com.openfaas.docker.config", CONFIG.as_bytes());
        let request = BuildRequest::read(&archive.into_inner().unwrap().into()).unwrap();
        assert_eq!(request.image, "hello:latest");
        assert_eq!(request.args, [("A".to_owned(), "b".to_owned())].into());
        assert!(
            request.platforms.is_empty(),
            "linux/amd64 is the client's default"
        );
        let expected = [
            ("Dockerfile".to_owned(), "FROM node\n".to_owned()),
            (".dockerignore".to_owned(), "*/node_modules".to_owned()),
            ("function/handler.js".to_owned(), "b".to_owned()),
            (long, "c".repeat(1000)),
        ];
        assert_eq!(context(&request), expected);
    }

    #[test]
    fn paths_with_a_leading_dot_or_backslashes_are_normalised() {
        let request = archive(&[
            (
                "./com.openfaas.docker.config",
                r#"{"image":"hello","buildArgs":null}"#,
            ),
            ("./context/Dockerfile", "FROM x"),
            (r"context\function\a.py", "a"),
        ]);
        let request = BuildRequest::read(&request).unwrap();
        assert_eq!(context(&request)[1].0, "function/a.py");
    }

    #[test]
    fn requested_platforms_are_parsed_and_validated() {
        let chosen = |texts: &[&str]| {
            let texts: Vec<_> = texts.iter().map(|text| (*text).to_owned()).collect();
            parse_platforms(&texts).map(|platforms| platforms.len())
        };
        assert_eq!(chosen(&["linux/arm64", " linux/amd64"]), Ok(2));
        assert_eq!(chosen(&[""]), Ok(0));
        assert!(chosen(&["arm64"]).unwrap_err().contains("linux/arm64"));
    }

    #[test]
    fn invalid_build_requests_are_refused_with_the_reason() {
        let config = ("com.openfaas.docker.config", CONFIG);
        let dockerfile = ("context/Dockerfile", "FROM x");
        assert!(read_error(&[dockerfile]).contains("com.openfaas.docker.config"));
        assert!(read_error(&[config]).contains("Dockerfile"));
        assert!(read_error(&[config, dockerfile, ("com.openfaas.secrets", "x")]).contains("secrets"));
        assert!(read_error(&[config, dockerfile, ("context/../x", "x")]).contains("is outside"));
        let error_for_name = |name: &str| {
            let config = format!(r#"{{"image":"{name}"}}"#);
            read_error(&[("com.openfaas.docker.config", &config), dockerfile])
        };
        assert!(error_for_name("bramble/env").contains("built-in"));
        assert!(error_for_name("Hello World").contains("lower case"));
        let whole = archive(&[config, dockerfile]);
        for cut in [1, 600, 1100] {
            let message = BuildRequest::read(&whole.slice(..cut)).unwrap_err();
            assert!(message.contains("tar archive"), "{cut}: {message}");
        }
        assert!(
            BuildRequest::read(&Bytes::from_static(b"hello"))
                .unwrap_err()
                .contains("tar")
        );
    }
}
