//! Tests the inventory with real folders, but without Docker.

use std::os::fd::OwnedFd;

use api::functions::{imports::Imports, sandboxes::Pool};
use futures_util::FutureExt;
use rustix::fs::{Mode, OFlags};
use tempfile::TempDir;

use super::*;

const R1: ReplicaId = ReplicaId(1);

fn sandbox(key: &str) -> Sandbox {
    Sandbox {
        key: key.to_owned(),
        container: key.to_owned(),
        kind: SandboxKind::for_lessons(),
        address: [127, 0, 0, 1].into(),
        is_countable: true,
        parent: Parent::default(),
    }
}

fn exited(id: &str, label: &str) -> ContainerSummary {
    ContainerSummary {
        id: Some(id.to_owned()),
        labels: Some([(label.to_owned(), id.to_owned())].into()),
        state: Some(Shown::EXITED),
        ..ContainerSummary::default()
    }
}

/// Returns an inventory of vacant sandboxes with these keys and namespaces, and the pipes that imitate their watchdogs.
fn with_vacant(vacant: &[(&str, Option<&str>)]) -> (Sandboxes, TempDir, Vec<OwnedFd>) {
    let home = tempfile::tempdir().unwrap();
    let sandboxes = Sandboxes::new(home.path().to_owned(), Arc::default());
    sandboxes.update(&BTreeSet::new(), &HashMap::new());
    let mut pipes = Vec::new();
    for (key, namespace) in vacant {
        let folder = home.path().join(key);
        folder::create(&folder).unwrap();
        pipes.push(rustix::fs::open(folder.join(folder::VACANT), OFlags::NONBLOCK, Mode::empty()).unwrap());
        let checkout = sandboxes.check_out(&mut sandboxes.lock(), key, None);
        checkout.vacate(sandbox(key), namespace.map(str::to_owned));
    }
    (sandboxes, home, pipes)
}

#[test]
fn replica_prefers_its_namespaces_sandbox_and_never_takes_anothers() {
    let (sandboxes, _home, _pipes) = with_vacant(&[("a", None), ("b", Some("other")), ("c", Some("lab"))]);
    let take = || {
        Some(
            sandboxes
                .take(&SandboxKind::for_lessons(), "lab", R1)?
                .1
                .sandbox
                .key,
        )
    };
    assert_eq!(std::iter::from_fn(take).collect::<Vec<_>>(), ["c", "a"]);
}

#[test]
fn only_one_start_waits_for_the_sandbox_that_is_being_prepared() {
    let (sandboxes, _home, _pipes) = with_vacant(&[]);
    let kind = SandboxKind::for_lessons();
    let refill = sandboxes.announce_refill(&kind);
    let mut first = Box::pin(sandboxes.wait_for_refill(&kind));
    assert!(first.as_mut().now_or_never().is_none());
    assert!(sandboxes.wait_for_refill(&kind).now_or_never().is_some());
    drop(refill);
    assert!(first.now_or_never().is_some());
}

#[test]
fn cancelled_assignment_discards_the_sandbox() {
    let (sandboxes, _home, _pipes) = with_vacant(&[("a", None)]);
    let taken = sandboxes.take(&SandboxKind::for_lessons(), "lab", R1);
    assert!(sandboxes.stock().occupied[&R1]);
    assert!(!sandboxes.lock().may_remove(&exited("a", labels::SANDBOX)));
    drop(taken);
    assert_eq!(sandboxes.stock(), SandboxStock::default());
    assert!(sandboxes.lock().may_remove(&exited("a", labels::SANDBOX)));
}

#[test]
fn restarted_agent_adopts_only_clean_sandboxes_and_keeps_their_namespace() {
    let (before, home, _pipes) = with_vacant(&[("taken", None), ("discarded", None), ("clean", Some("lab"))]);
    let _taken = before.take(&SandboxKind::for_lessons(), "other", R1);
    before.set_policy(StartPolicy {
        discard: ["discarded".to_owned()].into(),
        ..StartPolicy::default()
    });
    let after = Sandboxes::new(home.path().to_owned(), Arc::default());
    let found = ["taken", "discarded", "clean", "unmarked"].map(|key| (key.to_owned(), Some(sandbox(key))));
    after.update(&BTreeSet::new(), &found.into());
    let vacant = after.stock().vacant;
    assert_eq!(vacant.len(), 1);
    assert_eq!(
        (vacant[0].key.as_str(), vacant[0].namespace.as_deref()),
        ("clean", Some("lab"))
    );
}

#[test]
fn sandbox_is_lost_only_if_it_is_older_than_the_list_that_lacks_it() {
    let (sandboxes, _home, _pipes) = with_vacant(&[("older", None), ("newer", None)]);
    sandboxes.update(&["older".to_owned()].into(), &HashMap::new());
    assert!(sandboxes.lock().settled().eq(["newer"]));
}

#[test]
fn pool_counts_only_unused_sandboxes_with_its_imports() {
    let (sandboxes, _home, _pipes) = with_vacant(&[("a", None), ("b", Some("lab"))]);
    let numpy = Imports::scan("import numpy");
    for (size, imports, is_short) in [
        (1, Imports::NONE, false),
        (2, Imports::NONE, true),
        (1, numpy, true),
    ] {
        let pool = Pool {
            kind: SandboxKind::for_lessons(),
            size,
            expected: 0,
            namespaces: 0,
            imports,
        };
        sandboxes.set_policy(StartPolicy {
            refill: Some(pool),
            ..StartPolicy::default()
        });
        assert_eq!(sandboxes.short_pool().is_some(), is_short);
    }
}

#[test]
fn containers_from_before_a_power_cut_stay_while_calls_wait() {
    let (sandboxes, _home, _pipes) = with_vacant(&[]);
    let mut old = [
        exited("a", labels::SANDBOX),
        exited("r1", labels::REPLICA),
        exited("r2", labels::REPLICA),
    ];
    sandboxes.find_old(&old);
    sandboxes.set_policy(StartPolicy::default());
    assert!(sandboxes.abandon(&old[1]));
    assert!(!sandboxes.abandon(&exited("r3", labels::REPLICA)));
    sandboxes.relabel(&mut old);
    assert_eq!(label(&old[1], labels::REPLICA), None);
    let removable = || {
        old.each_ref()
            .map(|container| sandboxes.lock().may_remove(container))
    };
    assert_eq!(removable(), [false; 3]);
    sandboxes.set_policy(StartPolicy {
        is_calm: true,
        ..StartPolicy::default()
    });
    assert_eq!(removable(), [true, true, false]);
}
