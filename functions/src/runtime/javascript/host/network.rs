//! Host functions for parsing URLs and sending HTTP requests.

use std::io::Read;
use std::rc::Rc;

use flate2::read::{MultiGzDecoder, ZlibDecoder};
use hyper::Method;
use hyper::ext::ReasonPhrase;
use hyper::header::{CONTENT_ENCODING, HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode;
use rquickjs::function::Func;
use rquickjs::{Error, Object};
use url::{Url, quirks};

use super::Content;
use super::tasks::Tasks;
use crate::builtin::network::exchange;

/// The size limit for fetched responses, both before and after decompression.
const MAX_RESPONSE_BYTES: usize = 16 * 1024 * 1024;

/// A response from another server.
pub(super) struct Fetched {
    pub(super) status: u16,
    pub(super) reason: String,
    pub(super) headers: Vec<Vec<String>>,
    pub(super) body: Vec<u8>,
}

pub(super) fn add_to(host: &Object<'_>, tasks: Rc<Tasks>) -> Result<(), Error> {
    let unescape = |text: Content| percent_decode(&text.0).decode_utf8_lossy().into_owned();
    host.set("unescape", Func::from(unescape))?;
    host.set("parseUrl", Func::from(parse))?;
    host.set("changeUrl", Func::from(change))?;
    let unicode = |domain: String| quirks::domain_to_unicode(&domain);
    host.set("domainToUnicode", Func::from(unicode))?;
    let start = move |id: u32, method: String, address: String, headers: Vec<String>, body: Content| {
        tasks.start(id, async move {
            Some(fetch(&method, &address, &headers, body.0).await)
        });
    };
    host.set("fetch", Func::from(start))
}

/// Returns the parts of a URL, which may be relative to `base`.
fn parse(text: String, base: Option<String>) -> Option<Vec<String>> {
    let url = match base {
        None => Url::parse(&text),
        Some(base) => Url::parse(&base).and_then(|base| base.join(&text)),
    };
    url.ok().as_ref().map(parts)
}

/// Returns the parts of a URL after setting one of them. As the standard requires, an invalid value changes nothing.
fn change(text: String, part: String, value: String) -> Option<Vec<String>> {
    let mut url = Url::parse(&text).ok()?;
    match part.as_str() {
        "protocol" => _ = quirks::set_protocol(&mut url, &value),
        "username" => _ = quirks::set_username(&mut url, &value),
        "password" => _ = quirks::set_password(&mut url, &value),
        "host" => _ = quirks::set_host(&mut url, &value),
        "hostname" => _ = quirks::set_hostname(&mut url, &value),
        "port" => _ = quirks::set_port(&mut url, &value),
        "pathname" => quirks::set_pathname(&mut url, &value),
        "search" => quirks::set_search(&mut url, &value),
        "hash" => quirks::set_hash(&mut url, &value),
        _ => return None,
    }
    Some(parts(&url))
}

fn parts(url: &Url) -> Vec<String> {
    let parts = [
        quirks::href(url),
        &quirks::origin(url),
        quirks::protocol(url),
        quirks::username(url),
        quirks::password(url),
        quirks::host(url),
        quirks::hostname(url),
        quirks::port(url),
        quirks::pathname(url),
        quirks::search(url),
        quirks::hash(url),
    ];
    parts.map(str::to_owned).to_vec()
}

/// Sends a request. `headers` alternates between names and values.
async fn fetch(method: &str, address: &str, headers: &[String], body: Vec<u8>) -> Result<Fetched, String> {
    let method: Method = method
        .parse()
        .map_err(|_| format!("`{method}` is not a valid method such as GET or POST"))?;
    let mut header_map = HeaderMap::new();
    for [key, value] in headers.as_chunks().0 {
        let name = key.parse::<HeaderName>().ok();
        let (name, value) = name
            .zip(HeaderValue::from_bytes(value.as_bytes()).ok())
            .ok_or_else(|| format!("the header `{key}` has an invalid name or value"))?;
        header_map.append(name, value);
    }
    let response =
        exchange::send_request(method, address, &header_map, body.into(), MAX_RESPONSE_BYTES).await;
    let (head, body) = response.map_err(|error| error.sentence)?.into_parts();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let reason = match head.extensions.get::<ReasonPhrase>() {
        Some(reason) => text(reason.as_bytes()),
        None => head.status.canonical_reason().unwrap_or_default().to_owned(),
    };
    let body = match head.headers.get(CONTENT_ENCODING).map(HeaderValue::as_bytes) {
        _ if body.is_empty() => Vec::new(),
        Some(b"gzip" | b"x-gzip") => decompress(MultiGzDecoder::new(&body[..]))?,
        Some(b"deflate") => decompress(ZlibDecoder::new(&body[..]))?,
        _ => body.into(),
    };
    let headers = head.headers.iter();
    let headers = headers.map(|(name, value)| vec![name.as_str().to_owned(), text(value.as_bytes())]);
    Ok(Fetched {
        status: head.status.as_u16(),
        reason,
        headers: headers.collect(),
        body,
    })
}

fn decompress(decoder: impl Read) -> Result<Vec<u8>, String> {
    let mut body = Vec::new();
    match decoder.take(MAX_RESPONSE_BYTES as u64 + 1).read_to_end(&mut body) {
        Ok(size) if size <= MAX_RESPONSE_BYTES => Ok(body),
        Ok(_) => Err(format!(
            "the decompressed response is larger than this function's limit of {} MiB",
            MAX_RESPONSE_BYTES >> 20
        )),
        Err(error) => Err(format!("the response cannot be decompressed: {error}")),
    }
}
