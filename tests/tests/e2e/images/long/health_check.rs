//! Tests using an image's `HEALTHCHECK` as a liveness check.

use serde_json::json;

use crate::images::{archive::with_programs, lock_docker, world::World};

/// A server without a watchdog. It reports whether its lock file exists. A request for `/unlock` removes that file.
const SERVER: &str = r#"
$SIG{TERM} = sub { exit };
$SIG{PIPE} = 'IGNORE';
open LOCK, '>/tmp/.lock';
socket SERVER, 2, 1, 0;
bind SERVER, pack('S n x12', 2, 8080);
listen SERVER, 16;
while (accept CLIENT, SERVER) {
    sysread CLIENT, $request, 65536;
    unlink '/tmp/.lock' if $request =~ m{^GET /unlock};
    $state = -e '/tmp/.lock' ? 'locked' : 'unlocked';
    syswrite CLIENT, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n$state";
    close CLIENT;
}"#;

#[test]
fn replica_is_restarted_when_its_image_health_check_fails() {
    let Some(_lock) = lock_docker() else { return };
    let world = World::start(1);
    let test = "[ -e /tmp/.lock ] || { echo no lock; exit 1; }";
    let settings = json!({
        "Cmd": ["/usr/bin/perl", "-e", SERVER],
        "Healthcheck": {"Test": ["CMD-SHELL", test], "Interval": 3_000_000_000_u64, "Retries": 1},
    });
    let pushed = world.push(
        0,
        with_programs("team/shop:1", &["/bin/sh", "/usr/bin/perl"], &settings),
    );
    assert!(pushed.status.is_success(), "{}", pushed.text());

    let deploy = [
        "deploy",
        "--image",
        "team/shop:1",
        "--name",
        "unchecked",
        "--wait",
    ];
    let (succeeded, output) = world.bramble(0, &deploy);
    assert!(
        succeeded && output.contains("bramble.healthcheck=true"),
        "{output}"
    );
    assert_eq!(world.call("unchecked/unlock"), "unlocked");

    world.deploy(
        "shop",
        "team/shop:1",
        &json!({"annotations": {"bramble.healthcheck": "true"}}),
    );
    world.wait_for_ready("shop", 1);
    assert!(!world.function("shop")["why"].to_string().contains("HEALTHCHECK"));
    assert_eq!(world.call("shop/unlock"), "unlocked");
    world.wait("a restart", |world| {
        (world.function("shop")["placements"][0]["restarts"] == 1).then_some(())
    });
    world.wait("a new lock file", |world| {
        (world.call("shop") == "locked").then_some(())
    });
    let events = world.function("shop")["events"].to_string();
    assert!(
        events.contains("HEALTHCHECK exited with code 1: no lock"),
        "{events}"
    );
    assert_eq!(world.call("unchecked"), "unlocked");

    // Docker's own health checks must be disabled, because Docker would write every result to the SD card.
    let statuses = world.nodes[0]
        .engine
        .docker(&["ps", "--format", "{{.Status}}"])
        .unwrap();
    assert!(
        statuses.contains("Up") && !statuses.contains("health"),
        "{statuses}"
    );
}
