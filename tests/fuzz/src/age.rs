//! Fuzzes decryption of the `age` file format. The input is first read as an `age` file. It is then encrypted and read
//! again, so that it also reaches the chunk reader and the tar reader. Content must survive a round trip at any read
//! size. A modified file must be rejected, and any data returned before the error must be a prefix of the original
//! content.

use api::backup::{AGE_MAGIC, Header};
use controller::fuzz::{decrypt_age, encrypt_age, read_archive};

use crate::input::{Choices, split};

/// The size of a chunk's content, and of its authentication tag.
const CHUNK: usize = 64 << 10;
const TAG: usize = 16;

pub(crate) fn run(input: &[u8]) {
    let (content, mut choices) = split(input);
    let read_size = [1 << 20, 4099, CHUNK + TAG, 61][choices.below(4)];
    for forged in [content.to_vec(), [AGE_MAGIC.as_bytes(), content].concat()] {
        Header::from_age("name", &forged);
        assert_eq!(
            decrypt_age(&forged, read_size),
            (Vec::new(), false),
            "a forged file was read"
        );
    }

    // Inputs are short, so pad them to within one byte of a chunk boundary.
    let mut content = content.to_vec();
    let length = (choices.below(4) * CHUNK + choices.below(3)).saturating_sub(1);
    content.resize(length.max(content.len()), 0);
    let file = encrypt_age(&content);
    let (read, is_accepted) = decrypt_age(&file, read_size);
    assert!(is_accepted && read == content, "the content has changed");
    let apps = read_archive(&file, read_size);
    assert!(
        apps == read_archive(&file, 509),
        "the result depends on how the file arrives"
    );

    let modified = modify(&file, &content, &mut choices);
    if modified != file {
        let (read, is_accepted) = decrypt_age(&modified, read_size);
        assert!(!is_accepted, "a modification went unnoticed");
        assert!(content.starts_with(&read), "modified content was released");
        assert!(
            apps.starts_with(&read_archive(&modified, read_size)),
            "an app would start on modified volumes"
        );
    }
}

/// Damages the header or a chunk, or rearranges the chunks.
fn modify(file: &[u8], content: &[u8], choices: &mut Choices<'_>) -> Vec<u8> {
    let payload = content.len() + content.len().div_ceil(CHUNK).max(1) * TAG;
    let (head, payload) = file.split_at(file.len() - payload);
    let mut head = head.to_vec();
    let mut chunks: Vec<Vec<u8>> = payload.chunks(CHUNK + TAG).map(<[u8]>::to_vec).collect();
    let (one, other) = (choices.below(chunks.len()), choices.below(chunks.len()));
    match choices.below(8) {
        0 => choices.damage(&mut head),
        1 => choices.damage(&mut chunks[one]),
        2 => chunks.truncate(one),
        3 => chunks.swap(one, other),
        4 => _ = chunks.remove(one),
        5 => chunks.insert(other, chunks[one].clone()),
        6 => chunks.push(choices.0.to_vec()),
        // USB backups share a key, so one backup's header must not decrypt another backup.
        _ => head = encrypt_age(&[])[..head.len()].to_vec(),
    }
    [head, chunks.concat()].concat()
}
