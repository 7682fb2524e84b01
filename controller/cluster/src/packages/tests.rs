use std::time::Duration;

use api::{FunctionName, Revision, functions::source::Runtime, packages::PythonFacts};

use super::{
    limits::{Allowances, Work, admit},
    *,
};
use crate::{
    Action, BackupAction, FunctionAction,
    access::{permissions, permissions::Role},
    backup,
    placement::{packages::targets, schedule::Reason},
    state::command::Expect,
    testing::{World, bramble, moment, name, pi, refused, spec},
};

fn python(machine: &str) -> PythonFacts {
    PythonFacts {
        version: "3.13".to_owned(),
        patch: None,
        machine: machine.to_owned(),
        glibc: 41,
        kit: BTreeMap::new(),
    }
}

/// A 64-bit and a 32-bit node.
fn mixed() -> World {
    let node = |world: World, number, machine| {
        world.node_with(number, 924, |facts| {
            facts.python = Some(python(machine));
        })
    };
    node(node(bramble(), 1, "aarch64"), 2, "armv7l")
}

fn deploy(function: &str, requirements: &str) -> FunctionAction {
    let files = [("handler.py", ""), ("requirements.txt", requirements)];
    FunctionAction::DeploySource {
        spec: spec(&format!(r#"{function},"image":"bramble/python""#)),
        source: Arc::new(Source {
            runtime: Runtime::Python,
            files: files
                .map(|(name, text)| (name.to_owned(), text.to_owned()))
                .into(),
        }),
        expect: Expect::Any,
    }
}

fn key(requirements: &str) -> String {
    Requirements::parse(requirements).unwrap().key().unwrap()
}

fn wheel(package: &str, mib: u64, downloaded_for: Option<&FunctionName>) -> Arc<Wheel> {
    Arc::new(Wheel {
        file: format!("{package}-1-py3-none-any.whl"),
        bytes: mib << 20,
        unpacked_bytes: mib << 20,
        downloaded_for: downloaded_for.map(|function| function.namespace().to_owned()),
    })
}

/// Returns an action that pins `package` to one wheel. The package name stands in for the wheel's hash.
fn lock(function: &str, package: &str, machine: &str, mib: u64) -> PackageAction {
    let function = name(function);
    PackageAction::PutLock {
        key: key(package),
        targets: [(python(machine).target(), [package.to_owned()].into())].into(),
        wheels: [(package.to_owned(), wheel(package, mib, Some(&function)))].into(),
        retire: BTreeSet::new(),
        evict: BTreeSet::new(),
        function,
    }
}

fn upload(package: &str) -> PackageAction {
    PackageAction::PutWheel {
        sha256: package.to_owned(),
        wheel: wheel(package, 1, None),
        evict: BTreeSet::new(),
    }
}

fn remove(package: &str) -> PackageAction {
    let file = wheel(package, 1, None).file.clone();
    PackageAction::RemoveWheel { file }
}

fn stored(world: &World) -> Vec<&str> {
    world.state.packages.wheels.keys().map(String::as_str).collect()
}

#[test]
fn replicas_run_only_on_nodes_with_compatible_wheels() {
    let world = mixed()
        .does(lock("game", "dice", "aarch64", 1))
        .does(deploy("game", "Dice  # rolls"))
        .scaled("game", 2)
        .settled();
    assert_eq!(world.spread("game"), [(1, 2)]);
    let game = world.state.function(&name("game")).unwrap();
    assert_eq!(targets(&world.state, &game.spec).len(), 2);
    let request = crate::placement::schedule::PlacementRequest::of(game);
    let reason = crate::placement::packages::lacking(&world.state, world.state.node(pi(2)).unwrap(), request);
    assert_eq!(reason, Some(Reason::NoPackages(Some(python("armv7l")))));

    let world = world
        .does(lock("game", "dice", "armv7l", 1))
        .scaled("game", 3)
        .settled();
    assert_eq!(world.spread("game"), [(1, 2), (2, 1)]);
}

#[test]
fn packages_are_resolved_only_for_nodes_that_can_run_the_function() {
    let world = mixed();
    let first = &world.state.node(pi(1)).unwrap().facts.name;
    let pinned = spec(&format!(r#"game,"constraints":["node={first}"]"#));
    assert!(
        targets(&world.state, &pinned)
            .into_values()
            .eq([python("aarch64")])
    );
    assert_eq!(targets(&world.down(2).state, &spec("game")).len(), 1);
}

#[test]
fn unresolved_requirements_do_not_restrict_placement() {
    let world = mixed()
        .does(deploy("game", "-e .\ndice"))
        .scaled("game", 2)
        .settled();
    assert_eq!(world.spread("game"), [(1, 1), (2, 1)]);
}

#[test]
fn wheel_in_use_cannot_be_replaced_or_removed() {
    let mut changed = lock("game", "other", "aarch64", 1);
    if let PackageAction::PutLock { key: changed, .. } = &mut changed {
        *changed = key("dice");
    }
    let mut world = mixed()
        .does(lock("game", "dice", "aarch64", 1))
        .does(deploy("game", "dice"))
        .does(changed);
    assert_eq!(stored(&world), ["dice"]);
    assert_eq!(list(&world.state)[0].used_by, ["game.openfaas-fn"]);
    assert!(
        refused(&mut world, remove("dice"))
            .to_string()
            .contains("is used by game")
    );

    let world = world.does(deploy("game", "")).does(remove("dice"));
    assert!(world.state.packages.is_unused());
}

#[test]
fn a_user_who_is_limited_to_a_namespace_cannot_change_shared_wheels() {
    let world = mixed()
        .namespace("lab", Default::default())
        .user("ada", Role::Deployer, Some("lab"));
    let may = |action: PackageAction| permissions::check(&world.state, "ada", &Action::from(action)).is_ok();
    assert!(may(lock("game.lab", "dice", "aarch64", 1)));
    assert!(!may(lock("game", "dice", "aarch64", 1)));
    assert!(!may(upload("dice")) && !may(remove("dice")));
    assert!(!may(PackageAction::SetPackageIndex { index: None }));
}

#[test]
fn unused_wheels_are_evicted_to_keep_a_namespace_within_its_share() {
    let fit = |world: &World, action| admit(&world.state, action, &BTreeSet::new());
    let world = mixed()
        .namespace("lab", Default::default())
        .does(lock("game.other", "cached", "aarch64", 1))
        .does(lock("game.lab", "old", "aarch64", 100));
    let new = || lock("game.lab", "new", "aarch64", 100);
    assert!(admit(&world.state, new(), &[key("old")].into()).is_err());
    let admitted = fit(&world, new()).unwrap();
    let world = world.does(admitted).does(deploy("game.lab", "new"));
    assert_eq!(stored(&world), ["cached", "new"]);

    let error = fit(&world, lock("more.lab", "more", "aarch64", 30)).unwrap_err();
    assert!(
        error.contains("namespace lab would exceed its share of 128 MiB"),
        "{error}"
    );
    // A wheel that is already stored costs nothing, and other namespaces are unaffected.
    assert!(fit(&world, lock("game.pupil", "new", "armv7l", 100)).is_ok());
    let error = fit(&world, lock("game.pupil", "large", "aarch64", 65)).unwrap_err();
    assert!(
        error.contains("ask an admin") && !error.contains("remove"),
        "{error}"
    );
    assert!(fit(&world, lock("game", "large", "aarch64", 250)).is_ok());
}

#[test]
fn pip_time_and_downloads_have_hourly_limits() {
    let (state, mut allowances) = (mixed().build(), Allowances::default());
    let all = allowances.left(&state, "ada", moment(0)).unwrap();
    assert_eq!((all.time, all.bytes), (Duration::from_secs(600), 256 << 20));
    allowances.spend("ada", all);
    assert!(allowances.left(&state, "ada", moment(1)).is_err());
    assert_eq!(allowances.left(&state, "ben", moment(1)), Ok(all));
    for pupil in ["ben", "cleo", "dora"] {
        allowances.spend(
            pupil,
            Work {
                time: Duration::ZERO,
                ..all
            },
        );
    }
    assert_eq!(allowances.left(&state, "emil", moment(2)).unwrap().bytes, 0);
    assert_eq!(
        allowances.left(&state, "openfaas-fn", moment(2)).unwrap().bytes,
        1 << 30
    );
    assert_eq!(allowances.left(&state, "ada", moment(3_600_000)), Ok(all));
}

#[test]
fn download_limit_reserves_a_small_share_for_every_pupil() {
    let (state, mut allowances) = (mixed().build(), Allowances::default());
    for pupil in ["ada", "ben", "cleo", "dora", "emil"] {
        let all = allowances.left(&state, pupil, moment(0)).unwrap();
        allowances.spend(pupil, all);
    }
    assert_eq!(allowances.left(&state, "eve", moment(1)).unwrap().bytes, 16 << 20);
    assert!(
        allowances
            .download_refusal(&state, "ada")
            .starts_with("namespace ada")
    );
    assert!(
        allowances
            .download_refusal(&state, "eve")
            .starts_with("all namespaces")
    );
}

#[test]
fn backup_includes_only_wheels_that_were_uploaded_or_are_in_use() {
    let world = mixed()
        .does(upload("spare"))
        .does(lock("game", "cached", "aarch64", 1))
        .does(lock("game", "dice", "aarch64", 1))
        .does(deploy("game", "dice"));
    let restored = mixed().does(BackupAction::Restore {
        revision: Revision(50),
        items: backup::items(&world.state),
    });
    assert_eq!(stored(&restored), ["dice", "spare"]);
    assert!(restored.state.packages.locks.keys().eq([&key("dice")]));
}
