//! Decides when each node may carry out its shutdown or reboot order. See [`crate::nodes::power`] for the sequence.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use api::{
    FunctionName, NodeId,
    leader::sync::{Phase, SILENCE},
    memory::EngineHealth,
};

use crate::{
    Action, NodeAction, PlacementAction, Plan,
    apps::place::Nodes,
    nodes::{Node, NodePhase, liveness::Liveness, power::has_successor},
    placement::Replica,
    state::State,
    time::Moment,
};

/// How long a node may take to hand over its work before it powers off anyway. This is long enough to copy large images
/// over Wi-Fi.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(300);

/// The same for a node whose starts hang. Its calls and apps can end, but Docker cannot remove the hung containers.
const HUNG_TIMEOUT: Duration = Duration::from_secs(60);

/// The leader's record of nodes that are handing over their work. A new leader restarts their timers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Departures {
    since: BTreeMap<NodeId, Moment>,
}

impl Departures {
    /// Returns actions that mark nodes as down when they are due to power off. The leader goes last. `plan` is the next
    /// placement plan.
    pub(crate) fn decide(
        &mut self,
        nodes: Nodes<'_>,
        plan: &Plan,
        liveness: &Liveness,
        leader: NodeId,
        now: Moment,
    ) -> Vec<Action> {
        let Nodes { state, reports, apps } = nodes;
        self.since
            .retain(|id, _| state.node(*id).is_some_and(Node::is_leaving));
        let leaving: Vec<(NodeId, &Node)> = state
            .nodes()
            .iter()
            .filter(|(_, node)| node.is_leaving())
            .map(|(id, node)| (*id, node.as_ref()))
            .collect();
        if leaving.is_empty() {
            return Vec::new();
        }
        let (mut busy, has_successor) = (busy(state, plan), has_successor(state));
        // Without its engine, a node cannot stop anything, and a reboot is the remedy.
        let has_engine = |node: &NodeId| reports.engine(*node) != EngineHealth::Down;
        busy.retain(has_engine);
        let stopping = state.apps().iter().filter(|(_, app)| {
            state.node(app.home.node).is_some_and(Node::is_leaving) && !apps.has_stopped(state, app)
        });
        let stopping: Vec<NodeId> = stopping
            .map(|(_, app)| app.home.node)
            .filter(has_engine)
            .collect();
        // Controllers wait until the apps have stopped. Otherwise no controller would be left to let the apps' nodes
        // power off.
        let apps_go_first = !stopping.is_empty();
        busy.extend(stopping);
        let others_go_first = state.nodes().iter().any(|(id, node)| {
            let is_on = node.is_leaving() || liveness.silence(*id, now) <= SILENCE;
            !node.controller && node.power.is_some() && is_on
        });
        let mut due: Vec<NodeId> = Vec::new();
        for (id, node) in leaving {
            let since = *self.since.entry(id).or_insert(now);
            let waits = busy.contains(&id)
                || (node.controller && (has_successor || others_go_first || apps_go_first));
            let hangs = reports.memory(id).is_some_and(|report| report.starts_hang);
            if !waits || now.since(since) >= if hangs { HUNG_TIMEOUT } else { HANDOVER_TIMEOUT } {
                due.push(id);
            }
        }
        due.sort_by_key(|id| *id == leader);
        let mark = |id| {
            Action::Node(NodeAction::MarkNode {
                id,
                phase: NodePhase::Down,
            })
        };
        due.into_iter().map(mark).collect()
    }
}

