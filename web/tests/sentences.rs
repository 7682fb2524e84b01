//! The translations of the API's sentences (`texts/LANGUAGE/api/`) keep step with the sources that say them.

#![cfg(test)]

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    sync::LazyLock,
};

use regex_lite::Regex;

/// The crates whose words reach the portal.
const CRATES: [&str; 11] = [
    "agent",
    "api",
    "cluster",
    "controller",
    "functions",
    "gateway",
    "hardware",
    "node",
    "password",
    "text",
    "transport",
];

/// Sources all of whose sentences the portal shows, by the file whose module translates them.
const SHOWN: [(&str, &[&str]); 3] = [
    (
        "pis",
        &[
            "cluster/src/standstill.rs",
            "hardware/src/warnings/rules.rs",
            "node/src/trouble.rs",
        ],
    ),
    (
        "status",
        &[
            "cluster/src/apply",
            "cluster/src/apply.rs",
            "cluster/src/schedule.rs",
            "cluster/src/topics/session.rs",
            "cluster/src/triggers/status.rs",
            "cluster/src/views.rs",
            "cluster/src/views/why.rs",
        ],
    ),
    (
        "refusals",
        &[
            "api/src/secrets.rs",
            "cluster/src/outcome.rs",
            "cluster/src/permissions/check.rs",
            "cluster/src/updates.rs",
            "controller/src/backup/file.rs",
            "controller/src/founding.rs",
            "controller/src/http/users.rs",
            "controller/src/lessons/http.rs",
            "controller/src/lessons/join.rs",
            "controller/src/settings.rs",
            "gateway/src/answers.rs",
            "transport/src/https/given.rs",
        ],
    ),
];

/// Words of what those sources say to programs only.
const FOR_PROGRAMS: [&str; 9] = [
    "404 page not found",
    "GET, POST",
    "applied as revision",
    "a secret's value is damaged",
    "already founded",
    "cron connector",
    "service worker",
    "since the plan was made",
    "the plan has no precondition",
];

static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\{[\w:.?]*\}").unwrap());

