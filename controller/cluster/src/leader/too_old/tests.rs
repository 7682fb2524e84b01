use api::{Timestamp, updates::UpdateReport};

use super::*;
use crate::{
    UpdateAction,
    leader::sync,
    testing::{World, bramble, moment, pi, report},
    updates::UpdateChange,
};

/// A bramble of two Pis with a replica each. Pi 2 has just reported a version that is too old.
struct Scene {
    world: World,
    memory: LeaderMemory,
    request: SyncRequest,
}

impl Scene {
    fn new() -> Self {
        let world = bramble().nodes(2).deployed("env").scaled("env", 2).settled();
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        let mut request = report(&world.state, 2);
        "0.0.1".clone_into(&mut request.facts.version);
        (request.generation, request.routes) = (None, None);
        let actions = receive(&world.state, &mut memory.reports, pi(2), &request, moment(0));
        Self {
            world: actions.into_iter().fold(world, World::does),
            memory,
            request,
        }
    }

    fn orders(&self) -> Orders {
        let now = lights::Now {
            wall: Timestamp::default(),
            minute_of_day: 0,
        };
        orders(&self.world.state, &self.memory, pi(2), &self.request, now).unwrap()
    }

    fn updating(self) -> Self {
        let change = UpdateChange::start(Version::current().into(), pi(1));
        Self {
            world: self.world.does(UpdateAction::ChangeUpdate { change }),
            ..self
        }
    }

    fn report_progress(&mut self, words: &str, needs_reboot: bool) -> Vec<Action> {
        self.request.update = Some(UpdateReport {
            number: self.orders().update.unwrap().number,
            words: words.into(),
            failed: !needs_reboot,
            needs_reboot,
        });
        let reports = &mut self.memory.reports;
        receive(&self.world.state, reports, pi(2), &self.request, moment(0))
    }
}

#[test]
fn too_old_node_is_offline_and_gets_only_the_reason() {
    let scene = Scene::new();
    assert!(!scene.world.state.is_up(pi(2)));

    let orders = scene.orders();

    assert_eq!(orders.desired, Some(BTreeMap::new()));
    // The agent refuses orders that are older than its containers.
    assert_eq!(Some(orders.generation), scene.world.state.generation(pi(2)));
    let routes = orders.routes.unwrap();
    assert_eq!((routes.functions.len(), routes.nodes.len()), (0, 2));
    for text in [orders.screen_message, orders.first_visit_code] {
        assert!(text.unwrap().contains("runs Bramble 0.0.1, which is too old"));
    }
}

#[test]
fn process_that_passes_its_trial_gets_its_replicas_and_all_routes() {
    let mut scene = Scene::new();
    let first = scene.orders();
    scene.request.generation = Some(first.generation);
    scene.request.routes = first.routes.map(|routes| routes.revision);
    let repeated = scene.orders();
    assert_eq!((repeated.desired, repeated.routes), (None, None));

    // During a trial, the agent takes the routes but not the list of replicas.
    scene.request.generation = None;
    scene.request.facts.version = Version::current().to_string();
    let state = &scene.world.state;
    let actions = sync::receive(state, &mut scene.memory, pi(2), &scene.request, moment(0)).unwrap();
    let world = actions.into_iter().fold(scene.world, World::does);

    let orders = orders_now(&world.state, pi(2), &scene.request).unwrap();
    assert!(world.state.is_up(pi(2)));
    assert_eq!(orders.desired.unwrap().len(), 1);
    assert_eq!(orders.routes.unwrap().functions.len(), 1);
    assert_eq!((orders.screen_message, orders.first_visit_code), (None, None));
}

#[test]
fn too_old_node_gets_the_update_without_a_turn_and_reboots_when_it_is_ready() {
    let mut scene = Scene::new().updating();
    let orders = scene.orders();
    assert_eq!(
        (orders.update.unwrap().holders, orders.power),
        (vec![pi(1)], None)
    );

    assert_eq!(scene.report_progress("is about to reboot", true), []);

    assert_eq!(scene.orders().power, Some(PowerAction::Reboot));
}

#[test]
fn warning_says_why_the_update_failed() {
    let mut scene = Scene::new().updating();
    scene.report_progress("has a full card", false);
    let state = &scene.world.state;
    let warning = |reports: &Reports| warning(state, reports, pi(2), state.node(pi(2)).unwrap());

    let sentence = warning(&scene.memory.reports).unwrap().sentence;

    assert!(
        sentence.ends_with("pi-3b-plus-0002 has a full card."),
        "{sentence}"
    );
    assert_eq!(warning(&Reports::new(moment(0))), None, "it may be switched off");
}
