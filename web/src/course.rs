//! The built-in course: the tasks in `web/course/`. A translation has only the files that differ from the English ones.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    FunctionName,
    functions::{
        spec::TASK,
        templates::{EXACT_MAP_MODE, HANDLER_TEMPLATE, OWN_CONVENTIONS},
    },
    ids::DEFAULT_NAMESPACE,
    tasks::{self, INSTRUCTIONS_FILE},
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
    /// The function that holds the task in this language, or will once it is deployed.
    name: String,
    /// The functions that hold the task in other languages.
    translations: Vec<String>,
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
    let state = controller.state();
    let course = Json(named_entries(Language::of(&headers), |name| {
        let task = state.task(&FunctionName::new(name, DEFAULT_NAMESPACE).ok()?)?;
        Some(tasks::instructions(&task.source.source))
    }));
    ([(header::CACHE_CONTROL, "no-store")], course).into_response()
}

/// Returns the course in `language`. The first copy of a task has its plain name, and copies in other languages add
/// their code, as in `greeting-de`. `stored` returns the instructions of the task with a given name.
fn named_entries<'a>(language: Language, stored: impl Fn(&str) -> Option<&'a str>) -> Vec<Entry> {
    let mut course = entries(language);
    for entry in &mut course {
        let suffix = format!("-{}", entry.name);
        let versions = FILES
            .iter()
            .filter(|file| file.path == INSTRUCTIONS_FILE && file.folder.ends_with(&suffix));
        let coded = |code: &str| format!("{}-{code}", entry.name);
        let own = versions
            .clone()
            .find(|file| file.language == language.code())
            .map_or("en", |file| file.language);
        // A copy does not record its language, and its teacher may have edited it.
        let first = stored(&entry.name).and_then(|text| {
            versions
                .clone()
                .max_by_key(|file| (common_words(file.text, text), file.language == own))
        });
        let needs_code = stored(&coded(own)).is_some() || first.is_some_and(|file| file.language != own);
        let name = if needs_code {
            coded(own)
        } else {
            entry.name.clone()
        };
        let all = versions
            .map(|file| coded(file.language))
            .chain([entry.name.clone()]);
        entry.translations = all
            .filter(|other| *other != name && stored(other).is_some())
            .collect();
        entry.name = name;
    }
    course
}

fn common_words(one: &str, other: &str) -> usize {
    let [one, other] = [one, other].map(|text| text.split_whitespace().collect::<BTreeSet<_>>());
    one.intersection(&other).count()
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
            name: name.to_owned(),
            translations: Vec::new(),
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
    use api::functions::source::{Runtime, Source};

    use super::*;

    #[test]
    fn each_language_gets_its_own_copy_of_a_task() {
        for codes in [["en", "de"], ["de", "en"]] {
            let [first, second] = codes.map(|code| Language::named(code).unwrap());
            for (at, entry) in named_entries(first, |_| None).iter().enumerate() {
                let edited = entry.files[INSTRUCTIONS_FILE].replacen(entry.title, "7b", 1);
                let stored = |name: &str| (name == entry.name).then_some(edited.as_str());
                assert_eq!(named_entries(first, stored)[at].name, entry.name);
                let other = &named_entries(second, stored)[at];
                assert_eq!(other.name, format!("{}-{}", entry.name, codes[1]));
                assert_eq!(other.translations, [entry.name.as_str()]);
            }
        }
    }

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
                assert!(tasks::warnings(&source).is_empty(), "{name}");
                assert!(!tasks::answer(&source).unwrap().contains("mypy"), "{name}");
            }
        }
    }
}
