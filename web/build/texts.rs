//! Reads the files in `texts/<language>/`. `<topic>.toml` holds the portal's own texts, `messages/` translates the
//! API's messages, and `runtime/` translates the runtimes' errors.

use std::{collections::BTreeMap, fmt::Write as _, fs, path::Path};

use regex_lite::{Captures, Regex};
use toml::{Table, Value};

use crate::{files_below, pack::Pack, read, relative_path};

/// The content of one file in each language, as pairs of language code and content.
pub(crate) type Versions = Vec<(String, String)>;

/// The texts of all languages, keyed by language code.
pub(crate) struct Texts(BTreeMap<String, Language>);

/// The texts of one language.
#[derive(Default)]
pub(crate) struct Language {
    /// The portal's own texts, by `topic.key`.
    texts: BTreeMap<String, Value>,
    /// Translations of messages, by feature (the part of the id before the first dot) and then by id.
    messages: BTreeMap<String, Table>,
}

impl Texts {
    pub(crate) fn read(folder: &Path) -> Self {
        let languages = fs::read_dir(folder).expect("the folder is in the repository");
        let languages = languages.map(|entry| entry.expect("the folder can be read").path());
        let read = |path: &Path| (relative_path(folder, path), Language::read(path));
        Self(languages.map(|path| read(&path)).collect())
    }

    /// Inlines texts into `script`: in each call such as `t("topic.key")` or `parts("topic.key")`, the key is replaced
    /// with its text. Unknown keys stay unchanged, so that a test can report them.
    pub(crate) fn inline_into(&self, script: &str) -> Versions {
        let call = Regex::new(r#"\b(t|parts)\("([a-z_]+\.[a-z0-9_]+)""#).expect("the pattern is valid");
        self.versions(|language| {
            let with_text = |captures: &Captures<'_>| match language.texts.get(&captures[2]) {
                Some(text) => format!("{}({}", &captures[1], literal(text)),
                None => captures[0].to_owned(),
            };
            call.replace_all(script, with_text).into_owned()
        })
    }

    /// Adds the modules that `static/messages.js` loads on demand.
    pub(crate) fn pack_translations(&self, pack: &mut Pack) {
        for (code, language) in &self.0 {
            for (feature, messages) in &language.messages {
                let module = format!("export default {};\n", pairs(messages));
                pack.add_for(Some(code), &format!("messages/{feature}.js"), module);
            }
        }
    }

    /// Renders a file once for each language.
    pub(crate) fn versions(&self, render: impl Fn(&Language) -> String) -> Versions {
        let version = |(code, language): (&String, &Language)| (code.clone(), render(language));
        self.0.iter().map(version).collect()
    }

    /// Returns the code that `src/texts.rs` includes. It omits texts with plural forms, which only scripts use.
    pub(crate) fn to_rust(&self) -> String {
        let mut rust = String::from("&[\n");
        for (code, language) in &self.0 {
            let features: Vec<_> = language.messages.keys().map(String::as_str).collect();
            let features = features.join(" ");
            writeln!(
                rust,
                "Catalogue {{ code: {code:?}, translated_features: {features:?}, texts: &["
            )
            .expect("writing to a String cannot fail");
            for (key, text) in &language.texts {
                if let Some(text) = text.as_str() {
                    writeln!(rust, "({key:?}, {text:?}),").expect("writing to a String cannot fail");
                }
            }
            rust.push_str("] },\n");
        }
        rust + "]\n"
    }
}

impl Language {
    fn read(folder: &Path) -> Self {
        let mut language = Self::default();
        for file in files_below(folder) {
            let table = read(&file).parse::<Table>();
            let table = table.unwrap_or_else(|error| panic!("{}: {error}", file.display()));
            let topic = relative_path(folder, &file.with_extension(""));
            if topic.starts_with("messages/") || topic.starts_with("runtime/") {
                for (id, text) in table {
                    let messages = language.messages.entry(feature(&id).to_owned());
                    messages.or_default().insert(id, text);
                }
            } else {
                let texts = table.into_iter();
                let texts = texts.map(|(key, text)| (format!("{topic}.{key}"), text));
                language.texts.extend(texts);
            }
        }
        language
    }

    /// Returns the translation of a message without plural forms.
    pub(crate) fn message(&self, id: &str) -> Option<&str> {
        self.messages.get(feature(id))?.get(id)?.as_str()
    }
}

fn feature(id: &str) -> &str {
    id.split_once('.').map_or(id, |(feature, _)| feature)
}

/// Writes a table as a JavaScript array of pairs.
fn pairs(table: &Table) -> String {
    let pairs = table
        .iter()
        .map(|(key, text)| format!("[{key:?},{}]", literal(text)));
    format!("[{}]", pairs.collect::<Vec<_>>().join(",\n"))
}

/// Writes a text, or its plural forms, as a JavaScript literal. Rust's string escapes are valid in JavaScript.
fn literal(text: &Value) -> String {
    match text {
        Value::String(text) => format!("{text:?}"),
        Value::Table(forms) => {
            let forms = forms
                .iter()
                .map(|(form, text)| format!("{form:?}:{}", literal(text)));
            format!("{{{}}}", forms.collect::<Vec<_>>().join(","))
        }
        other => panic!("{other:?} is not a string: put it in quotes"),
    }
}
