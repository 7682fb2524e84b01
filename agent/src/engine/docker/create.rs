//! Builds the configuration of a replica's container, without I/O.

use std::{collections::HashMap, net::IpAddr, path::Path};

use api::{
    Cpu, Memory, NodeId, ReplicaId,
    access::{namespaces::Egress, shares::LOG_SHARE_LABEL},
    apps::HOSTS_LABEL,
    functions::{
        source::Runtime,
        spec::{DEFAULT_MEMORY_REQUEST, FunctionSpec, Timeouts},
    },
};
use bollard::models::{
    ContainerCreateBody, HealthConfig, HostConfig, HostConfigLogConfig, ResourcesUlimits, RestartPolicy,
    RestartPolicyNameEnum, SystemInfo,
};

use super::labels::{Labels, MEMORY_LIMIT, mark_secrets};
use crate::{
    engine::{GATEWAY_NAMES, OOM_SCORE, SOURCE_MAX_OPEN_FILES},
    images::builtin::Kit,
};

/// The maximum number of processes and threads per replica, so that a runaway function cannot exhaust the node's
/// process ids.
const MAX_PIDS: i64 = 512;

/// The capabilities for creating device files and spoofing packets. Docker grants them by default, but no program needs
/// them in order to switch from root to another user.
pub(super) const DROPPED_CAPABILITIES: [&str; 2] = ["MKNOD", "NET_RAW"];

/// The mount options for an in-memory `/tmp`. Docker defaults to `noexec`, but some programs unpack executables there.
const TMPFS_OPTIONS: &str = "rw,exec,nosuid,nodev,mode=1777";

/// The features of Docker on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Capabilities {
    /// Whether Docker has the `local` log driver, which limits and compresses logs.
    pub(super) log_local: bool,
    /// Whether Docker can limit CPU time.
    pub(super) cpu_quota: bool,
    /// The control group that all containers of a virtual Pi share, in Docker's notation.
    pub(super) cgroup_parent: Option<String>,
    /// The CPU cap of `cgroup_parent`.
    pub(super) cpu_cap: Option<Cpu>,
    /// The node's number of cores. Docker rejects a CPU limit above this.
    pub(super) cores: u32,
    /// The node's memory for replicas; `None` where the kernel does not limit memory.
    pub(super) memory: Option<Memory>,
    /// Whether Docker gives containers SELinux labels.
    pub(super) selinux: bool,
}

impl Capabilities {
    /// Returns the CPU limit that this node applies when asked for `limit`.
    pub(super) fn cpu_limit(&self, limit: Option<Cpu>) -> Option<Cpu> {
        limit
            .filter(|cpu| self.cpu_quota && cpu.millis() > 0)
            // A CPU limit above the virtual Pi's cap would have no effect, and cgroup v1 rejects such a limit.
            .filter(|cpu| self.cpu_cap.is_none_or(|cap| *cpu < cap))
            // Docker accepts at least a hundredth of a core, and at most the node's cores.
            .map(|cpu| Cpu::from_millis(cpu.millis().clamp(10, self.cores.max(1).saturating_mul(1000))))
    }
}

/// Whether Docker gives containers SELinux labels, as Fedora's does.
pub(super) fn uses_selinux(info: &SystemInfo) -> bool {
    let mut options = info.security_options.iter().flatten();
    options.any(|option| option.split(',').next() == Some("name=selinux"))
}

/// Turns off the container's SELinux label if it would get one, because the label denies it all mounts from the node.
/// Relabelling the mounts is not possible, since some are system folders.
pub(super) fn unlabelled(mut body: ContainerCreateBody, selinux: bool) -> ContainerCreateBody {
    if selinux {
        let host = body.host_config.get_or_insert_default();
        let options = host.security_opt.get_or_insert_default();
        options.push("label=disable".to_owned());
    }
    body
}

