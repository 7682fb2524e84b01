//! Starts the bramble on which one section of the density benchmark runs.

use std::{fs, os::unix::fs::symlink, path::PathBuf, process::Command, thread};

use api::{Memory, NodeId};
use serde_json::json;
use tempfile::TempDir;
use tests::{
    capped::{CappedDemo, oom_kills},
    classroom::change,
    demo::{Client, Demo, DemoBuilder},
    timing::{bare_docker_run, median},
};

use crate::{
    function::{Function, namespace, secret},
    table,
};

/// Each node's memory limit: 1 GiB, minus the most memory that `scripts/boot-test` allows an idle node to use.
const NODE_MEMORY: Memory = Memory::from_mib(1024 - 160);

const PARALLEL_DEPLOYMENTS: usize = 16;

pub(crate) struct Bramble {
    pub(crate) capped: CappedDemo,
    pub(crate) admin: Client,
    /// A client for each node.
    pub(crate) gateways: Vec<Client>,
    /// A function in the first namespace that always has one replica.
    pub(crate) warm: Function,
    _folders: Vec<RunFolder>,
}

impl Bramble {
    /// Starts a bramble with the given number of namespaces. Each namespace has one secret and the default `closed`
    /// network setting.
    pub(crate) fn start(builder: DemoBuilder, namespaces: usize) -> Self {
        let capped = CappedDemo::start(builder.controllers(3), NODE_MEMORY);
        let (demo, admin) = (&capped.demo, capped.demo.client());
        let folders = capped
            .groups
            .iter()
            .map(|group| RunFolder::move_to_memory(group.node))
            .collect();
        for name in (0..namespaces).map(namespace) {
            let namespace = json!({"name": name, "annotations": {"openfaas": "1"}});
            change(&admin, "POST", "/system/namespace/", &namespace);
            let secret = json!({"name": "word", "namespace": name, "value": secret(&name)});
            change(&admin, "POST", "/system/secrets", &secret);
        }
        // These two deployments create the images and the sandbox pools.
        let warm = Function::new("warm", 0);
        let deployment = warm.deployment(json!({"com.openfaas.scale.factor": "0"}));
        change(&admin, "POST", "/system/functions", &deployment);
        demo.deploy(json!({"service": "echo", "image": "bramble/echo:latest"}));
        demo.wait("the first response", || {
            admin.get(&warm.path()).text() == warm.response_to("")
        });
        Self {
            gateways: demo
                .node_names()
                .iter()
                .map(|node| demo.node_visitor(node))
                .collect(),
            capped,
            admin,
            warm,
            _folders: folders,
        }
    }

    pub(crate) fn demo(&self) -> &Demo {
        &self.capped.demo
    }

    pub(crate) fn pids(&self) -> Vec<i32> {
        self.demo()
            .node_names()
            .iter()
            .map(|node| self.demo().pid(node))
            .collect()
    }

    /// Deploys `functions` with zero replicas and with scale-to-zero enabled.
    pub(crate) fn deploy_asleep(&self, functions: &[Function]) {
        let deploy = |function: &Function| {
            let labels = json!({"com.openfaas.scale.min": "0", "com.openfaas.scale.zero": "true"});
            change(
                &self.admin,
                "POST",
                "/system/functions",
                &function.deployment(labels),
            );
        };
        thread::scope(|scope| {
            for share in functions.chunks(functions.len().div_ceil(PARALLEL_DEPLOYMENTS)) {
                scope.spawn(|| share.iter().for_each(deploy));
            }
        });
    }

    /// Waits for the sandbox pools to fill, and then returns the duration of a plain `docker run` in milliseconds.
    pub(crate) fn docker_run_at_rest(&self) -> f64 {
        self.demo().wait_for_stable_containers();
        median((0..5).map(|_| bare_docker_run()).collect())
    }

    /// Runs `work`, and then prints signs of overload on the nodes, such as leader elections and out-of-memory kills.
    pub(crate) fn watch(&self, work: impl FnOnce()) {
        // Count incidents in the logs rather than the event list, where the many events for starting replicas push out
        // older entries.
        let count_incidents = || ["became the leader", " as down"].map(|text| self.times_logged(text));
        let (before, pids, kills) = (count_incidents(), self.pids(), oom_kills());
        work();
        let after = count_incidents();
        table::unwanted("Elections", after[0] - before[0]);
        let restarted = self.pids().iter().filter(|pid| !pids.contains(pid)).count();
        table::unwanted(
            "Nodes marked as down, or restarted",
            after[1] - before[1] + restarted,
        );
        let peaks: Vec<_> = self
            .capped
            .groups
            .iter()
            .map(|group| group.peak().bytes() >> 20)
            .collect();
        table::row(
            "Peak memory of each node, with its containers",
            format!(
                "{peaks:?} of {} MiB; {} OOM kills",
                NODE_MEMORY.bytes() >> 20,
                oom_kills() - kills
            ),
        );
    }

    fn times_logged(&self, text: &str) -> usize {
        let log =
            |node: &str| fs::read_to_string(self.demo().node_file(node, "log")).expect("nodes have logs");
        let nodes = self.demo().node_names();
        nodes.iter().map(|node| log(node).matches(text).count()).sum()
    }
}

/// A node's folder in `/run`, moved to memory as on a Pi. On some computers, writes to `/run` would otherwise count as
/// disk writes.
struct RunFolder {
    link: PathBuf,
    _target: TempDir,
}

impl RunFolder {
    fn move_to_memory(node: NodeId) -> Self {
        let link = PathBuf::from(format!("/run/bramble-{node}"));
        let target = tempfile::tempdir_in("/dev/shm").expect("/dev/shm is writable");
        if link.exists() {
            let moved = Command::new("mv")
                .arg("-T")
                .arg(&link)
                .arg(target.path())
                .status();
            assert!(moved.is_ok_and(|status| status.success()));
        }
        symlink(target.path(), &link).expect("the node has no files to write yet");
        Self {
            link,
            _target: target,
        }
    }
}

impl Drop for RunFolder {
    fn drop(&mut self) {
        _ = fs::remove_file(&self.link);
    }
}
