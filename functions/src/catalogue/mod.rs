//! The catalogue describes every built-in function with its texts, icon, options, image settings and an example. The
//! functions' code is in `builtin`.
//!
//! Each category has its own file. Other programs read the catalogue through `functions list --json`, so that format is
//! versioned and has a golden file (`tests/list.json`). `tests/binary/examples.rs` runs the examples and options
//! against the real programs.

mod entry;
mod example;
mod list;
mod machine;
mod network;
mod numbers;
mod options;
mod pages;
mod pictures;
mod runtimes;
mod text;

pub(crate) use list::{help, list};

use entry::{Category, Function};

/// Returns all functions in display order, with hidden ones last.
fn functions() -> Vec<Function> {
    let categorise = |category, functions: Vec<Function>| {
        functions
            .into_iter()
            .map(move |function| function.in_category(category))
    };
    categorise(Category::Text, text::functions())
        .chain(categorise(Category::Pictures, pictures::functions()))
        .chain(categorise(Category::Numbers, numbers::functions()))
        .chain(categorise(Category::Network, network::functions()))
        .chain(categorise(Category::Machine, machine::functions()))
        .chain(categorise(Category::Pages, pages::functions()))
        .chain(categorise(Category::Machine, runtimes::functions()))
        .collect()
}
