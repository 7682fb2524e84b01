//! The runtimes for functions that users write as source code (`crate::runtime`). They have ordinary images, but are
//! hidden from the store.

use super::entry::{Function, icon};

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::runtime(
            "python",
            ["Python", "Runs functions written in Python."],
            icon!("python"),
            "functions runtime python",
        )
        .needs("python3"),
        Function::runtime(
            "javascript",
            ["JavaScript", "Runs functions written in JavaScript."],
            icon!("javascript"),
            "functions runtime javascript",
        )
        .needs("zoneinfo"),
        Function::runtime(
            "shell",
            ["Shell", "Runs functions written as shell scripts."],
            icon!("sh"),
            "functions runtime shell",
        )
        .needs("sh"),
    ]
}
