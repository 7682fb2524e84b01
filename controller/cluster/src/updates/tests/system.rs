use api::updates::SystemFacts;

use super::*;

fn id(text: &str) -> UpdateId {
    text.parse().unwrap()
}

/// Sets the system version and architecture that Pi `number` reports. The Pi's program version is always 1.8.0.
fn with_system(world: World, number: u128, system: Option<(&str, &str)>) -> World {
    let mut facts = Box::new(world.state.node(pi(number)).unwrap().facts.clone());
    "1.8.0".clone_into(&mut facts.version);
    facts.system = system.map(|(version, architecture)| SystemFacts {
        version: version.to_owned(),
        architecture: architecture.to_owned(),
    });
    world.does(NodeAction::UpdateFacts {
        id: pi(number),
        facts,
    })
}

/// Creates five Pis: three voters with arm64 systems, one Pi with an armhf system, and one that does not support system
/// updates.
fn mixed() -> (World, Membership) {
    let (mut world, members) = world(5, 3);
    for number in 1..=3 {
        world = with_system(world, number, Some(("1.7.0", "arm64")));
    }
    let world = with_system(world, 4, Some(("1.7.0", "armhf")));
    (with_system(world, 5, None), members)
}

fn start_system() -> UpdateAction {
    let change = UpdateChange::start(id("1.8.0-arm64-system"), pi(5));
    UpdateAction::ChangeUpdate { change }
}

/// Starts the system update, and begins updating the first Pi.
fn at_first_turn() -> (World, Membership) {
    let (world, members) = mixed();
    let world = world.does(start_system());
    let UpdateStep::Propose(change) = next(&world, &members) else {
        panic!("expected a node's turn");
    };
    (world.does(UpdateAction::ChangeUpdate { change }), members)
}

/// Returns the next step after Pi 2 has reported that it needs a reboot.
fn when_staged(world: &World, members: &Membership) -> UpdateStep {
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let mut request = report(&world.state, 2);
    request.update = Some(UpdateReport {
        number: world.state.updates().latest.as_ref().unwrap().number,
        words: "is about to reboot".into(),
        failed: false,
        needs_reboot: true,
    });
    receive(&world.state, &mut memory, pi(2), &request, moment(0)).unwrap();
    step(&world.state, &memory.reports, members, moment(0))
}

#[test]
fn system_update_skips_unsupported_nodes_and_suggests_another_file() {
    let (mut world, members) = at_first_turn();
    let ordered = order(&world.state, pi(2)).unwrap();
    assert_eq!(
        (ordered.version.as_str(), &ordered.holders[..]),
        ("1.8.0-arm64-system", &[pi(5)][..])
    );
    for number in 1..=3 {
        world = with_system(world, number, Some(("1.8.0", "arm64")));
    }

    let memory = LeaderMemory::new(&world.state, moment(0));
    let shown = view(&world.state, &memory.reports, &members, moment(0));

    assert_eq!(
        (shown.phase, shown.system.as_deref()),
        (v1::UpdatePhase::Done, Some("arm64"))
    );
    assert_eq!(
        shown.sentences[0],
        "System 1.8.0 or later is running on 3 of 5 Pis."
    );
    assert_eq!(
        shown.sentences[1],
        "pi-3b-plus-0005 does not support system updates and is skipped. Update it with bramble-1.8.0.update."
    );
    assert!(shown.sentences[2].starts_with("pi-3b-plus-0004 has a different architecture"));
}

#[test]
fn system_update_reboots_a_controller_only_if_a_majority_stays_up() {
    let (world, members) = at_first_turn();
    let world = world.down(3);
    assert!(
        matches!(when_staged(&world, &members), UpdateStep::Wait(message) if message.contains("more than half"))
    );

    let world = world.up(3);
    let UpdateStep::Reboot(reboot) = when_staged(&world, &members) else {
        panic!("expected a reboot");
    };
    let world = world.does(*reboot);
    assert!(world.state.node(pi(2)).unwrap().is_leaving());
    assert!(matches!(when_staged(&world, &members), UpdateStep::Wait(_)));
}

#[test]
fn update_moves_on_only_after_the_pi_reports_the_new_system() {
    let (world, members) = at_first_turn();
    let world = with_system(world, 2, None);
    assert!(matches!(next(&world, &members), UpdateStep::Wait(_)));
    let world = with_system(world, 2, Some(("1.8.0", "arm64")));
    assert!(
        matches!(next(&world, &members), UpdateStep::Propose(UpdateChange::Turn { node, .. }) if node == pi(3))
    );
}

#[test]
fn system_update_must_be_newer_and_supported_by_a_pi() {
    let (world, _) = mixed();
    let refusal = |world: &World, text| check(&world.state, id(text)).unwrap_err();
    assert_eq!(check(&world.state, id("1.8.0-arm64-system")), Ok(()));
    assert!(refusal(&world, "1.7.0-arm64-system").contains("already installed"));
    assert!(refusal(&world, "1.6.0-arm64-system").contains("already runs 1.7.0"));
    let world = with_system(world, 4, None);
    assert!(refusal(&world, "1.8.0-armhf-system").contains("choose the program update"));
}

#[test]
fn system_update_on_a_usb_stick_is_offered_before_the_program_update() {
    let (mut world, _) = mixed();
    world = with_version(with_system(world, 4, None), 5, "1.7.0");
    let offered = |world: &World| {
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        let mut request = report(&world.state, 2);
        request.update_on_stick = Some("1.8.0".to_owned());
        request.systems_on_stick = ["1.8.0-arm64-system", "1.8.0-armhf-system"]
            .map(str::to_owned)
            .into();
        receive(&world.state, &mut memory, pi(2), &request, moment(0)).unwrap();
        on_stick(&world.state, &memory.reports).unwrap().0
    };
    assert_eq!(offered(&world), id("1.8.0-arm64-system"));
    assert_eq!(offered(&world.does(start_system())), id("1.8.0"));
}
