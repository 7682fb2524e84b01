//! Triggers every hardware warning with simulated `/proc` and `/sys` files, and checks that it appears in the API and
//! in the output of `bramble nodes`.

use std::{collections::BTreeSet, fs, iter, path::Path, process::Command};

use hardware::Code;
use serde_json::{Value, json};
use tests::demo::{Demo, node_folders, write_machine_files};

use super::operator::Operator;

#[path = "../../../../hardware/tests/cases/mod.rs"]
mod cases;

pub(crate) use cases::HEALTHY;
use cases::{CASES, Case, Fault};

/// Returns whether this fault is only detected when a node starts. A node reads its board details, system details, card
/// speed and history only at startup.
fn is_detected_only_at_start((fault, code, _): &Case) -> bool {
    match fault {
        Fault::Files(files) => {
            let read_at_start = ["proc/cpuinfo", "proc/self/smaps"];
            *code == Code::PowerDipped || files.iter().any(|(file, _)| read_at_start.contains(file))
        }
        Fault::Card { .. } => true,
        Fault::MissingFile(_) | Fault::FreeSpace(_) => false,
    }
}

/// Stores a card speed measurement for the node to read when it starts.
pub(crate) fn store_card_speed(node: &Path, p50_ms: u64, p99_ms: u64) {
    let speed = json!({"card": null, "writes": 200, "p50_us": p50_ms * 1000, "p99_us": p99_ms * 1000});
    fs::write(node.join("card-speed.json"), speed.to_string()).unwrap();
}

fn inject_fault(node: &Path, fault: Fault) {
    match fault {
        Fault::Files(files) => write_machine_files(node, files),
        Fault::MissingFile(file) => fs::remove_file(node.join("machine").join(file)).unwrap(),
        Fault::Card { p50_ms, p99_ms } => store_card_speed(node, p50_ms, p99_ms),
        Fault::FreeSpace(_) => unreachable!("free space is tested separately"),
    }
}

fn clear_fault(node: &Path, fault: Fault) {
    if let Fault::Files(files) = fault {
        for (file, _) in files {
            fs::remove_file(node.join("machine").join(file)).unwrap();
        }
    }
    write_machine_files(node, HEALTHY);
}

/// Waits until the API reports this warning for `node`, with its code. Returns the whole warning.
fn wait_for_warning(demo: &Demo, node: &str, code: Code, expected: &str) -> String {
    demo.wait(&format!("{code} to be reported for {node}: {expected}"), || {
        find_warning(demo, node, code, expected)
    })
}

fn find_warning(demo: &Demo, node: &str, code: Code, expected: &str) -> Option<String> {
    let nodes = demo.nodes();
    let node = nodes.iter().find(|found| found["name"] == node)?;
    let matching_text = |problem: &&Value| {
        let text = format!("{} {}", problem["sentence"].as_str()?, problem["cure"].as_str()?);
        (problem["code"] == code.kind().as_str() && text.contains(expected)).then_some(text)
    };
    let text = node["problems"]
        .as_array()?
        .iter()
        .find_map(|p| matching_text(&p))?;
    let warnings = node["warnings"].as_array()?;
    warnings.contains(&Value::from(text.as_str())).then_some(text)
}

/// A small tmpfs that is mounted over a folder and holds a copy of its contents.
struct SmallCard<'a>(&'a Path);

impl<'a> SmallCard<'a> {
    const MIB: u64 = 1 << 20;

    fn mount_over(folder: &'a Path) -> Self {
        let backup = tempfile::tempdir().unwrap();
        let copy = |from: &Path, to: &Path| run(Command::new("cp").arg("-a").arg(from.join(".")).arg(to));
        copy(folder, backup.path());
        run(Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=128m", "tmpfs"])
            .arg(folder));
        let card = Self(folder);
        copy(backup.path(), folder);
        card
    }

    /// Fills the card until `bytes` are free. Retries if the node uses up the space in the meantime.
    fn leave_free(&self, bytes: u64) {
        let ballast = self.0.join("ballast");
        let free = || rustix::fs::statvfs(self.0).map(|space| space.f_bavail * space.f_frsize);
        if free().is_ok_and(|free| free.abs_diff(bytes) < Self::MIB / 2) {
            return;
        }
        let fill = || {
            fs::write(&ballast, "")?;
            let size = free()?.saturating_sub(bytes);
            fs::write(&ballast, vec![0; usize::try_from(size).unwrap()])
        };
        while let Err(error) = fill() {
            assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
        }
    }
}

