//! The leader's decisions about apps.

use std::sync::Arc;

use api::{
    FunctionSpec, Memory, Message, NodeFacts, Timestamp,
    apps::{
        HOSTS_LABEL, Port, Protocol,
        sync::{CopyReport, Report, Task, VolumeUsage},
    },
    functions::images::{ImageFacts, ImageSource, ImageVariant},
    gateway::GatewaySettings,
    nodes::{facts::EngineKind, power::PowerAction},
    updates::Architecture,
};
use cluster::{
    AccessAction, AppAction, FunctionAction, NodeAction, SettingsAction, UpdateAction,
    access::namespaces::Namespace,
    apps::{
        AppChange, Content, Fate, Images, Outline, Place, Step, backup, orders::orders, place::Needs, plan,
        ports, view,
    },
    leader::sync::desired,
    nodes::NodePhase,
    state::command::Expect,
    updates::UpdateChange,
};

use super::{Leader, card, facts, harness::assert_contains, outline, pi};

/// An image of 100 MiB for 64-bit Pis.
fn images() -> Images {
    let variant = ImageVariant {
        size_bytes: 100 << 20,
        ..ImageVariant::default()
    };
    let facts = ImageFacts {
        digest: "sha256:0c".to_owned(),
        source: ImageSource::Registry,
        variants: [("linux/arm64".parse().unwrap(), variant)].into(),
        resolved_at: Timestamp::default(),
        problem: None,
    };
    [("mariadb:11".to_owned(), Arc::new(facts))].into()
}

#[test]
fn unsuitable_node_is_rejected_for_an_app_with_a_reason() {
    let (mut outline, images) = (outline(400), images());
    outline.services.get_mut("db").unwrap().image = "mariadb:11".to_owned();
    let needs = Needs {
        outline: &outline,
        images: &images,
        bytes: 1000 << 20,
        reserved: None,
        address: None,
    };
    let armv7 = vec!["linux/arm/v7".parse().unwrap()];
    for (facts_of_1, free_mib, reason) in [
        (
            NodeFacts {
                platforms: armv7,
                ..facts(1)
            },
            4000,
            "the image mariadb:11 is not available for its processor",
        ),
        (
            NodeFacts {
                memory: Memory::from_mib(450),
                ..facts(1)
            },
            4000,
            "needs 400 MiB of memory, but only 300 MiB",
        ),
        (facts(1), 1355, "needs 1356 MiB of disk space, but only 1355 MiB"),
        (
            NodeFacts {
                engine: EngineKind::Process,
                ..facts(1)
            },
            4000,
            "apps need Docker",
        ),
    ] {
        let mut leader = Leader::new();
        leader.admit(1, facts_of_1, free_mib);
        assert_contains(leader.nodes().choose(needs, None).unwrap_err(), reason);
        leader.admit(2, facts(2), 1356);
        assert_eq!(leader.nodes().choose(needs, None), Ok(card(2)), "{reason}");
    }
}

#[test]
fn an_app_goes_to_the_pi_with_the_most_unreserved_memory() {
    let mut leader = Leader::with_shop();
    leader.does(leader.put("broker", outline(100), card(1)));
    leader.does(leader.put("cache", outline(200), card(3)));
    let choice = |leader: &Leader, except| leader.nodes().choose(leader.nodes().needs(leader.shop()), except);
    assert_eq!(choice(&leader, None), Ok(card(2)));
    assert_eq!(choice(&leader, Some(pi(2))), Ok(card(1)));
    leader.does(AppAction::change("cache", AppChange::Stop));
    assert_eq!(choice(&leader, Some(pi(2))), Ok(card(3)));
}

fn publishing(published: u16, protocol: Protocol) -> Outline {
    let mut outline = outline(64);
    outline.services.get_mut("db").unwrap().ports = vec![Port {
        address: None,
        published,
        target: 3306,
        protocol,
    }];
    outline
}

