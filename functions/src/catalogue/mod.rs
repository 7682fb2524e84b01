//! The catalogue: every built-in function with its texts, icon, options, image settings and an example.
//!
//! One file per category. Other programs read this as `functions list --json`, so its format has a version and a golden
//! file (`tests/list.json`); `tests/binary/examples.rs` tries the examples and options on the real programs.
//!
//! Not here: the functions' code (`builtin`).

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
