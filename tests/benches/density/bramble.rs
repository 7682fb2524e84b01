//! Starts the bramble on which one section of the density benchmark runs.

use std::{fs, os::unix::fs::symlink, path::PathBuf, process::Command, thread, time::Instant};

use api::{Memory, NodeId};
use serde_json::json;
use tempfile::TempDir;
use tests::{
    capped::{CappedDemo, oom_kills},
    classroom::{change, docker},
    demo::{Client, Demo, DemoBuilder},
    http_client::runtime,
    timing::{bare_docker_run, median},
};

use crate::{
    costs::Meter,
    function::{DATA_FILE, Function, WHEEL_FILE, namespace, secret, wheel},
    load::Call,
    rest::{self, Activity},
    table,
};

/// Each node's memory limit: 1 GiB, minus the most memory that `scripts/boot-test` allows an idle node to use.
pub(crate) const NODE_MEMORY: Memory = Memory::from_mib(1024 - 160);

const PARALLEL_DEPLOYMENTS: usize = 16;

/// An app that reserves a quarter of one node's memory.
const APP: &str = "services:
  server:
    image: bramble/echo:latest
    stop_signal: SIGKILL
    mem_reservation: 200m
";

pub(crate) struct Bramble {
    pub(crate) capped: CappedDemo,
    pub(crate) admin: Client,
    /// A client for each node.
    pub(crate) gateways: Vec<Client>,
    /// A function in the first namespace that always has one replica.
    pub(crate) warm: Function,
    pub(crate) meter: Meter,
    _folders: Vec<RunFolder>,
}

impl Bramble {
    pub(crate) fn start(builder: DemoBuilder, namespaces: usize) -> Self {
        let bramble = Self::without_functions(builder);
        bramble.populate(namespaces);
        bramble
    }

    pub(crate) fn without_functions(builder: DemoBuilder) -> Self {
        let capped = CappedDemo::start(builder.controllers(3), NODE_MEMORY);
        let CappedDemo { demo, groups } = &capped;
        Self {
            _folders: groups
                .iter()
                .map(|group| RunFolder::move_to_memory(group.node))
                .collect(),
            admin: demo.client(),
            gateways: demo
                .node_names()
                .iter()
                .map(|node| demo.node_visitor(node))
                .collect(),
            warm: Function::empty("warm", 0),
            meter: Meter::start(&capped),
            capped,
        }
    }

    /// Creates the namespaces and the warm function. Each namespace has one secret and the default `closed` network
    /// setting.
    pub(crate) fn populate(&self, namespaces: usize) {
        for name in (0..namespaces).map(namespace) {
            let namespace = json!({"name": name, "annotations": {"openfaas": "1"}});
            change(&self.admin, "POST", "/system/namespace/", &namespace);
            let secret = json!({"name": "word", "namespace": name, "value": secret(&name)});
            change(&self.admin, "POST", "/system/secrets", &secret);
        }
        let deployment = self
            .warm
            .deployment(json!({"com.openfaas.scale.factor": "0", "com.openfaas.scale.zero": "false"}));
        change(&self.admin, "POST", "/system/functions", &deployment);
        self.demo().wait("the first response", || {
            runtime()
                .block_on(Call::send(&self.admin, &self.warm, Instant::now()))
                .is_correct
        });
    }

    pub(crate) fn demo(&self) -> &Demo {
        &self.capped.demo
    }

    /// Deploys `functions` with zero replicas and with scale-to-zero enabled.
    pub(crate) fn deploy_asleep(&self, functions: &[Function]) {
        let deploy = |function: &&Function| {
            let labels = json!({"com.openfaas.scale.min": "0", "com.openfaas.scale.zero": "true"});
            change(
                &self.admin,
                "POST",
                "/system/functions",
                &function.deployment(labels),
            );
            if function.has_data {
                let Function { name, namespace, .. } = function;
                let path = format!("/api/v1/functions/{namespace}/{name}/files/{DATA_FILE}");
                self.upload(&path, function.data().into());
            }
        };
        if functions.iter().any(|function| function.has_wheel) {
            change(&self.admin, "PUT", "/api/v1/packages/index", &json!({"urls": []}));
            self.upload(&format!("/api/v1/packages/wheels/{WHEEL_FILE}"), wheel());
        }
        // These take turns, because a namespace may have only one save that waits for packages.
        let (with_files, others): (Vec<_>, Vec<_>) = functions
            .iter()
            .partition(|function| function.has_wheel || function.has_data);
        thread::scope(|scope| {
            for share in others.chunks(functions.len().div_ceil(PARALLEL_DEPLOYMENTS)) {
                scope.spawn(|| share.iter().for_each(deploy));
            }
            with_files.iter().for_each(deploy);
        });
    }

    fn upload(&self, path: &str, contents: Vec<u8>) {
        let response = self.admin.send("PUT", path, contents);
        assert!(response.status.is_success(), "{path}: {}", response.text());
    }

    pub(crate) fn deploy_app(&self) {
        let path = "/api/v1/apps/neighbour";
        change(&self.admin, "PUT", path, &json!({"compose": APP}));
        self.demo().wait("the app to run", || {
            self.admin.get(path).json()["status"] == "running"
        });
    }

    pub(crate) fn wait_for_rest(&self) {
        rest::wait(rest::QUIET_SECONDS, || {
            let costs = self.meter.read();
            Activity {
                changes: costs.created + costs.removed,
                cpu_ms: costs.node_cpu_ms + costs.docker_cpu_ms + costs.container_cpu_ms,
            }
        });
    }

    /// Returns the duration of a plain `docker run` in milliseconds, once nothing else is happening.
    pub(crate) fn docker_run_at_rest(&self) -> f64 {
        // This builds the image.
        self.demo()
            .deploy(json!({"service": "echo", "image": "bramble/echo:latest"}));
        self.wait_for_rest();
        median((0..5).map(|_| bare_docker_run()).collect())
    }

    /// Runs `work`, and then records any signs of overload, such as leader elections and out-of-memory kills.
    pub(crate) fn watch(&self, name: &str, work: impl FnOnce()) {
        // Count incidents in the logs rather than the event list, where the many events for starting replicas push out
        // older entries.
        let count_incidents = || ["became the leader", " as down"].map(|text| self.times_logged(text));
        let list_apps = || docker(&["ps", "--quiet", "--filter=label=bramble.app=neighbour"]);
        let (before, pids, kills, apps) = (count_incidents(), self.capped.pids(), oom_kills(), list_apps());
        work();
        let after = count_incidents();
        for (incident, count) in [
            ("elections", after[0].saturating_sub(before[0])),
            ("nodes marked as down", after[1].saturating_sub(before[1])),
            (
                "restarted nodes",
                self.capped
                    .pids()
                    .iter()
                    .filter(|pid| !pids.contains(pid))
                    .count(),
            ),
            ("interrupted apps", usize::from(list_apps() != apps)),
            (
                "out-of-memory kills",
                usize::try_from(oom_kills() - kills).unwrap_or(usize::MAX),
            ),
        ] {
            if count > 0 {
                table::unwanted(&format!("{name}: {incident}"), count);
            }
        }
        let peaks = Vec::from_iter(self.capped.groups.iter().map(|group| group.peak().bytes() >> 20));
        table::detail(
            "Peak memory of each node, with its containers",
            format!("{peaks:?} of {} MiB", NODE_MEMORY.bytes() >> 20),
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
