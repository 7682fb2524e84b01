use super::*;
use crate::{
    BackupAction, LessonAction,
    access::permissions::Role,
    backup::items,
    testing::{World, bramble, name},
};

/// Returns a class from which Emil has been removed, and a backup from before that.
fn without_emil() -> (World, Vec<Item>) {
    let world = bramble().pi(1).lesson(&["emil", "ada"]).deployed("dice.emil");
    let backup = items(&world.state);
    let mut world = world.does(LessonAction::RemovePupil {
        code: "class".to_owned(),
        namespace: "emil".to_owned(),
    });
    world.wait_ms(1000);
    (world, backup)
}

fn join(namespace: &str, name: &str) -> LessonAction {
    LessonAction::JoinLesson {
        code: "class".to_owned(),
        namespace: namespace.to_owned(),
        pupil: Pupil {
            name: name.to_owned(),
            ..Pupil::default()
        },
        session: None,
        client: None,
    }
}

fn restored(world: World, backup: &[Item]) -> World {
    let plan = DisplacedPupils::plan(&world.state, &Vec::from_iter(backup), str::eq_ignore_ascii_case);
    let items = backup
        .iter()
        .filter_map(|item| plan.relocate(item.clone()))
        .collect();
    let revision = world.state.revision();
    world.does(BackupAction::Restore { revision, items })
}

#[test]
fn work_is_never_restored_to_whoever_has_taken_its_place() {
    type Meanwhile = fn(World) -> World;
    let cases: [(Meanwhile, &str, &str); 7] = [
        (|world| world, "emil", "emil"),
        (
            |world| world.does(join("emil", "EMIL")),
            "emil-backup",
            "emil (backup)",
        ),
        (
            |world| world.does(join("emil-2", "Emil")),
            "emil-backup",
            "emil (backup)",
        ),
        (|world| world.does(join("emil", "Émil")), "emil-backup", "emil"),
        (
            |world| world.namespace("emil", Namespace::default()),
            "emil-backup",
            "emil",
        ),
        (
            |world| world.user("emil", Role::Viewer, None),
            "emil-backup",
            "emil",
        ),
        (
            |world| {
                world
                    .does(join("emil", "Emil"))
                    .does(join("emil-backup", "Emil (backup)"))
            },
            "emil-backup-2",
            "emil (backup 2)",
        ),
    ];
    for (meanwhile, namespace, pupil) in cases {
        let (world, backup) = without_emil();
        let world = meanwhile(world);
        let before = items(&world.state);
        // The first attempt is interrupted before it reaches the function.
        let world = restored(restored(world, &backup[..backup.len() - 1]), &backup);
        let after = items(&world.state);
        assert!(before.iter().all(|item| after.contains(item)));
        assert_eq!(
            after.len(),
            before.len() + 3,
            "a namespace, a user and a function"
        );
        assert_eq!(world.state.pupil(namespace).unwrap().name, pupil);
        assert!(
            world
                .state
                .function(&name(&format!("dice.{namespace}")))
                .is_some()
        );
        assert_eq!(
            world.state.users()[namespace].namespaces,
            Some([namespace.to_owned()].into())
        );
        assert_eq!(items(&restored(world, &backup).state), after);
    }
}
