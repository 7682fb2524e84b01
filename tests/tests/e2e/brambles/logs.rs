//! Tests fetching replica logs the way OpenFaaS clients do (docs/reference/openfaas.md), on several nodes with a real
//! engine.

use std::{collections::BTreeSet, thread::sleep, time::Duration};

use api::Timestamp;
use serde_json::{Value, json};
use tests::demo::{Client, Demo};

/// Starts a bramble with a function that writes each request's query to standard error.
fn start_with_logger() -> Demo {
    let demo = Demo::builder().nodes(3).start();
    demo.deploy(json!({
        "service": "talk", "image": "bramble/sh:latest", "envProcess": "sh -c 'cat /$Http_Query; echo'", "labels": {"com.openfaas.scale.min": "1"},
    }));
    demo
}

/// Makes one replica log a line that contains `word`.
fn log_word(demo: &Demo, word: &str) {
    assert_eq!(demo.client().get(&format!("/function/talk?{word}")).status, 200);
}

/// Returns the lines that are available immediately.
fn lines(client: &Client, query: &str) -> Vec<Value> {
    let response = client.get(&format!("/system/logs?name=talk&{query}"));
    assert_eq!(response.status, 200, "{query}: {}", response.text());
    assert_eq!(response.header("content-type"), "application/x-ndjson");
    let text = response.text();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn count_logged(lines: &[Value], word: &str) -> usize {
    // Match the error from `cat`, because the watchdog also logs the query.
    let error = format!("cat: /{word}");
    let has_error = |line: &&Value| line["text"].as_str().unwrap().contains(&error);
    lines.iter().filter(has_error).count()
}

#[test]
fn logs_can_be_queried_and_streams_are_closed() {
    let demo = start_with_logger();
    // This step comes first, so that it counts no connections from other steps.
    disconnected_readers_do_not_leak_file_descriptors(&demo);
    invalid_log_requests_are_rejected_with_the_reason(&demo);
    signing_out_closes_the_log_stream(&demo);
    every_log_line_has_a_timestamp_and_a_replica_id(&demo);
}

fn every_log_line_has_a_timestamp_and_a_replica_id(demo: &Demo) {
    demo.scale("talk", 3);
    let function = demo.wait_for_ready("talk", 3);
    for number in 0..40 {
        log_word(demo, &format!("word-{number}."));
    }
    let replicas: BTreeSet<String> = function["placements"]
        .as_array()
        .unwrap()
        .iter()
        .map(|placement| {
            format!("r{}", placement["replica"])
                .replace("\"", "")
                .replace("rr", "r")
        })
        .collect();
    // Every node returns the same lines, even if it is not a controller.
    for name in demo.node_names() {
        let client = demo.node_client(&name);
        let lines = demo.wait("all lines", || {
            let lines = lines(&client, "follow=false&namespace=openfaas-fn");
            (count_logged(&lines, "word-") == 40).then_some(lines)
        });
        for number in 0..40 {
            assert_eq!(count_logged(&lines, &format!("word-{number}.")), 1, "at {name}");
        }
        let instances: BTreeSet<String> = lines
            .iter()
            .map(|line| line["instance"].as_str().unwrap().to_owned())
            .collect();
        assert_eq!(instances, replicas, "at {name}");
        let time = |line: &Value| Timestamp::from_rfc3339(line["timestamp"].as_str().unwrap());
        assert!(
            lines.is_sorted_by_key(time),
            "lines are sorted by time across replicas"
        );
        for line in &lines {
            assert_eq!(
                (&line["name"], &line["namespace"]),
                (&json!("talk"), &json!("openfaas-fn"))
            );
            assert!(!line["text"].as_str().unwrap().ends_with('\n'));
            assert!(line["timestamp"].as_str().unwrap().ends_with('Z'), "{line}");
        }
    }

    let client = demo.client();
    let replica = replicas.first().unwrap();
    let replica_lines = lines(&client, &format!("instance={replica}"));
    assert!(
        !replica_lines.is_empty()
            && replica_lines
                .iter()
                .all(|line| line["instance"] == replica.as_str())
    );
    let last = lines(&client, &format!("instance={replica}&tail=2"));
    assert_eq!(
        last,
        replica_lines[replica_lines.len() - 2..],
        "the last ones, in order"
    );
    assert_eq!(lines(&client, "tail=1").len(), 3, "one line per replica");
    assert_eq!(
        count_logged(&lines(&client, "tail=-1"), "word-"),
        40,
        "the default that clients send"
    );
    assert_eq!(lines(&client, "history=false"), [] as [Value; 0]);
    assert_eq!(lines(&client, "since=2100-01-01T00:00:00Z"), [] as [Value; 0]);
    assert_eq!(
        count_logged(&lines(&client, "since=2000-01-01T00:00:00%2B02:00"), "word-"),
        40
    );
    assert_eq!(
        lines(&client, "instance=r999"),
        [] as [Value; 0],
        "there is no such replica"
    );
}

fn invalid_log_requests_are_rejected_with_the_reason(demo: &Demo) {
    let anonymous = Client::new(&demo.portal).get("/system/logs?name=talk");
    assert_eq!(
        (anonymous.status.as_u16(), anonymous.text().as_str()),
        (401, "invalid credentials")
    );
    for (query, status, word) in [
        ("", 400, "name is missing"),
        ("name=", 400, "name is missing"),
        ("name=nobody", 404, "nobody.openfaas-fn not found"),
        ("name=talk&namespace=other", 404, "talk.other not found"),
        ("name=talk&tail=all", 400, "tail"),
        ("name=talk&since=yesterday", 400, "RFC 3339"),
        ("name=talk&instance=talk-abc", 400, "r12"),
    ] {
        let response = demo.client().get(&format!("/system/logs?{query}"));
        assert_eq!(response.status, status, "{query}: {}", response.text());
        assert!(response.text().contains(word), "{query}: {}", response.text());
    }
}

/// A handler that prints its request's body, and crashes on request.
const PRINTER: &str = r#"
import os

def handle(event, context):
    word = event.body.decode()
    print("word:" + word, flush=True)
    if word == "crash":
        os._exit(1)
"#;

fn signing_out_closes_the_log_stream(demo: &Demo) {
    log_word(demo, "before");
    let client = Client::new(&demo.portal).with_session("admin", &demo.password);
    let following = client.follow("/system/logs?name=talk&follow=true");
    assert!(following.find(|line| line.contains("before")).is_some());
    let response = client.post("/ui/sign-out", "");
    assert!(response.status.is_redirection(), "{}", response.text());
    following.rest();
}

fn disconnected_readers_do_not_leak_file_descriptors(demo: &Demo) {
    log_word(demo, "before");
    let open_files = |demo: &Demo| -> usize {
        let nodes = demo.node_names();
        let count_files = |name: &String| {
            std::fs::read_dir(format!("/proc/{}/fd", demo.pid(name)))
                .unwrap()
                .count()
        };
        nodes.iter().map(count_files).sum()
    };
    let client = demo.client();
    let open_and_close_readers = || {
        let reader = || {
            let reader = client.follow("/system/logs?name=talk&follow=1");
            assert!(reader.find(|line| line.contains("before")).is_some());
            reader
        };
        drop((0..10).map(|_| reader()).collect::<Vec<_>>());
    };
    // Warm up first, because connections to the engine are pooled and stay open for a while.
    open_and_close_readers();
    let before = demo.wait("the nodes to settle", || {
        let count = open_files(demo);
        let is_same = (0..30).all(|_| {
            sleep(Duration::from_millis(100));
            open_files(demo) == count
        });
        is_same.then_some(count)
    });
    open_and_close_readers();
    demo.wait("the streams to end at the nodes", || {
        (open_files(demo) <= before + 2).then_some(())
    });
}

mod long {
    use super::*;

    #[test]
    fn log_stream_includes_replicas_that_start_later() {
        let demo = start_with_logger();
        log_word(&demo, "before");
        let follower = demo
            .node_names()
            .into_iter()
            .find(|name| *name != demo.leader())
            .unwrap();
        let client = demo.node_client(&follower);
        let following = client.follow("/system/logs?name=talk&follow=true");
        assert!(
            following.find(|line| line.contains("GET /?before")).is_some(),
            "the history is sent first"
        );
        let without_history = client.follow("/system/logs?name=talk&follow=true&history=false");
        assert!(without_history.is_silent_for(Duration::from_secs(1)));
        log_word(&demo, "while-you-read");
        let first = without_history.find(|_| true).unwrap();
        assert!(first.contains("while-you-read"), "{first}");
        assert!(
            following
                .find(|line| line.contains("GET /?while-you-read"))
                .is_some()
        );
        assert!(
            following.is_silent_for(Duration::from_secs(2)),
            "no line is repeated"
        );

        demo.scale("talk", 3);
        demo.wait_for_ready("talk", 3);
        let mut instances = BTreeSet::new();
        demo.wait("a line of every replica", || {
            log_word(&demo, "spread.");
            let line = following.find(|line| line.contains("cat: /spread"))?;
            let line: Value = serde_json::from_str(&line).unwrap();
            instances.insert(line["instance"].as_str().unwrap().to_owned());
            (instances.len() == 3).then_some(())
        });

        // Stopping the bramble ends the stream, and the stream does not delay the shutdown.
        assert_eq!(demo.end(), Some(0));
        following.rest();
    }

    #[test]
    fn log_stream_includes_a_node_that_comes_back_online() {
        let demo = start_with_logger();
        demo.wait_for_ready("talk", 1);
        let busy = demo.function("talk")["placements"][0]["node"].clone();
        let is_free = |name: &String| *name != demo.leader() && busy != json!(name);
        let unplugged = demo.node_names().into_iter().find(is_free).unwrap();
        demo.plug("unplug", &unplugged);
        let wait_for_phase = |phase: &str| {
            demo.wait(&format!("the node to be {phase}"), || {
                let nodes = demo.nodes();
                let node = nodes.iter().find(|node| node["name"] == *unplugged)?;
                (node["phase"] == phase).then_some(())
            });
        };
        wait_for_phase("down");
        log_word(&demo, "before");
        let following = demo.client().follow("/system/logs?name=talk&follow=true");
        assert!(following.find(|line| line.contains("before")).is_some());

        demo.plug("plug", &unplugged);
        wait_for_phase("up");
        demo.scale("talk", 6);
        let function = demo.wait_for_ready("talk", 6);
        let placements = function["placements"].as_array().unwrap();
        assert!(
            placements.iter().any(|placement| placement["node"] == *unplugged),
            "{placements:?}"
        );
        for number in 0..60 {
            log_word(&demo, &format!("spread-{number}."));
        }
        let mut instances = BTreeSet::new();
        for _ in 0..60 {
            let line = following.find(|line| line.contains("cat: /spread-")).unwrap();
            let line: Value = serde_json::from_str(&line).unwrap();
            instances.insert(line["instance"].as_str().unwrap().to_owned());
        }
        assert_eq!(instances.len(), 6, "all replicas are followed: {instances:?}");
    }

    #[test]
    fn log_survives_a_crash_and_scaling_to_zero_but_not_removal() {
        let demo = Demo::builder().nodes(2).start();
        let client = demo.client();
        let deploy = || {
            demo.deploy(
                json!({"service": "talk", "source": {"runtime": "python", "files": {"handler.py": PRINTER}}}),
            );
            demo.wait_for_ready("talk", 1);
        };
        let word_in = |line: &Value| Some(line["text"].as_str()?.split_once("word:")?.1.to_owned());
        let words = || Vec::from_iter(lines(&client, "tail=1000").iter().filter_map(word_in));
        deploy();
        let following = client.follow("/system/logs?name=talk&follow=true&history=false");
        let say = |word: &'static str| {
            client.post("/function/talk", word);
            let line = following.find(|line| line.contains("word:")).unwrap();
            assert_eq!(word_in(&serde_json::from_str(&line).unwrap()).unwrap(), word);
        };
        for word in ["first", "crash", "last"] {
            say(word);
            demo.scale("talk", 0);
            demo.wait("the replica to be gone", || {
                demo.function("talk")["placements"]
                    .as_array()
                    .is_none_or(Vec::is_empty)
            });
        }
        assert_eq!(words(), ["first", "crash", "last"]);

        let removed = client.try_send("DELETE", "/system/functions", r#"{"functionName":"talk"}"#);
        assert!(removed.unwrap().status.is_success());
        deploy();
        say("namesake");
        assert_eq!(words(), ["namesake"]);
    }
}
