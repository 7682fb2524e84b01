//! The templates for new functions, as copied by `faas-cli` and `bramble new`.
//!
//! They are embedded from `functions/templates/`, and their images are based on built-in ones, so neither creating nor
//! building a function needs Internet access.
//!
//! The `controller` crate serves the Git repository that clients clone, and `cli` packages a function's folder.

use crate::{Message, ToMessage, functions::source::Runtime, message};

/// The environment variable that selects the conventions for calling a handler and sending its result.
pub const HANDLER_TEMPLATE: &str = "handler_template";

/// The default value of [`HANDLER_TEMPLATE`]. New functions set it, because the previous release has another default.
pub const OWN_CONVENTIONS: &str = "bramble";

/// The variable that makes `bramble.map` exact on a Pi with the previous release, and its only valid value. New functions
/// set it, so that they behave the same on every Pi during an update.
pub const EXACT_MAP_MODE: (&str, &str) = ("map_mode", "exact");

/// A template.
#[derive(Debug)]
pub struct Template {
    /// The template's name, used as `lang` in a stack file.
    pub name: &'static str,
    /// The programming language of the template's handlers.
    pub language: &'static str,
    /// A short description.
    pub description: &'static str,
    /// The runtime that runs the template's handlers as source code, or `None` if an image must be built.
    pub runtime: Option<Runtime>,
    /// The text of each file, by path. The files under `function/` are the starter code for a new function.
    pub files: &'static [(&'static str, &'static str)],
}

macro_rules! files {
    ($template:literal: $($path:literal)*) => {
        &[$(($path, include_str!(concat!("../../../functions/templates/", $template, "/", $path)))),*]
    };
}

/// All templates. Each runtime's default template comes before its other templates.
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

/// Looks up a template by name.
pub fn find(name: &str) -> Option<&'static Template> {
    TEMPLATES.iter().find(|template| template.name == name)
}

/// Returns the value of [`HANDLER_TEMPLATE`] for a stack file's `lang`, if a built-in runtime supports that template's
/// calling conventions.
pub fn conventions_of(lang: &str) -> Option<&'static str> {
    successor_of(lang).or_else(|| current_conventions(lang))
}

/// Returns the calling conventions to use instead of the discontinued template `lang`.
fn successor_of(lang: &str) -> Option<&'static str> {
    if let Some(lang) = lang.strip_suffix("-armhf").or(lang.strip_suffix("-arm64")) {
        return conventions_of(lang);
    }
    match lang.strip_suffix("-debian").unwrap_or(lang) {
        "python" | "python27" => Some("python3"),
        "python27-flask" => Some("python3-flask"),
        "node8-express" | "node10-express" | "node12" | "node14" | "node16" | "node17" => Some("node22"),
        _ => None,
    }
}

/// If `lang` is a discontinued template, returns a notice that its handlers will run with a newer template.
pub fn outdated_notice(lang: &str) -> Option<String> {
    let successor = successor_of(lang)?;
    let caveat = if lang.starts_with("python") && !lang.starts_with("python3") {
        "; the code must be valid Python 3"
    } else {
        ""
    };
    Some(format!(
        "the template {lang} is outdated, so {successor} is used instead{caveat}"
    ))
}

fn current_conventions(lang: &str) -> Option<&'static str> {
    let lang = lang.strip_suffix("-debian").unwrap_or(lang);
    let version = lang
        .strip_prefix("node")
        .and_then(|version| version.parse::<u8>().ok());
    match version {
        Some(18..=24) => Some("node22"),
        _ => ["python3-http", "python3-flask", "python3", "node"]
            .into_iter()
            .find(|name| *name == lang),
    }
}

/// Returns the built-in template for `lang`: an exact match, or one whose example handler follows the same conventions.
pub fn nearest(lang: &str) -> Option<&'static Template> {
    find(match conventions_of(lang) {
        Some("python3-flask") => "python3",
        Some("node22") => "node",
        other => other.unwrap_or(lang),
    })
}

/// A value of [`HANDLER_TEMPLATE`] that the function's runtime does not support.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub struct UnknownConventions {
    runtime: Runtime,
    value: String,
}

impl ToMessage for UnknownConventions {
    fn message(&self) -> Message {
        message!(
            "templates.unknown-handler-template",
            "handler_template is `{value}`, but {runtime} functions only support: {supported}",
            value = self.value,
            runtime = self.runtime.to_string(),
            supported = conventions(self.runtime).join(", ")
        )
    }
}