/// Returns the name of a replica's container.
pub(super) fn container_name(replica: ReplicaId, spec_name: &str, node: NodeId) -> String {
    format!("bramble-{spec_name}-{replica}-{}", node.tail())
}

/// Builds the request that creates a replica's container, apart from its variables.
pub(super) fn body(
    node: NodeId,
    bramble: &str,
    network: &str,
    gateway: Option<IpAddr>,
    labels: &Labels,
    spec: &FunctionSpec,
    capabilities: &Capabilities,
) -> ContainerCreateBody {
    let mut body = confined(
        network,
        gateway,
        &labels.egress,
        spec.memory_limit(),
        spec.cpu_limit(),
        capabilities,
    );
    let host = body.host_config.get_or_insert_default();
    host.readonly_rootfs = Some(spec.read_only_root);
    if let Some(hosts) = spec.labels.get(HOSTS_LABEL) {
        let entries = hosts.split(',').map(|entry| entry.replace('=', ":"));
        host.extra_hosts.get_or_insert_default().extend(entries);
    }
    host.tmpfs = spec.read_only_root.then(|| tmp(TMPFS_OPTIONS));
    ContainerCreateBody {
        hostname: Some(crate::engine::hostname(labels.replica, spec.name.name())),
        image: Some(spec.image.clone()),
        user: spec.user().map(|user| user.to_string()),
        labels: Some(self::labels(node, bramble, labels, spec)),
        ..body
    }
}

/// Returns all labels of a replica.
pub(super) fn labels(
    node: NodeId,
    bramble: &str,
    labels: &Labels,
    spec: &FunctionSpec,
) -> HashMap<String, String> {
    let mut all_labels = labels.write(node, bramble);
    all_labels.extend(
        spec.labels
            .get(LOG_SHARE_LABEL)
            .map(|share| (LOG_SHARE_LABEL.to_owned(), share.clone())),
    );
    all_labels.extend(
        spec.memory_limit()
            .map(|limit| (MEMORY_LIMIT.to_owned(), limit.bytes().to_string())),
    );
    all_labels
}

/// Returns the basic settings of a sandbox. It starts with the node's highest limits, which makes its `/tmp` large
/// enough for any function. They must be lowered before a function is assigned.
pub(super) fn sandbox(
    network: &str,
    gateway: Option<IpAddr>,
    egress: &Egress,
    capabilities: &Capabilities,
) -> ContainerCreateBody {
    confined(network, gateway, egress, capabilities.memory, None, capabilities)
}

/// Returns the network, limits and restrictions that replicas and sandboxes have in common.
pub(super) fn confined(
    network: &str,
    gateway: Option<IpAddr>,
    egress: &Egress,
    memory_limit: Option<Memory>,
    cpu_limit: Option<Cpu>,
    capabilities: &Capabilities,
) -> ContainerCreateBody {
    let mut host = host_config(network, gateway, memory_limit, cpu_limit, capabilities);
    if *egress == Egress::default() {
        // Disable DNS by pointing it at the container's own loopback address. Otherwise Docker might forward queries to
        // the node's name servers, bypassing the firewall rules.
        host.dns = Some(vec!["127.0.0.1".to_owned()]);
    }
    ContainerCreateBody {
        // Disable Docker's health check, which would write to the card every time that it runs. The agent probes
        // replicas itself.
        healthcheck: Some(HealthConfig {
            test: Some(vec!["NONE".to_owned()]),
            ..HealthConfig::default()
        }),
        host_config: Some(host),
        ..ContainerCreateBody::default()
    }
}

/// Mounts `directory` as the replica's secrets.
pub(super) fn mount_secrets(body: &mut ContainerCreateBody, directory: &Path) {
    mount(body, directory, "/var/openfaas/secrets");
    if let Some(labels) = &mut body.labels {
        mark_secrets(labels);
    }
}

