//! Host functions for JavaScript (wrapped by web.js and calls.js): logging, files, timers, requests and text.

use std::io::{self, Write};
use std::rc::Rc;
use std::time::Duration;
use std::{env, fs};

use bytes::Bytes;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use hyper::http::response::Parts;
use hyper::{Method, Response};
use percent_encoding::percent_decode_str;
use rquickjs::function::Func;
use rquickjs::{Ctx, Error, Object, TypedArray, Value};
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::spawn_local;
use tokio::time::sleep;
use url::{Url, quirks};

use super::{Event, content, evaluate};
use crate::builtin::network::exchange;
use crate::runtime::channel::Outbox;

/// The longest answer of another server.
const LONGEST: usize = 16 * 1024 * 1024;

/// The longest that a timer waits.
const LONGEST_WAIT: Duration = Duration::from_secs(24 * 60 * 60);

/// The object `host` of web.js and calls.js.
pub(super) fn object<'js>(
    ctx: &Ctx<'js>,
    events: &UnboundedSender<Event>,
    outbox: &Rc<Outbox>,
) -> Result<Object<'js>, Error> {
    let host = Object::new(ctx.clone())?;
    let variables = env::vars_os().map(|(name, value)| {
        let pair = [name, value].map(|text| text.to_string_lossy().into_owned());
        pair.to_vec()
    });
    host.set("environment", variables.collect::<Vec<_>>())?;
    host.set("print", Func::from(print))?;
    host.set("read", Func::from(read))?;
    host.set("compile", Func::from(compile))?;
    host.set("encode", Func::from(encode))?;
    host.set("decode", Func::from(decode))?;
    host.set("unescape", Func::from(unescape))?;
    host.set("url", Func::from(address))?;
    let to = events.clone();
    let wait = move |id: u32, milliseconds: f64| {
        let to = to.clone();
        let time = Duration::try_from_secs_f64(milliseconds / 1000.0).unwrap_or(LONGEST_WAIT);
        spawn_local(async move {
            sleep(time.min(LONGEST_WAIT)).await;
            _ = to.send(Event::Waited(id));
        });
    };
    host.set("wait", Func::from(wait))?;
    let to = events.clone();
    let fetch = move |id: u32,
                      method: String,
                      address: String,
                      headers: Vec<String>,
                      body: String,
                      is_binary: bool| {
        let to = to.clone();
        let body = carried(body, is_binary);
        spawn_local(async move {
            let answer = fetch(&method, &address, &headers, body).await;
            _ = to.send(Event::Fetched(id, answer));
        });
    };
    host.set("fetch", Func::from(fetch))?;
    let outbox = outbox.clone();
    let answer = move |call: u32, head: String, body: String, is_binary: bool| {
        outbox.answer(call, &head, &carried(body, is_binary));
    };
    host.set("answer", Func::from(answer))?;
    Ok(host)
}

/// Bytes come as a text with a character for each.
fn carried(text: String, is_binary: bool) -> Vec<u8> {
    if !is_binary {
        return text.into_bytes();
    }
    text.chars()
        .map(|letter| u8::try_from(letter).unwrap_or(b'?'))
        .collect()
}

fn print(text: String, is_error: bool) {
    let line = text + "\n";
    // One write per line. A function whose log is gone still has work to do.
    _ = match is_error {
        true => io::stderr().write_all(line.as_bytes()),
        false => io::stdout().write_all(line.as_bytes()),
    };
}

/// A file's content; `undefined` without such a file.
fn read<'js>(ctx: Ctx<'js>, path: String) -> Result<Option<Value<'js>>, Error> {
    let read = fs::read(path).ok();
    read.map(|bytes| content(&ctx, bytes)).transpose()
}

fn compile<'js>(ctx: Ctx<'js>, file: String, text: String) -> Result<Value<'js>, Error> {
    evaluate(&ctx, &file, &text)
}

fn encode<'js>(ctx: Ctx<'js>, text: String) -> Result<TypedArray<'js, u8>, Error> {
    TypedArray::new(ctx, text.into_bytes())
}

fn decode(bytes: String) -> String {
    String::from_utf8_lossy(&carried(bytes, true)).into_owned()
}

fn unescape(text: String) -> String {
    percent_decode_str(&text).decode_utf8_lossy().into_owned()
}

/// Returns the parts of a URL, which may be relative to another one, or `undefined` if it is invalid.
fn address(text: String, base: String) -> Option<Vec<String>> {
    let url = match base.as_str() {
        "" => Url::parse(&text),
        base => Url::parse(base).and_then(|base| base.join(&text)),
    };
    let url = url.ok()?;
    let parts = [
        quirks::protocol(&url),
        quirks::host(&url),
        quirks::hostname(&url),
        quirks::port(&url),
        quirks::pathname(&url),
        quirks::search(&url),
        quirks::hash(&url),
    ];
    Some(parts.map(str::to_owned).to_vec())
}

/// Sends a request. Names and values of headers take turns.
async fn fetch(
    method: &str,
    address: &str,
    headers: &[String],
    body: Vec<u8>,
) -> Result<(Parts, Bytes), String> {
    let method: Method = method
        .parse()
        .map_err(|_| format!("`{method}` is not a valid method such as GET or POST"))?;
    let mut all = HeaderMap::new();
    for pair in headers.chunks_exact(2) {
        let header = || {
            Some((
                pair[0].parse::<HeaderName>().ok()?,
                pair[1].parse::<HeaderValue>().ok()?,
            ))
        };
        let (name, value) =
            header().ok_or_else(|| format!("`{}: {}` is not a valid header", pair[0], pair[1]))?;
        all.append(name, value);
    }
    let answer = exchange::ask(method, address, &all, body.into(), LONGEST).await;
    answer
        .map(Response::into_parts)
        .map_err(|refusal| refusal.sentence)
}