fn at(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// The file, or all files below the folder.
fn files(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    entries.flat_map(|entry| files(&entry.unwrap().path())).collect()
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

/// The string literals of the Rust at `path`, without those of tests.
fn literals(path: &str) -> Vec<String> {
    // Comments, characters and raw strings may have quotes, too; the others are for developers.
    let token = r##"(?s)//[^\n]*|'\\?"'|r#".*?"#|(?:expect\(|reason = )\s*"[^"]*"|"((?:[^"\\]|\\.)*)""##;
    let token = Regex::new(token).unwrap();
    let continued = Regex::new(r"\\\n\s*|\\n$").unwrap();
    let mut found = Vec::new();
    for file in files(&at(path)) {
        let name = file.file_name().unwrap().to_str().unwrap();
        if !name.ends_with(".rs") || name == "tests.rs" || file.parent().unwrap().ends_with("tests") {
            continue;
        }
        let code = read(&file);
        let all = token.captures_iter(code.split("mod tests {").next().unwrap());
        let texts = all.filter_map(|token| Some(continued.replace_all(token.get(1)?.as_str(), "")));
        found.extend(texts.map(|text| text.replace("\\\"", "\"").replace("\\\\", "\\")));
    }
    found
}

/// As the portal parts a text.
fn sentences(text: &str) -> Vec<String> {
    let lines = text.trim().replace(". ", ".\n").replace("? ", "?\n");
    // A placeholder may be a sentence before another one.
    let lines = lines.strip_prefix("{sentence} ").unwrap_or(&lines);
    lines.lines().map(str::to_owned).collect()
}

/// The pairs of one file, and the name of the file that it extends.
fn pairs(language: &Path, name: &str) -> (BTreeMap<String, String>, Option<String>) {
    let file = language.join(format!("api/{name}.toml"));
    let mut pairs: BTreeMap<String, String> = toml::from_str(&read(&file)).unwrap();
    let extended = pairs.remove("extends");
    (pairs, extended)
}

/// The English patterns that the module of a file knows, one a line, without final full stops.
fn known(language: &Path, name: &str) -> String {
    let (own, extended) = pairs(language, name);
    let more = extended.map(|other| known(language, &other));
    let own = own.keys().map(|english| english.trim_end_matches('.'));
    own.chain(more.as_deref()).collect::<Vec<_>>().join("\n")
}

/// The folders of all languages but English.
fn languages() -> Vec<PathBuf> {
    let all = fs::read_dir(at("web/texts")).unwrap();
    let all = all.map(|entry| entry.unwrap().path());
    let others: Vec<_> = all.filter(|folder| !folder.ends_with("en")).collect();
    assert!(!others.is_empty());
    others
}

/// The pairs of all files in all languages.
fn all_pairs() -> Vec<(String, String)> {
    let of = |language: PathBuf| ["pis", "status", "refusals", "store"].map(|name| pairs(&language, name).0);
    languages().into_iter().flat_map(of).flatten().collect()
}

fn example_titles() -> Vec<String> {
    let title = |file: PathBuf| {
        let text = read(&file);
        let first = text.lines().next().unwrap();
        first.trim_start_matches(['#', '/', ' ']).to_owned()
    };
    files(&at("web/examples")).into_iter().map(title).collect()
}

/// Those of `texts` that the module of the file `name` cannot translate, in any language.
fn missing(name: &str, texts: &[String]) -> Vec<String> {
    let mut missing = Vec::new();
    for language in languages() {
        let known = known(&language, name).to_lowercase();
        for sentence in texts.iter().flat_map(|text| sentences(text)) {
            let lower = sentence.trim_end_matches('.').to_lowercase();
            let fixed: Vec<_> = PLACEHOLDER.split(&lower).collect();
            let shape: Vec<_> = fixed.iter().copied().map(regex_lite::escape).collect();
            // What has no full stop may be a part of a longer pattern.
            let margin = if sentence.ends_with('.') { "" } else { ".*" };
            let shape = Regex::new(&format!("^{margin}{}{margin}$", shape.join(".*"))).unwrap();
            let mut alike = known
                .lines()
                .filter(|line| fixed.iter().all(|run| line.contains(run)));
            if !alike.any(|line| shape.is_match(line)) {
                missing.push(format!(
                    "{}: {sentence}",
                    language.join("api").join(name).display()
                ));
            }
        }
    }
    missing
}

/// The runs of words between the placeholders of a text, without marks and numbers, which the sources fill in.
fn runs(text: &str) -> Vec<Vec<String>> {
    let words = |run: &str| {
        let words = run.split(|letter: char| !letter.is_alphabetic());
        let words = words.filter(|word| !word.is_empty());
        words.map(str::to_lowercase).collect()
    };
    PLACEHOLDER.split(text).map(words).collect()
}

/// Whether `words` can be put together from whole `pieces`.
fn is_made_of(words: &[String], pieces: &BTreeSet<Vec<String>>) -> bool {
    let begins = |end: usize| pieces.contains(&words[..end]) && is_made_of(&words[end..], pieces);
    words.is_empty() || (1..=words.len()).any(begins)
}

#[test]
fn the_sources_still_say_what_is_translated() {
    let said = CRATES.iter().flat_map(|name| literals(&format!("{name}/src")));
    let mut pieces = BTreeSet::new();
    for text in said.chain(example_titles()) {
        // The portal parts sentences and lists, and patterns have placeholders for commands and examples.
        let text = PLACEHOLDER.replace_all(&text, "{}");
        let parts = text.split(['.', '?', '!', ',', ';', ':', '`']);
        pieces.extend(parts.flat_map(runs));
    }
    let mut stale = all_pairs();
    stale.retain(|(english, _)| !runs(english).iter().all(|run| is_made_of(run, &pieces)));
    let stale: Vec<_> = stale.iter().map(|(english, _)| english).collect();
    assert!(stale.is_empty(), "reword or remove these: {stale:#?}");
}

#[test]
fn a_pattern_is_one_sentence_with_the_placeholders_of_its_translation() {
    fn names(text: &str) -> Vec<&str> {
        PLACEHOLDER.find_iter(text).map(|name| name.as_str()).collect()
    }
    for (english, text) in all_pairs() {
        assert_eq!(sentences(&english).len(), 1, "{english}");
        let own = BTreeSet::from_iter(names(&english));
        assert_eq!(own.len(), names(&english).len(), "a name twice: {english}");
        assert_eq!(own, BTreeSet::from_iter(names(&text)), "{english}");
    }
}

#[test]
fn warnings_events_reasons_and_refusals_are_translated() {
    let mut lacking = Vec::new();
    for (name, paths) in SHOWN {
        for path in paths {
            let mut texts = literals(path);
            // Shorter ones are names of things, unless they end like a sentence.
            texts.retain(|text| text.matches(' ').count() >= if text.ends_with('.') { 1 } else { 3 });
            texts.retain(|text| !FOR_PROGRAMS.iter().any(|words| text.contains(words)));
            assert!(!texts.is_empty(), "{path} says nothing any more");
            lacking.extend(missing(name, &texts));
        }
    }
    assert!(lacking.is_empty(), "translate these: {lacking:#?}");
}

#[test]
fn every_light_signal_is_translated() {
    let title = Regex::new("<title>(.*) One LED:").unwrap();
    let drawings = files(&at("docs/operating/lights")).into_iter();
    let drawings = drawings.filter(|file| file.extension().is_some_and(|ending| ending == "svg"));
    let meanings: Vec<_> = drawings
        .map(|file| title.captures(&read(&file)).unwrap()[1].to_owned())
        .collect();
    assert!(!meanings.is_empty());
    assert_eq!(missing("pis", &meanings), [""; 0]);
}

#[test]
fn every_entry_of_the_store_and_every_example_is_translated() {
    // Its title, and the sentence after it.
    let entry = Regex::new(r#"\[\s*"([^"]+)",\s*"([^"]+\.)",?\s*\]"#).unwrap();
    let catalogue = files(&at("functions/src/catalogue")).into_iter();
    let catalogue: String = catalogue.map(|file| read(&file)).collect();
    let entries: Vec<_> = entry.captures_iter(&catalogue).collect();
    assert!(entries.len() >= files(&at("functions/icons")).len());
    let texts = entries.iter().flat_map(|entry| [&entry[1], &entry[2]]);
    let whole = |text: &str| format!("{}.", text.trim_end_matches('.'));
    let texts: Vec<_> = texts
        .map(whole)
        .chain(example_titles().iter().map(|it| whole(it)))
        .collect();
    assert_eq!(missing("store", &texts), [""; 0]);
}