/// Mounts `directory` as the function's source code, and limits the number of open files. Writes go to a tmpfs of half
/// the container's initial memory limit, so that a loop that writes files cannot fill the SD card.
pub(super) fn mount_source(body: &mut ContainerCreateBody, directory: &Path) {
    mount(body, directory, "/home/app/function");
    let private = "bramble_private_tmp=/tmp:/dev/shm";
    body.env.get_or_insert_default().push(private.to_owned());
    let host = body.host_config.get_or_insert_default();
    host.readonly_rootfs = Some(true);
    // Limit the number of files, because even an empty file takes about 1 KiB of memory. The limit is the number of 4
    // KiB files that would fit. Without these options, the kernel applies the same rule to the machine's memory.
    let size = host
        .memory
        .map(|bytes| format!(",nr_inodes={},size={}", bytes / 2 / 4096, bytes / 2));
    host.tmpfs = Some(tmp(&format!("{TMPFS_OPTIONS}{}", size.unwrap_or_default())));
    let files = i64::try_from(SOURCE_MAX_OPEN_FILES).ok();
    host.ulimits = Some(vec![ResourcesUlimits {
        name: Some("nofile".to_owned()),
        soft: files,
        hard: files,
    }]);
}

/// Mounts the Python kit. The function's own environment variables take precedence over the kit's.
pub(super) fn mount_kit(body: &mut ContainerCreateBody, kit: &Kit, mock_pins: bool, revision: Option<u32>) {
    for (host, target) in &kit.mounts {
        mount(body, host, &target.to_string_lossy());
    }
    let mut environment = kit.environment(Path::new("/"), mock_pins);
    environment.extend(revision.map(|code| ("BRAMBLE_BOARD_REVISION", format!("{code:x}"))));
    let variables = environment.iter().map(|(name, value)| format!("{name}={value}"));
    body.env.get_or_insert_default().splice(..0, variables);
}

fn tmp(options: &str) -> HashMap<String, String> {
    HashMap::from([("/tmp".to_owned(), options.to_owned())])
}

/// Mounts `directory` read-only. The whole directory is mounted instead of individual files, so that changes are
/// visible in the replica.
pub(super) fn mount(body: &mut ContainerCreateBody, directory: &Path, target: &str) {
    let host = body.host_config.get_or_insert_default();
    host.binds
        .get_or_insert_default()
        .push(format!("{}:{target}:ro", directory.display()));
}

/// Grants capabilities if the container starts as root. The function's user setting overrides the image's `user`. Many
/// images start as root only to change file ownership and switch users. A non-root user needs no capabilities.
pub(super) fn grant_capabilities(body: &mut ContainerCreateBody, user: &str) {
    let user = body.user.as_deref().unwrap_or(user);
    let name = user.split(':').next().unwrap_or_default();
    if name.is_empty() || name == "root" || name.parse() == Ok(0_u32) {
        let host = body.host_config.get_or_insert_default();
        host.cap_drop = Some(DROPPED_CAPABILITIES.map(str::to_owned).to_vec());
    }
}

/// Returns the environment variables that a replica of `spec` gets in addition to its image's.
pub(super) fn env(spec: &FunctionSpec, timeouts: Timeouts<'_>) -> Vec<String> {
    // The limit in a sandbox's control group also covers the parent interpreter.
    let limit = Runtime::from_image(&spec.image).and(spec.memory_limit());
    let limit = limit.map(|limit| limit.bytes().to_string());
    let defaults = [
        ("OPENFAAS_NAME", Some(spec.name.name())),
        ("OPENFAAS_NAMESPACE", Some(spec.name.namespace())),
        ("kv_url", Some("http://gateway:8080/kv")),
        ("fprocess", spec.process.as_deref()),
        ("bramble_memory_limit", limit.as_deref()),
    ];
    let defaults = defaults
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    let watchdog = timeouts.watchdog_env();
    // Docker uses the last value of a repeated variable, so the user's variables override the defaults. `fprocess` is
    // an exception, because the command has its own field in the spec.
    let user_vars = spec
        .env
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let user_vars = user_vars.filter(|(name, _)| *name != "fprocess" || spec.process.is_none());
    let format_var = |(name, value): (&str, &str)| format!("{name}={value}");
    let watchdog = watchdog.map(|(name, value)| format_var((name, &value)));
    defaults
        .map(format_var)
        .chain(watchdog)
        .chain(user_vars.map(format_var))
        .collect()
}

