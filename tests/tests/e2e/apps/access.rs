//! Tests `bramble app exec`, `cp` and `files` through a node that is not the leader.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    os::unix::fs::symlink,
    process::{Child, Command},
};

use serde_json::{Value, json};
use tests::{apps::Bramble, demo::program};

use super::{Operator, deploy, sign_in, start};

const COMPOSE: &str = "services:
  keeper:
    image: debian-tools:test
    command: [sleep, infinity]
    stop_signal: SIGKILL
    volumes: ['data:/data', 'media:/srv/media:ro']
volumes:
  data:
  media:
";

/// Runs a shell on a terminal, resizes it, interrupts a command, and prints the exit code.
const TERMINAL: &str = r#"
import os, pty, signal, sys, termios
signal.alarm(120)
pid, terminal = pty.fork()
if pid == 0:
    os.execv(sys.argv[1], [sys.argv[1], "app", "exec", "shop", "sh"])
def expect(text):
    seen = b""
    while text not in seen:
        seen += os.read(terminal, 4096)
expect(b" # ")
termios.tcsetwinsize(terminal, (41, 133))
os.write(terminal, b"(until stty size | grep '^41 133'; do sleep 0.1; done; echo resized$((1+1)); sleep 1000)\n")
expect(b"resized2")
os.write(terminal, b"\x03")
expect(b" # ")
os.write(terminal, b"exit 9\n")
print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"#;

/// Returns test data that contains every byte value, in a repeating pattern whose length matches no buffer size.
fn content(length: usize) -> Vec<u8> {
    (0..=255).chain([1, 2, 0]).cycle().take(length).collect()
}

fn assert_refused(operator: &Operator, line: &str, reason: &str) {
    let result = operator.run(line);
    assert!(
        result.code != 0 && result.err.contains(reason),
        "bramble {line}: {result:?}"
    );
}