fn conventions(runtime: Runtime) -> &'static [&'static str] {
    match runtime {
        Runtime::Python => &[OWN_CONVENTIONS, "python3-http", "python3-flask", "python3"],
        Runtime::JavaScript => &[OWN_CONVENTIONS, "node22", "node"],
        Runtime::Shell => &[OWN_CONVENTIONS],
    }
}

/// Checks a value of [`HANDLER_TEMPLATE`]. An empty value counts as unset.
///
/// # Errors
/// [`UnknownConventions`] lists the values that `runtime` supports.
pub fn check_conventions(runtime: Runtime, value: &str) -> Result<(), UnknownConventions> {
    if value.is_empty() || conventions(runtime).contains(&value) {
        Ok(())
    } else {
        Err(UnknownConventions {
            runtime,
            value: value.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;

    fn files_below(folder: &Path, root: &Path, found: &mut Vec<String>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                files_below(&path, root, found)
            } else {
                found.push(path.strip_prefix(root).unwrap().to_str().unwrap().to_owned())
            }
        }
    }

    #[test]
    fn every_template_file_is_embedded() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../functions/templates");
        let mut on_disk = Vec::new();
        files_below(&root, &root, &mut on_disk);
        on_disk.sort();
        let files = TEMPLATES.iter().flat_map(|template| {
            let path = move |(path, _): &(&str, &str)| format!("{}/{path}", template.name);
            template.files.iter().map(path)
        });
        let mut embedded: Vec<String> = files.collect();
        embedded.sort();
        assert_eq!(embedded, on_disk);
    }

    #[test]
    fn each_lang_maps_to_supported_calling_conventions() {
        for (lang, selected, template) in [
            ("python3-http", "python3-http", "python3-http"),
            ("python3-http-debian", "python3-http", "python3-http"),
            ("python3-flask", "python3-flask", "python3"),
            ("python3-flask-debian", "python3-flask", "python3"),
            ("python3-debian", "python3", "python3"),
            ("node", "node", "node"),
            ("node18", "node22", "node"),
            ("node24", "node22", "node"),
        ] {
            let nearest = nearest(lang).unwrap();
            assert_eq!((conventions_of(lang), nearest.name), (Some(selected), template));
            assert_eq!(check_conventions(nearest.runtime.unwrap(), selected), Ok(()));
        }
        assert_eq!(
            (conventions_of("shell"), nearest("shell").unwrap().name),
            (None, "shell")
        );
        assert!(
            ["go", "go-armhf", "shell-debian", ""]
                .iter()
                .all(|lang| nearest(lang).is_none())
        );
    }

    #[test]
    fn outdated_templates_are_accepted_with_a_notice() {
        for (lang, successor) in [
            ("node12", "node22"),
            ("node16", "node22"),
            ("python", "python3"),
            ("python3-http-armhf", "python3-http"),
        ] {
            assert_eq!(conventions_of(lang), Some(successor));
            assert!(nearest(lang).is_some() && outdated_notice(lang).unwrap().contains(successor));
        }
        assert_eq!(
            ["node18", "python3", "go"].map(outdated_notice),
            [None, None, None]
        );
    }

    #[test]
    fn only_unsupported_handler_templates_are_rejected() {
        let check = |image: &str, value: &str| {
            let deployment =
                serde_json::json!({"service": "f", "image": image, "envVars": {HANDLER_TEMPLATE: value}});
            crate::FunctionSpec::check(&serde_json::from_value(deployment).unwrap(), "")
        };
        for (image, value) in [
            ("bramble/shell", "bramble"),
            ("bramble/python", ""),
            ("own/image", "any"),
        ] {
            assert!(check(image, value).is_ok(), "{image}: {value}");
        }
        let refusal = check("bramble/javascript", "python3").unwrap_err().to_string();
        assert!(
            refusal.ends_with("JavaScript functions only support: bramble, node22, node"),
            "{refusal}"
        );
    }

    #[test]
    fn every_template_contains_the_required_handler_file() {
        for template in &TEMPLATES {
            let handler = template.runtime.map_or("Dockerfile", Runtime::handler);
            let handler_path = format!("function/{handler}");
            assert!(
                template.files.iter().any(|(path, _)| *path == handler_path),
                "{}",
                template.name
            );
        }
    }
}
