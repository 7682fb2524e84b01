//! Compiles the JavaScript runtime's own files to byte code, which is the same for every processor. Parsing them would
//! take most of an engine's start. src/runtime/javascript/modules.rs loads the result.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use rquickjs::{CatchResultExt, Context, Module, Runtime, WriteOptions};

const FOLDER: &str = "src/runtime/javascript";

/// The file name that these modules have in stack traces. It cannot clash with a function's own files.
const INTERNAL_FILE_NAME: &str = "<bramble>";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={FOLDER}");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let context = Context::full(&Runtime::new()?)?;
    let mut entries = String::new();
    for (index, path) in scripts(Path::new(FOLDER))?.iter().enumerate() {
        let (name, target) = (path.strip_prefix(FOLDER)?, out.join(format!("{index}.bin")));
        let compiled = compile(&context, &fs::read_to_string(path)?);
        fs::write(&target, compiled.map_err(|error| format!("{name:?}: {error}"))?)?;
        entries += &format!("({name:?}, include_bytes!({target:?})),");
    }
    Ok(fs::write(out.join("modules.rs"), format!("&[{entries}]"))?)
}

/// Returns the JavaScript files below `folder`, in a fixed order.
fn scripts(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(scripts(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "js") {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

/// Compiles a CommonJS file to an ES module whose default export runs it. The source is kept, because `console.log`
/// recognises a class by its text.
fn compile(context: &Context, text: &str) -> Result<Vec<u8>, String> {
    // The comma keeps the function anonymous.
    let wrapped = format!("export default (0, function (exports, require, module) {{{text}\n}})");
    context.with(|ctx| {
        Module::declare(ctx.clone(), INTERNAL_FILE_NAME, wrapped)
            .and_then(|module| module.write(WriteOptions::default()))
            .catch(&ctx)
            .map_err(|error| error.to_string())
    })
}
