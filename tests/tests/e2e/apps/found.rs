//! Data that the replicated state has forgotten comes back from the disks.

use std::{fs, process::Command};

use serde_json::{Value, json};
use tests::{apps::Bramble, browser::Browser};

use super::{
    Operator,
    backup::{UUID, format_disk, start_with_disk},
    long::recovery::sign_in,
};

/// An app that needs no image, and stays up only with the password that it first had.
const VAULT: &str = "services:
  vault:
    image: bramble/mosquitto:latest
    command: [/bin/sh, -c, 'test -e /data/key || echo $$KEY >/data/key; grep -qx $$KEY /data/key && sleep infinity']
    environment: {KEY: '${VAULT_PASSWORD}'}
    stop_signal: SIGKILL
    volumes: [./data:/data]
";

fn deploy(bramble: &Bramble, password: &str, disk: Option<&str>) -> Value {
    let request = json!({"compose": VAULT, "variables": {"VAULT_PASSWORD": password}, "disk": disk});
    let response = bramble.send("PUT", "/api/v1/apps/vault", &request);
    assert!(response.status.is_success(), "{}", response.text());
    response.json()
}

fn copies(bramble: &Bramble) -> Vec<Value> {
    let list = bramble.send("GET", "/api/v1/apps", &Value::Null).json();
    list["kept"].as_array().unwrap().clone()
}

#[test]
fn owner_who_reflashes_a_single_pi_gets_the_data_back_from_its_usb_disk() {
    let Some(mut bramble) = start_with_disk() else {
        return;
    };
    format_disk(&bramble);
    deploy(&bramble, "open-sesame", Some(UUID));
    bramble.wait_for_status("vault", "running");
    bramble.exec("vault", "echo hello >/data/note");

    let host = &mut bramble.lan.hosts[0];
    let only_child = |folder| fs::read_dir(folder).unwrap().next().unwrap().unwrap().path();
    let folder = only_child(only_child(
        host.root().join(format!("run/bramble-disks/mounted/{UUID}/apps")),
    ));
    let label = fs::read_to_string(folder.join("label.json")).unwrap();
    assert!(
        label.contains("bramble/mosquitto") && !label.contains("sesame"),
        "{label}"
    );
    // A copy may have no label.
    let unlabelled = folder.with_file_name("older-1.7");
    for part in ["created", "volumes/data"] {
        fs::create_dir_all(unlabelled.join(part)).unwrap();
    }
    let duplicate = Command::new("cp")
        .arg("-a")
        .arg(&folder)
        .arg(folder.with_file_name("vault-1.1"))
        .status();
    assert!(duplicate.unwrap().success());
    fs::remove_file(folder.with_file_name("vault-1.1/label.json")).unwrap();
    host.cut_power();
    fs::remove_dir_all(host.folder().join("state")).unwrap();
    host.docker.as_mut().unwrap().start_again();
    host.power_on_alone();
    let browser = Browser::start();
    bramble.lan.wait_for_one_bramble(wait::LIMIT);

    sign_in(&browser, &bramble.lan.hosts[0]);
    browser.select("Apps");
    browser.read("older · date unknown");
    browser.read("vault: bramble/mosquitto:latest");
    browser.click("a.use[aria-label*=vault]");
    browser.read("The app will run on this copy");
    browser.type_into("#compose", VAULT);
    browser.type_into("#variable-VAULT_PASSWORD", "open-sesame");
    browser.select("Deploy");
    browser.read("Running on");
    assert_eq!(bramble.exec("vault", "cat /data/note"), "hello");
    assert_eq!(bramble.app("vault")["disk"], UUID);

    let id_of = |app: &str| {
        let copy = copies(&bramble)
            .into_iter()
            .find(|copy| copy["app"] == app)
            .unwrap();
        copy["id"].as_str().unwrap().to_owned()
    };
    bramble.exec("vault", "echo newer >/data/note");
    let (operator, duplicate) = (Operator::new(), id_of("vault"));
    super::sign_in(&operator, &bramble, 0);
    assert!(
        operator
            .run(&format!("app use-copy vault {duplicate}"))
            .err
            .contains("--copy")
    );
    operator.write_file("compose.yaml", VAULT);
    operator.succeeds(&format!(
        "app up --copy {duplicate} --env VAULT_PASSWORD=open-sesame"
    ));
    assert_eq!(bramble.exec("vault", "cat /data/note"), "hello");
    let note = format!("/api/v1/apps/{}/file?path=data-3a6eb0790f39/note", id_of("vault"));
    assert_eq!(bramble.send("GET", &note, &Value::Null).text(), "newer\n");

    let id = id_of("older");
    let download = bramble.send(
        "GET",
        &format!("/api/v1/apps/{id}/archive?path=data"),
        &Value::Null,
    );
    assert_eq!(download.status, 200);
    bramble.change("DELETE", &format!("/api/v1/app-volumes/{id}"), &Value::Null);
    bramble.wait("the folder to be deleted", || !unlabelled.exists());
    browser.assert_no_errors("at the end", &["401"]);
}

#[test]
fn removed_app_s_password_fills_the_form_and_survives_another_one() {
    let Some(bramble) = super::start(1) else { return };
    let remove = || bramble.change("DELETE", "/api/v1/apps/vault", &Value::Null);
    deploy(&bramble, "open-sesame", None);
    let browser = Browser::start();
    bramble.wait_for_status("vault", "running");
    remove();

    sign_in(&browser, &bramble.lan.hosts[0]);
    browser.select("Apps");
    browser.select("New app");
    browser.enter("Name", "vault");
    browser.wait(
        "the old password",
        "document.getElementById('variable-VAULT_PASSWORD')?.value === 'open-sesame'",
    );
    browser.select("Deploy");
    browser.read("Running on");
    assert_eq!(copies(&bramble), [] as [Value; 0]);

    remove();
    assert!(
        deploy(&bramble, "another", None)["notes"]
            .to_string()
            .contains("roll back")
    );
    bramble.wait_for_status("vault", "failing");
    bramble.change("DELETE", "/api/v1/apps/vault/rollback", &Value::Null);
    remove();
    deploy(&bramble, "a third", None);
    bramble.wait_for_status("vault", "failing");
    browser.open(&format!("{}/ui/apps/vault/edit", bramble.lan.hosts[0].url()));
    browser.select("Earlier settings 2");
    browser.wait(
        "the first password",
        "document.getElementById('variable-VAULT_PASSWORD')?.value === 'open-sesame'",
    );
    browser.select("Deploy");
    browser.read("Running on");
}
