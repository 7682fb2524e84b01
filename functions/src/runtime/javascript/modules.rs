//! Bramble's own JavaScript files. Each is a CommonJS module that is loaded when it is first required.

use rquickjs::context::EvalOptions;
use rquickjs::function::Func;
use rquickjs::loader::Loader;
use rquickjs::loader::bundle::Bundle;
use rquickjs::{Ctx, Error, Function, Object, Value};

/// The byte code from build.rs, by each file's path in this folder. node/registry.js lists the files that a function can
/// `require`.
static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/modules.rs"));

/// Installs the Node.js globals in a new context. Returns the `require` function for Bramble's own files, which takes
/// paths such as `./node/loader.js`.
pub(super) fn install<'js>(ctx: &Ctx<'js>, host: &Object<'js>) -> Result<Function<'js>, Error> {
    let exports = Object::new(ctx.clone())?;
    load(ctx.clone(), "node/boot.js".to_owned())?.call::<_, ()>((exports.clone(),))?;
    let boot: Function<'js> = exports.get("boot")?;
    boot.call((host.clone(), Func::from(load)))
}

/// Returns the function that runs a file, given its `exports`, `require` and `module`.
fn load<'js>(ctx: Ctx<'js>, name: String) -> Result<Function<'js>, Error> {
    let (module, evaluated) = Bundle(FILES).load(&ctx, &name, None)?.eval()?;
    evaluated.result::<()>().transpose()?;
    module.get("default")
}

/// Evaluates `text` as a script named `file`.
pub(super) fn evaluate<'js>(ctx: &Ctx<'js>, file: &str, text: &str) -> Result<Value<'js>, Error> {
    let mut options = EvalOptions::default();
    // As in Node.js, files must opt in to strict mode.
    options.strict = false;
    options.filename = Some(file.to_owned());
    ctx.eval_with_options(text, options)
}
