//! Runs the whole-node simulation (`examples/soak`) with a few seeds. `make soak` runs many more.

use std::{io::Write, process::Command};

use tests::demo::program;

/// Returns whether the simulation can have its namespaces, and prints a notice if it cannot.
fn has_namespaces() -> bool {
    let arguments = ["--map-root-user", "--net", "--mount", "true"];
    let tried = Command::new("unshare").args(arguments).output();
    let works = tried.is_ok_and(|output| output.status.success());
    if !works {
        _ = std::io::stderr()
            .write_all(b"\nnot run: the simulation of whole nodes (user namespaces are forbidden)\n");
    }
    works
}

/// Runs the simulation, which must succeed, and returns its output without the summary line.
fn soak(arguments: &[&str]) -> Vec<String> {
    let soak = program().with_file_name("examples/soak");
    let output = Command::new(soak)
        .args(arguments)
        .output()
        .expect("`make test` builds it");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{stdout}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    stdout
        .lines()
        .filter(|line| !line.contains(" histories in "))
        .map(str::to_owned)
        .collect()
}

mod smoke {
    use super::*;

    #[test]
    fn soak_simulation_finds_no_invariant_violations() {
        if !has_namespaces() {
            return;
        }
        assert_eq!(soak(&["--seed", "1", "--histories", "2"]).len(), 2);
    }
}

mod long {
    use super::*;

    #[test]
    fn simulations_with_the_same_seed_produce_identical_logs() {
        if !has_namespaces() {
            return;
        }
        let [first, second] = [(); 2].map(|()| soak(&["--nodes", "3", "--log"]));
        assert!(first.len() > 100, "{first:?}");
        for (first, second) in first.iter().zip(&second) {
            assert_eq!(first, second);
        }
    }
}