/// Returns the nodes with replicas that are about to move elsewhere or are finishing their calls.
fn busy(state: &State, plan: &Plan) -> BTreeSet<NodeId> {
    let planned = plan.actions.iter().filter_map(|action| match action {
        Action::Placement(PlacementAction::Assign { relies_on, .. }) => Some(relies_on.functions.keys()),
        _ => None,
    });
    let replicas = || state.replicas().values();
    let is_arriving = |replica: &&Arc<Replica>| {
        let node = state.node(replica.node);
        replica.phase == Phase::Starting
            && node.is_some_and(|node| node.phase == NodePhase::Up && !node.is_evacuating())
    };
    let arriving = replicas().filter(is_arriving).map(|replica| &replica.function);
    let moving: BTreeSet<&FunctionName> = planned.flatten().chain(arriving).collect();
    replicas()
        .filter(|replica| replica.is_draining() || moving.contains(&replica.function))
        .map(|replica| replica.node)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        apps::AppReports,
        nodes::reports::Reports,
        testing::{World, bramble, moment, pi},
    };

    /// Returns the nodes that are due to power off after `seconds` without any reports.
    fn due_nodes(world: &World, departures: &mut Departures, seconds: u64) -> Vec<NodeId> {
        let (liveness, now) = (Liveness::new(moment(0)), moment(seconds * 1000));
        let due = departures.decide(
            Nodes {
                state: &world.state,
                reports: &Reports::new(now),
                apps: &AppReports::new(now),
            },
            &world.plan(),
            &liveness,
            pi(1),
            now,
        );
        let node = |action| match action {
            Action::Node(NodeAction::MarkNode {
                id,
                phase: NodePhase::Down,
            }) => id,
            other => panic!("{other}"),
        };
        due.into_iter().map(node).collect()
    }

    #[test]
    fn a_node_powers_off_once_others_have_taken_over_its_replicas() {
        let mut departures = Departures::default();
        let world = bramble().nodes(2).deployed("env").scaled("env", 2).settled();
        let world = world.ordered_off(&[2]);
        assert_eq!(
            due_nodes(&world, &mut departures, 0),
            [],
            "a replacement is planned"
        );
        let world = world.planned();
        assert_eq!(
            due_nodes(&world, &mut departures, 1),
            [],
            "the replacement is starting"
        );
        let world = world.reported(Phase::Ready).planned();
        assert_eq!(
            due_nodes(&world, &mut departures, 2),
            [],
            "the old replica is draining"
        );
        let world = world.reported(Phase::Ready);
        assert_eq!(due_nodes(&world, &mut departures, 3), [pi(2)]);
        assert_eq!(world.spread("env"), [(1, 2)]);
    }

    #[test]
    fn a_replica_that_fits_nowhere_else_does_not_delay_a_shutdown() {
        let large = r#"env,"requests":{"memory":"64Mi"}"#;
        let world = bramble().node(1, 10).node(2, 500).deployed(large).settled();
        let world = world.ordered_off(&[2]);
        assert_eq!(due_nodes(&world, &mut Departures::default(), 0), [pi(2)]);
    }

    #[test]
    fn controller_powers_off_last_when_all_nodes_shut_down() {
        let mut departures = Departures::default();
        let world = bramble().nodes(3).deployed("env").scaled("env", 3).settled();
        let world = world.ordered_off(&[1, 2, 3]);
        assert_eq!(world.plan().actions, []);
        assert_eq!(due_nodes(&world, &mut departures, 0), [pi(2), pi(3)]);
        let world = world.down(2).down(3);
        assert_eq!(world.plan().actions, []);
        assert_eq!(
            due_nodes(&world, &mut departures, 4),
            [],
            "the others may still be on"
        );
        assert_eq!(due_nodes(&world, &mut departures, 5), [pi(1)]);
    }

    #[test]
    fn a_controller_powers_off_once_it_is_demoted_or_after_five_minutes() {
        let mut departures = Departures::default();
        let world = bramble().nodes(2).ordered_off(&[1]);
        assert_eq!(due_nodes(&world, &mut departures, 0), []);
        assert_eq!(due_nodes(&world, &mut departures, 299), []);
        assert_eq!(due_nodes(&world, &mut departures, 300), [pi(1)]);
        let world = world.does(NodeAction::SetController {
            id: pi(1),
            controller: false,
        });
        assert_eq!(due_nodes(&world, &mut Departures::default(), 0), [pi(1)]);
    }
}
