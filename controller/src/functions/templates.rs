//! Serves the public template store, and the git repository that `faas-cli template pull` clones.
//!
//! This implements git's smart protocol, because the dumb protocol does not support `--depth`. With a single commit, only three
//! responses are needed: the refs, "nothing in common", and all objects. A shallow clone is complete, because the commit has no
//! parent.

mod repository;

use std::{io::Read as _, sync::LazyLock};

use api::functions::templates::{TEMPLATES, Template};
use axum::{
    Json,
    body::Bytes,
    extract::RawQuery,
    response::{IntoResponse, Response},
};
use flate2::read::GzDecoder;
use http::{HeaderMap, StatusCode, header};
use schemars::JsonSchema;
use serde_json::{Value, json};

use super::Functions;
use crate::http::{Allow, Route, Tag, base_url, get, post};
use repository::Repository;

/// The template repository. It is built on the first request, and is unchanged until the program exits.
static REPOSITORY: LazyLock<Repository> = LazyLock::new(Repository::from_templates);

/// The maximum size of a client's request for objects, after decompression.
const MAX_REQUEST_BYTES: u64 = 64 << 10;

/// The maximum number of bytes of pack data in one line of the git protocol.
const MAX_CHUNK_BYTES: usize = 65_515;

/// Git's flush packet, which ends a group of lines.
const FLUSH: &str = "0000";

pub(super) fn routes() -> Vec<Route<Functions>> {
    vec![
        get("/templates.json", Allow::Public, list)
            .doc(Tag::About, "List the function templates")
            .describe(|op| op.returns::<Value>()),
        get("/templates/bramble.git/info/refs", Allow::Public, refs)
            .doc(
                Tag::About,
                "List the refs of the template repository, for `git clone`",
            )
            .describe(|op| {
                op.query::<RefsQuery>()
                    .returns_file("application/x-git-upload-pack-advertisement")
            }),
        post("/templates/bramble.git/git-upload-pack", Allow::Public, fetch)
            .works_without_leader()
            .doc(
                Tag::About,
                "Send the objects of the template repository, for `git clone`",
            )
            .describe(|op| {
                op.file_body("application/x-git-upload-pack-request")
                    .returns_file("application/x-git-upload-pack-result")
            }),
    ]
}

async fn list(headers: HeaderMap) -> Response {
    let repository = format!("{}/templates/bramble.git", base_url(&headers));
    let entry = |template: &Template| {
        json!({
            "template": template.name,
            // By default, clients hide templates for any other platform.
            "platform": "x86_64",
            "language": template.language,
            "source": "bramble",
            "description": template.description,
            "repo": repository,
            "official": "true",
        })
    };
    let entries: Vec<Value> = TEMPLATES.iter().map(entry).collect();
    ([(header::CACHE_CONTROL, "no-cache")], Json(entries)).into_response()
}

async fn refs(headers: HeaderMap, RawQuery(query): RawQuery) -> Response {
    if query.is_none_or(|query| !query.contains("service=git-upload-pack")) {
        let message = "this repository is read-only: use `git clone`\n";
        return (StatusCode::FORBIDDEN, message).into_response();
    }
    let refs = advertisement(&REPOSITORY.commit, uses_version_2(&headers));
    git_response("application/x-git-upload-pack-advertisement", refs)
}

async fn fetch(headers: HeaderMap, body: Bytes) -> Response {
    let is_gzipped = headers
        .get(header::CONTENT_ENCODING)
        .is_some_and(|encoding| encoding.as_bytes().ends_with(b"gzip"));
    let mut decompressed = Vec::new();
    let mut decoder = GzDecoder::new(&*body).take(MAX_REQUEST_BYTES);
    if is_gzipped && decoder.read_to_end(&mut decompressed).is_err() {
        return (StatusCode::BAD_REQUEST, "the request body is not valid gzip\n").into_response();
    }
    let request = if is_gzipped { &*decompressed } else { &*body };
    let result = upload(&REPOSITORY, uses_version_2(&headers), request);
    git_response("application/x-git-upload-pack-result", result)
}

fn uses_version_2(headers: &HeaderMap) -> bool {
    let version = headers
        .get("git-protocol")
        .and_then(|version| version.to_str().ok());
    version.is_some_and(|version| version.split(':').any(|part| part == "version=2"))
}

fn git_response(content_type: &'static str, body: Vec<u8>) -> Response {
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, body).into_response()
}

/// Encodes `text` as a protocol line, which is prefixed with its length.
fn line(text: &str) -> String {
    format!("{:04x}{text}\n", text.len() + 5)
}

/// Returns the lines of a request, without the separators between its parts.
fn lines(mut request: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = request.split_at_checked(4)?;
        let length = usize::from_str_radix(str::from_utf8(length).ok()?, 16).ok()?;
        let (line, rest) = rest.split_at_checked(length.saturating_sub(4))?;
        request = rest;
        Some(line.trim_ascii_end())
    })
}

