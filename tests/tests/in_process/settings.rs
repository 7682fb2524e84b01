//! The portal's name, the time zone and the MQTT broker.

use serde_json::{Value, json};
use tests::in_process::Nodes;

use crate::running;

fn get(nodes: &mut Nodes, path: &str) -> Value {
    nodes.request(0, "GET", path, &Value::Null).json()
}

#[test]
fn schedules_and_quiet_hours_use_the_time_zone() {
    let mut nodes = running(1);
    let bell = json!({
        "service": "bell",
        "image": "bramble/env:latest",
        "annotations": {"topic": "cron-function", "schedule": "0 8 * * *"},
    });
    nodes.change(0, "POST", "/system/functions", &bell);
    // Neither zone has daylight saving time.
    for (zone, in_utc) in [("Asia/Kolkata", "T02:30:00Z"), ("Asia/Tokyo", "T23:00:00Z")] {
        nodes.change(0, "PUT", "/api/v1/time-zone", &json!({"zone": zone}));
        let next = &get(&mut nodes, "/api/v1/functions/openfaas-fn/bell")["trigger"]["next"];
        assert!(next.as_str().unwrap().ends_with(in_utc), "{zone}: {next}");
    }

    let hour: u8 = get(&mut nodes, "/api/v1/time-zone")["now"].as_str().unwrap()[11..13]
        .parse()
        .unwrap();
    let quiet = format!("{hour:02}:00-{:02}:00", (hour + 2) % 24);
    nodes.change(
        0,
        "PUT",
        "/api/v1/lights",
        &json!({"brightness": 30, "quiet": quiet}),
    );
    let wait_for_brightness = |nodes: &mut Nodes, percent: u8| {
        nodes.wait(&format!("{percent} %"), |nodes| {
            (nodes.up(0)[0]["light"]["brightness"] == percent).then_some(())
        });
    };
    wait_for_brightness(&mut nodes, 0);
    nodes.change(0, "PUT", "/api/v1/time-zone", &json!({"zone": "America/Lima"}));
    wait_for_brightness(&mut nodes, 30);

    let refused = nodes.request(0, "PUT", "/api/v1/time-zone", &json!({"zone": "Lima"}));
    assert!(
        refused.status == 400 && refused.text().contains("Europe/Berlin"),
        "{}",
        refused.text()
    );
}

#[test]
fn the_portal_name_is_html_escaped_and_can_be_reset() {
    let mut nodes = running(1);
    nodes.change(0, "PUT", "/api/v1/name", &json!({"name": "<i>Class 4b"}));
    let page = nodes.request(0, "GET", "/ui/sign-in", &Value::Null).text();
    assert!(page.contains("Class 4b") && !page.contains("<i>Class"), "{page}");
    nodes.change(0, "PUT", "/api/v1/name", &json!({}));
    assert_eq!(get(&mut nodes, "/api/v1/name"), json!({"usual": "Bramble"}));
}

#[test]
fn mqtt_broker_url_is_shown_without_credentials() {
    let mut nodes = running(1);
    assert_eq!(get(&mut nodes, "/api/v1/mqtt")["is_set"], false);
    let secret = json!({"name": "mqtt-broker", "value": "mqtts://ada:p@ss:word@127.0.0.1"});
    nodes.change(0, "POST", "/system/secrets", &secret);
    let expected = json!({"is_set": true, "broker": "mqtts://127.0.0.1:8883", "is_connected": false});
    assert_eq!(get(&mut nodes, "/api/v1/mqtt"), expected);
}
