use api::nodes::facts::EngineKind;

use super::*;
use crate::testing::{World, bramble, name, pi, spec};

fn schedule(world: &World, text: &str) -> Result<NodeId, BTreeMap<NodeId, String>> {
    let spec = spec(text);
    let mut counts = BTreeMap::new();
    for (_, replica) in world.state.replicas_of(&spec.name) {
        *counts.entry(replica.node).or_default() += 1;
    }
    let sentences = |refusals: BTreeMap<NodeId, Reason>| {
        refusals
            .into_iter()
            .map(|(node, reason)| (node, reason.to_string()))
            .collect()
    };
    let function = world.state.function(&spec.name);
    let request = PlacementRequest {
        spec: &spec,
        image: function.and_then(|function| function.image.as_deref()),
        version: None,
    };
    Draft::new(&world.state)
        .schedule(request, &counts)
        .map_err(sentences)
}

fn refusal(world: &World, text: &str) -> String {
    let refusals = schedule(world, text).unwrap_err();
    refusals.into_values().next().unwrap()
}

const MIB_128: &str = r#""requests":{"memory":"128Mi"}"#;

#[test]
fn a_replica_goes_to_the_node_with_the_most_free_memory() {
    let world = bramble().node(1, 300).node(2, 700).node(3, 500);
    assert_eq!(schedule(&world, "env"), Ok(pi(2)));
}

#[test]
fn second_replica_goes_to_a_different_node() {
    let world = bramble().node(1, 900).node(2, 200).deployed("env").planned();
    assert_eq!(world.spread("env"), [(1, 1)]);
    assert_eq!(schedule(&world, "env"), Ok(pi(2)));
}

#[test]
fn ties_are_broken_by_node_id() {
    assert_eq!(schedule(&bramble().nodes(3), "env"), Ok(pi(1)));
}

#[test]
fn refusal_shows_the_free_memory_of_each_full_node() {
    let world = bramble().node(1, 100).node(2, 40);
    let refusals = schedule(&world, &format!("env,{MIB_128}")).unwrap_err();
    assert_eq!(
        refusals[&pi(1)],
        "not enough memory (128 MiB requested, 100 MiB of 100 MiB free)"
    );
    assert_eq!(
        refusals[&pi(2)],
        "not enough memory (128 MiB requested, 40 MiB of 40 MiB free)"
    );
}

#[test]
fn draining_replicas_still_hold_their_memory() {
    let world = bramble()
        .node(1, 150)
        .deployed(&format!("env,{MIB_128}"))
        .planned()
        .scaled("env", 0)
        .planned();
    assert!(
        world
            .state
            .replicas()
            .values()
            .all(|replica| replica.is_draining())
    );
    assert_eq!(
        refusal(&world, &format!("other,{MIB_128}")),
        "not enough memory (128 MiB requested, 22 MiB of 150 MiB free)"
    );
}

#[test]
fn cpu_capacity_is_enforced() {
    let world = bramble().node(1, 900);
    let text = r#"env,"requests":{"cpu":"4"}"#;
    assert_eq!(
        refusal(&world, text),
        "not enough CPU (4 cores requested, 3.9 cores of 3.9 cores free)"
    );
}

#[test]
fn an_image_for_another_architecture_is_refused_with_an_explanation() {
    let only_32 = |number| {
        move |facts: &mut api::NodeFacts| {
            facts.platforms = vec!["linux/arm/v7".parse().unwrap()];
            facts.name = format!("pi-2b-{}", pi(number).tail());
        }
    };
    let figlet = r#"figlet,"image":"ghcr.io/openfaas/figlet:latest""#;
    let world = bramble()
        .node_with(1, 924, only_32(1))
        .deployed(figlet)
        .image_found("figlet", &["linux/amd64", "linux/arm64"]);
    assert_eq!(
        refusal(&world, figlet),
        "this 32-bit Pi needs linux/arm/v7, but the image is built for linux/amd64, linux/arm64"
    );
}

#[test]
fn replica_is_not_placed_until_its_image_is_found() {
    let figlet = r#"figlet,"image":"figlet:latest""#;
    let world = bramble().nodes(1).deployed(figlet);
    assert_eq!(refusal(&world, figlet), "waiting for the image to be found");
    let world = world.image_missing("figlet", "nobody has it");
    assert_eq!(refusal(&world, figlet), "nobody has it");
    let world = world.image_found("figlet", &["linux/arm64"]);
    assert_eq!(schedule(&world, figlet), Ok(pi(1)));
}

#[test]
fn image_linked_for_4k_pages_is_not_placed_on_a_16k_node() {
    let figlet = r#"figlet,"image":"figlet:latest""#;
    let world = bramble()
        .node_with(1, 924, |facts| facts.page_bytes = 16_384)
        .deployed(figlet)
        .image_found_with("figlet", &["linux/arm64"], |variant| {
            variant.page_bytes = Some(4096)
        });
    assert!(
        refusal(&world, figlet)
            .starts_with("it uses 16 KiB memory pages, but the image's program is linked for 4 KiB"),
        "{}",
        refusal(&world, figlet)
    );
}

#[test]
fn built_in_images_run_on_every_node() {
    assert_eq!(schedule(&bramble().node(1, 700), "env"), Ok(pi(1)));
}

