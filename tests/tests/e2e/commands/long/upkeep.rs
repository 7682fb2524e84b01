//! Commands for backups, recovery and updates.

use std::{
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    thread,
};

use fixtures::update::{PUBLIC_KEY, UpdateFile};
use serde_json::json;
use tests::{
    demo::{Demo, program, wait_for},
    table::{KEY, PASSWORD, Table},
};

use crate::commands::operator::Operator;

#[test]
fn last_surviving_pi_can_be_recovered_and_restored_from_a_backup() {
    let demo = Demo::builder().nodes(3).controllers(3).engine("process").start();
    let operator = Operator::new();
    operator.log_in(&demo);
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest"}));
    operator.write_file("words", "green otter paper violet\n");
    operator.succeeds("backup all.bramble --passphrase-file words");
    operator.succeeds("remove env");

    let last = demo.leader();
    for node in demo.node_names().iter().filter(|node| **node != last) {
        demo.plug("unplug", node);
    }
    demo.wait("the loss of quorum", || {
        operator
            .run("nodes")
            .err
            .contains("Too many Pis are offline")
            .then_some(())
    });
    let unconfirmed = operator.run("recover");
    assert!(
        unconfirmed.code == 2 && unconfirmed.err.contains("--yes"),
        "{unconfirmed:?}"
    );
    assert_eq!(operator.run("recover --yes another").code, 1);
    assert!(
        operator
            .succeeds("recover --yes bramble")
            .starts_with("Recovered")
    );

    // The new leader has not yet marked the other nodes as down.
    let before = demo.pid(&last);
    operator.succeeds("reboot --all");
    demo.wait("the node to restart", || {
        (demo.pid(&last) != before).then_some(())
    });
    demo.wait("the node to become leader", || {
        demo.client()
            .try_send("GET", "/api/v1/leader", "")
            .filter(|response| response.status == 200)
    });

    let listed = operator.run("restore all.bramble --passphrase-file words --yes");
    assert!(
        listed.code == 1 && listed.err.contains("--function env.openfaas-fn"),
        "{listed:?}"
    );
    let restored = operator.succeeds("restore all.bramble --passphrase-file words --function env --yes");
    assert!(restored.contains("1 function"), "{restored}");
    demo.wait_for_ready("env", 1);
}

/// Serves `file` once, and returns a URL that redirects to it.
fn serve_with_redirect(file: Vec<u8>) -> String {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}/latest", server.local_addr().unwrap());
    let redirect = b"HTTP/1.0 302 Found\r\nlocation: /99.update\r\n\r\n".to_vec();
    let head = format!("HTTP/1.0 200 OK\r\ncontent-length: {}\r\n\r\n", file.len());
    thread::spawn(move || {
        for response in [redirect, [head.into_bytes(), file].concat()] {
            let (mut client, _) = server.accept().unwrap();
            BufReader::new(&client)
                .lines()
                .map_while(Result::ok)
                .find(String::is_empty);
            client.write_all(&response).unwrap();
        }
    });
    address
}

#[test]
fn update_is_downloaded_from_the_configured_url() {
    let operator = Operator::new();
    operator.write_file("update.pub", PUBLIC_KEY);
    let mut table = Table::new(1, KEY);
    let pi = &mut table.pis[0];
    pi.extra_args = vec![format!(
        "--update-key={}/update.pub",
        operator.home.path().display()
    )];
    pi.power_on();
    pi.first_visit();
    wait_for("the node to become leader", || pi.nodes().first().cloned());
    operator.log_in_at(&pi.portal(), PASSWORD);
    let without_url = operator.run("update --fetch");
    assert!(
        without_url.err.contains("no update URL is set"),
        "{without_url:?}"
    );

    let script = format!("#!/bin/sh\nexec '{}' \"$@\"\n", program().display());
    let address = serve_with_redirect(UpdateFile::new("99.0.0", &script).pack());
    operator.succeeds(&format!("update --address {address}"));
    operator.succeeds("update --fetch");
    wait_for("the new version to run", || {
        pi.log().contains("version=99.0.0").then_some(())
    });
}