/// Returns the base settings shared by all containers.
pub(super) fn host_config(
    network: &str,
    gateway: Option<IpAddr>,
    memory_limit: Option<Memory>,
    cpu_limit: Option<Cpu>,
    capabilities: &Capabilities,
) -> HostConfig {
    // A single replica must never exhaust the node's memory, whatever its function requests.
    let memory = memory_limit.into_iter().chain(capabilities.memory).min();
    // A replica with a memory limit gets no swap, because swapping would wear the card and hide that the limit is too
    // low. A replica without a limit gets enough swap for a typical replica to be swapped out entirely while idle.
    let swap = match memory_limit {
        Some(_) => Memory::ZERO,
        None => DEFAULT_MEMORY_REQUEST,
    };
    let bytes = |memory: Memory| i64::try_from(memory.bytes()).unwrap_or(i64::MAX);
    let nano_cpus = capabilities
        .cpu_limit(cpu_limit)
        .map(|cpu| i64::from(cpu.millis()) * 1_000_000);
    HostConfig {
        network_mode: Some(network.to_owned()),
        extra_hosts: gateway.map(|address| GATEWAY_NAMES.map(|name| format!("{name}:{address}")).to_vec()),
        memory: memory.map(bytes),
        memory_swap: memory.map(|memory| bytes(memory.saturating_add(swap))),
        oom_score_adj: Some(OOM_SCORE.into()),
        nano_cpus,
        cgroup_parent: capabilities.cgroup_parent.clone(),
        pids_limit: Some(MAX_PIDS),
        cap_drop: Some(vec!["ALL".to_owned()]),
        security_opt: Some(vec!["no-new-privileges".to_owned()]),
        restart_policy: Some(RestartPolicy {
            name: Some(RestartPolicyNameEnum::NO),
            maximum_retry_count: None,
        }),
        log_config: Some(log_config(capabilities)),
        ..HostConfig::default()
    }
}