#[test]
fn port_conflict_error_says_what_uses_the_port() {
    let mut leader = Leader::with_shop();
    let public = |port| SettingsAction::SetGateway {
        settings: GatewaySettings {
            public_port: Some(port),
            ..GatewaySettings::default()
        },
    };
    leader.does(public(9000));
    leader.does(leader.put("shop", publishing(3306, Protocol::Tcp), card(2)));
    for (port, protocol, owner) in [
        (3306, Protocol::Tcp, "the app shop"),
        (22, Protocol::Tcp, "Bramble itself"),
        (8080, Protocol::Tcp, "Bramble itself"),
        (7443, Protocol::Tcp, "Bramble itself"),
        (9000, Protocol::Tcp, "Bramble itself"),
        (5353, Protocol::Udp, "Bramble itself"),
    ] {
        let refusal = leader.refusal(leader.put("other", publishing(port, protocol), card(1)));
        assert_contains(&refusal, &format!("port {port}/{protocol} "));
        assert_contains(&refusal, owner);
    }
    assert_contains(leader.refusal(public(3306)), "the app shop");
    leader.does(leader.put("other", publishing(3306, Protocol::Udp), card(1)));
    leader.does(leader.put("shop", publishing(3306, Protocol::Tcp), card(2)));
}

#[test]
fn an_automatic_port_survives_a_redeployment() {
    let mut leader = Leader::with_shop();
    let deploy = |leader: &mut Leader, name| {
        let mut outline = publishing(0, Protocol::Tcp);
        ports::assign(&leader.state, name, &mut outline);
        leader.does(leader.put(name, outline.clone(), card(2)));
        outline.services["db"].ports[0].published
    };
    assert_eq!(
        [deploy(&mut leader, "shop"), deploy(&mut leader, "other")],
        [30000, 30001]
    );
    leader.change(AppChange::Remove { volumes: true });
    assert_eq!(deploy(&mut leader, "other"), 30001);
}

#[test]
fn retained_volumes_are_reused_by_an_app_with_the_same_name() {
    let mut leader = Leader::with_shop();
    let home = leader.shop().home.clone();
    let delete = || AppAction::DeleteVolumes {
        generation: home.generation,
    };
    assert_contains(leader.refusal(delete()), "in use");
    leader.change(AppChange::Remove { volumes: false });
    leader.settle();
    assert_eq!(leader.tasks(2), [Task::Keep]);
    leader.does(leader.put("shop", outline(64), card(1)));
    assert_eq!(
        (&leader.shop().home, leader.shop().content),
        (&home, Content::Ready)
    );

    leader.change(AppChange::Remove { volumes: false });
    leader.does(delete());
    assert_eq!(leader.tasks(2), [Task::Discard]);
    leader.does(leader.put("shop", outline(64), card(1)));
    assert_eq!(leader.tasks(1), [Task::Create]);
    leader.settle();
    assert_eq!(leader.state.apps().unused().count(), 0);
}

#[test]
fn removed_app_keeps_its_standby_volumes_unless_deletion_is_requested() {
    for (volumes, fates) in [
        (false, [Fate::Kept, Fate::Superseded]),
        (true, [Fate::Discarded; 2]),
    ] {
        let mut leader = Leader::with_standby();
        leader.change(AppChange::Remove { volumes });
        assert_eq!(
            Vec::from_iter(leader.state.apps().unused().map(|copy| copy.fate)),
            fates
        );
    }
}

#[test]
fn restored_app_waits_for_its_data_instead_of_reusing_old_volumes() {
    let mut leader = Leader::with_shop();
    leader.change(AppChange::Remove { volumes: false });
    let mut restore = leader.put("shop", outline(64), card(1));
    if let AppAction::PutApp { restoring, .. } = &mut restore {
        *restoring = true;
    }
    leader.does(restore);
    leader.settle();
    assert_eq!([leader.tasks(1), leader.tasks(2)], [[Task::Await], [Task::Keep]]);
    assert_eq!(leader.state.apps().kept_for("shop"), None);
}

