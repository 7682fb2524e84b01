//! Builds the configuration of a service's container.

use std::{
    collections::HashMap,
    net::IpAddr,
    path::{Path, PathBuf},
};

use api::{
    Generation,
    apps::{
        DEFAULT_OPEN_FILES, DEFAULT_PIDS, MOSQUITTO_IMAGE, Service,
        rights::{NetworkRight, TUN_DEVICE},
        sync::Order,
    },
    functions::images::built_in,
    message,
    text::hex,
};
use bollard::models::{
    ContainerCreateBody, DeviceMapping, EndpointSettings, HealthConfig, HostConfig, Mount, MountType,
    MountVolumeOptions, MountVolumeOptionsDriverConfig, NetworkingConfig, ResourcesUlimits,
};
use rustix::process::{Resource, getrlimit};
use sha2::{Digest as _, Sha256};

use super::{
    super::{
        create::{Capabilities, DROPPED_CAPABILITIES, host_config},
        devices::{self, DeviceFile},
        labels,
    },
    tool::system_mounts,
};
use crate::engine::EngineError;

/// The capability for raw sockets. A service gets this capability only on request, and only after its network has been
/// restricted.
pub(crate) const NET_RAW: &str = "NET_RAW";

/// The smallest memory reservation that Docker accepts.
const MIN_RESERVATION: i64 = 6 << 20;

/// When memory runs out, the kernel kills functions first, then apps, and the node last.
const OOM_SCORE: i64 = 100;

/// A container to create.
#[derive(Debug)]
pub(crate) struct NewContainer<'a> {
    pub(crate) copy: Generation,
    pub(crate) order: &'a Order,
    /// The service's name.
    pub(crate) name: &'a str,
    pub(crate) service: &'a Service,
    /// The image id.
    pub(crate) image: &'a str,
    pub(crate) fingerprint: &'a str,
    /// The container's host names on the app's network.
    pub(crate) aliases: Vec<String>,
    /// The container whose network namespace this container joins, if any.
    pub(crate) network_of: Option<&'a str>,
    pub(crate) binds: Vec<Bind>,
    /// The volumes that are mounted writable.
    pub(crate) volumes: Vec<&'a str>,
}

/// A file or folder of the node, mounted in a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Bind {
    pub(crate) source: PathBuf,
    pub(crate) target: String,
    pub(crate) read_only: bool,
    /// Whether Docker populates an empty source from the image, as it does with named volumes.
    pub(crate) copies_image: bool,
}

impl Bind {
    pub(crate) fn new(source: impl Into<PathBuf>, target: &str, read_only: bool) -> Self {
        Self {
            source: source.into(),
            target: target.to_owned(),
            read_only,
            copies_image: false,
        }
    }

    /// Converts this to a bind or volume mount. Both fail if the source is missing, whereas `HostConfig::binds` would
    /// create an empty folder.
    pub(super) fn mount(&self) -> Mount {
        let source = self.source.display().to_string();
        let mount = Mount {
            target: Some(self.target.clone()),
            read_only: Some(self.read_only),
            ..Mount::default()
        };
        if !self.copies_image {
            return Mount {
                typ: Some(MountType::BIND),
                source: Some(source),
                ..mount
            };
        }
        let options = [("type", "none"), ("o", "bind"), ("device", &source)];
        let driver = MountVolumeOptionsDriverConfig {
            name: Some("local".to_owned()),
            options: Some(
                options
                    .map(|(key, value)| (key.to_owned(), value.to_owned()))
                    .into(),
            ),
        };
        Mount {
            typ: Some(MountType::VOLUME),
            // Docker refuses an anonymous volume that is read-only.
            source: self
                .read_only
                .then(|| format!("bramble-app-{}", hex(&Sha256::digest(&source)[..16]))),
            volume_options: Some(MountVolumeOptions {
                driver_config: Some(driver),
                ..MountVolumeOptions::default()
            }),
            ..mount
        }
    }
}

