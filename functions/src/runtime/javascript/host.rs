//! The host functions that Rust provides to JavaScript. node/host.d.ts documents them.

mod crypto;
mod files;
mod network;
mod overlay;
mod tasks;
mod terminal;
mod zones;

use std::io::{self, Write};
use std::rc::Rc;
use std::{env, process};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rquickjs::function::{Func, This};
use rquickjs::promise::PromiseState;
use rquickjs::{Array, Ctx, Error, FromJs, Function, IntoJs, Object, Promise, TypedArray, Value};

use self::overlay::Overlay;
pub(super) use self::tasks::Finished;
use self::tasks::Tasks;
use super::modules::evaluate;
use crate::runtime::console::Console;

/// Binary data. JavaScript passes a `Uint8Array` or a string (as UTF-8), and receives a `Uint8Array`.
pub(super) struct Content(pub(super) Vec<u8>);

impl<'js> FromJs<'js> for Content {
    fn from_js(_: &Ctx<'js>, value: Value<'js>) -> Result<Self, Error> {
        if let Some(text) = value.as_string() {
            return Ok(Self(text.to_string_lossy()?.into_bytes()));
        }
        // Reading the array directly would need unsafe code. Converting through Base64 is the fastest safe alternative.
        let array: Object<'js> = value.get()?;
        let encoded: String = array.get::<_, Function<'js>>("toBase64")?.call((This(array),))?;
        let bytes = BASE64_STANDARD.decode(encoded);
        bytes.map(Self).map_err(|_| Error::new_from_js("object", "bytes"))
    }
}

impl<'js> IntoJs<'js> for Content {
    fn into_js(self, ctx: &Ctx<'js>) -> Result<Value<'js>, Error> {
        // Copy the bytes, so that the garbage collector accounts for their size.
        TypedArray::<u8>::new_copy(ctx.clone(), self.0).map(TypedArray::into_value)
    }
}

/// Creates the JavaScript `host` object. `report` is called for each finished timer or request, and must pass it on to
/// `settle` in node/pending.js. Also returns the overlay through which the code writes its files.
///
/// Timers and requests need a local Tokio runtime.
pub(super) fn object<'js>(
    ctx: &Ctx<'js>,
    has_working_folder: bool,
    report: impl Fn(Finished) + 'static,
) -> Result<(Object<'js>, Rc<Overlay>), Error> {
    let host = Object::new(ctx.clone())?;
    let variables = env::vars_os().map(|(name, value)| {
        let pair = [name, value].map(|text| text.to_string_lossy().into_owned());
        pair.to_vec()
    });
    host.set("environment", variables.collect::<Vec<_>>())?;
    let folder = env::current_dir().unwrap_or_else(|_| "/".into());
    host.set("folder", folder.to_string_lossy().into_owned())?;
    host.set("architecture", env::consts::ARCH)?;
    host.set("pid", process::id())?;
    host.set("write", Func::from(write))?;
    host.set("compile", Func::from(compile))?;
    host.set("encode", Func::from(|text: Content| text))?;
    host.set("decode", Func::from(decode))?;
    host.set("parseHead", Func::from(parse_head))?;
    host.set("promiseState", Func::from(promise_state))?;
    host.set("isProxy", Func::from(|value: Value<'_>| value.is_proxy()))?;
    let tasks = Tasks::new(report);
    tasks.add_to(&host)?;
    if let Some(console) = Console::from_environment() {
        terminal::add_to(&host, tasks.clone(), console)?;
    }
    network::add_to(&host, tasks)?;
    let overlay = Rc::new(Overlay::new(has_working_folder.then_some(folder)));
    files::add_to(&host, &overlay)?;
    crypto::add_to(&host)?;
    zones::add_to(&host)?;
    Ok((host, overlay))
}

fn write(content: Content, is_error: bool) {
    // Ignore errors, because the function must keep working without its log.
    _ = if is_error {
        io::stderr().write_all(&content.0)
    } else {
        io::stdout()
            .write_all(&content.0)
            .and_then(|()| io::stdout().flush())
    };
}

fn compile<'js>(ctx: Ctx<'js>, file: String, text: String) -> Result<Value<'js>, Error> {
    evaluate(&ctx, &file, &text)
}

/// Decodes UTF-8. Invalid bytes are replaced, unless `is_strict` is set.
fn decode(Content(bytes): Content, is_strict: bool) -> Option<String> {
    match String::from_utf8(bytes) {
        Ok(text) => Some(text),
        Err(_) if is_strict => None,
        Err(invalid) => Some(String::from_utf8_lossy(invalid.as_bytes()).into_owned()),
    }
}

/// Splits the head of a call's frame, which takes several times as long in JavaScript.
fn parse_head<'js>(ctx: Ctx<'js>, head: String) -> Result<Object<'js>, Error> {
    let (parsed, mut lines) = (Object::new(ctx)?, head.split('\n'));
    parsed.set("method", lines.next())?;
    let target = lines.next().unwrap_or_default();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    parsed.set("path", path)?;
    parsed.set("query", query)?;
    let (names, values): (Vec<_>, Vec<_>) = lines
        .filter_map(|line| line.split_once(':'))
        .map(|(name, value)| (name, value.strip_prefix(' ').unwrap_or(value)))
        .unzip();
    parsed.set("names", names)?;
    parsed.set("values", values)?;
    Ok(parsed)
}

fn promise_state<'js>(ctx: Ctx<'js>, promise: Promise<'js>) -> Result<Array<'js>, Error> {
    let state = Array::new(ctx.clone())?;
    let name = match promise.state() {
        PromiseState::Pending => "pending",
        PromiseState::Resolved => "fulfilled",
        PromiseState::Rejected => "rejected",
    };
    state.set(0, name)?;
    if let Some(result) = promise.result::<Value<'js>>() {
        state.set(1, result.unwrap_or_else(|_| ctx.catch()))?;
    }
    Ok(state)
}
