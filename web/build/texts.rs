//! The texts of all languages, from `texts/LANGUAGE/TOPIC.toml`; and those of the API's sentences, from `texts/LANGUAGE/api/`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    fs,
    path::Path,
};

use regex_lite::{Captures, Regex};
use toml::{Table, Value};

use crate::{below, files_below, read};

/// One file in each language, after the language's code.
pub(crate) type Versions = Vec<(String, String)>;

/// The languages, by their codes.
pub(crate) struct Texts(BTreeMap<String, Language>);

#[derive(Default)]
struct Language {
    /// By `topic.key`.
    texts: BTreeMap<String, Value>,
    /// Translations of the API's sentences, by the path of their module.
    sentences: BTreeMap<String, Table>,
}

impl Texts {
    pub(crate) fn read(folder: &Path) -> Self {
        let languages = fs::read_dir(folder).expect("the folder is in the repository");
        let languages = languages.map(|entry| entry.expect("the folder can be read").path());
        let read = |path: &Path| (below(folder, path), Language::read(path));
        Self(languages.map(|path| read(&path)).collect())
    }

    /// `script` with the text in place of the key in each `t("topic.key"` and `parts("topic.key"`. A key without a text stays; a
    /// test finds it.
    pub(crate) fn put_into(&self, script: &str) -> Versions {
        let call = Regex::new(r#"\b(t|parts)\("([a-z_]+\.[a-z0-9_]+)""#).expect("it is a pattern");
        self.versions(|language| {
            let with_text = |found: &Captures<'_>| match language.texts.get(&found[2]) {
                Some(text) => format!("{}({}", &found[1], literal(text)),
                None => found[0].to_owned(),
            };
            call.replace_all(script, with_text).into_owned()
        })
    }

    /// The modules that translate the API's sentences, by their paths. Where a language has no translations, they change nothing.
    pub(crate) fn translators(&self) -> Vec<(String, Versions)> {
        let paths: BTreeSet<&String> = self.0.values().flat_map(|it| it.sentences.keys()).collect();
        let versions = |path: &String| {
            let module = |language: &Language| match language.sentences.get(path) {
                Some(sentences) => translator(sentences.clone()),
                None => "export const translate = (said) => said;\n".to_owned(),
            };
            (path.clone(), self.versions(module))
        };
        paths.into_iter().map(versions).collect()
    }

    fn versions(&self, make: impl Fn(&Language) -> String) -> Versions {
        let version = |(code, language): (&String, &Language)| (code.clone(), make(language));
        self.0.iter().map(version).collect()
    }

    /// What `src/texts.rs` includes. Texts with plural forms are for scripts alone.
    pub(crate) fn to_rust(&self) -> String {
        let mut rust = String::from("&[\n");
        for (code, language) in &self.0 {
            writeln!(rust, "Catalogue {{ code: {code:?}, texts: &[").expect("a String takes everything");
            for (key, text) in &language.texts {
                if let Some(text) = text.as_str() {
                    writeln!(rust, "({key:?}, {text:?}),").expect("a String takes everything");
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
            let topic = below(folder, &file.with_extension(""));
            if topic.starts_with("api/") {
                language.sentences.insert(format!("{topic}.js"), table);
            } else {
                let texts = table.into_iter();
                let texts = texts.map(|(key, text)| (format!("{topic}.{key}"), text));
                language.texts.extend(texts);
            }
        }
        language
    }
}

/// The module that translates `sentences`, and those of the file that their key `extends` names.
fn translator(mut sentences: Table) -> String {
    let more = match sentences.remove("extends") {
        Some(Value::String(other)) => format!("import {{ pairs as more }} from \"./{other}.js\";"),
        _ => "const more = [];".to_owned(),
    };
    let pairs = sentences.iter();
    let pairs = pairs.map(|(english, text)| format!("[{english:?},{}]", literal(text)));
    format!(
        "import {{ translator }} from \"../translator.js\";\n{more}\n\
         export const pairs = [{}].concat(more);\nexport const translate = translator(pairs);\n",
        pairs.collect::<Vec<_>>().join(",\n")
    )
}

/// A text, or its plural forms, in JavaScript; which reads strings as Rust writes them.
fn literal(text: &Value) -> String {
    match text {
        Value::String(text) => format!("{text:?}"),
        Value::Table(forms) => {
            let forms = forms
                .iter()
                .map(|(form, text)| format!("{form}:{}", literal(text)));
            format!("{{{}}}", forms.collect::<Vec<_>>().join(","))
        }
        other => panic!("{other:?} is no text: put it in quotes"),
    }
}