#[test]
fn restore_replaces_an_app_only_after_its_pi_was_removed() {
    let mut leader = Leader::with_standby();
    assert_eq!(backup::stranded_advice(leader.nodes(), "shop"), None);
    leader.mark(2, NodePhase::Down);
    assert!(!backup::is_lost(&leader.state, leader.shop()));
    assert_contains(
        backup::stranded_advice(leader.nodes(), "shop").unwrap(),
        "bramble replace pi-2",
    );

    leader.does(NodeAction::RemoveNode { id: pi(2) });
    assert!(backup::is_lost(&leader.state, leader.shop()));
    assert_eq!(
        view::list(leader.nodes(), leader.wall()).apps[0].node,
        "removed-0002"
    );
    let warnings = backup::replacement_warnings(&leader.state, "shop");
    assert_contains(Message::join(" ", warnings), "is now an earlier copy");
    leader.change(AppChange::Remove { volumes: false });
    assert_eq!(leader.tasks(3), [Task::Keep]);
    assert!(!backup::has_kept_volumes(&leader.state, "shop"));
}

#[test]
fn draining_a_node_does_not_move_apps_stored_on_usb_disks() {
    let mut leader = Leader::with_shop();
    leader.does(NodeAction::DrainNode { id: pi(2) });
    leader.settle();
    assert_eq!((leader.shop().home.place(), leader.tasks(2)), (card(1), vec![]));

    let disk = Place {
        node: pi(3),
        disk: Some("usb".to_owned()),
    };
    leader.change(AppChange::Move(disk.clone()));
    leader.does(NodeAction::DrainNode { id: pi(3) });
    leader.settle();
    assert_eq!(leader.shop().home.place(), disk);
    assert_contains(leader.warnings(), "you must choose its new Pi");
}

#[test]
fn only_volumes_on_usb_disks_survive_an_sd_card_replacement() {
    let disk = |number| Place {
        disk: Some("usb".to_owned()),
        ..card(number)
    };
    let mut leader = Leader::with_shop();
    leader.does(leader.put("cache", outline(64), card(2)));
    leader.change(AppChange::Move(disk(2)));
    leader.settle();
    leader.change(AppChange::Standby {
        place: disk(3),
        every_minutes: 60,
    });
    assert_contains(leader.warnings(), "the USB disk usb is not connected");
    leader.change(AppChange::Copy);
    leader.settle();
    for (old, new) in [(2, 4), (3, 5)] {
        leader.mark(old, NodePhase::Down);
        leader.admit(new, facts(new), 4000);
        leader.does(NodeAction::ReplaceNode {
            id: pi(new),
            old: pi(old),
        });
    }
    assert_eq!(
        [leader.tasks(4), leader.tasks(5)],
        [[Task::Run { leased: true }], [Task::Keep]]
    );
    let cache = view::list(leader.nodes(), leader.wall()).apps.remove(0);
    assert_contains(cache.sentence.text, "restore a backup");
}

#[test]
fn heavy_writes_cause_a_wear_warning_only_on_an_sd_card() {
    for (disk, daily_mib, warns) in [(None, 511, false), (None, 512, true), (Some("usb"), 9000, false)] {
        let mut leader = Leader::with_shop();
        leader.change(AppChange::Move(Place {
            disk: disk.map(str::to_owned),
            ..card(3)
        }));
        leader.settle();
        let usage = VolumeUsage {
            bytes: 1,
            daily_write_bytes: Some(daily_mib << 20),
        };
        let copy = CopyReport {
            volumes: ["data", "log"].map(|name| (name.to_owned(), usage)).into(),
            ..CopyReport::default()
        };
        let report = Report {
            copies: [(leader.shop().home.generation, copy)].into(),
            ..Report::default()
        };
        leader.memory.apps.record(&leader.state, pi(3), report);
        assert_eq!(
            leader.warnings().contains("wears out"),
            warns,
            "{disk:?}, {daily_mib} MiB"
        );
    }
}

#[test]
fn redeployment_that_omits_a_volume_causes_an_immediate_warning() {
    let mut leader = Leader::with_shop();
    let warnings = ["data", "typo", "typo"].map(|name| {
        let volumes = [name.to_owned(), "logs".to_owned()].into();
        leader.does(leader.put(
            "shop",
            Outline {
                volumes,
                ..outline(64)
            },
            card(2),
        ));
        leader.warnings()
    });
    assert_contains(&warnings[1], "these volumes: data.");
    assert_eq!([&warnings[0], &warnings[2]], [""; 2]);
}

