//! Bramble's own JavaScript files. Each is a CommonJS module that is compiled when it is first required.

use rquickjs::context::EvalOptions;
use rquickjs::function::Func;
use rquickjs::{Ctx, Error, Exception, Function, Object, Value};

/// The file name that these modules have in stack traces. It cannot clash with a function's own files.
const INTERNAL_FILE_NAME: &str = "<bramble>";

macro_rules! files {
    ($($name:literal,)*) => { &[$(($name, include_str!($name))),*] };
}

/// The embedded JavaScript files, by their path in this folder. node/registry.js lists the ones that a function can
/// `require`.
const FILES: &[(&str, &str)] = files![
    "bramble.js",
    "calls.js",
    "calls/call.js",
    "calls/failures.js",
    "calls/forms.js",
    "calls/handler.js",
    "calls/input.js",
    "calls/log.js",
    "calls/media.js",
    "calls/messages.js",
    "calls/mistake.js",
    "calls/origin.js",
    "calls/output.js",
    "calls/owner.js",
    "calls/readline.js",
    "calls/request.js",
    "calls/response.js",
    "calls/script.js",
    "calls/source.js",
    "console/cursor.js",
    "console/keyboard.js",
    "console/keys.js",
    "console/run.js",
    "console/store.js",
    "console/streams.js",
    "explain.js",
    "intl/collator.js",
    "intl/dates.js",
    "intl/intl.js",
    "intl/locale.js",
    "intl/numbers.js",
    "intl/zones.js",
    "jobs/caller.js",
    "jobs/code.js",
    "jobs/environment.js",
    "jobs/graph.js",
    "jobs/legacy.js",
    "jobs/scopes.js",
    "jobs/task.js",
    "jobs/unpack.js",
    "jobs/values.js",
    "jobs/worker.js",
    "node/assert.js",
    "node/buffer.js",
    "node/bytes.js",
    "node/console.js",
    "node/crypto.js",
    "node/equal.js",
    "node/errors.js",
    "node/esm.js",
    "node/events.js",
    "node/format.js",
    "node/fs.js",
    "node/hooks.js",
    "node/inspect.js",
    "node/legacy.js",
    "node/loader.js",
    "node/missing.js",
    "node/os.js",
    "node/path.js",
    "node/pending.js",
    "node/process.js",
    "node/querystring.js",
    "node/registry.js",
    "node/timers.js",
    "node/tokens.js",
    "node/url.js",
    "node/util.js",
    "web/blob.js",
    "web/body.js",
    "web/clone.js",
    "web/crypto.js",
    "web/events.js",
    "web/fetch.js",
    "web/headers.js",
    "web/stream.js",
    "web/text.js",
    "web/url.js",
];

/// Installs the Node.js globals in a new context. Returns the `require` function for Bramble's own files, which takes
/// paths such as `./node/loader.js`.
pub(super) fn install<'js>(ctx: &Ctx<'js>, host: &Object<'js>) -> Result<Function<'js>, Error> {
    let boot: Function<'js> = evaluate(ctx, INTERNAL_FILE_NAME, include_str!("node/boot.js"))?.get()?;
    boot.call((host.clone(), Func::from(compile)))
}

fn compile<'js>(ctx: Ctx<'js>, name: String) -> Result<Value<'js>, Error> {
    let Some((_, text)) = FILES.iter().find(|(known, _)| *known == name) else {
        return Err(Exception::throw_internal(
            &ctx,
            &format!("{name} is not listed in modules.rs"),
        ));
    };
    let wrapped = format!("(function (exports, require, module) {{'use strict';{text}\n}})");
    evaluate(&ctx, INTERNAL_FILE_NAME, &wrapped)
}

/// Evaluates `text` as a script named `file`.
pub(super) fn evaluate<'js>(ctx: &Ctx<'js>, file: &str, text: &str) -> Result<Value<'js>, Error> {
    let mut options = EvalOptions::default();
    // As in Node.js, files must opt in to strict mode.
    options.strict = false;
    options.filename = Some(file.to_owned());
    ctx.eval_with_options(text, options)
}