/// Kills a client process while its stdin is still open.
fn kill_client(mut child: Child) {
    let _input = child.stdin.take();
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn cli_runs_commands_in_an_app_and_copies_its_files() {
    let Some(bramble) = start(2) else { return };
    bramble.push("tools");
    deploy(&bramble, "shop", COMPOSE, 1);
    let operator = Operator::new();
    sign_in(&operator, &bramble, 1);

    check_exec(&bramble, &operator);
    check_cp(&bramble, &operator);
    check_links_and_downloads(&bramble, &operator);
    check_interrupted_uploads(&bramble, &operator);

    operator.succeeds("app stop shop");
    assert_refused(&operator, "app exec shop true", "is not running");
    assert_refused(
        &operator,
        "app cp shop:/etc/passwd .",
        "only while its service is running",
    );
    operator.succeeds("app cp shop:/data/note stopped");
    assert_eq!(fs::read(operator.home.path().join("stopped")).unwrap(), b"new");

    operator.succeeds("app remove shop");
    let apps = bramble.send("GET", "/api/v1/apps", &Value::Null).json();
    let id = apps["kept"][0]["id"].as_str().unwrap();
    assert_refused(
        &operator,
        &format!("app files {id}:data --delete -r"),
        "whole volume",
    );
    assert_refused(
        &operator,
        &format!("app files {id}:data/site --delete"),
        "not empty",
    );
    operator.succeeds(&format!("app files {id}:data/site --delete -r"));
    let listed = operator.succeeds(&format!("app files {id}:data"));
    assert!(listed.contains("note") && !listed.contains("site"), "{listed}");

    let events = bramble
        .send("GET", "/api/v1/activity?limit=200", &Value::Null)
        .text();
    for event in [
        "The command cat was sent to service keeper",
        "data/site was downloaded",
        "An upload to keeper:/tmp",
        "The deletion of",
    ] {
        assert!(events.contains(event), "{event}: {events}");
    }
    assert!(!events.contains("hunter2"));
}

fn check_exec(bramble: &Bramble, operator: &Operator) {
    let result = operator.run("app exec -u 12:34 -w /data -e WORD=hunter2 shop sh -c 'echo $(id -u):$(id -g) $PWD $WORD; echo oops >&2; exit 7'");
    assert_eq!(
        (result.code, &*result.out, &*result.err),
        (7, "12:34 /data hunter2\n", "oops\n")
    );
    assert!([126, 127].contains(&operator.run("app exec shop nonsense").code));
    assert_refused(operator, "app exec -s web shop true", "no service named web");

    let input = content(3 << 20);
    assert!(
        operator
            .run_with_input(&["app", "exec", "shop", "cat"], input.clone())
            .raw
            == input
    );
    assert_eq!(operator.succeeds_with("app exec shop head -c 1", input), "\0");

    let mut python = Command::new("python3");
    python.args(["-c", TERMINAL]).arg(program());
    let output = python
        .env("OPENFAAS_CONFIG", operator.home.path().join("logins"))
        .output()
        .unwrap();
    assert_eq!(output.stdout, b"9\n", "{output:?}");

    // If the client disconnects, the command is killed instead of seeing the end of its input.
    let mut client = operator.spawn("app exec -u 12 shop sh -c 'echo $$; cat; touch /tmp/committed'");
    let pid = BufReader::new(client.stdout.as_mut().unwrap())
        .lines()
        .next()
        .unwrap()
        .unwrap();
    kill_client(client);
    bramble.wait("the command to end", || {
        (!bramble.exec("shop", "ls /proc").lines().any(|entry| entry == pid)).then_some(())
    });
    assert_eq!(bramble.exec("shop", "ls /tmp"), "");
}

fn check_cp(bramble: &Bramble, operator: &Operator) {
    let (home, large) = (operator.home.path(), content(3 << 20));
    fs::create_dir_all(home.join("site/empty")).unwrap();
    fs::write(home.join("site/large ü"), &large).unwrap();
    symlink("large ü", home.join("site/link")).unwrap();
    bramble.exec("shop", "chown 472:473 /data");
    operator.succeeds("app cp site shop:data");
    assert_eq!(
        bramble.exec("shop", "stat -c %u:%g /data/site/* | uniq"),
        "472:473"
    );
    operator.succeeds("app cp shop:data/site back");
    assert!(fs::read(home.join("back/link")).unwrap() == large && home.join("back/empty").is_dir());

    let archive = operator.run("app cp shop:/data/site/. -").raw;
    operator.succeeds_with("app cp - shop:/tmp", archive);
    assert_eq!(
        bramble.exec("shop", "cmp /tmp/link /data/site/link; cd /tmp; echo *"),
        "empty large ü link"
    );
    assert_refused(operator, "app cp site shop:/srv/media", "Read-only");
    assert_refused(operator, "app cp site shop:data/no/such", "does not exist");
    assert_eq!(operator.run("app cp shop:data/nothing .").code, 5);

    // Docker bind-mounts `/etc/hostname` as a single file.
    operator.write_file("hostname", "renamed");
    operator.succeeds("app cp hostname shop:/etc");
    assert_eq!(bramble.exec("shop", "cat /etc/hostname"), "renamed");
}

fn check_links_and_downloads(bramble: &Bramble, operator: &Operator) {
    let secret = operator.home.path().join("secret");
    fs::write(&secret, "private").unwrap();
    let links = format!(
        "cd /data; ln -s {} node; ln -s /etc etc; ln -s .. up; ln -s /data /alias; echo '<script>' >a.html",
        secret.display()
    );
    bramble.exec("shop", &links);
    for (line, reason) in [
        ("app cp -L shop:data/node got", "does not exist"),
        ("app cp hostname shop:data/node", "does not exist"),
        ("app cp shop:/data/etc/passwd got", "does not exist"),
        ("app cp shop:/alias/etc/passwd got", "leads out of its volume"),
        ("app files shop:/srv --delete -r", "contains a whole volume"),
        ("app files shop:data/up/", "leads out of its volume"),
        ("app files shop:data/../..", "invalid path"),
    ] {
        assert_refused(operator, line, reason);
    }
    assert_eq!(fs::read(secret).unwrap(), b"private");

    let (admin, file) = (
        bramble.lan.hosts[1].client(),
        "/api/v1/apps/shop/file?path=data/a.html",
    );
    let download = admin.get(file);
    assert_eq!(download.text(), "<script>\n");
    assert_eq!(download.header("content-type"), "application/octet-stream");
    assert!(download.header("content-disposition").starts_with("attachment;"));
    let editor = admin.with("if-match", download.header("etag"));
    assert_eq!(editor.send("PUT", file, "first").status, 204);
    assert_eq!(editor.send("PUT", file, "second").status, 412);
    let input = json!({"command": ["cat"], "stdin": true});
    assert_eq!(editor.post_json("/api/v1/apps/shop/exec", &input).status, 426);
}

/// Starts an upload that replaces `/data/note`. Returns the client process and the part of the archive that has not
/// been sent yet.
fn begin_upload(bramble: &Bramble, operator: &Operator) -> (Child, Vec<u8>) {
    fs::write(operator.home.path().join("note"), content(2 << 20)).unwrap();
    let mut tar = Command::new("tar");
    let mut archive = tar
        .args(["-c", "note"])
        .current_dir(operator.home.path())
        .output()
        .unwrap()
        .stdout;
    let (mut client, rest) = (operator.spawn("app cp - shop:data"), archive.split_off(1 << 20));
    client.stdin.as_mut().unwrap().write_all(&archive).unwrap();
    bramble.wait("the upload to begin", || {
        has_temporary_file(bramble).then_some(())
    });
    (client, rest)
}

fn has_temporary_file(bramble: &Bramble) -> bool {
    bramble.exec("shop", "ls -a /data").contains(".bramble-part")
}

fn check_interrupted_uploads(bramble: &Bramble, operator: &Operator) {
    operator.succeeds_with("app exec shop sh -c 'cat >/data/note'", "old");
    kill_client(begin_upload(bramble, operator).0);
    bramble.wait("the clean-up", || (!has_temporary_file(bramble)).then_some(()));
    assert_eq!(bramble.exec("shop", "cat /data/note"), "old");

    // A backup only pauses an upload in progress, which finishes afterwards.
    let (mut client, rest) = begin_upload(bramble, operator);
    operator.write_file("passphrase", "otter paper violet engine");
    operator.succeeds("backup during.bramble --passphrase-file passphrase");
    client.stdin.take().unwrap().write_all(&rest).unwrap();
    assert!(client.wait().unwrap().success());
    assert_eq!(
        operator.succeeds("app exec shop sh -c 'wc -c </data/note; printf new >/data/note'"),
        "2097152\n"
    );

    // Moving the app aborts an upload, because the remaining data would be written to the old copy of the volume.
    let (mut client, rest) = begin_upload(bramble, operator);
    bramble.move_to("shop", 0);
    _ = client.stdin.take().unwrap().write_all(&rest);
    let mut error = String::new();
    client.stderr.take().unwrap().read_to_string(&mut error).unwrap();
    assert!(
        !client.wait().unwrap().success() && error.contains("move"),
        "{error}"
    );
    assert_eq!(operator.succeeds("app exec shop cat /data/note"), "new");
}
