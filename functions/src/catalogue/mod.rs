//! The catalogue: every built-in function with its texts, its icon, the settings of its image, and an example.
//!
//! One file per category. Other programs read this as `functions list --json`, so its format has a version and a golden
//! file (`tests/list.json`); the examples are run by `tests/binary/examples.rs`, against the real programs.
//!
//! Not here: the functions' code (`builtin`).

mod entry;
mod example;
mod list;
mod machine;
mod network;
mod numbers;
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
