//! Recognises source code that uses `bramble.map`. It only reads the text, so unusual imports may be missed.

use std::path::Path;

use api::{functions::source::Source, tasks::is_for_teacher};

const MODULE: &str = "bramble";

/// Whether any of the code that a function runs uses `bramble.map`.
pub(super) fn uses_map(source: &Source) -> bool {
    let is_code = |path: &str| {
        let extension = Path::new(path)
            .extension()
            .and_then(|extension| extension.to_str());
        matches!(extension, Some("py" | "js" | "mjs" | "cjs")) && !is_for_teacher(path)
    };
    let mut files = source.files.iter();
    files.any(|(path, text)| is_code(path) && text.contains(MODULE) && is_used_in(text))
}

fn is_used_in(text: &str) -> bool {
    let lines = text.lines().map(str::trim);
    let lines = lines.filter(|line| !line.starts_with('#') && !line.starts_with("//"));
    let code = Vec::from_iter(lines).join("\n");
    let has_map = |module: &str| {
        let access = format!("{module}.map");
        code.match_indices(&access).any(|(start, _)| {
            !code[..start].ends_with(is_in_word) && !code[start + access.len()..].starts_with(is_in_word)
        })
    };
    let imports_map = |(start, _): (usize, &str)| {
        let (before, after) = (&code[..start], &code[start + MODULE.len()..]);
        if let Some(names) = after.strip_prefix(" import ") {
            let end = if names.starts_with('(') { ')' } else { '\n' };
            let names = names.split(end).next().unwrap_or_default();
            words(names).any(|name| name == "map") || (names == "*" && words(&code).any(|word| word == "map"))
        } else if let Some(alias) = after.strip_prefix(" as ") {
            words(alias).next().is_some_and(has_map)
        } else if let Some(after) = after.strip_prefix(['"', '\'']) {
            // JavaScript names the module after the names that it imports.
            let mut preceding = words(before).rev();
            let is_import = matches!(preceding.next(), Some("require" | "from"));
            let mut names = preceding
                .take(16)
                .take_while(|word| !["import", "const", "let", "var"].contains(word));
            is_import && (after.starts_with(").map") || names.any(|name| name == "map" || has_map(name)))
        } else {
            false
        }
    };
    // The limits bound the work for a file that consists of imports.
    has_map(MODULE) || code.match_indices(MODULE).take(8).any(imports_map)
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn words(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(|character| !is_in_word(character))
        .filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use api::functions::source::Runtime;

    use super::*;

    fn is_found(path: &str, code: &str) -> bool {
        uses_map(&Source {
            runtime: Runtime::Python,
            files: [(path.to_owned(), code.to_owned())].into(),
        })
    }

    #[test]
    fn every_usual_import_is_recognised() {
        for (path, code) in [
            ("handler.py", "import bramble\nbramble.map(f, xs)"),
            ("work/helper.py", "import os, bramble as b\nb.map(f, xs)"),
            ("handler.py", "from bramble import kv, map as spread"),
            ("handler.py", "from bramble import (\n    kv,\n    map,\n)"),
            ("handler.py", "from bramble import *\nmap(f, xs)"),
            ("handler.js", "const { kv,\n  map } = require('bramble');"),
            ("handler.js", "await require(\"bramble\").map(f, xs);"),
            ("work.mjs", "import * as b from \"bramble\";\nb.map(f, xs);"),
        ] {
            assert!(is_found(path, code), "{code}");
        }
    }

    #[test]
    fn comments_other_maps_and_files_that_never_run_are_ignored() {
        for (path, code) in [
            ("handler.py", "import bramble\n  # Use bramble.map here."),
            ("handler.py", "from bramble import kv\nmap(int, xs)"),
            ("handler.py", "import bramble as b\nclub.map(f)\nb.maple"),
            ("handler.js", "const bramble = require('bramble');\nxs.map(f);"),
            ("handler.js", "xs.map(f).includes('bramble');"),
            ("README.md", "Call bramble.map(f, xs)."),
            ("teacher/answer.py", "bramble.map(f, xs)"),
        ] {
            assert!(!is_found(path, code), "{code}");
        }
    }
}