#[test]
fn draining_a_node_retries_a_failed_app_move_after_a_delay() {
    let cancel = |leader: &mut Leader| {
        let to = leader.shop().transfer.as_ref().unwrap().to.generation;
        leader.change(AppChange::Cancel {
            to,
            failure: Some(Message::from("no space").into()),
        });
    };
    let mut leader = Leader::with_standby();
    leader.change(AppChange::Copy);
    cancel(&mut leader);
    leader.does(NodeAction::DrainNode { id: pi(2) });
    leader.step();
    assert!(leader.shop().moving().is_some());
    cancel(&mut leader);
    leader.settle();
    assert_eq!(leader.shop().home.node, pi(2));
    let shown =
        |leader: &Leader| view::app(leader.nodes(), "shop", leader.shop(), leader.wall()).transfer_error;
    assert_contains(shown(&leader).unwrap().text, "no space");
    leader.second += 600;
    assert_eq!(shown(&leader), None);
    leader.settle();
    assert_eq!(leader.shop().home.node, pi(1));
}

#[test]
fn a_pi_powers_off_only_after_its_apps_have_stopped() {
    for (action, ordered) in [
        (PowerAction::Reboot, vec![2]),
        (PowerAction::Shutdown, vec![1, 2, 3]),
    ] {
        let mut leader = Leader::with_shop();
        let pass = |leader: &mut Leader| {
            let now = leader.now();
            leader
                .memory
                .pass(&leader.state, pi(1), now)
                .into_iter()
                .for_each(|action| leader.does(action));
            [1, 2].map(|number| leader.state.node(pi(number)).unwrap().phase)
        };
        // The latest report is from a time when the app had no containers.
        leader.change(AppChange::Stop);
        leader.change(AppChange::Allow(["openfaas-fn".to_owned()].into()));
        leader.complete_orders();
        leader.change(AppChange::Allow([].into()));
        leader.change(AppChange::Start);
        leader.does(NodeAction::Power {
            action,
            nodes: ordered.into_iter().map(|number| (pi(number), 1)).collect(),
        });
        assert_eq!(
            (pass(&mut leader), leader.tasks(2)),
            ([NodePhase::Up; 2], vec![Task::Keep])
        );
        leader.settle();
        assert_eq!(pass(&mut leader)[1], NodePhase::Down);
        leader.mark(2, NodePhase::Up);
        assert_eq!(leader.tasks(2), [Task::Run { leased: false }]);
    }
}

#[test]
fn volume_transfer_waits_while_either_pi_is_updating() {
    for number in [2, 3] {
        let mut leader = Leader::with_standby();
        let version = "9.0.0".parse().unwrap();
        let change = UpdateChange::StartSystem {
            version,
            architecture: Architecture::Arm64,
            source: pi(1),
        };
        leader.does(UpdateAction::ChangeUpdate { change });
        leader.second += 3600;
        assert_eq!(leader.planned(), [AppAction::change("shop", AppChange::Copy)]);
        let change = UpdateChange::Turn {
            number: leader.state.revision().0,
            node: pi(number),
        };
        leader.does(UpdateAction::ChangeUpdate { change });
        assert_eq!(leader.planned(), []);
    }
}

#[test]
fn app_move_is_not_completed_if_the_destination_node_is_removed() {
    let mut leader = Leader::with_shop();
    leader.change(AppChange::Move(card(3)));
    (0..2).for_each(|_| assert!(leader.step()));
    assert_eq!(leader.shop().moving().unwrap().step, Step::Copying);
    leader.complete_orders();
    let last_step = leader.planned().remove(0);
    assert_contains(
        leader.refusal(NodeAction::RemoveNode { id: pi(3) }),
        "pi-3 still has apps",
    );
    leader.mark(3, NodePhase::Down);
    leader.does(NodeAction::RemoveNode { id: pi(3) });
    assert_contains(leader.refusal(last_step), "changed in the meantime");
    leader.settle();
    assert_eq!(leader.tasks(2), [Task::Run { leased: false }]);
}

