//! Commands for status lights.

use std::time::{Duration, Instant};

use api::nodes::light::LightSignal;
use serde_json::{Value, json};

use super::operator::{Operator, two_nodes};

#[test]
fn the_light_demo_plays_every_signal_and_shows_replicas() {
    let operator = Operator::new();
    let began = Instant::now();
    let out = operator.succeeds("lights --demo --each 0.3");
    let took = began.elapsed();
    let mut rest = out.as_str();
    for says in LightSignal::ALL {
        let line = format!("{} ({})\n", says.look().meaning, says.look().rhythm);
        let (_, after) = rest
            .split_once(&line)
            .unwrap_or_else(|| panic!("no {line:?}, or not in its turn, in\n{out}"));
        rest = after;
    }
    // figlet's colour, at half its brightness.
    let joined = out.split(LightSignal::Joined.look().meaning).nth(1).unwrap();
    let joined = joined.lines().nth(1).unwrap();
    assert!(joined.contains("\x1b[38;2;0;133;154m■"), "{joined:?}");
    assert!(took > Duration::from_millis(300) * 14, "{took:?}");

    for line in [
        "lights --each 2",
        "lights --demo --each 0",
        "lights --demo --each long",
    ] {
        assert_eq!(operator.does(line).code, 2, "{line}");
    }
}

#[test]
fn lights_are_dimmed_have_quiet_hours_and_identify_a_pi() {
    let demo = two_nodes();
    let operator = Operator::new();
    operator.logs_in(&demo);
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
    assert_eq!(operator.succeeds("lights"), out, "looking changes nothing");
    operator.succeeds("lights --quiet none");
    assert_eq!(lights(), json!({"brightness": 20}));
    assert_eq!(operator.does("lights --quiet nights").code, 2);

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
    let says = |what: &str| {
        demo.wait(&format!("the light of {name} to say {what}"), || {
            let nodes = demo.nodes();
            let node = nodes.iter().find(|node| node["name"] == *name)?;
            ((node["light"]["says"] == "identify") == (what == "identify")).then_some(())
        });
    };
    let out = operator.succeeds(&format!("identify {name} --for 600"));
    assert_eq!(out, format!("The light on {name} will blink for 600 s.\n"));
    says("identify");
    let out = operator.succeeds(&format!("identify {name} --stop"));
    assert_eq!(out, format!("The light on {name} is showing its status again.\n"));
    says("what it said before");
    let nobody = operator.does("identify pi-9");
    assert!(nobody.code != 0 && nobody.err.contains("pi-9"), "{nobody:?}");
}