/// Returns the request that creates `new` on `network`. Containers reach the node at `gateway`.
pub(super) fn body(
    new: &NewContainer<'_>,
    network: &str,
    gateway: Option<IpAddr>,
    device_files: &[DeviceFile],
    capabilities: &Capabilities,
) -> Result<ContainerCreateBody, EngineError> {
    let service = new.service;
    let has_network = new.network_of.is_none() && !service.no_network;
    let mode = match new.network_of {
        Some(id) => format!("container:{id}"),
        None if service.no_network => "none".to_owned(),
        None => network.to_owned(),
    };
    let labels = [
        (labels::APP, new.order.app.clone()),
        (labels::SERVICE, new.name.to_owned()),
        (labels::FINGERPRINT, new.fingerprint.to_owned()),
        (
            labels::DEPENDS_ON,
            Vec::from_iter(service.depends_on.keys().cloned()).join(","),
        ),
        (labels::VOLUMES, new.volumes.join(",")),
    ];
    let endpoint = EndpointSettings {
        aliases: Some(new.aliases.clone()),
        ..EndpointSettings::default()
    };
    let nanos =
        |ms: Option<u64>| ms.map(|ms| i64::try_from(ms).unwrap_or(i64::MAX).saturating_mul(1_000_000));
    let mut body = ContainerCreateBody {
        image: Some(new.image.to_owned()),
        cmd: service.command.clone(),
        // Clear the entry point with one empty string, because Docker treats an empty list as "use the image's entry
        // point".
        entrypoint: service.entrypoint.clone().map(|args| {
            if args.is_empty() {
                vec![String::new()]
            } else {
                args
            }
        }),
        env: Some(
            service
                .environment
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect(),
        ),
        user: service.user.clone(),
        working_dir: service.working_dir.clone(),
        // Some servers store their data under their host name, so that name must not change when the app moves to
        // another node.
        hostname: new.network_of.is_none().then(|| {
            service
                .hostname
                .clone()
                .unwrap_or_else(|| new.name.replace('_', "-"))
        }),
        domainname: service.domainname.clone(),
        tty: Some(service.tty),
        open_stdin: Some(service.stdin_open),
        stop_signal: service.stop_signal.clone(),
        stop_timeout: service
            .stop_grace_ms
            .and_then(|ms| i64::try_from(ms.div_ceil(1000)).ok()),
        healthcheck: service.healthcheck.as_ref().map(|check| HealthConfig {
            test: check.test.clone(),
            interval: nanos(check.interval_ms),
            timeout: nanos(check.timeout_ms),
            start_period: nanos(check.start_period_ms),
            retries: check.retries.map(i64::from),
            ..HealthConfig::default()
        }),
        labels: Some(labels.map(|(key, value)| (key.to_owned(), value)).into()),
        networking_config: has_network.then(|| NetworkingConfig {
            endpoints_config: Some([(network.to_owned(), endpoint)].into()),
        }),
        host_config: Some(service_host_config(
            new,
            &mode,
            gateway.filter(|_| has_network),
            capabilities,
        )),
        ..ContainerCreateBody::default()
    };
    devices::attach(&mut body, device_files);
    let host = body.host_config.get_or_insert_default();
    host.group_add
        .get_or_insert_default()
        .extend(service.group_add.iter().cloned());
    if has_tunnel(new) {
        host.devices.get_or_insert_default().push(DeviceMapping {
            path_on_host: Some(TUN_DEVICE.to_owned()),
            path_in_container: Some(TUN_DEVICE.to_owned()),
            cgroup_permissions: Some("rw".to_owned()),
        });
    }
    for (container_path, host_path) in &service.device_paths {
        let device = device_files
            .iter()
            .find(|device| device.is_at(Path::new(host_path)));
        let missing = || {
            EngineError::Refused(message!(
                "apps.device-missing",
                "the device {path} is not connected to this Pi",
                path = host_path
            ))
        };
        let mapping = DeviceMapping {
            path_in_container: Some(container_path.clone()),
            ..device.ok_or_else(missing)?.mapping()
        };
        let mappings = host.devices.get_or_insert_default();
        mappings.retain(|other| other.path_in_container != mapping.path_in_container);
        mappings.push(mapping);
    }
    Ok(body)
}

fn has_tunnel(new: &NewContainer<'_>) -> bool {
    let grant = new.order.grant_for(new.service);
    grant.is_some_and(|grant| grant.right == NetworkRight::Tunnel)
}

