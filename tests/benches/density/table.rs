//! Prints results next to their targets.

use std::fmt::Display;

pub(crate) fn heading(title: &str) {
    println!("\n{title}");
}

pub(crate) fn layout(namespaces: usize) -> String {
    match namespaces {
        1 => "in one namespace".to_owned(),
        _ => format!("in {namespaces} namespaces"),
    }
}

pub(crate) fn row(name: &str, value: impl Display) {
    println!("  {name:<52} {value}");
}

pub(crate) fn verdict(is_met: bool) -> &'static str {
    if is_met { "met" } else { "MISSED" }
}

/// Prints a duration and its ratio to the duration of `docker run`. The target is a ratio of at most `aim`.
pub(crate) fn ratio(name: &str, milliseconds: f64, docker_run: f64, aim: f64) {
    let ratio = milliseconds / docker_run;
    let verdict = verdict(ratio <= aim);
    row(
        name,
        format!(
            "{milliseconds:.0} ms, {ratio:.2} times docker run ({docker_run:.0} ms); aim {aim}: {verdict}"
        ),
    );
}

/// Prints the number of events that should not happen.
pub(crate) fn unwanted(name: &str, count: usize) {
    row(name, format!("{count}; aim 0: {}", verdict(count == 0)));
}
