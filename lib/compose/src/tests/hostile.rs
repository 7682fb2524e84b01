//! Tests malformed input and input designed to exhaust a node's resources.

use std::thread;

use super::*;
use crate::fuzz;

#[test]
fn deep_nesting_and_expansion_bombs_do_not_exhaust_stack_or_memory() {
    let chain = |count, line: &dyn Fn(usize) -> String| (1..count).map(line).collect::<String>();
    let large = "x".repeat(200_000);
    let projects = [
        project(&web(&format!("x-a: {}", "[".repeat(100_000))), &[]),
        project(
            &web(&format!("user: {}{}", "${A:-".repeat(50_000), "}".repeat(50_000))),
            &[],
        ),
        project(
            &(web("x-0: &a0 x")
                + &chain(20, &|n| {
                    format!("x-{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(9))
                })),
            &[],
        ),
        project(
            &(web("x-0: &a0 x") + &chain(5000, &|n| format!("x-{n}: &a{n} [*a{}]\n", n - 1))),
            &[],
        ),
        project(&web(""), &[(".env", &format!("A=xx\n{}", "A=$A$A\n".repeat(99)))]),
        project(
            &web(&format!(
                "volumes: [{}]",
                chain(400, &|n| format!("'./f:/{n}:ro',"))
            )),
            &[("f", &large)],
        ),
        project(
            &(web("") + &chain(40, &|n| format!("  s{n}: {{image: x}}\n"))),
            &[],
        ),
        project(&web("extends: web"), &[]),
    ];
    let accepted = move || {
        projects
            .iter()
            .position(|project| read(None, project).check.accepted)
    };
    let reader = thread::Builder::new()
        .stack_size(256 << 10)
        .spawn(accepted)
        .unwrap();
    assert_eq!(reader.join().unwrap(), None);
}

#[test]
fn corrupted_file_yields_either_errors_or_a_valid_model() {
    const FRAGMENTS: [&str; 16] = [
        "$", "${", "}", ":", "../", "/", "é", "\n", " ", "- ", "*", "&", "'", "[", "0", "~",
    ];
    let mut accepted = 0;
    for seed in 0..1000 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut chars: Vec<char> = differential::COMPOSE.chars().collect();
        for _ in 0..random.usize(1..3) {
            let start = random.usize(..chars.len() - 3);
            chars.splice(
                start..start + random.usize(..3),
                FRAGMENTS[random.usize(..FRAGMENTS.len())].chars(),
            );
        }
        println!("seed {seed}");
        let project = project(&String::from_iter(chars), &differential::FILES);
        accepted += usize::from(fuzz::is_accepted(&project));
    }
    assert!(accepted > 50, "only {accepted} files were accepted");
}
