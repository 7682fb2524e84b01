//! Commands for status lights.

use std::time::{Duration, Instant};

use api::nodes::light::LightSignal;
use serde_json::{Value, json};

use super::operator::{Operator, two_nodes};

#[test]
fn lights_demo_plays_every_status_signal_in_order() {
    let operator = Operator::new();
    let started = Instant::now();
    let out = operator.succeeds("lights --demo --each 0.3");
    let elapsed = started.elapsed();
    let mut rest = out.as_str();
    for signal in LightSignal::ALL {
        let line = format!("{} ({})\n", signal.look().meaning, signal.look().rhythm);
        let (_, after) = rest
            .split_once(&line)
            .unwrap_or_else(|| panic!("{line:?} is missing or out of order in\n{out}"));
        rest = after;
    }
    // The output must include the colour of the `figlet` function, at half brightness.
    let joined = out.split(LightSignal::Joined.look().meaning).nth(1).unwrap();
    let joined = joined.lines().nth(1).unwrap();
    assert!(joined.contains("\x1b[38;2;0;133;154m■"), "{joined:?}");
    assert!(elapsed > Duration::from_millis(300) * 14, "{elapsed:?}");

    for line in [
        "lights --each 2",
        "lights --demo --each 0",
        "lights --demo --each long",
    ] {
        assert_eq!(operator.run(line).code, 2, "{line}");
    }
}

#[test]
fn lights_command_sets_brightness_and_quiet_hours() {
    let demo = two_nodes();
    let operator = Operator::new();
    operator.log_in(&demo);
    let lights = || -> Value { demo.client().get("/api/v1/lights").json() };

    assert_eq!(operator.succeeds("lights"), "Light brightness is 50 %.\n");
    assert_eq!(
        operator.succeeds("lights --brightness 20"),
        "Light brightness is 20 %.\n"
    );
    assert_eq!(lights(), json!({"brightness": 20}));
    let out = operator.succeeds("lights --quiet 22:00-07:00");
    assert_eq!(out, "Light brightness is 20 %. Quiet hours: 22:00-07:00.\n");
    assert_eq!(lights(), json!({"brightness": 20, "quiet": "22:00-07:00"}));
    assert_eq!(
        operator.succeeds("lights"),
        out,
        "showing the settings does not change them"
    );
    operator.succeeds("lights --quiet none");
    assert_eq!(lights(), json!({"brightness": 20}));
    assert_eq!(operator.run("lights --quiet nights").code, 2);

    assert_eq!(operator.succeeds("name Robots"), "The portal is called Robots.\n");
    assert_eq!(
        operator.succeeds("name --reset"),
        "The portal is called Bramble.\n"
    );
    assert!(
        operator
            .succeeds("time-zone asia/tokyo")
            .starts_with("The time zone is Asia/Tokyo.")
    );
    assert!(
        operator
            .succeeds("https --no-certificate")
            .contains("in addition to HTTP")
    );
    assert!(
        operator
            .succeeds("https --authority")
            .starts_with("-----BEGIN CERTIFICATE")
    );

    let name = demo.node_names().pop().unwrap();
    let wait_for_signal = |signal: &str| {
        demo.wait(&format!("the light of {name} to show {signal}"), || {
            let nodes = demo.nodes();
            let node = nodes.iter().find(|node| node["name"] == *name)?;
            ((node["light"]["says"] == "identify") == (signal == "identify")).then_some(())
        });
    };
    let out = operator.succeeds(&format!("identify {name} --for 600"));
    assert_eq!(out, format!("The light on {name} will blink for 600 s.\n"));
    wait_for_signal("identify");
    let out = operator.succeeds(&format!("identify {name} --stop"));
    assert_eq!(out, format!("The light on {name} is showing its status again.\n"));
    wait_for_signal("its previous signal");
    let unknown = operator.run("identify pi-9");
    assert!(unknown.code != 0 && unknown.err.contains("pi-9"), "{unknown:?}");
}
