//! Exports a lesson's work as one folder per pupil, which `bramble` and `faas-cli` can deploy.
//!
//! This file builds stack files and the tar archive. [`folders`] and [`results`] build the ZIP archive, and [`http`] serves both.

mod folders;
pub(super) mod http;
mod results;

use std::{fmt::Write as _, io};

use api::{
    FunctionSpec, Timestamp,
    functions::{
        source::{Runtime, Source},
        templates::{HANDLER_TEMPLATE, OWN_CONVENTIONS, TEMPLATES},
    },
};
use cluster::{State, functions::source::SourceVersion};
use serde_json::{Value, json};
use tar::{Builder, Header};

/// The folder, within a pupil's, for the versions that serve because the latest ones do not work. No function can have
/// this name.
const SERVING: &str = "_serving";

/// The settings and the source code of one version of a function.
type Exported<'a> = (&'a FunctionSpec, Option<&'a SourceVersion>);

/// Returns the stacks of the pupil in `namespace`, each with its folder. The latest versions are in `folder` itself.
fn stacks<'a>(state: &'a State, namespace: &'a str, folder: &str) -> Vec<(String, Vec<Exported<'a>>)> {
    let functions = || state.functions_in(namespace).map(|(_, function)| function);
    let latest = functions().map(|function| (&*function.spec, function.source.as_deref()));
    let serving = functions().filter_map(|function| function.serving_instead());
    let mut stacks = vec![
        (folder.to_owned(), Vec::from_iter(latest)),
        (format!("{folder}/{SERVING}"), Vec::from_iter(serving)),
    ];
    stacks.retain(|(_, functions)| !functions.is_empty());
    stacks
}

/// Builds a tar archive of the lesson `code`. For each pupil who has functions, it contains `CODE/NAMESPACE/stack.yaml`
/// and, next to that file, one source code folder per function. `at` is the modification time of all files.
///
/// # Errors
/// If a file name is not valid in a tar archive.
fn archive(state: &State, code: &str, at: Timestamp) -> io::Result<Vec<u8>> {
    let mut archive = Builder::new(Vec::new());
    let mut add = |path: &str, text: &str| append(&mut archive, path, text.as_bytes(), at);
    for (namespace, pupil) in state.pupils(code) {
        for (folder, functions) in stacks(state, namespace, &format!("{code}/{namespace}")) {
            let mut stack = String::new();
            for (spec, saved) in functions {
                let (name, source) = (spec.name.name(), saved.map(|saved| &*saved.source));
                stack += &entry(spec, name, source);
                for (file, text) in source.iter().flat_map(|source| &source.files) {
                    add(&format!("{folder}/{name}/{file}"), text)?;
                }
            }
            add(&format!("{folder}/stack.yaml"), &stack_file(&pupil.name, &stack))?;
        }
    }
    archive.into_inner()
}

/// Returns the archive path and SHA-256 of every pupil's data files. The contents are not returned, because together
/// they are too large to hold in memory.
fn data_files(state: &State, code: &str) -> Vec<(String, String)> {
    let mut files = Vec::new();
    for (namespace, _) in state.pupils(code) {
        for (folder, functions) in stacks(state, namespace, &format!("{code}/{namespace}")) {
            for (spec, saved) in functions {
                for (path, stored) in saved.iter().flat_map(|saved| &saved.data) {
                    let path = format!("{folder}/{}/{path}", spec.name.name());
                    files.push((path, stored.file.sha256.clone()));
                }
            }
        }
    }
    files
}

/// Encodes one file as a tar entry without an end-of-archive marker, so that it can be sent before the output of
/// [`archive`].
fn leading_entry(path: &str, contents: &[u8], at: Timestamp) -> io::Result<Vec<u8>> {
    let mut archive = Builder::new(Vec::new());
    append(&mut archive, path, contents, at)?;
    Ok(std::mem::take(archive.get_mut()))
}

fn append(archive: &mut Builder<Vec<u8>>, path: &str, contents: &[u8], at: Timestamp) -> io::Result<()> {
    let mut header = Header::new_gnu();
    header.set_mode(0o644);
    header.set_mtime(at.millis() / 1000);
    header.set_size(contents.len() as u64);
    archive.append_data(&mut header, path, contents)
}

/// Returns a stack file that contains `entries`, which are built with [`entry`].
pub(super) fn stack_file(comment: &str, entries: &str) -> String {
    format!(
        "# {}\nversion: 1.0\nprovider:\n  name: openfaas\nfunctions:\n{entries}",
        escape(comment)
    )
}