/// Returns the first response to a client: the refs, or the capabilities in protocol version 2.
fn advertisement(commit: &str, version_2: bool) -> Vec<u8> {
    let lines = if version_2 {
        [line("version 2"), line("ls-refs"), line("fetch=shallow")].concat()
    } else {
        [
            line("# service=git-upload-pack"),
            FLUSH.to_owned(),
            line(&format!("{commit} HEAD\0shallow symref=HEAD:refs/heads/master")),
            line(&format!("{commit} refs/heads/master")),
        ]
        .concat()
    };
    (lines + FLUSH).into_bytes()
}

/// Returns the response to a request for refs (in version 2) or for objects.
fn upload(repository: &Repository, version_2: bool, request: &[u8]) -> Vec<u8> {
    let Repository { commit, pack } = repository;
    let has = |prefix: &str| lines(request).any(|line| line.starts_with(prefix.as_bytes()));
    // Until it sends `done`, a client lists the commits that it already has.
    let is_done = has("done");
    let nothing_in_common = line("NAK");
    if !version_2 {
        let mut response = String::new();
        if has("deepen ") {
            response += FLUSH;
        }
        if is_done || has("have ") {
            response += &nothing_in_common;
        }
        let objects: &[u8] = if is_done { pack } else { &[] };
        return [response.as_bytes(), objects].concat();
    }
    if has("command=ls-refs") {
        let head = line(&format!("{commit} HEAD symref-target:refs/heads/master"));
        return (head + &line(&format!("{commit} refs/heads/master")) + FLUSH).into_bytes();
    }
    if !is_done {
        return (line("acknowledgments") + &nothing_in_common + FLUSH).into_bytes();
    }
    let mut response = line("packfile").into_bytes();
    for chunk in pack.chunks(MAX_CHUNK_BYTES) {
        // Channel 1 carries data. The other two carry progress and errors.
        response.extend(format!("{:04x}\x01", chunk.len() + 5).into_bytes());
        response.extend(chunk);
    }
    response.extend(FLUSH.as_bytes());
    response
}

/// The query parameters of a git client's first request. Used only for the OpenAPI document.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "only its schema is used")]
struct RefsQuery {
    /// Must be `git-upload-pack`.
    service: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn repository() -> Repository {
        Repository {
            commit: "c0ffee".to_owned(),
            pack: b"PACK".to_vec(),
        }
    }

    fn upload_text(version_2: bool, request: &str) -> String {
        String::from_utf8(upload(&repository(), version_2, request.as_bytes())).unwrap()
    }

    #[test]
    fn git_protocol_v2_clone_gets_the_refs_and_all_objects() {
        let offer = advertisement("c0ffee", true);
        assert_eq!(offer, b"000eversion 2\n000cls-refs\n0012fetch=shallow\n0000");
        // These requests match those of git 2.47.
        let refs = upload_text(true, "0014command=ls-refs\n00010009peel\n000csymrefs\n0000");
        assert_eq!(
            refs,
            "0030c0ffee HEAD symref-target:refs/heads/master\n001dc0ffee refs/heads/master\n0000"
        );
        let wanted = "0011command=fetch0001000dthin-pack000cdeepen 10010want c0ffee\n";
        assert_eq!(
            upload_text(true, &format!("{wanted}0009done\n0000")),
            "000dpackfile\n0009\x01PACK0000"
        );
        assert_eq!(
            upload_text(true, &format!("{wanted}0010have abcdef\n0000")),
            "0014acknowledgments\n0008NAK\n0000"
        );
    }

    #[test]
    fn git_protocol_v1_supports_full_and_shallow_clones() {
        let offer = String::from_utf8(advertisement("c0ffee", false)).unwrap();
        assert!(
            offer.starts_with("001e# service=git-upload-pack\n0000"),
            "{offer}"
        );
        assert!(offer.ends_with("001dc0ffee refs/heads/master\n0000"), "{offer}");
        let wanted = "0010want c0ffee\n000cdeepen 10000";
        assert_eq!(upload_text(false, wanted), "0000");
        assert_eq!(
            upload_text(false, &format!("{wanted}0009done\n")),
            "00000008NAK\nPACK"
        );
        assert_eq!(
            upload_text(false, "0010want c0ffee\n00000009done\n"),
            "0008NAK\nPACK"
        );
        assert_eq!(
            upload_text(false, "0010want c0ffee\n00000010have abcdef\n0000"),
            "0008NAK\n"
        );
    }

    #[test]
    fn git_request_parsing_stops_at_a_malformed_line() {
        for (request, expected) in [
            ("", 0),
            ("00", 0),
            ("zzzzdone", 0),
            ("0009done\nffffdone", 1),
            ("0000", 1),
        ] {
            assert_eq!(lines(request.as_bytes()).count(), expected, "{request}");
        }
    }
}
