//! Runs the whole-node simulation (`examples/soak`) with a few seeds. `make soak` runs many more.

use std::process::Command;

use tests::demo::program;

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
        assert_eq!(soak(&["--seed", "1", "--histories", "2"]).len(), 2);
    }
}

mod long {
    use super::*;

    #[test]
    fn simulations_with_the_same_seed_produce_identical_logs() {
        let [first, second] = [(); 2].map(|()| soak(&["--nodes", "3", "--log"]));
        assert!(first.len() > 100, "{first:?}");
        for (first, second) in first.iter().zip(&second) {
            assert_eq!(first, second);
        }
    }
}
