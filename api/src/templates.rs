//! The templates for new functions, as copied by `faas-cli` and `bramble new`.
//!
//! They are embedded from `functions/templates/`, and their images are based on built-in ones, so neither creating nor
//! building a function needs Internet access.
//!
//! Not here: the Git repository that clients clone (`controller`), and packaging a folder (`cli`).

use crate::source::Runtime;

/// A template.
#[derive(Debug)]
pub struct Template {
    /// Its name: `lang` in a stack file.
    pub name: &'static str,
    /// The language of its handlers.
    pub language: &'static str,
    /// A short description.
    pub description: &'static str,
    /// The runtime that runs its handlers as source code; none if they need an image.
    pub runtime: Option<Runtime>,
    /// The text of each file, by its path. Those below `function/` are the beginning of a new function.
    pub files: &'static [(&'static str, &'static str)],
}

macro_rules! files {
    ($template:literal: $($path:literal)*) => {
        &[$(($path, include_str!(concat!("../../functions/templates/", $template, "/", $path)))),*]
    };
}

/// All templates. The first one for each runtime is its default.
pub static TEMPLATES: [Template; 5] = [
    Template {
        name: "python3-http",
        language: "Python",
        description: "Python with the standard library: handle(event, context)",
        runtime: Some(Runtime::Python),
        files: files!("python3-http": "Dockerfile" "current" "function/handler.py" "template.yml"),
    },
    Template {
        name: "python3",
        language: "Python",
        description: "Python with the standard library: takes a string and returns a string",
        runtime: Some(Runtime::Python),
        files: files!("python3": "Dockerfile" "current" "function/handler.py" "template.yml"),
    },
    Template {
        name: "node",
        language: "JavaScript",
        description: "JavaScript without Node.js modules: async (event, context)",
        runtime: Some(Runtime::JavaScript),
        files: files!("node": "Dockerfile" "current" "function/handler.js" "template.yml"),
    },
    Template {
        name: "shell",
        language: "Shell",
        description: "A shell script that runs for each request",
        runtime: Some(Runtime::Shell),
        files: files!("shell": "Dockerfile" "current" "function/handler.sh" "template.yml"),
    },
    Template {
        name: "dockerfile",
        language: "Dockerfile",
        description: "Any image that serves HTTP on port 8080",
        runtime: None,
        files: files!("dockerfile": "function/Dockerfile" "template.yml"),
    },
];

/// The template of this name.
pub fn find(name: &str) -> Option<&'static Template> {
    TEMPLATES.iter().find(|template| template.name == name)
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;

    fn files_below(folder: &Path, root: &Path, found: &mut Vec<String>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            match path.is_dir() {
                true => files_below(&path, root, found),
                false => found.push(path.strip_prefix(root).unwrap().to_str().unwrap().to_owned()),
            }
        }
    }

    #[test]
    fn every_file_of_the_folder_is_in_the_program() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../functions/templates");
        let mut there = Vec::new();
        files_below(&root, &root, &mut there);
        there.sort();
        let files = TEMPLATES.iter().flat_map(|template| {
            let path = move |(path, _): &(&str, &str)| format!("{}/{path}", template.name);
            template.files.iter().map(path)
        });
        let mut known: Vec<String> = files.collect();
        known.sort();
        assert_eq!(known, there);
    }

    #[test]
    fn a_new_function_has_the_handler_that_its_runtime_looks_for() {
        for template in &TEMPLATES {
            let handler = template.runtime.map_or("Dockerfile", Runtime::handler);
            let begins_with = format!("function/{handler}");
            assert!(
                template.files.iter().any(|(path, _)| *path == begins_with),
                "{}",
                template.name
            );
        }
    }
}
