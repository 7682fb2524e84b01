//! Checks that no kind of problem is missing from the tables.

use std::{fs, path::Path};

use api::{nodes::sensors::Severity, problems::ProblemKind};
use hardware::Code;

const TABLES: [&str; 2] = [
    include_str!("mod.rs"),
    include_str!("../../e2e/apps/advice/mod.rs"),
];

#[test]
fn every_kind_of_problem_has_a_row() {
    let lines = TABLES.into_iter().flat_map(str::lines).map(str::trim);
    let rows = lines.filter(|line| line.ends_with("\";") && !line.starts_with("//"));
    let covered: Vec<_> = rows
        .filter_map(|row| row.split(',').nth(1))
        .map(str::trim)
        .collect();
    let mut missing = ProblemKind::ALL.to_vec();
    missing.retain(|kind| !covered.contains(&format!("{kind:?}").as_str()));
    assert!(
        missing.is_empty(),
        "add a row to an `advice_table!` for {missing:?}"
    );
}

/// Returns the codes in calls such as `Warning::new("code", Severity::Serious, …)` below `path`, except in tests.
fn literal_codes(path: &Path) -> Vec<String> {
    if path.file_stem().unwrap().to_string_lossy().ends_with("tests") {
        return Vec::new();
    }
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .flat_map(|entry| literal_codes(&entry.unwrap().path()))
            .collect();
    }
    let source = fs::read_to_string(path).unwrap_or_default();
    let source: String = source
        .split("mod tests {")
        .take(1)
        .flat_map(str::split_whitespace)
        .collect();
    ["\",Severity::Warning,", "\",Severity::Serious,"]
        .into_iter()
        .flat_map(|severity| source.match_indices(severity))
        .filter_map(|(end, _)| source[..end].rsplit('"').next())
        .map(str::to_owned)
        .collect()
}

/// A node's warning becomes a problem even if its code is unknown, so it could otherwise bypass the tables.
#[test]
fn every_warning_has_a_kind() {
    let from_hardware = Code::ALL
        .iter()
        .filter(|code| code.severity() != Severity::Notice);
    let mut codes: Vec<_> = from_hardware.map(ToString::to_string).collect();
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for name in ["agent", "cluster", "controller", "hardware", "node"] {
        let sources = repository.join(name).join("src");
        assert!(sources.is_dir(), "{sources:?}");
        codes.extend(literal_codes(&sources));
    }
    codes.retain(|code| ProblemKind::of_warning(code).is_none());
    assert!(codes.is_empty(), "add a `ProblemKind` for {codes:?}");
}