/// Returns a function's entry in a stack file. `folder` is the location of the function's source code, if it has any.
pub(super) fn entry(spec: &FunctionSpec, folder: &str, source: Option<&Source>) -> String {
    let name = spec.name.name();
    let mut entry = format!("  {name}:\n");
    let mut add = |key: &str, value: Value| {
        let is_empty = match &value {
            Value::Null | Value::Bool(false) => true,
            Value::Array(values) => values.is_empty(),
            Value::Object(values) => values.is_empty(),
            _ => false,
        };
        if !is_empty {
            // JSON is valid YAML.
            _ = writeln!(entry, "    {key}: {}", escape(&value.to_string()));
        }
    };
    match source {
        Some(source) => {
            add("lang", json!(template(source.runtime)));
            add("handler", json!(format!("./{folder}")));
            add("image", json!(format!("{name}:latest")));
        }
        None => {
            add("skip_build", json!(true));
            add("image", json!(spec.image));
        }
    }
    add("fprocess", json!(spec.process));
    let mut environment = spec.env.clone();
    if source.is_some() {
        // Without this variable, the stack file's `lang` would select handler conventions that the function was not
        // written for.
        environment
            .entry(HANDLER_TEMPLATE.to_owned())
            .or_insert_with(|| OWN_CONVENTIONS.to_owned());
    }
    add("environment", json!(environment));
    add("labels", json!(spec.labels));
    add("annotations", json!(spec.annotations));
    let constraints = spec.constraints.iter();
    add(
        "constraints",
        constraints.map(|constraint| constraint.text.as_str()).collect(),
    );
    add("secrets", json!(spec.secrets));
    add("limits", json!(spec.limits));
    add("requests", json!(spec.requests));
    add("readonly_root_filesystem", json!(spec.read_only_root));
    entry
}

/// Returns the name of the template for `runtime`.
fn template(runtime: Runtime) -> &'static str {
    let matching = TEMPLATES
        .iter()
        .find(|template| template.runtime == Some(runtime));
    matching.map(|template| template.name).unwrap_or_default()
}

/// Escapes text for a stack file, where `${…}` would be substituted.
fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('$', "$$")
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, io::Read, sync::Arc};

    use api::functions::openfaas::FunctionDeployment;
    use cluster::{
        Action, Command, FunctionAction, LessonAction, Outcome,
        lessons::{Lesson, Pupil},
        state::command::Expect,
    };

    use super::*;

    const CODE: &str = "silver-otter";

    /// A lesson in which Zoë has written `dice` and deployed an image, and Ben has done nothing.
    fn lesson() -> State {
        let mut state = State::default();
        let lesson = Lesson {
            title: "7b".to_owned(),
            began: Timestamp::default(),
            by: "admin".to_owned(),
            quota: Default::default(),
            ..Lesson::default()
        };
        let join = |namespace: &str, name: &str| {
            Action::Lesson(LessonAction::JoinLesson {
                code: CODE.to_owned(),
                namespace: namespace.to_owned(),
                pupil: Pupil {
                    lesson: CODE.to_owned(),
                    name: name.to_owned(),
                    colour: 0,
                    ..Pupil::default()
                },
                session: None,
                client: None,
            })
        };
        let deploy = |text: &str| {
            let mut deployment: FunctionDeployment = serde_json::from_str(text).unwrap();
            let spec = Arc::new(FunctionSpec::check(&deployment, "zoe").unwrap());
            let expect = Expect::Absent;
            match deployment.source.take().map(Arc::new) {
                Some(source) => Action::Function(FunctionAction::DeploySource { spec, source, expect }),
                None => Action::Function(FunctionAction::PutFunction { spec, expect }),
            }
        };
        let dice = r#"{"service":"dice","envVars":{"PRICE":"5$ \"each\""},
            "source":{"runtime":"python","files":{"handler.py":"import lib.roll\n","lib/roll.py":""}}}"#;
        for action in [
            Action::Lesson(LessonAction::StartLesson {
                code: CODE.to_owned(),
                lesson,
            }),
            join("zoe", "Zoë"),
            join("ben", "Ben"),
            deploy(dice),
            deploy(r#"{"service":"cows","image":"bramble/cows:latest"}"#),
        ] {
            let outcome = state.apply(Command::by_bramble(Timestamp::default(), action));
            assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
        }
        state
    }

    #[test]
    fn each_pupil_has_a_folder_with_functions_and_a_stack_file() {
        let bytes = archive(&lesson(), CODE, Timestamp::from_millis(1_800_000_000_000)).unwrap();
        let mut archive = tar::Archive::new(bytes.as_slice());
        let files = archive.entries().unwrap().map(|entry| {
            let mut entry = entry.unwrap();
            assert_eq!(entry.header().mtime().unwrap(), 1_800_000_000);
            let mut text = String::new();
            entry.read_to_string(&mut text).unwrap();
            (entry.path().unwrap().display().to_string(), text)
        });
        let files: BTreeMap<String, String> = files.collect();
        let names: Vec<&str> = files.keys().map(String::as_str).collect();
        assert_eq!(
            names,
            [
                "silver-otter/zoe/dice/handler.py",
                "silver-otter/zoe/dice/lib/roll.py",
                "silver-otter/zoe/stack.yaml"
            ]
        );
        assert_eq!(files[names[0]], "import lib.roll\n");
        let stack = &files[names[2]];
        assert!(stack.starts_with("# Zoë\nversion: 1.0\n"), "{stack}");
        for line in [
            "  dice:\n    lang: \"python3-http\"\n    handler: \"./dice\"\n    image: \"dice:latest\"\n",
            "    environment: {\"PRICE\":\"5$$ \\\\\"each\\\\\"\",\"handler_template\":\"bramble\"}\n",
            "  cows:\n    skip_build: true\n    image: \"bramble/cows:latest\"\n",
        ] {
            assert!(stack.contains(line), "{line} in {stack}");
        }
    }
}