fn service_host_config(
    new: &NewContainer<'_>,
    mode: &str,
    gateway: Option<IpAddr>,
    capabilities: &Capabilities,
) -> HostConfig {
    let service = new.service;
    let base = host_config(mode, gateway, service.memory_limit, service.cpus, capabilities);
    let own_hosts =
        service
            .extra_hosts
            .iter()
            .map(|entry| match (entry.strip_suffix(":host-gateway"), gateway) {
                (Some(name), Some(gateway)) => format!("{name}:{gateway}"),
                _ => entry.clone(),
            });
    // If the app has its own service named `gateway`, that service takes precedence over the node's gateway.
    let is_free = |entry: &String| {
        new.order
            .model
            .iter()
            .flat_map(|model| model.services.keys())
            .all(|name| !entry.starts_with(&format!("{name}:")))
    };
    let gateway_hosts = base.extra_hosts.clone().into_iter().flatten().filter(is_free);
    let uses_system = built_in(&service.image) == built_in(MOSQUITTO_IMAGE);
    let system = uses_system.then(system_mounts).into_iter().flatten();
    // If Docker itself runs in a container, it cannot exceed that container's limit on open files.
    let own_limit = getrlimit(Resource::Nofile)
        .maximum
        .and_then(|limit| i64::try_from(limit).ok());
    let open_files = own_limit.map_or(DEFAULT_OPEN_FILES, |limit| limit.min(DEFAULT_OPEN_FILES));
    let mut ulimits = service.ulimits.clone();
    ulimits
        .entry("nofile".to_owned())
        .or_insert((open_files, open_files));
    let ulimit = |(name, (soft, hard)): (&String, &(i64, i64))| ResourcesUlimits {
        name: Some(name.clone()),
        soft: Some(*soft),
        hard: Some(*hard),
    };
    let (mut added, mut sysctls) = (service.cap_add.clone(), service.sysctls.clone());
    match service.network_right {
        Some(NetworkRight::HomeNetwork) => {
            added.remove(NET_RAW);
            // The container must not become a router between the home network and the app's other services.
            sysctls.retain(|name, _| !name.contains("forward"));
            sysctls.extend(
                new.network_of
                    .is_none()
                    .then(|| ("net.ipv4.ip_forward".to_owned(), "0".to_owned())),
            );
        }
        Some(NetworkRight::Tunnel) if has_tunnel(new) => {
            added.extend(["NET_ADMIN", NET_RAW].map(str::to_owned))
        }
        _ => {}
    }
    let withheld = DROPPED_CAPABILITIES
        .into_iter()
        .filter(|name| *name != NET_RAW || !added.contains(NET_RAW));
    let withheld: Vec<_> = withheld.map(str::to_owned).collect();
    let reservation = service
        .memory_reservation
        .and_then(|size| i64::try_from(size.bytes()).ok());
    HostConfig {
        memory_reservation: reservation
            .filter(|bytes| (MIN_RESERVATION..=base.memory.unwrap_or(i64::MAX)).contains(bytes)),
        mounts: Some(system.chain(new.binds.iter().map(Bind::mount)).collect()),
        tmpfs: Some(HashMap::from_iter(service.tmpfs.clone())),
        extra_hosts: new
            .network_of
            .is_none()
            .then(|| own_hosts.chain(gateway_hosts).collect()),
        dns: Some(service.dns.clone()),
        dns_search: Some(service.dns_search.clone()),
        init: service.init.then_some(true),
        readonly_rootfs: Some(service.read_only),
        cap_add: Some(
            added
                .into_iter()
                .filter(|name| !withheld.contains(name))
                .collect(),
        ),
        cap_drop: Some(withheld.iter().chain(&service.cap_drop).cloned().collect()),
        // Always set this option, because Docker's default differs between Bramble's SD card image and other systems.
        security_opt: Some(vec![format!("no-new-privileges:{}", service.no_new_privileges)]),
        sysctls: Some(HashMap::from_iter(sysctls)),
        ulimits: Some(ulimits.iter().map(ulimit).collect()),
        shm_size: service.shm_size.and_then(|size| i64::try_from(size.bytes()).ok()),
        pids_limit: Some(service.pids_limit.map_or(DEFAULT_PIDS, i64::from)),
        oom_score_adj: Some(OOM_SCORE),
        ..base
    }
}
