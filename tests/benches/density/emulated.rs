//! Measures the first Python program on a new card, in an emulator with a throttled drive.

use std::process::{Command, Stdio};

use crate::{options, table};

const WORK: &str = "The first Python program on an emulated card";

pub(crate) fn run() {
    table::heading(WORK);
    let Some(image) = options::image() else {
        return table::not_measured(WORK, "set BRAMBLE_BENCH_IMAGE to an .img from `make image`");
    };
    let output = Command::new(options::in_repository("scripts/boot-test"))
        .arg(image)
        .arg("slow-card")
        .stderr(Stdio::inherit())
        .output()
        .expect("the script is in the repository");
    let text = String::from_utf8_lossy(&output.stdout);
    print!("{text}");
    table::unwanted(
        "The emulated card: failed checks",
        usize::from(!output.status.success()),
    );
    let (first, second) = times(&text).expect("the script prints both times");
    table::duration(WORK, first, ("the second", second), 3.0);
}

fn times(text: &str) -> Option<(f64, f64)> {
    let (_, rest) = text.split_once("first Python program: ")?;
    let (first, rest) = rest.split_once(" ms, second: ")?;
    Some((first.parse().ok()?, rest.split_once(" ms")?.0.parse().ok()?))
}
