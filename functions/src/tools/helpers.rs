//! `call`, `publish` and `kv`: the helpers of shell functions (docs/functions/helpers.md).

use std::env;
use std::ffi::OsString;
use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileTypeExt as _;

use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Method, Response, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use tokio::runtime::{Builder, LocalOptions};

use super::{Failure, Streams};
use crate::builtin::network::exchange::send_request;

/// The maximum size of a request or response.
const MAX_BYTES: usize = 16 << 20;

/// The start of the error message that stops an endless chain of calls. Each function in the chain passes that error on
/// unchanged.
const TOO_DEEP: &str = "functions have called or triggered each other";

/// Implements `call [-t TYPE] NAME [DATA]`, which calls another function.
pub(super) fn call(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let usage = || Failure::Usage("usage: call [-t CONTENT-TYPE] NAME [DATA]".to_owned());
    let (kind, operands) = match arguments.as_slice() {
        [option, kind, rest @ ..] if option == "-t" => (Some(kind), rest),
        all => (None, all),
    };
    let ([name], data) = operands.split_first_chunk().ok_or_else(usage)?;
    if name.as_bytes().starts_with(b"-") {
        return Err(usage());
    }
    let body = data_or_input(data, &mut streams)?;
    let mut headers = forwarded_headers();
    let kind = match kind {
        Some(kind) => HeaderValue::from_bytes(kind.as_bytes()).map_err(|_| usage())?,
        None if str::from_utf8(&body).is_ok() => HeaderValue::from_static("text/plain; charset=utf-8"),
        None => HeaderValue::from_static("application/octet-stream"),
    };
    let method = if body.is_empty() {
        Method::GET
    } else {
        Method::POST
    };
    if !body.is_empty() {
        headers.insert(CONTENT_TYPE, kind);
    }
    let response = send(
        method,
        "/system/call",
        &format!("?name={}", url_encode(name)),
        &headers,
        body,
    )?;
    if !response.status().is_success() {
        let (status, text) = (response.status().as_u16(), text(&response));
        return Err(Failure::Request(match text.find(TOO_DEEP) {
            Some(start) => text[start..].to_owned(),
            None => format!(
                "the call to `{}` failed with status {status}: {text}",
                name.display()
            ),
        }));
    }
    print(&mut streams, response.body())
}

/// Implements `publish TOPIC [DATA]`, which publishes an MQTT message.
pub(super) fn publish(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let usage = || Failure::Usage("usage: publish TOPIC [DATA]".to_owned());
    let (topic, data) = arguments.split_first().ok_or_else(usage)?;
    let body = data_or_input(data, &mut streams)?;
    let query = format!("?topic={}", url_encode(topic));
    successful(send(
        Method::POST,
        "/system/publish",
        &query,
        &forwarded_headers(),
        body,
    )?)?;
    Ok(0)
}

/// `kv get KEY [DEFAULT]`, `kv set KEY [VALUE]`, `kv add KEY [NUMBER]`, `kv delete KEY` and `kv keys [PREFIX]`.
pub(super) fn kv(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let store = |method, path: String, body| send(method, "/kv", &path, &forwarded_headers(), body);
    let verb = arguments.first().and_then(|verb| verb.to_str());
    let output = match (verb.unwrap_or_default(), arguments.get(1..).unwrap_or_default()) {
        ("get" | "set" | "add" | "delete", [key, ..]) if key.is_empty() => {
            return Err(Failure::Usage("the key must not be empty".to_owned()));
        }
        ("get", [key, default @ ..]) if default.len() < 2 => {
            let response = store(Method::GET, url_encode(key), Vec::new())?;
            match (response.status(), default) {
                (StatusCode::NOT_FOUND, [default]) => default.as_bytes().to_vec(),
                _ => successful(response)?.to_vec(),
            }
        }
        ("set", [key, value @ ..]) => {
            let value = data_or_input(value, &mut streams)?;
            successful(store(Method::PUT, url_encode(key), value)?)?.to_vec()
        }
        ("add", [key, number @ ..]) if number.len() < 2 => {
            if number.first().is_some_and(|number| number.is_empty()) {
                return Err(Failure::Usage("the number to add is empty".to_owned()));
            }
            let number = number.first().map_or("1".to_owned(), url_encode);
            let sum = store(
                Method::POST,
                format!("{}?add={number}", url_encode(key)),
                Vec::new(),
            )?;
            [&successful(sum)?[..], b"\n"].concat()
        }
        ("delete", [key]) => successful(store(Method::DELETE, url_encode(key), Vec::new())?)?.to_vec(),
        ("keys", prefix) if prefix.len() < 2 => {
            let query = format!("?prefix={}", prefix.first().map(url_encode).unwrap_or_default());
            let keys = successful(store(Method::GET, query, Vec::new())?)?;
            let keys: Vec<String> = serde_json::from_slice(&keys).map_err(std::io::Error::from)?;
            keys.into_iter()
                .flat_map(|key| (key + "\n").into_bytes())
                .collect()
        }
        _ => {
            return Err(Failure::Usage(
                "usage: kv get KEY [DEFAULT], kv set KEY [VALUE], kv add KEY [NUMBER], kv delete KEY or kv keys [PREFIX]"
                    .to_owned(),
            ));
        }
    };
    print(&mut streams, &output)
}

