//! Derives the gateways' routes from the state.

use std::collections::BTreeMap;

use api::{
    FunctionName, Generation, NodeId,
    sync::{FunctionRoute, Routes},
};

use crate::{nodes::NodePhase, state::State};

/// The routes for `state`. Draining replicas get no new invocations; during an update, ready replicas of both
/// versions serve.
pub fn routes(state: &State) -> Routes {
    let nodes = state.nodes();
    let mut functions: BTreeMap<FunctionName, FunctionRoute> = state
        .functions()
        .iter()
        .map(|(name, function)| {
            let route = FunctionRoute {
                created: Some(function.created),
                public: function.spec.is_public(),
                ..FunctionRoute::default()
            };
            (name.clone(), route)
        })
        .collect();
    for (id, replica) in state.replicas() {
        if state.is_serving(replica)
            && let Some(route) = functions.get_mut(&replica.function)
        {
            route.ready.insert(*id, replica.node);
            // Use the replica's own version, so that limits change only when the ready replicas do.
            let spec = state
                .function(&replica.function)
                .and_then(|function| function.spec_of(replica.version));
            if let Some(limit) = spec.and_then(|spec| spec.max_inflight()) {
                route.limits.insert(*id, limit);
            }
            let limit = spec.and_then(|spec| spec.exec_timeout());
            let limit = limit.map(|limit| u32::try_from(limit.as_secs()).unwrap_or(u32::MAX));
            route.limit_s = route.limit_s.max(limit);
        }
    }
    let up = |id: &NodeId| nodes.get(id).is_some_and(|node| node.phase == NodePhase::Up);
    let controllers = || nodes.iter().filter(|(_, node)| node.controller);
    Routes {
        revision: state.routes_revision(),
        nodes: nodes.iter().map(|(id, node)| (*id, node.facts.address)).collect(),
        removed: state.removed().clone(),
        controllers: controllers().map(|(id, _)| *id).collect(),
        leader: state.leader().filter(up),
        names: nodes
            .iter()
            .map(|(id, node)| (*id, node.facts.name.clone()))
            .collect(),
        gateway: state.gateway().clone(),
        https: (!state.settings.https.is_unused()).then_some(state.settings.https.revision),
        functions,
    }
}

impl State {
    /// The version of the routes, which increases whenever the result of [`crate::placement::routes::routes`] may have
    /// changed.
    pub fn routes_revision(&self) -> Generation {
        Generation {
            epoch: self.epoch,
            number: self.routes_revision,
        }
    }
}

#[cfg(test)]
mod tests {
    use api::{ReplicaId, gateway::GatewaySettings};

    use super::*;
    use crate::{
        SettingsAction,
        testing::{bramble, name},
    };

    #[test]
    fn each_replica_has_the_concurrency_limit_of_its_own_version() {
        let limited = |most: u32| format!(r#"env,"envVars":{{"max_inflight":"{most}"}}"#);
        let world = bramble()
            .nodes(2)
            .deployed(&limited(4))
            .scaled("env", 2)
            .settled();
        let before = routes(&world.state);
        let limits = |routes: &Routes| routes.functions[&name("env")].limits.clone();
        assert_eq!(limits(&before), [(ReplicaId(1), 4), (ReplicaId(2), 4)].into());
        let world = world.deployed(&limited(1));
        assert_eq!(routes(&world.state), before, "as long as the same replicas serve");
        let limits: Vec<_> = limits(&routes(&world.settled().state)).into_values().collect();
        assert_eq!(limits, [1, 1]);
    }

    #[test]
    fn a_call_gets_the_longest_timeout_of_any_serving_version() {
        let timed = |limit: &str| format!(r#"env,"envVars":{{"exec_timeout":"{limit}"}}"#);
        let limit = |world: &crate::testing::World| routes(&world.state).functions[&name("env")].limit_s;
        let world = bramble().nodes(2).deployed(&timed("10m")).settled();
        assert_eq!(limit(&world), Some(600));
        let world = world.deployed(&timed("20s"));
        assert_eq!(limit(&world), Some(600), "the old one still serves");
        assert_eq!(limit(&world.settled()), Some(20));
    }

    #[test]
    fn routes_change_immediately_with_settings_or_when_a_function_becomes_private() {
        let world = bramble()
            .nodes(1)
            .deployed(r#"hook,"labels":{"bramble.public":"true"}"#)
            .settled();
        let first = routes(&world.state);
        let settings = GatewaySettings {
            public_port: Some(8090),
            ..GatewaySettings::default()
        };
        let world = world.does(SettingsAction::SetGateway {
            settings: settings.clone(),
        });
        let open = routes(&world.state);
        assert!(open.revision > first.revision && open.functions[&name("hook")].public);
        assert_eq!(open.gateway, settings);
        let closed = routes(&world.deployed("hook").state);
        assert!(closed.revision > open.revision && !closed.functions[&name("hook")].public);
    }
}
