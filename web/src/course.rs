//! The built-in course: the tasks in `web/course/`. A translation has only the files that differ from the English ones.

use std::collections::BTreeMap;

use api::{
    functions::{
        spec::TASK,
        templates::{EXACT_MAP_MODE, HANDLER_TEMPLATE, OWN_CONVENTIONS},
    },
    tasks::INSTRUCTIONS_FILE,
};
use axum::{
    Json,
    extract::State,
    response::{IntoResponse, Response},
};
use cluster::access::permissions::{Permission, allows};
use controller::{AuthError, Controller};
use http::{HeaderMap, Method, StatusCode, header};
use serde::Serialize;

use crate::texts::Language;

/// One file of a task in one language.
struct File {
    language: &'static str,
    /// The task's place in the course and its name, such as `01-greeting`.
    folder: &'static str,
    path: &'static str,
    text: &'static str,
}

static FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/course.rs"));

type Texts = BTreeMap<&'static str, &'static str>;

/// One task, with what is needed to deploy it as a Python function.
#[derive(Serialize)]
struct Entry {
    name: &'static str,
    title: &'static str,
    files: Texts,
    annotations: Texts,
    #[serde(rename = "envVars")]
    env_vars: Texts,
}

/// GET `/ui/course.json`. Only teachers may read the course, because it contains the answers.
pub(crate) async fn list(State(controller): State<Controller>, headers: HeaderMap) -> Response {
    let user = match controller.auth().identify(&Method::GET, &headers).await {
        Ok(signed_in) => signed_in.user,
        Err(AuthError::NoLeader) => return StatusCode::SERVICE_UNAVAILABLE.into_response(),
        Err(_) => return StatusCode::UNAUTHORIZED.into_response(),
    };
    if let Err(denied) = allows(&controller.state(), &user, Permission::Teach, None) {
        return (StatusCode::FORBIDDEN, denied.to_string()).into_response();
    }
    let course = Json(entries(Language::of(&headers)));
    ([(header::CACHE_CONTROL, "no-store")], course).into_response()
}

fn entries(language: Language) -> Vec<Entry> {
    let mut folders: BTreeMap<&str, Texts> = BTreeMap::new();
    for code in ["en", language.code()] {
        for file in FILES.iter().filter(|file| file.language == code) {
            folders
                .entry(file.folder)
                .or_default()
                .insert(file.path, file.text);
        }
    }
    let entry = |(folder, files): (&'static str, Texts)| {
        let name = folder.split_once('-').map_or(folder, |(_, name)| name);
        let heading = files.get(INSTRUCTIONS_FILE).and_then(|text| text.lines().next());
        Entry {
            name,
            title: heading.and_then(|line| line.strip_prefix("# ")).unwrap_or(name),
            files,
            annotations: [(TASK, "true")].into(),
            env_vars: [(HANDLER_TEMPLATE, OWN_CONVENTIONS), EXACT_MAP_MODE].into(),
        }
    };
    folders.into_iter().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use api::{
        functions::source::{Runtime, Source},
        tasks,
    };

    use super::*;

    #[test]
    fn every_course_task_is_complete() {
        for language in Language::all() {
            let course = entries(language);
            assert_eq!(course[0].name, "greeting");
            for Entry {
                name, title, files, ..
            } in course
            {
                let files = files
                    .into_iter()
                    .map(|(path, text)| (path.to_owned(), text.to_owned()));
                let source = Source {
                    runtime: Runtime::Python,
                    files: files.collect(),
                };
                assert_eq!(source.check(), Ok(()), "{name}");
                assert_ne!(title, name);
                assert!(!tasks::checks(&source).unwrap().is_empty(), "{name}");
                assert!(!tasks::answer(&source).unwrap().contains("mypy"), "{name}");
            }
        }
    }
}
