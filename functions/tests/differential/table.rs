//! Reads the cases in `cases/` and the expected results in `expected/`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use serde::Deserialize;
use serde::de::DeserializeOwned;

/// Results, keyed by case name.
pub(crate) type Results = BTreeMap<String, String>;

/// A function, and the requests to send to it in order.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Function {
    name: String,
    pub(crate) template: String,
    pub(crate) files: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) env: BTreeMap<String, String>,
    /// The path and query string for requests that do not specify their own.
    target: Option<String>,
    /// Headers added to every request.
    #[serde(default)]
    headers: Vec<String>,
    /// The names of the shared request lists in `requests.toml` to send to this function.
    #[serde(default)]
    shared: Vec<String>,
    #[serde(default)]
    requests: Vec<Entry>,
    #[serde(skip)]
    pub(crate) cases: Vec<Case>,
}

#[derive(Clone, Deserialize)]
#[serde(untagged)]
enum Entry {
    /// The body of a POST request with the type `text/plain`.
    Text(String),
    Fields(Fields),
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Fields {
    method: Option<String>,
    target: Option<String>,
    headers: Vec<String>,
    r#type: Option<String>,
    body: Option<String>,
    latin1: Option<String>,
    form: Option<String>,
    repeat: Option<usize>,
    chunked: bool,
}

/// One request to one function.
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) method: String,
    pub(crate) target: String,
    /// Header lines such as `Accept: */*`, excluding `Content-Length` and `Transfer-Encoding`.
    pub(crate) headers: Vec<String>,
    pub(crate) body: Option<Vec<u8>>,
    pub(crate) chunked: bool,
}

impl Function {
    fn case(&self, entry: Entry) -> Case {
        let (label, fields) = match entry {
            Entry::Text(text) => {
                let fields = Fields {
                    r#type: Some("text/plain".to_owned()),
                    body: Some(text.clone()),
                    ..Fields::default()
                };
                (Some(text), fields)
            }
            Entry::Fields(fields) => (None, fields),
        };
        let mut headers = [self.headers.clone(), fields.headers].concat();
        let form = fields.form.as_ref().map(|_| "application/x-www-form-urlencoded");
        headers.extend(
            fields
                .r#type
                .as_deref()
                .or(form)
                .map(|kind| format!("Content-Type: {kind}")),
        );
        let latin1 = |text: String| text.chars().map(|c| u8::try_from(c).unwrap()).collect();
        let body = fields.body.or(fields.form).map(String::into_bytes);
        let body = body.or(fields.latin1.map(latin1));
        let body = body.map(|body| body.repeat(fields.repeat.unwrap_or(1)));
        let default_method = if body.is_some() { "POST" } else { "GET" };
        let method = fields.method.unwrap_or(default_method.to_owned());
        let target = fields.target.or(self.target.clone()).unwrap_or("/".to_owned());
        let label = label.unwrap_or_else(|| {
            let mut parts = vec![format!("{method} {target}")];
            parts.extend(headers.clone());
            parts.extend(fields.chunked.then(|| "chunked".to_owned()));
            parts.extend(body.as_deref().map(readable));
            parts.join(" | ")
        });
        let name = format!("{}, {}: {label}", self.template, self.name);
        Case {
            name: escaped(name.as_bytes()),
            method,
            target,
            headers,
            body,
            chunked: fields.chunked,
        }
    }
}

/// Returns the path of a file in this test's folder.
pub(crate) fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/differential")
        .join(name)
}

pub(crate) fn read<T: DeserializeOwned>(name: &str) -> T {
    toml::from_str(&fs::read_to_string(path(name)).unwrap()).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Whether the named case should run, which is when its name starts with the value of the `ONLY` environment variable.
pub(crate) fn is_selected(name: &str) -> bool {
    name.starts_with(&env::var("ONLY").unwrap_or_default())
}

/// Returns the test functions for all templates, keeping only the cases that the `ONLY` environment variable selects.
pub(crate) fn functions() -> Vec<Function> {
    let shared: BTreeMap<String, Vec<Entry>> = read("cases/requests.toml");
    let mut functions = Vec::new();
    for template in ["python3-http", "python3-flask", "python3", "node22", "node"] {
        let file: BTreeMap<String, Vec<Function>> = read(&format!("cases/{template}.toml"));
        functions.extend(file.into_values().flatten());
    }
    let mut names = BTreeSet::new();
    for function in &mut functions {
        let lists = function.shared.iter().flat_map(|name| &shared[name]);
        let mut entries: Vec<Entry> = lists.chain(&function.requests).cloned().collect();
        if entries.is_empty() {
            entries.push(Entry::Fields(Fields::default()));
        }
        function.cases = entries.into_iter().map(|entry| function.case(entry)).collect();
        function.cases.retain(|case| is_selected(&case.name));
        for case in &function.cases {
            assert!(names.insert(case.name.clone()), "duplicate case: {}", case.name);
        }
    }
    functions.retain(|function| !function.cases.is_empty());
    functions
}

/// Formats bytes as one line of text, escaping control characters and invalid UTF-8.
pub(crate) fn escaped(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            if c.is_control() || matches!(c, '\u{feff}' | '\u{2028}') {
                text.extend(c.escape_default())
            } else {
                text.push(c)
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

/// Formats a body as one line of text. A long body is replaced with its start, length and hash.
pub(crate) fn readable(body: &[u8]) -> String {
    use sha2::{Digest, Sha256};
    if body.len() <= 1000 {
        return escaped(body);
    }
    let mut text = format!("{}… {} bytes, hash ", escaped(&body[..20]), body.len());
    for byte in &Sha256::digest(body)[..8] {
        write!(text, "{byte:02x}").unwrap();
    }
    text
}

/// Formats a case and its result as a line of the files in `expected/`.
pub(crate) fn line(name: &str, result: &str) -> String {
    let quoted = |text: &str| {
        if text.contains('\'') {
            serde_json::to_string(text).unwrap()
        } else {
            format!("'{text}'")
        }
    };
    format!("{} = {}\n", quoted(name), quoted(result))
}