impl Drop for SmallCard<'_> {
    fn drop(&mut self) {
        run(Command::new("umount").arg("--lazy").arg(self.0));
    }
}

fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?}");
}

mod long {
    use super::*;

    #[test]
    fn nearly_full_sd_card_triggers_a_warning() {
        let data = tempfile::tempdir().unwrap();
        let node = node_folders(data.path(), 1).remove(0);
        let card = SmallCard::mount_over(&node);
        write_machine_files(&node, HEALTHY);
        store_card_speed(&node, 4, 9);
        let demo = Demo::builder()
            .data(data.path())
            .nodes(1)
            .engine("process")
            .start();
        let operator = Operator::new();
        operator.log_in(&demo);
        let name = demo.node_names().remove(0);
        for (left, code) in [(10, Code::DiskNearlyFull), (2, Code::DiskFull)] {
            let text = demo.wait(&format!("{code} to be reported"), || {
                // Adjust the free space on every poll, because the controller reserves a few megabytes and releases them
                // when space runs low.
                card.leave_free(left * SmallCard::MIB);
                find_warning(&demo, &name, code, "nearly full")
            });
            let printed = operator.succeeds("nodes");
            assert!(printed.contains(&format!("{name}: {text}")), "{printed}");
        }
        let late = json!({"name": "late", "value": "x"});
        let refused = demo.client().post_json("/system/secrets", &late);
        assert_eq!(refused.status, 507, "{}", refused.text());
        let expected = format!("the card in {name} is full");
        assert!(refused.text().starts_with(&expected), "{}", refused.text());
        card.leave_free(60 * SmallCard::MIB);
        demo.wait("the warning to clear", || {
            let node = demo.nodes().remove(0);
            node["problems"].as_array()?.is_empty().then_some(())
        });
        demo.end();
    }

    #[test]
    fn every_warning_appears_in_the_api_and_in_the_node_list() {
        // A card's free space cannot be simulated with a file, so it has a separate test.
        let (at_start, later): (Vec<&Case>, Vec<&Case>) = CASES
            .iter()
            .filter(|(fault, ..)| !matches!(fault, Fault::FreeSpace(_)))
            .partition(|case| is_detected_only_at_start(case));
        let data = tempfile::tempdir().unwrap();
        let count = u16::try_from(at_start.len()).unwrap();
        let nodes = node_folders(data.path(), count);
        for node in &nodes {
            write_machine_files(node, HEALTHY);
            // Store a card speed, so that the nodes do not benchmark the test machine's disk.
            store_card_speed(node, 4, 9);
        }
        let demo = || {
            Demo::builder()
                .data(data.path())
                .nodes(count)
                .engine("process")
                .start()
        };

        let operator = Operator::new();
        let mut running = None;
        let mut seen = BTreeSet::new();
        for cases in iter::once(&at_start[..]).chain(later.chunks(nodes.len())) {
            let cases = || nodes.iter().zip(cases);
            cases().for_each(|(node, (fault, ..))| inject_fault(node, *fault));
            let demo = running.get_or_insert_with(|| {
                let demo = demo();
                operator.log_in(&demo);
                demo
            });
            let name = |node: &Path| node.file_name().unwrap().to_str().unwrap().to_owned();
            let texts: Vec<_> = cases()
                .map(|(node, (_, code, expected))| {
                    (
                        name(node),
                        *code,
                        wait_for_warning(demo, &name(node), *code, expected),
                    )
                })
                .collect();
            let printed = operator.succeeds("nodes");
            for (name, code, text) in texts {
                let line = printed.lines().find(|line| line.ends_with(&format!(": {text}")));
                let line = line.unwrap_or_else(|| panic!("{code} is not in\n{printed}"));
                assert!(line.contains(&name), "{name}: {line}");
                seen.insert(code);
            }
            cases().for_each(|(node, (fault, ..))| clear_fault(node, *fault));
        }
        let disk_codes = [Code::DiskFull, Code::DiskNearlyFull];
        let missing: Vec<_> = Code::ALL
            .iter()
            .filter(|code| !seen.contains(code) && !disk_codes.contains(code))
            .collect();
        assert!(missing.is_empty(), "no case triggers {missing:?}");
    }
}
