//! Gives a handler the packages that come with its OpenFaaS template.
//!
//! They are added to `requirements.txt` only if the code imports them, so other handlers need no download. From then on
//! they are ordinary requirements.

use std::collections::BTreeSet;

use super::{
    imports::imported_paths,
    source::{Runtime, Source},
};
use crate::packages::{REQUIREMENTS_FILE, Requirements};

/// The templates that install Flask and Waitress.
const TEMPLATES: [&str; 2] = ["python3-flask", "python3-http"];

const FLASK: &str = "flask";

/// The packages that come with Flask. Each has a module of the same name.
const WITH_FLASK: [&str; 6] = [
    "blinker",
    "click",
    "itsdangerous",
    "jinja2",
    "markupsafe",
    "werkzeug",
];

/// Lists the packages of `template` that `source` imports in its `requirements.txt`, unless they are already there.
pub fn add_template_packages(source: &mut Source, template: &str) {
    if source.runtime != Runtime::Python || !TEMPLATES.contains(&template) {
        return;
    }
    let mut text = source.requirements().unwrap_or_default().to_owned();
    // The mistake is reported when the packages are locked.
    let Ok(listed) = Requirements::parse(&text) else {
        return;
    };
    let is_program = |path: &str| {
        let file = path.rsplit('/').next().unwrap_or(path);
        file.strip_suffix(".py")
            .is_some_and(|name| !name.starts_with("test_") && !name.ends_with("_test"))
    };
    let programs = source.files.iter().filter(|(path, _)| is_program(path));
    let imported: BTreeSet<_> = programs.flat_map(|(_, code)| needed_modules(code)).collect();
    let is_missing = |package: &&str| {
        let own = [format!("{package}.py"), format!("{package}/__init__.py")];
        imported.contains(*package)
            && !listed.lists(package)
            && !own.iter().any(|path| source.files.contains_key(path))
    };
    let has_flask = listed.lists(FLASK) || is_missing(&FLASK);
    let parts = WITH_FLASK.into_iter().filter(|_| !has_flask);
    let missing = Vec::from_iter([FLASK, "waitress"].into_iter().chain(parts).filter(is_missing));
    if missing.is_empty() {
        return;
    }
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    for package in missing {
        text.extend([package, "  # comes with the template ", template, "\n"]);
    }
    source.files.insert(REQUIREMENTS_FILE.to_owned(), text);
}

/// Returns the top-level modules that Python `code` imports and cannot do without.
fn needed_modules(code: &str) -> Vec<String> {
    let has_fallback = code.contains("ImportError") || code.contains("ModuleNotFoundError");
    let is_optional = |line: &str| {
        line.starts_with("try:") && has_fallback
            || line.starts_with("if ") && (line.contains("__main__") || line.contains("TYPE_CHECKING"))
    };
    let (mut paths, mut is_in_text, mut optional_beyond) = (Vec::new(), false, None);
    for line in code.trim_start_matches('\u{feff}').lines() {
        let starts_in_text = is_in_text;
        let statements = if starts_in_text {
            line
        } else {
            line.split('#').next().unwrap_or(line)
        };
        is_in_text ^= (statements.matches("\"\"\"").count() + statements.matches("'''").count()) % 2 == 1;
        let (indent, statements) = (line.len() - line.trim_start().len(), statements.trim());
        if starts_in_text || statements.is_empty() || optional_beyond.is_some_and(|outer| indent > outer) {
            continue;
        }
        optional_beyond = is_optional(statements).then_some(indent);
        if optional_beyond.is_none() {
            paths.extend(statements.split([';', ':']).filter_map(imported_paths).flatten());
            let loaded = ["import_module(", "__import__("].map(|call| {
                let argument = statements.split_once(call)?.1.strip_prefix(['"', '\''])?;
                argument.split(['"', '\'']).next().map(str::to_owned)
            });
            paths.extend(loaded.into_iter().flatten());
        }
    }
    let modules = paths.iter().filter_map(|path| path.split('.').next());
    modules.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the requirements of a function with these files, once the packages of `template` have been added.
    fn requirements(template: &str, files: &[(&str, &str)]) -> String {
        let files = files
            .iter()
            .map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
        let mut source = Source {
            runtime: Runtime::Python,
            files: files.collect(),
        };
        add_template_packages(&mut source, template);
        let once = source.clone();
        add_template_packages(&mut source, template);
        assert_eq!(source, once, "a second deployment changes nothing");
        let parsed = Requirements::parse(source.requirements().unwrap_or_default()).unwrap();
        Vec::from_iter(parsed.lines().iter().cloned()).join(" ")
    }

    #[test]
    fn template_package_is_required_only_if_the_code_needs_it() {
        for (code, expected) in [
            ("from flask import request", "flask"),
            ("import os, flask.json as j\r\nimport jinja2", "flask"),
            (
                "def handle(req):\n    from flask import (\n        abort,\n    )",
                "flask",
            ),
            ("try:\n    import flask\nexcept ValueError:\n    pass", "flask"),
            ("f = importlib.import_module('flask')", "flask"),
            (
                "from werkzeug.utils import redirect; import waitress",
                "waitress werkzeug",
            ),
            (
                "if __name__ == '__main__':\n    import waitress\nimport flask",
                "flask",
            ),
            ("def handle(req):\n    return 'import flask'", ""),
            ("# import flask\nimport flask_like\nfrom . import click", ""),
            ("\"\"\"Unlike\nimport flask\n\"\"\"", ""),
            (
                "try:\n    import flask\nexcept ImportError:\n    flask = None",
                "",
            ),
            ("if TYPE_CHECKING:\n\n    import flask", ""),
        ] {
            assert_eq!(
                requirements("python3-flask", &[("handler.py", code)]),
                expected,
                "{code}"
            );
        }
    }

    #[test]
    fn function_s_own_files_and_requirements_come_first() {
        let handler = ("handler.py", "import flask");
        for (template, other, expected) in [
            ("python3-http", (REQUIREMENTS_FILE, "cowsay"), "cowsay flask"),
            (
                "python3-http",
                (REQUIREMENTS_FILE, "flask-cors\n"),
                "flask flask-cors",
            ),
            (
                "python3-http",
                (REQUIREMENTS_FILE, "Flask[async]==2.3.3"),
                "flask[async]==2.3.3",
            ),
            ("python3-http", ("flask.py", ""), ""),
            (
                "python3-http",
                ("lib/server.py", "import waitress"),
                "flask waitress",
            ),
            ("python3-http", ("handler_test.py", "import waitress"), "flask"),
            ("python3", ("notes.txt", ""), ""),
        ] {
            assert_eq!(requirements(template, &[handler, other]), expected, "{other:?}");
        }
    }
}
