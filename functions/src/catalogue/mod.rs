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
    let of = |category, functions: Vec<Function>| {
        functions
            .into_iter()
            .map(move |function| function.in_category(category))
    };
    of(Category::Text, text::functions())
        .chain(of(Category::Pictures, pictures::functions()))
        .chain(of(Category::Numbers, numbers::functions()))
        .chain(of(Category::Network, network::functions()))
        .chain(of(Category::Machine, machine::functions()))
        .chain(of(Category::Pages, pages::functions()))
        .chain(of(Category::Machine, runtimes::functions()))
        .collect()
}
