//! Checks that the generated drawings in `docs/operating/lights` and `docs/operating/wiring` are up to date.
//!
//! Run `UPDATE=1 cargo test -p hardware --test hardware drawings::` to regenerate them.

use std::{collections::BTreeSet, env, fmt::Write, fs, path::PathBuf};

use api::nodes::light::LightSignal;
use hardware::light::svg;

mod wiring;

fn docs() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../docs/operating")
}

/// Asserts that a document has the expected text. Rewrites it first if `UPDATE` is set.
fn assert_document(path: &str, expected: &str) {
    let file = docs().join(path);
    if env::var_os("UPDATE").is_some() {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, expected).unwrap();
    }
    let actual = fs::read_to_string(&file).unwrap_or_default();
    assert!(
        actual == expected,
        "docs/operating/{path} is out of date; run UPDATE=1 cargo test -p hardware --test hardware drawings::"
    );
}

#[test]
fn light_documentation_is_up_to_date() {
    let mut table = String::new();
    for signal in LightSignal::ALL {
        let (name, meaning, rhythm) = (signal.name(), signal.look().meaning, signal.look().rhythm);
        assert_document(&format!("lights/{name}.svg"), &svg::animation(*signal));
        let mut rhythm = rhythm.to_owned();
        rhythm[..1].make_ascii_uppercase();
        writeln!(table, "| ![{name}]({name}.svg) | {meaning} | {rhythm}. |").unwrap();
    }
    let page = include_str!("lights.md").replace("{{table}}", table.trim_end());
    assert_document("lights/README.md", &page);
}

#[test]
fn every_light_drawing_belongs_to_a_signal() {
    let expected: BTreeSet<String> = LightSignal::ALL
        .iter()
        .map(|signal| format!("{}.svg", signal.name()))
        .collect();
    let actual: BTreeSet<String> = fs::read_dir(docs().join("lights"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.ends_with(".svg"))
        .collect();
    if env::var_os("UPDATE").is_none() {
        assert_eq!(actual, expected);
    }
}

#[test]
fn wiring_diagrams_are_up_to_date() {
    for (name, drawing) in wiring::drawings() {
        assert_document(&format!("wiring/{name}.svg"), &drawing);
    }
}
