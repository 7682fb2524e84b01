//! Builds a git repository with a single commit, packed for transfer.
//!
//! The same files produce the same object ids on every node. This module does no I/O.

use std::{collections::BTreeMap, io::Write as _};

use api::{functions::templates::TEMPLATES, text::hex};
use flate2::{Compression, write::ZlibEncoder};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

/// One commit with its files.
#[derive(Debug)]
pub(super) struct Repository {
    /// Id of the commit, in hexadecimal.
    pub(super) commit: String,
    /// A pack file with all objects.
    pub(super) pack: Vec<u8>,
}

/// The id of an object: SHA-1 of its kind, length and content.
type Id = Vec<u8>;

/// The kinds of git object, with their type numbers in a pack file.
#[derive(Clone, Copy)]
enum Kind {
    Commit = 1,
    Tree = 2,
    Blob = 3,
}

/// Packed objects by id. Identical files share one object.
#[derive(Default)]
struct Objects(BTreeMap<Id, Vec<u8>>);

impl Repository {
    /// Builds the repository with one folder per template below `template/`.
    pub(super) fn from_templates() -> Self {
        let files = TEMPLATES.iter().flat_map(|template| {
            let with_full_path = move |(path, text): &(&str, &'static str)| {
                (format!("template/{}/{path}", template.name), *text)
            };
            template.files.iter().map(with_full_path)
        });
        let files: Vec<(String, &str)> = files.collect();
        let files: Vec<(&str, &str)> = files.iter().map(|(path, text)| (path.as_str(), *text)).collect();
        Self::new(&files)
    }

    fn new(files: &[(&str, &str)]) -> Self {
        let mut objects = Objects::default();
        let tree = hex(&objects.tree(files));
        let author = "Bramble <bramble@localhost> 0 +0000";
        let commit = format!("tree {tree}\nauthor {author}\ncommitter {author}\n\nTemplates of Bramble\n");
        let commit = hex(&objects.add(Kind::Commit, commit.as_bytes()));
        Self {
            commit,
            pack: objects.pack(),
        }
    }
}

impl Objects {
    fn add(&mut self, kind: Kind, content: &[u8]) -> Id {
        let name = match kind {
            Kind::Commit => "commit",
            Kind::Tree => "tree",
            Kind::Blob => "blob",
        };
        let with_header = [format!("{name} {}\0", content.len()).as_bytes(), content].concat();
        let id = digest(&SHA1_FOR_LEGACY_USE_ONLY, &with_header).as_ref().to_vec();
        // The first byte holds the kind and four bits of the length. While the highest bit is set, another byte adds
        // seven more.
        let (mut byte, mut rest) = (((kind as usize) << 4) | (content.len() & 15), content.len() >> 4);
        let mut packed = Vec::new();
        while rest > 0 {
            packed.push(low_byte(byte | 0x80));
            (byte, rest) = (rest & 0x7f, rest >> 7);
        }
        packed.push(low_byte(byte));
        let mut packed = ZlibEncoder::new(packed, Compression::default());
        let packed = packed.write_all(content).and_then(|()| packed.finish());
        self.0
            .insert(id.clone(), packed.expect("writing to memory cannot fail"));
        id
    }

    /// Adds a folder with everything in it.
    fn tree(&mut self, files: &[(&str, &str)]) -> Id {
        // Git sorts by name, with a trailing slash on folder names.
        let mut entries: BTreeMap<&str, Vec<(&str, &str)>> = BTreeMap::new();
        for (path, text) in files {
            let (name, rest) = path.split_at(path.find('/').map_or(path.len(), |slash| slash + 1));
            entries.entry(name).or_default().push((rest, text));
        }
        let mut tree = Vec::new();
        for (name, children) in entries {
            let (mode, name, id) = match name.strip_suffix('/') {
                Some(name) => ("40000", name, self.tree(&children)),
                None => ("100644", name, self.add(Kind::Blob, children[0].1.as_bytes())),
            };
            tree.extend(format!("{mode} {name}\0").into_bytes());
            tree.extend(id);
        }
        self.add(Kind::Tree, &tree)
    }

    fn pack(self) -> Vec<u8> {
        let count = u32::try_from(self.0.len()).expect("there are only a few dozen objects");
        let mut pack = [*b"PACK", 2_u32.to_be_bytes(), count.to_be_bytes()].concat();
        pack.extend(self.0.into_values().flatten());
        let checksum = digest(&SHA1_FOR_LEGACY_USE_ONLY, &pack);
        pack.extend(checksum.as_ref());
        pack
    }
}

fn low_byte(number: usize) -> u8 {
    number.to_le_bytes()[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn object_ids_match_those_of_git() {
        let long = "x".repeat(3000);
        let files = [("b/c", "hi\n"), ("b.txt", "hi\n"), ("a", ""), ("b/d/e", &long)];
        let repository = Repository::new(&files);
        assert_eq!(repository.commit, "86faf36168d8caf0af3420c90c033eb53b6c5c8f");
        // The pack has seven objects: three blobs (two of the four files are identical), three trees and the commit.
        assert_eq!(repository.pack[..12], *b"PACK\0\0\0\x02\0\0\0\x07");
    }
}
