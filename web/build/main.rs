//! Embeds the portal's static files, texts and guides in the program. Each script is built once per language with its texts inlined,
//! so a page loads only the texts that it shows.

#![expect(
    clippy::print_stdout,
    reason = "cargo reads instructions from standard output"
)]

mod course;
mod help;
mod markdown;
mod pack;
mod plans;
mod texts;

use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

use pack::Pack;
use texts::{Language, Texts};

fn main() {
    let crate_dir = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets it"));
    // The `hardware` crate generates the drawings of the light signals, which the documentation uses too.
    let [root, languages, lights] =
        ["static", "texts", "../docs/operating/lights"].map(|folder| crate_dir.join(folder));
    let texts = Texts::read(&languages);
    let mut pack = Pack::new(&out);

    for file in files_below(&root) {
        let path = relative_path(&root, &file);
        let content = read(&file);
        match path.rsplit('.').next() {
            _ if path.starts_with("vendor/") => pack.add(&path, &content),
            Some("js") => pack.add_versions(&path, texts.inline_into(&without_comments(&content))),
            Some("css") => pack.add(&path, &without_comments(&content)),
            _ => pack.add(&path, &content),
        }
    }
    texts.pack_translations(&mut pack);
    let mut drawings = files_below(&lights);
    drawings.retain(|file| file.extension().is_some_and(|extension| extension == "svg"));
    for drawing in &drawings {
        pack.add(
            &format!("lights/{}", relative_path(&lights, drawing)),
            &read(drawing),
        );
    }
    let meanings = texts.versions(|language| light_meanings(&drawings, language));
    pack.add_versions("lights/words.js", meanings);
    let help = help::build(&crate_dir.join(".."), &mut pack);

    fs::write(out.join("help.rs"), help.rust).expect("OUT_DIR can be written");
    fs::write(out.join("files.rs"), pack.into_rust()).expect("OUT_DIR can be written");
    fs::write(out.join("texts.rs"), texts.to_rust()).expect("OUT_DIR can be written");
    let [english, translations] = ["../docs/teaching/plans", "plans"].map(|folder| crate_dir.join(folder));
    fs::write(out.join("plans.rs"), plans::to_rust(&english, &translations)).expect("OUT_DIR can be written");
    let course = crate_dir.join("course");
    fs::write(out.join("course.rs"), course::to_rust(&course)).expect("OUT_DIR can be written");
    // Watch whole folders, but never a file that this script writes, which would trigger a rebuild every time.
    let folders = [root, languages, lights, english, translations, course];
    for path in folders.into_iter().chain(help.sources) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

/// Replaces the comment lines of a script or style sheet with empty lines. This makes the file about a fifth smaller,
/// and line numbers in error messages stay correct.
fn without_comments(code: &str) -> String {
    let mut in_comment = false;
    let mut output = String::new();
    for line in code.lines() {
        let mut text = line.trim_start();
        in_comment |= text.starts_with("/*");
        if in_comment {
            let after = text.split_once("*/").map(|(_, after)| after);
            in_comment = after.is_none();
            text = after.unwrap_or_default();
            output.push_str(text);
        } else if !text.starts_with("//") {
            output.push_str(line);
        }
        output.push('\n');
    }
    output
}

/// Returns a JavaScript module that describes each status light signal. A description is the translation
/// `lights.<name>`, or else the title of the signal's drawing.
fn light_meanings(drawings: &[PathBuf], language: &Language) -> String {
    let mut module =
        String::from("// Meanings of the light signals, by drawing name.\n\nexport const WORDS = {\n");
    for drawing in drawings {
        let text = read(drawing);
        let meaning = text
            .split_once("<title>")
            .and_then(|(_, rest)| rest.split_once(" One LED:"))
            .map(|(meaning, _)| meaning);
        if let (Some(meaning), Some(name)) = (meaning, drawing.file_stem().and_then(|name| name.to_str())) {
            let meaning = language.message(&format!("lights.{name}")).unwrap_or(meaning);
            writeln!(module, "  {name:?}: {meaning:?},").expect("writing to a String cannot fail");
        }
    }
    module.push_str("};\n");
    module
}

/// Lists all files below `folder`, sorted by path.
fn files_below(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).expect("the folder is in the repository") {
        let path = entry.expect("the folder can be read").path();
        if path.is_dir() {
            files.extend(files_below(&path))
        } else {
            files.push(path)
        }
    }
    files.sort();
    files
}

/// Returns the path of `file` relative to `folder`.
fn relative_path(folder: &Path, file: &Path) -> String {
    let path = file.strip_prefix(folder).expect("the file is below the folder");
    path.to_str().expect("file names are UTF-8").to_owned()
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}