#[test]
fn a_pi_with_volumes_can_be_removed_only_while_it_is_offline() {
    let mut leader = Leader::with_standby();
    for number in [2, 3] {
        assert_contains(
            leader.refusal(NodeAction::RemoveNode { id: pi(number) }),
            "(shop)",
        );
    }
    leader.mark(3, NodePhase::Down);
    leader.does(NodeAction::RemoveNode { id: pi(3) });
    assert_eq!(leader.shop().standby, None);
    leader.change(AppChange::Remove { volumes: false });
    assert_contains(leader.refusal(NodeAction::RemoveNode { id: pi(2) }), "(shop)");
}

#[test]
fn app_fails_over_only_after_the_old_nodes_lease_has_expired() {
    let mut leader = Leader::with_standby();
    assert_eq!(leader.tasks(2), [Task::Run { leased: true }]);
    assert_contains(leader.recover().unwrap_err(), "pi-2 is online");
    leader.mark(2, NodePhase::Down);
    leader.second += plan::FENCE_DELAY.as_secs() - 1;
    assert_contains(leader.recover().unwrap_err(), "may still be running on pi-2");
    leader.second += 1;
    let outdated = AppAction::change("shop", leader.recover().unwrap());

    leader.mark(2, NodePhase::Up);
    let now = leader.now();
    leader.memory.apps.renew_lease(pi(2), now);
    leader.mark(2, NodePhase::Down);
    assert_contains(leader.refusal(outdated), "changed in the meantime");
    assert_contains(leader.recover().unwrap_err(), "may still be running on pi-2");

    leader.second += plan::FENCE_DELAY.as_secs();
    leader.change(leader.recover().unwrap());
    assert_eq!(
        [leader.tasks(2), leader.tasks(3)],
        [[Task::Keep], [Task::Run { leased: false }]]
    );
}

/// Deploys a function that requests this much memory, and places it.
fn deploy_function(leader: &mut Leader, namespace: &str, mib: u32) {
    let deployment = serde_json::json!({"service": "env", "image": "bramble/env", "requests": {"memory": format!("{mib}Mi")}});
    let spec =
        Arc::new(FunctionSpec::check(&serde_json::from_value(deployment).unwrap(), namespace).unwrap());
    leader.does(FunctionAction::PutFunction {
        spec,
        expect: Expect::Any,
    });
    place_functions(leader);
}

fn place_functions(leader: &mut Leader) {
    for action in cluster::plan(&leader.state, &cluster::Observed::default()).actions {
        leader.does(action);
    }
}

#[test]
fn functions_are_evicted_for_an_app_that_needs_their_memory() {
    let mut leader = Leader::new();
    leader.admit(1, facts(1), 4000);
    deploy_function(&mut leader, "", 400);
    assert_eq!(desired(&leader.state, pi(1)).len(), 1);
    leader.does(leader.put("shop", outline(400), card(1)));
    (0..2).for_each(|_| place_functions(&mut leader));
    assert_eq!(desired(&leader.state, pi(1)).len(), 0);
}

#[test]
fn recreated_namespace_does_not_inherit_access_to_an_app() {
    let mut leader = Leader::new();
    leader.admit(1, facts(1), 4000);
    leader.does(leader.put("shop", outline(64), card(1)));
    let create = || AccessAction::PutNamespace {
        name: "team".to_owned(),
        namespace: Namespace::default(),
        expect: Expect::Any,
    };
    let allow = || AppAction::change("shop", AppChange::Allow(["team".to_owned()].into()));
    let hosts = |leader: &mut Leader| {
        deploy_function(leader, "team", 64);
        desired(&leader.state, pi(1))
            .pop_last()
            .unwrap()
            .1
            .spec
            .labels
            .get(HOSTS_LABEL)
            .cloned()
    };
    assert_contains(leader.refusal(allow()), "team");
    leader.does(create());
    leader.does(allow());
    assert_eq!(hosts(&mut leader).unwrap(), "db.shop=198.18.1.1,shop=198.18.1.1");

    leader.does(FunctionAction::RemoveFunction {
        name: "env.team".parse().unwrap(),
    });
    leader.does(AccessAction::RemoveNamespace {
        name: "team".to_owned(),
    });
    leader.does(create());
    assert_eq!(hosts(&mut leader), None);
    assert!(orders(&leader.state, pi(1)).routes["shop"].namespaces.is_empty());
}