#[test]
fn node_without_docker_runs_only_built_in_functions() {
    let world = bramble().node_with(1, 924, |facts| facts.engine = EngineKind::Process);
    assert_eq!(schedule(&world, "env"), Ok(pi(1)));
    let reason = refusal(&world, r#"figlet,"image":"figlet:latest""#);
    assert_eq!(
        reason,
        "its engine (process) runs only built-in functions, not figlet:latest; install Docker on it, or use a built-in \
         image (bramble/…)"
    );
}

#[test]
fn constraints_select_nodes_by_board_hostname_architecture_or_os() {
    let world = bramble()
        .node(1, 700)
        .node_with(2, 1900, |facts| facts.name = "pi-4b-0002".to_owned());
    let on = |constraint: &str| schedule(&world, &format!(r#"env,"constraints":["{constraint}"]"#));
    assert_eq!(on("board=pi-4b"), Ok(pi(2)));
    assert_eq!(on("board=pi-3b-plus"), Ok(pi(1)));
    assert_eq!(on("kubernetes.io/hostname=pi-3b-plus-0001"), Ok(pi(1)));
    assert!(on("kubernetes.io/arch=arm64").is_ok() && on("kubernetes.io/os=linux").is_ok());
    let refusals = on("board=pi-5").unwrap_err();
    assert_eq!(refusals[&pi(1)], "it does not match the constraint board=pi-5");
    assert!(on("kubernetes.io/arch=riscv64").is_err() && on("kubernetes.io/os=lin").is_err());
}

#[test]
fn nodes_that_are_down_or_cordoned_accept_no_new_replicas() {
    let world = bramble().nodes(2).down(1).cordoned(2);
    let refusals = schedule(&world, "env").unwrap_err();
    assert_eq!(refusals[&pi(1)], "unplugged or unreachable");
    assert_eq!(refusals[&pi(2)], "cordoned");
}

const BLINK: &str = r#"blink,"annotations":{"bramble.devices":"gpio"}"#;

fn offers(devices: &str) -> impl FnOnce(&mut api::NodeFacts) {
    let devices = devices.parse().unwrap();
    |facts| facts.devices = devices
}

#[test]
fn a_function_runs_only_where_its_device_is_present_and_allowed() {
    let world = bramble()
        .node(1, 700)
        .node_with(2, 924, offers("gpio,i2c"))
        .node_with(3, 924, offers("gpio"));
    assert_eq!(
        schedule(&world, "env"),
        Ok(pi(2)),
        "other functions can run anywhere"
    );
    let refusals = schedule(&world, BLINK).unwrap_err();
    assert_eq!(refusals[&pi(1)], "it has no gpio, which the function needs");
    assert_eq!(
        refusals[&pi(2)],
        "functions are not allowed to use gpio on it; an admin can allow this with `bramble nodes devices \
         pi-3b-plus-0002 --allow gpio`"
    );
    let world = world.allowed(3, "gpio").allowed(1, "gpio");
    assert_eq!(
        schedule(&world, BLINK),
        Ok(pi(3)),
        "an allowed device must also be present"
    );
}

#[test]
fn every_requested_device_must_be_allowed_on_the_node() {
    let world = bramble()
        .node_with(1, 924, offers("gpio,i2c,camera"))
        .allowed(1, "i2c,camera");
    let both = r#"blink,"annotations":{"bramble.devices":"gpio,i2c"}"#;
    assert_eq!(
        refusal(&world, both),
        "functions are not allowed to use gpio on it; an admin can allow this with `bramble nodes devices \
         pi-3b-plus-0001 --allow gpio,i2c,camera`"
    );
    assert_eq!(schedule(&world.allowed(1, "gpio,i2c"), both), Ok(pi(1)));
}

#[test]
fn a_node_without_a_bus_says_how_to_turn_it_on() {
    let world = bramble().node_with(1, 924, offers("gpio"));
    for (bus, advice) in [("spi", "`dtoverlay=spi`"), ("i2c", "`dtparam=i2c_arm=on`")] {
        let text = refusal(&world, &BLINK.replace("gpio", bus));
        assert!(text.contains(advice), "{text}");
    }
}

#[test]
fn a_node_without_docker_reports_that_it_does_not_support_devices() {
    let world = bramble()
        .node_with(1, 924, |facts| facts.engine = EngineKind::Process)
        .allowed(1, "gpio");
    assert!(refusal(&world, BLINK).contains("install Docker on it"));
}

#[test]
fn node_low_on_memory_accepts_only_replacement_replicas() {
    let world = bramble().nodes(1).deployed("env").settled();
    let refusal = |world: &World| {
        let function = world.state.function(&name("env")).unwrap();
        let draft = Draft::new(&world.state).with_short_of_memory([pi(1)].into());
        let refusals = draft.refusals(PlacementRequest::of(function));
        refusals.into_values().next()
    };
    assert_eq!(
        refusal(&world).unwrap().to_string(),
        "it is low on memory and accepts no new replicas until some is freed"
    );
    assert_eq!(refusal(&world.deployed("env")), None);
}

#[test]
fn batch_placement_chooses_the_same_nodes_as_single_placement() {
    let world = bramble().node(1, 200).node(2, 700).node(3, 400).deployed("env");
    let function = world.state.function(&name("env")).unwrap();
    let request = PlacementRequest::of(function);
    let mut counts = BTreeMap::from([(pi(2), 2)]);
    let mut draft = Draft::new(&world.state);
    for Placement { node, .. } in
        Draft::new(&world.state).place(function, &counts, 1000, 0, Occasion::Missing)
    {
        assert_eq!(draft.schedule(request, &counts), Ok(node));
        draft.add(node, function);
        *counts.entry(node).or_default() += 1;
    }
    assert!(draft.schedule(request, &counts).is_err(), "all nodes are full");
}
