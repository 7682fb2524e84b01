//! The route to a function's latest version, for the editor's calls while an older version serves.

use std::collections::BTreeMap;

use api::{
    FunctionName, NodeId, ReplicaId,
    leader::sync::{LatestRoute, Phase},
};

use crate::{
    functions::Function,
    state::{State, apply::Change},
};

impl State {
    /// Returns the serving replicas of a function's latest version, or else the failing ones. One that fails because
    /// its code cannot be loaded still runs that code on request, which shows the error.
    pub(crate) fn latest_replicas(&self, function: &Function) -> BTreeMap<ReplicaId, NodeId> {
        let in_phase = |phase: Phase| -> BTreeMap<_, _> {
            self.replicas_of(&function.spec.name)
                .filter(|(_, replica)| replica.version == function.version && replica.phase == phase)
                .filter(|(_, replica)| self.is_up(replica.node))
                .map(|(id, replica)| (id, replica.node))
                .collect()
        };
        let serving = in_phase(Phase::Ready);
        if serving.is_empty() {
            in_phase(Phase::Failing)
        } else {
            serving
        }
    }

    /// Returns the route to the latest version of the function `name`, if it has source code and an older version serves.
    pub(super) fn latest_route(&self, name: &FunctionName) -> Option<LatestRoute> {
        // The revision of the routes is part of the state, so it may follow this route only for functions that the
        // previous release cannot have.
        let function = self.function(name).filter(|found| !found.history.is_unused())?;
        let saved = function.source.as_ref()?.first_version();
        self.replicas_of(name)
            .any(|(_, replica)| replica.version != function.version && self.is_serving(replica))
            .then(|| LatestRoute {
                // All code that is saved later has a higher version, so further saves leave the route as it is.
                since: saved.min(function.version),
                replicas: self.latest_replicas(function),
            })
    }
}

impl Change<'_> {
    /// Has the route to the function `name` resent, if the rest of this command changes the route to its latest version.
    /// Call this before changing the function's version, its code or the phase of a replica.
    pub(crate) fn watch_latest_route(&mut self, name: &FunctionName) {
        if !self.latest_routes.contains_key(name) {
            let route = self.state.latest_route(name);
            self.latest_routes.insert(name.clone(), route);
        }
    }

    /// Marks the watched routes that this command has changed.
    pub(crate) fn compare_latest_routes(&mut self) {
        for (name, before) in std::mem::take(&mut self.latest_routes) {
            if self.state.latest_route(&name) != before {
                self.route_changed(&name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::functions::source::{Runtime, Source};

    use super::*;
    use crate::{
        Action, FunctionAction, VersionAction,
        placement::routes::{route_changes, routes},
        state::command::Expect,
        testing::{World, bramble, changed, name, pi, spec},
    };

    fn deploy(setting: u32, code: u32) -> Action {
        let fields = format!(r#"hello,"image":"bramble/python","envVars":{{"A":"{setting}"}}"#);
        Action::Function(FunctionAction::DeploySource {
            spec: spec(&fields),
            source: Arc::new(Source {
                runtime: Runtime::Python,
                files: [("handler.py".to_owned(), code.to_string())].into(),
            }),
            expect: Expect::Any,
        })
    }

    fn as_version(action: Action) -> VersionAction {
        VersionAction::PutVersion {
            name: name("hello"),
            action: Box::new(action),
            extras: Box::default(),
            replaced: None,
        }
    }

    fn latest(world: &World) -> Option<LatestRoute> {
        routes(&world.state).functions[&name("hello")].latest.clone()
    }

    #[test]
    fn latest_route_lists_a_failing_replica_and_survives_further_saves() {
        let world = bramble().pi(1).does(as_version(deploy(0, 0))).settled();
        let world = world.does(as_version(deploy(0, 1)));
        assert_eq!(latest(&world), None, "code alone changes in place");

        let world = world.does(as_version(deploy(1, 2))).planned();
        let since = world.state.function(&name("hello")).unwrap().version;
        let route = |replicas| Some(LatestRoute { since, replicas });
        assert_eq!(latest(&world), route(BTreeMap::new()));

        let world = world.does(changed(2, 1, Phase::Failing));
        assert_eq!(latest(&world), route([(ReplicaId(2), pi(1))].into()));
        let before = routes(&world.state);
        let world = world.does(as_version(deploy(1, 3)));
        assert_eq!(routes(&world.state), before);

        assert_eq!(latest(&world.does(changed(2, 1, Phase::Ready)).settled()), None);
    }

    #[test]
    fn deployment_that_the_previous_release_could_apply_keeps_the_revision_of_the_routes() {
        let world = bramble().pi(1).does(deploy(0, 0)).settled();
        let before = routes(&world.state);
        let world = world.does(deploy(1, 1)).planned().reported(Phase::Failing);
        assert_eq!(routes(&world.state), before);
    }

    #[test]
    fn gateways_learn_of_every_change_to_the_latest_route() {
        for seed in 0..50 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut world = bramble().nodes(2).does(deploy(0, 0)).settled();
            let mut known = routes(&world.state);
            for _ in 0..40 {
                let deployment = deploy(random.u32(..2), random.u32(..3));
                world = match random.u32(..8) {
                    0 => world.does(deployment),
                    1 | 2 => world.does(as_version(deployment)),
                    3 => world.planned().reported(Phase::Ready),
                    4 => world.planned().reported(Phase::Failing),
                    5 => world.scaled("hello", random.u32(..3)).planned(),
                    6 => world.down(2).planned().up(2),
                    _ => world.planned(),
                };
                if known.revision < world.state.routes_revision() {
                    match route_changes(&world.state, known.revision) {
                        Some(changes) => known.apply(changes),
                        None => known = routes(&world.state),
                    }
                }
                assert_eq!(
                    known.functions[&name("hello")].latest,
                    latest(&world),
                    "seed {seed}"
                );
            }
        }
    }
}