/// Limits the logs, so that a verbose function cannot fill the small SD card.
fn log_config(capabilities: &Capabilities) -> HostConfigLogConfig {
    let options = [("max-size", "1m"), ("max-file", "2")];
    HostConfigLogConfig {
        typ: Some(
            if capabilities.log_local {
                "local"
            } else {
                "json-file"
            }
            .to_owned(),
        ),
        config: Some(
            options
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::{Generation, functions::openfaas::FunctionDeployment, leader::sync::DesiredReplica};

    const NODE: NodeId = NodeId::from_number(0x7f2a);

    fn container(extra: &str) -> ContainerCreateBody {
        container_with_memory(extra, None)
    }

    /// Builds a container for a node with this much `memory` for replicas.
    fn container_with_memory(extra: &str, memory: Option<Memory>) -> ContainerCreateBody {
        container_for(&desired(extra), memory)
    }

    fn desired(extra: &str) -> DesiredReplica {
        let text = format!(r#"{{"service":"env","image":"bramble/env:latest"{extra}}}"#);
        let deployment: FunctionDeployment = serde_json::from_str(&text).unwrap();
        DesiredReplica {
            version: 2,
            ..fixtures::desired(&deployment)
        }
    }

    fn container_for(desired: &DesiredReplica, memory: Option<Memory>) -> ContainerCreateBody {
        let labels = Labels::new(ReplicaId(7), desired, Generation { epoch: 1, number: 4 });
        let capabilities = Capabilities {
            log_local: true,
            cpu_quota: true,
            cores: 4,
            memory,
            ..Capabilities::default()
        };
        let gateway = Some(IpAddr::from([172, 20, 0, 1]));
        let spec = &desired.spec;
        ContainerCreateBody {
            env: Some(env(spec, spec.timeouts())),
            ..body(
                NODE,
                "hedge",
                "bramble-7f2a",
                gateway,
                &labels,
                spec,
                &capabilities,
            )
        }
    }

    #[test]
    fn containers_are_restricted_by_default() {
        let host = container("").host_config.unwrap();
        assert_eq!(host.cap_drop.unwrap(), ["ALL"]);
        assert_eq!(host.security_opt.unwrap(), ["no-new-privileges"]);
        assert_eq!(host.pids_limit, Some(512));
        assert_eq!(host.restart_policy.unwrap().name, Some(RestartPolicyNameEnum::NO));
        assert_eq!(host.network_mode.as_deref(), Some("bramble-7f2a"));
        assert!(host.port_bindings.is_none() && host.publish_all_ports.is_none() && host.binds.is_none());
        assert_eq!(host.extra_hosts.unwrap()[0], "gateway:172.20.0.1");
        assert_eq!(
            (host.memory, host.nano_cpus, host.readonly_rootfs),
            (None, None, Some(false))
        );
        assert_eq!(host.log_config.unwrap().typ.as_deref(), Some("local"));
    }

    #[test]
    fn dns_is_disabled_only_for_containers_without_egress() {
        let servers = |egress: &str| {
            let mut desired = desired("");
            desired.egress = Some(egress.parse().unwrap());
            container_for(&desired, None).host_config.unwrap().dns
        };
        assert_eq!(servers("none"), Some(vec!["127.0.0.1".to_owned()]));
        for some in ["internet", "192.168.1.20", "internet,lan"] {
            assert_eq!(servers(some), None, "{some}");
        }
    }

    #[test]
    fn only_containers_that_start_as_root_keep_capabilities() {
        let dropped = |user: &str| {
            let mut body = container("");
            grant_capabilities(&mut body, user);
            body.host_config.unwrap().cap_drop.unwrap()
        };
        for root in ["", "root", "0", "0:0", "root:staff"] {
            assert_eq!(dropped(root), DROPPED_CAPABILITIES, "{root}");
        }
        for other in ["12000", "app", "1000:0", "rooted"] {
            assert_eq!(dropped(other), ["ALL"], "{other}");
        }
        let mut body = container(r#","annotations":{"com.openfaas.uid":"1000"}"#);
        grant_capabilities(&mut body, "root");
        assert_eq!(body.user.as_deref(), Some("1000"));
        assert_eq!(body.host_config.unwrap().cap_drop.unwrap(), ["ALL"]);
    }

    #[test]
    fn source_code_and_secrets_are_mounted_read_only() {
        let mut body = container("");
        mount_secrets(&mut body, Path::new("/run/secrets/env"));
        mount_source(&mut body, Path::new("/run/sources/env"));
        let host = body.host_config.unwrap();
        assert_eq!(
            host.binds.unwrap(),
            [
                "/run/secrets/env:/var/openfaas/secrets:ro",
                "/run/sources/env:/home/app/function:ro"
            ]
        );
        let files = host.ulimits.unwrap().remove(0);
        assert_eq!((files.name.as_deref(), files.hard), (Some("nofile"), Some(1024)));
    }

    #[test]
    fn source_code_function_cannot_write_to_the_card() {
        let mut body = container(r#","limits":{"memory":"64Mi"}"#);
        mount_source(&mut body, Path::new("/run/sources/env"));
        let host = body.host_config.unwrap();
        assert_eq!(host.readonly_rootfs, Some(true));
        let tmp = &host.tmpfs.unwrap()["/tmp"];
        assert!(tmp.ends_with(",nr_inodes=8192,size=33554432"), "{tmp}");
    }

    #[test]
    fn tmp_of_a_sandbox_suits_the_largest_function() {
        let options = |mut body: ContainerCreateBody| {
            mount_source(&mut body, Path::new("/run/sources/env"));
            body.host_config.unwrap().tmpfs.unwrap()["/tmp"].clone()
        };
        let vacant = |memory| {
            sandbox(
                "net",
                None,
                &Egress::ALL,
                &Capabilities {
                    memory,
                    ..Capabilities::default()
                },
            )
        };
        let memory = Some(Memory::from_mib(724));
        let largest = container_with_memory(r#","limits":{"memory":"4Gi"}"#, memory);
        assert_eq!(options(vacant(memory)), options(largest));
        assert_eq!(options(vacant(None)), TMPFS_OPTIONS, "size=0 would mean no limit");
    }

    #[test]
    fn python_kit_is_mounted_read_only_with_overridable_variables() {
        let mut kit = Kit::default();
        kit.mounts.push(("/usr/lib/arm".into(), "/opt/kit/lib".into()));
        let mut body = container(r#","envVars":{"GPIOZERO_PIN_FACTORY":"pigpio"}"#);
        mount_kit(&mut body, &kit, true, Some(0xa0_2082));
        assert_eq!(
            body.host_config.unwrap().binds.unwrap(),
            ["/usr/lib/arm:/opt/kit/lib:ro"]
        );
        let env = body.env.unwrap();
        let last = |name: &str| env.iter().rev().find_map(|entry| entry.strip_prefix(name));
        assert_eq!(last("BRAMBLE_PYTHON_KIT="), Some("/opt/kit/python"));
        assert_eq!(last("BRAMBLE_BOARD_REVISION="), Some("a02082"));
        assert_eq!(last("GPIOZERO_PIN_FACTORY="), Some("pigpio"));
    }

    #[test]
    fn docker_health_check_is_disabled() {
        assert_eq!(container("").healthcheck.unwrap().test.unwrap(), ["NONE"]);
    }

    #[test]
    fn function_limits_are_applied_to_the_container() {
        let host = container(r#","limits":{"memory":"64Mi","cpu":"64"},"readOnlyRootFilesystem":true"#)
            .host_config
            .unwrap();
        assert_eq!((host.memory, host.memory_swap), (Some(64 << 20), Some(64 << 20)));
        assert_eq!(host.nano_cpus, Some(4_000_000_000));
        assert_eq!(host.readonly_rootfs, Some(true));
        assert!(host.tmpfs.unwrap().contains_key("/tmp"));
    }

    #[test]
    fn replica_memory_is_capped_at_the_node_limit() {
        let limits = |extra: &str| {
            let host = container_with_memory(extra, Some(Memory::from_mib(724)))
                .host_config
                .unwrap();
            assert!(host.oom_score_adj.unwrap() > 0);
            (host.memory.unwrap() >> 20, host.memory_swap.unwrap() >> 20)
        };
        assert_eq!(limits(""), (724, 788));
        assert_eq!(limits(r#","limits":{"memory":"4Gi"}"#), (724, 724));
        assert_eq!(limits(r#","limits":{"memory":"64Mi"}"#), (64, 64));
    }

    #[test]
    fn user_variables_override_defaults_except_fprocess() {
        let env = container(r#","envProcess":"cat","envVars":{"A":"1","fprocess":"other"}"#)
            .env
            .unwrap();
        assert_eq!(
            env,
            [
                "OPENFAAS_NAME=env",
                "OPENFAAS_NAMESPACE=openfaas-fn",
                "kv_url=http://gateway:8080/kv",
                "fprocess=cat",
                "healthcheck_interval=1s",
                "A=1"
            ]
        );
    }

    #[test]
    fn container_names_include_function_replica_and_node() {
        assert_eq!(container_name(ReplicaId(7), "env", NODE), "bramble-env-r7-7f2a");
        assert_eq!(container("").hostname.as_deref(), Some("env-r7"));
    }
}