/// Returns `words` joined by spaces, as `echo` would print them, or standard input if there are none.
fn data_or_input(words: &[OsString], streams: &mut Streams) -> Result<Vec<u8>, Failure> {
    if !words.is_empty() {
        let words: Vec<_> = words.iter().map(|word| word.as_bytes()).collect();
        return Ok(words.join(&b' '));
    }
    let mut data = Vec::new();
    streams
        .input
        .by_ref()
        .take(MAX_BYTES as u64 + 1)
        .read_to_end(&mut data)?;
    if data.len() > MAX_BYTES {
        return Err(Failure::Usage("the input is larger than 16 MiB".to_owned()));
    }
    Ok(data)
}

/// Returns the headers that every outgoing request inherits from the current call.
fn forwarded_headers() -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, variable) in [
        ("x-bramble-depth", "Http_X_Bramble_Depth"),
        ("x-bramble-chain", "Http_X_Bramble_Chain"),
        ("x-bramble-deadline", "Http_X_Bramble_Deadline"),
        ("traceparent", "Http_Traceparent"),
        ("tracestate", "Http_Tracestate"),
    ] {
        if let Some(value) = env::var(variable)
            .ok()
            .and_then(|value| value.into_bytes().try_into().ok())
        {
            headers.insert(name, value);
        }
    }
    if is_background() {
        headers.remove("x-bramble-deadline");
    }
    headers
}

/// Whether this command may outlive its call, because it was started with `&` and its output is redirected.
fn is_background() -> bool {
    let is_redirected = |stream| {
        fs::metadata(stream).is_ok_and(|target| target.is_file() || target.file_type().is_char_device())
    };
    // Shells make background commands ignore SIGINT, which is the second bit of the mask.
    let ignores_interrupts = || {
        let status = fs::read_to_string("/proc/self/status").ok()?;
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
        Some(u64::from_str_radix(mask.trim(), 16).ok()? & 0b10 != 0)
    };
    (is_redirected("/proc/self/fd/1") || is_redirected("/proc/self/fd/2"))
        && ignores_interrupts() == Some(true)
}

fn url_encode(word: &OsString) -> String {
    percent_encode(word.as_bytes(), NON_ALPHANUMERIC).to_string()
}

/// Sends a request to one of the node's services. The URL is the `kv_url` variable with `/kv` replaced by `service`,
/// keeping any token that follows.
fn send(
    method: Method,
    service: &str,
    rest: &str,
    headers: &HeaderMap,
    body: Vec<u8>,
) -> Result<Response<Bytes>, Failure> {
    let store = env::var("kv_url").unwrap_or_else(|_| "http://gateway:8080/kv".to_owned());
    let (node, token) = store.rsplit_once("/kv").unwrap_or((&store, ""));
    let address = format!("{node}{service}{}/{rest}", token.trim_end_matches('/'));
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build_local(LocalOptions::default())?;
    let response = runtime.block_on(send_request(method, &address, headers, body.into(), MAX_BYTES));
    response.map_err(|error| Failure::Request(error.sentence))
}

fn successful(response: Response<Bytes>) -> Result<Bytes, Failure> {
    if response.status().is_success() {
        Ok(response.into_body())
    } else {
        Err(Failure::Request(text(&response)))
    }
}

/// Returns the start of an error response as one line, because only the last line of a failed script's error output is
/// reported.
fn text(response: &Response<Bytes>) -> String {
    let text = String::from_utf8_lossy(response.body());
    let text: String = text.trim().chars().take(1000).collect();
    text.replace('\n', " ")
}

fn print(streams: &mut Streams, output: &[u8]) -> Result<u8, Failure> {
    streams.output.write_all(output)?;
    streams.output.flush()?;
    Ok(0)
}
