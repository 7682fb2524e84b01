//! A Pi's card on the overview: its details, devices, light and graphs.

use serde_json::json;
use tests::{
    browser::Screen,
    demo::{Demo, machine_says, node_folders},
};

use super::{graphs, lights, visit::Visit};

const ALARM: &str = "sys/class/hwmon/hwmon0/in0_lcrit_alarm";

#[test]
fn the_details_of_a_pi_are_shown_and_kept_up_to_date() {
    let data = tempfile::tempdir().unwrap();
    let node = node_folders(data.path(), 1).remove(0);
    machine_says(
        &node,
        &[
            ("sys/class/hwmon/hwmon0/name", "rpi_volt\n"),
            (ALARM, "0\n"),
            ("proc/cpuinfo", "Revision : a020d3\nSerial : 00000000abcdef12\n"),
        ],
    );
    let visit = Visit::of(
        Demo::builder()
            .data(data.path())
            .nodes(1)
            .engine("process")
            .start(),
    );
    visit.open("/ui/");
    visit.sign_in();
    let browser = &visit.browser;
    browser.screen(Screen::phone(false));
    browser.click(".board .about summary");
    let known = |title: &str, words: &str| {
        let find = format!(
            "[...document.querySelectorAll('.board .about dl div')]\
               .some((it) => it.querySelector('dt').textContent === {} && it.querySelector('dd').textContent.includes({}))",
            json!(title),
            json!(words)
        );
        browser.wait(&format!("{title}: {words}"), &find);
    };
    known("Board", "revision a020d3");
    known("Processor", "BCM2837");
    known("Memory", "1 GiB installed");
    known("Power supply", "OK");
    known("Status light", "Leader, ");
    machine_says(&node, &[(ALARM, "1\n")]);
    known("Power supply", "currently too weak");
    machine_says(&node, &[(ALARM, "0\n")]);
    known("Power supply", "OK; too weak ");
    let wide = browser.value("document.documentElement.scrollWidth <= window.innerWidth");
    assert_eq!(wide, json!(true), "nothing sticks out on a phone");
    visit.no_complaints("what is known of a board", &[]);
}

fn access_to_a_device_is_revoked(visit: &Visit) {
    let (browser, demo) = (&visit.browser, &visit.demo);
    let name = demo.node_names().remove(0);
    let board = |what: &str| format!(".board:has(summary[aria-label='Manage {name}']) .manage {what}");
    let path = format!("/api/v1/nodes/{name}/devices");
    let allowed = || {
        let nodes = demo.nodes();
        let node = nodes.into_iter().find(|node| node["name"] == *name).unwrap();
        node["devices_allowed"].clone()
    };
    browser.click(&board("summary"));
    browser.wait(
        "nothing to be offered",
        &format!("document.querySelector({}).hidden", json!(board("fieldset"))),
    );

    // A demo has no devices, but allowed devices are still listed and can be revoked.
    let answer = demo
        .client()
        .send("PUT", &path, json!({"allow": ["gpio", "i2c"]}).to_string());
    assert_eq!(answer.status, 204, "{}", answer.text());
    let gpio = board("input[value=gpio]");
    browser.wait(
        "gpio to be ticked",
        &format!("document.querySelector({})?.checked", json!(gpio)),
    );
    browser.click(&gpio);
    assert_eq!(allowed(), json!(["gpio", "i2c"]), "nothing before it is saved");
    browser.click(&board("button.primary"));
    demo.wait("it to be taken back", || {
        (allowed() == json!(["i2c"])).then_some(())
    });
    visit.no_complaints("devices", &[]);
}

#[test]
fn the_card_of_a_pi_controls_its_light_and_devices_and_shows_graphs() {
    let visit = Visit::signed_in();
    lights::a_pi_is_identified_by_its_light(&visit);
    access_to_a_device_is_revoked(&visit);
    graphs::the_last_hour_is_drawn_for_a_function_and_a_pi(&visit);
}
