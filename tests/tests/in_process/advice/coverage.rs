//! Checks that no kind of problem is missing from the tables.

use api::problems::ProblemKind;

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
    let mut missing = ProblemKind::LISTED.to_vec();
    missing.retain(|kind| !covered.contains(&format!("{kind:?}").as_str()));
    assert!(
        missing.is_empty(),
        "add a row to an `advice_table!` for {missing:?}"
    );
}
