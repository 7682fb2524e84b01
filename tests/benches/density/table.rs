//! Prints details as they are measured, and collects the results for the final table.

use std::fmt::Display;

use parking_lot::Mutex;

const COLUMNS: [&str; 5] = ["Work", "Figure", "Ratio", "Aim", "Result"];

static RESULTS: Mutex<Vec<[String; 5]>> = Mutex::new(Vec::new());

/// The bound for a ratio.
#[derive(Clone, Copy)]
pub(crate) enum Aim {
    AtMost(f64),
    AtLeast(f64),
}

pub(crate) fn heading(title: &str) {
    println!("\n{title}");
}

/// Prints a line that is not part of the final table.
pub(crate) fn detail(name: &str, value: impl Display) {
    println!("  {name:<52} {value}");
}

fn record(cells: [&str; 5]) {
    let filled = Vec::from_iter(cells[1..].iter().copied().filter(|cell| !cell.is_empty()));
    detail(cells[0], filled.join(" | "));
    RESULTS.lock().push(cells.map(str::to_owned));
}

fn verdict(is_met: bool) -> &'static str {
    if is_met { "met" } else { "MISSED" }
}

/// Records a figure and its ratio to a baseline.
pub(crate) fn ratio(work: &str, figure: &str, ratio: f64, aim: Aim) {
    let (aim, is_met) = match aim {
        Aim::AtMost(bound) => (format!("at most {bound}"), ratio <= bound),
        Aim::AtLeast(bound) => (format!("at least {bound}"), ratio >= bound),
    };
    record([work, figure, &format!("{ratio:.3}"), &aim, verdict(is_met)]);
}

/// Records a duration that should be at most `aim` times a named baseline. Both are in milliseconds.
pub(crate) fn duration(work: &str, measured: f64, (name, baseline): (&str, f64), aim: f64) {
    let figure = format!("{} ({name}: {})", time(measured), time(baseline));
    ratio(work, &figure, measured / baseline, Aim::AtMost(aim));
}

/// Records the number of events that should not happen.
pub(crate) fn unwanted(work: &str, count: usize) {
    record([work, &count.to_string(), "", "none", verdict(count == 0)]);
}

/// Records a figure that has no aim.
pub(crate) fn figure(work: &str, figure: &str) {
    record([work, figure, "", "", ""]);
}

pub(crate) fn not_measured(work: &str, advice: &str) {
    record([work, advice, "", "", "not measured"]);
}

pub(crate) fn time(milliseconds: f64) -> String {
    if milliseconds < 1000.0 {
        format!("{milliseconds:.1} ms")
    } else {
        format!("{:.2} s", milliseconds / 1000.0)
    }
}

/// Prints everything that was recorded, as a Markdown table.
pub(crate) fn print_results() {
    let mut rows = vec![COLUMNS.map(str::to_owned), COLUMNS.map(|_| "---".to_owned())];
    rows.append(&mut RESULTS.lock());
    println!();
    for row in &rows {
        for (column, cell) in row.iter().enumerate() {
            let width = rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
            print!("| {cell:<width$} ");
        }
        println!("|");
    }
}
