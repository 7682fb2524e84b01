//! Tests a Pi's panel on the overview page, with its details, devices, status light and graphs.

use serde_json::json;
use tests::{
    browser::Screen,
    demo::{Demo, node_folders, write_machine_files},
};

use crate::portal::{graphs, lights, visit::Visit};

const ALARM: &str = "sys/class/hwmon/hwmon0/in0_lcrit_alarm";

#[test]
fn overview_shows_live_details_of_a_pi() {
    let data = tempfile::tempdir().unwrap();
    let node = node_folders(data.path(), 1).remove(0);
    write_machine_files(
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
    let wait_for_detail = |title: &str, text: &str| {
        let find = format!(
            "[...document.querySelectorAll('.board .about dl div')]\
               .some((it) => it.querySelector('dt').textContent === {} && it.querySelector('dd').textContent.includes({}))",
            json!(title),
            json!(text)
        );
        browser.wait(&format!("{title}: {text}"), &find);
    };
    wait_for_detail("Board", "revision a020d3");
    wait_for_detail("Processor", "BCM2837");
    wait_for_detail("Memory", "1 GiB installed");
    wait_for_detail("Power supply", "OK");
    wait_for_detail("Status light", "Leader, ");
    write_machine_files(&node, &[(ALARM, "1\n")]);
    wait_for_detail("Power supply", "currently too weak");
    write_machine_files(&node, &[(ALARM, "0\n")]);
    wait_for_detail("Power supply", "OK; too weak ");
    visit.deploy("env", "env");
    browser.wait(
        "the function's reservation to be listed",
        "document.querySelector('.memory-use tr:has([data-part=reserved]) a')?.textContent === 'env'",
    );
    assert_eq!(browser.accessibility_violations(), Vec::<String>::new());
    let fits = browser.value("document.documentElement.scrollWidth <= window.innerWidth");
    assert_eq!(fits, json!(true), "the page fits a phone's width");
    visit.assert_no_errors("board details", &[]);
}

fn access_to_a_device_is_revoked(visit: &Visit) {
    let (browser, demo) = (&visit.browser, &visit.demo);
    let name = demo.node_names().remove(0);
    let board =
        |selector: &str| format!(".board:has(summary[aria-label='Manage {name}']) .manage {selector}");
    let path = format!("/api/v1/nodes/{name}/devices");
    let allowed = || {
        let nodes = demo.nodes();
        let node = nodes.into_iter().find(|node| node["name"] == *name).unwrap();
        node["devices_allowed"].clone()
    };
    browser.click(&board("summary"));
    browser.wait(
        "the device list to be hidden",
        &format!("document.querySelector({}).hidden", json!(board("fieldset"))),
    );

    // A demo has no devices, but allowed devices are still listed and can be revoked.
    let response = demo
        .client()
        .send("PUT", &path, json!({"allow": ["gpio", "i2c"]}).to_string());
    assert_eq!(response.status, 204, "{}", response.text());
    let gpio = board("input[value=gpio]");
    browser.wait(
        "gpio to be ticked",
        &format!("document.querySelector({})?.checked", json!(gpio)),
    );
    browser.click(&gpio);
    assert_eq!(allowed(), json!(["gpio", "i2c"]), "nothing changes before saving");
    browser.click(&board("button.primary"));
    demo.wait("access to be revoked", || {
        (allowed() == json!(["i2c"])).then_some(())
    });
    visit.assert_no_errors("devices", &[]);
}

#[test]
fn pi_can_be_managed_from_the_overview_page() {
    let visit = Visit::signed_in();
    lights::a_pi_is_identified_by_its_light(&visit);
    access_to_a_device_is_revoked(&visit);
    graphs::the_last_hour_is_drawn_for_a_function_and_a_pi(&visit);
}
