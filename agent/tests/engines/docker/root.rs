//! Tests images that start as root and switch to another user, as those of nginx, redis and postgres do.

use std::{collections::BTreeSet, process::Command};

use serde_json::json;

use crate::docker::{
    images::{add, archive_of, load},
    invoke,
    world::{R1, desired, start, with_docker},
};

/// The image's entry point, modelled on that of redis.
const ENTRYPOINT: &str = "chmod 1777 /tmp && chown 1000:1000 /data && chmod 700 /data && \
    exec setpriv --reuid 1000 --regid 1000 --clear-groups --inh-caps=-all --bounding-set=-all fwatchdog";

/// Returns the paths of the named programs on the host, and of the shared libraries that they need.
fn programs(names: &[&str]) -> BTreeSet<String> {
    let find = |name: &&str| format!("/usr/bin/{name}");
    let programs: BTreeSet<String> = names.iter().map(find).collect();
    let ldd_output = Command::new("ldd").args(&programs).output().unwrap();
    let ldd_output = String::from_utf8(ldd_output.stdout).unwrap();
    let libraries = ldd_output
        .split_whitespace()
        .filter(|word| word.starts_with('/') && !word.ends_with(':'));
    libraries.map(str::to_owned).chain(programs).collect()
}

#[test]
fn image_can_start_as_root_and_switch_to_another_user() {
    with_docker(async |world| {
        let name = format!("bramble-test/root-{}:1", world.config.node.tail());
        let config = json!({
            "Env": ["PATH=/usr/bin", "fprocess=functions tee /data/there", "mode=serializing"],
            "Entrypoint": ["sh", "-c", ENTRYPOINT],
            "Healthcheck": {"Test": ["CMD", "sh", "-c", "exit 1"], "Interval": 3_000_000_000_u64},
        });
        let archive = archive_of(
            Some(&name),
            &world.engine_facts.platforms[0].to_string(),
            &config,
            |layer| {
                for path in programs(&["sh", "chown", "chmod", "setpriv"]) {
                    add(
                        layer,
                        path.trim_start_matches('/'),
                        0o755,
                        &std::fs::read(&path).unwrap(),
                    );
                }
                add(layer, "data/of-root", 0o600, b"");
                add(layer, "tmp/of-root", 0o600, b"");
            },
        );
        load(world, archive).await;
        world.images.push(name.clone());
        world.run(start(R1, desired("root", &name, ""))).await;
        let address = world.ready(R1).await;
        assert_eq!(invoke(address, b"x").await, (200, b"x".to_vec()));

        let found = world.inspect(R1).await;
        let health = found.state.unwrap().health.and_then(|health| health.log);
        assert!(health.is_none_or(|log| log.is_empty()));
        let host = found.host_config.unwrap();
        assert_eq!(host.security_opt.unwrap(), ["no-new-privileges"]);
        assert!(host.cap_drop.unwrap().contains(&"NET_RAW".to_owned()));
    });
}
