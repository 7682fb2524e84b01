//! Tests pre-started sandboxes on real containers, including under the load of a whole class of pupils.

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tests::{
    classroom::{change, docker, python},
    demo::Demo,
};

/// A handler that records the state of its sandbox at load time, which is the earliest point at which function code can
/// run.
const INSPECTOR: &str = r#"
import bramble, os, socket

def secret():
    return open("/var/openfaas/secrets/word").read()

limits = "/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"
own_limit = int(os.environ["bramble_memory_limit"])
# The control group also has room for a parent interpreter.
assert 0 <= int(open(next(filter(os.path.exists, limits))).read()) - own_limit < 32 << 20
at_start = {
    "secret": secret(),
    "variable": os.environ["GREETING"],
    "limit": own_limit >> 20,
    "node": os.strerror(socket.socket().connect_ex(("gateway", 9))),
    "starts": bramble.kv.add("starts"),
    "used": os.path.exists("/tmp/used"),
}
open("/tmp/used", "w").close()

def handle(event, context):
    return {"body": {"at_start": at_start, "secret": secret(), "name": context.hostname}}
"#;

mod long {
    use std::{
        fs, thread,
        time::{Duration, Instant},
    };

    use api::{Memory, nodes::facts::memory_for_replicas};
    use tests::classroom::all_at_once;

    use super::*;

    /// Returns a container's memory use in MiB, plus an allowance for Docker's per-container overhead outside the
    /// container's cgroup.
    fn memory(id: &String) -> u64 {
        let files = [
            format!("system.slice/docker-{id}.scope/memory.current"),
            format!("docker/{id}/memory.current"),
            format!("memory/docker/{id}/memory.usage_in_bytes"),
        ];
        let text = files
            .iter()
            .find_map(|file| fs::read_to_string(format!("/sys/fs/cgroup/{file}")).ok());
        text.map_or(0, |text| {
            text.trim().parse::<u64>().unwrap().div_ceil(1 << 20) + 6
        })
    }

    #[test]
    fn four_small_nodes_serve_thirty_pupils_with_ten_functions_each() {
        // Use a single controller, so that no leader election happens even if the four nodes overload this machine.
        let demo = Demo::builder().engine("docker").start();
        let client = demo.client().with_timeout(Duration::from_secs(90));
        let (lesson, pupils) = demo.open_lesson(30);
        demo.wait_for_sandboxes(10);
        let call = |pupil: &str, number| {
            assert_eq!(
                client.get(&format!("/function/f{number}.{pupil}")).text(),
                format!("{pupil} {number}\n")
            );
        };
        let work = || {
            all_at_once(&pupils, |pupil| {
                for number in 0..10 {
                    change(
                        &client,
                        "POST",
                        "/system/functions",
                        &python(
                            &format!("f{number}"),
                            pupil,
                            &format!("print('{pupil} {number}')"),
                        ),
                    );
                }
            });
            let started = Instant::now();
            all_at_once(&pupils, |pupil| {
                (0..10).rev().for_each(|number| call(pupil, number))
            });
            println!("300 functions responded in {:.0?}", started.elapsed());
            let pause = |paused| {
                change(
                    &client,
                    "PUT",
                    &format!("{lesson}/pause"),
                    &json!({"paused": paused}),
                )
            };
            pause(true);
            demo.wait("calls to be refused", || {
                (client.get("/function/f0.pupil-9").status == 503).then_some(())
            });
            pause(false);
            let started = Instant::now();
            call(&pupils[0], 9);
            println!("the first call after a pause took {:.1?}", started.elapsed());
        };
        let mut peak = 0;
        thread::scope(|scope| {
            let class = scope.spawn(work);
            while !class.is_finished() {
                peak = demo
                    .containers("")
                    .iter()
                    .map(|ids| ids.iter().map(memory).sum())
                    .fold(peak, u64::max);
                thread::sleep(Duration::from_secs(2));
            }
        });
        println!("the fullest node's containers used {peak} MiB");
        assert!((1..=memory_for_replicas(Memory::from_mib(1024)).bytes() >> 20).contains(&peak));
    }

    #[test]
    fn prestarted_sandbox_gets_the_settings_of_its_function() {
        let demo = Demo::builder().nodes(1).engine("docker").start();
        let client = demo.client();
        let (lesson, _) = demo.open_lesson(1);
        let pool = demo.wait_for_sandboxes(12);
        let set_secret = |method, value| {
            change(
                &client,
                method,
                "/system/secrets",
                &json!({"name": "word", "namespace": "pupil-1", "value": value}),
            )
        };
        set_secret("POST", "otter");
        let mut function = python("inspect", "pupil-1", INSPECTOR);
        function["secrets"] = json!(["word"]);
        function["envVars"] = json!({"GREETING": "a=b\nGrüße"});
        change(&client, "POST", "/system/functions", &function);
        let call = || client.get("/function/inspect.pupil-1");
        let mut expected = json!({"secret": "otter", "variable": "a=b\nGrüße", "limit": 128, "node": "No route to host", "starts": 1, "used": false});
        assert_eq!(call().json()["at_start"], expected);
        assert_eq!(call().json()["name"], "inspect-r1");
        let container = |name: &str| demo.wait(name, || demo.containers(name).concat().pop());
        let first = container("inspect-r1");
        assert!(pool.contains(&first));
        let pool = demo.wait_for_sandboxes(11);
        assert_eq!(
            docker(&[
                "exec",
                &pool[0],
                "python3",
                "-c",
                "import os; print(os.listdir('/var/openfaas/secrets'))"
            ]),
            "[]"
        );

        // After a restart, the agent adopts the existing replica and sandbox pool, and keeps updating the replica's files.
        let node = demo.leader();
        let agent = demo.pid(&node);
        kill_process(Pid::from_raw(agent).unwrap(), Signal::KILL).unwrap();
        demo.wait("the node to restart", || {
            let response = client.try_send("GET", "/function/inspect.pupil-1", "")?;
            (demo.pid(&node) != agent && response.status == 200).then_some(())
        });
        set_secret("PUT", "badger");
        demo.wait("the new secret", || {
            (call().json()["secret"] == "badger").then_some(())
        });
        assert_eq!(call().json()["at_start"], expected);
        let adopted = demo.containers("").concat();
        assert!(pool.iter().all(|id| adopted.contains(id)));

        let pause = |paused| {
            change(
                &client,
                "PUT",
                &format!("{lesson}/pause"),
                &json!({"paused": paused}),
            )
        };
        pause(true);
        demo.wait("the replica to stop", || {
            demo.containers("inspect-").concat().is_empty()
        });
        pause(false);
        (expected["secret"], expected["starts"]) = ("badger".into(), 2.into());
        assert_eq!(call().json()["at_start"], expected);
        assert!(adopted.contains(&container("inspect-r2")));

        // A function with different limits uses the same pool.
        let existing = demo.containers("").concat();
        function["service"] = "small".into();
        function["limits"] = json!({"memory": "48Mi"});
        change(&client, "POST", "/system/functions", &function);
        assert_eq!(
            client.get("/function/small.pupil-1").json()["at_start"]["limit"],
            48
        );
        assert!(existing.contains(&container("small-")));

        let code = json!({"files": {"handler.py": "print('saved')"}});
        change(&client, "PUT", "/api/v1/functions/pupil-1/inspect/source", &code);
        demo.wait("the new code", || (call().text() == "saved\n").then_some(()));

        change(&client, "DELETE", &format!("{lesson}?work=remove"), &json!({}));
        demo.wait("all containers to be removed", || {
            demo.containers("").concat().is_empty().then_some(())
        });
    }

    #[test]
    fn stopped_sandboxes_are_replaced_without_causing_call_failures() {
        let demo = Demo::builder().nodes(1).engine("docker").start();
        demo.deploy(python("first", "openfaas-fn", "print(1)"));
        let pool = demo.wait_for_sandboxes(2);
        // `-t=-1` disables Docker's stop timeout, so this returns only if the sandboxes exit on SIGTERM.
        docker(&["stop", "-t=-1", &pool[0], &pool[1]]);
        demo.deploy(python("second", "openfaas-fn", "print(2)"));
        assert_eq!(demo.client().get("/function/second").text(), "2\n");
        assert!(
            demo.wait_for_sandboxes(1)
                .iter()
                .all(|id| !pool[..2].contains(id))
        );
    }

    #[test]
    fn script_leaves_no_files_or_processes_in_its_container() {
        let code = "
import fcntl, os, sqlite3, subprocess
# This waits for as long as the previous call's process lives.
lock = open('/tmp/lock', 'w')
fcntl.flock(lock, fcntl.LOCK_EX)
subprocess.Popen(['sleep', '600'], stdout=lock, start_new_session=True)
sqlite3.connect('club.db').execute('create table members(name)')
os.remove('club.db')
help(len)
";
        let demo = Demo::builder().nodes(1).engine("docker").start();
        demo.deploy(python("club", "openfaas-fn", code));
        demo.wait_for_ready("club", 1);
        for _ in 0..2 {
            let text = demo.client().get("/function/club").text();
            assert!(text.starts_with("Help on built-in function len"), "{text}");
        }
    }

    #[test]
    fn sandboxed_replica_restarts_cleanly_after_a_reboot() {
        let demo = Demo::builder().nodes(1).engine("docker").start();
        demo.deploy(python("first", "openfaas-fn", "print(1)"));
        demo.wait_for_sandboxes(2);
        demo.deploy(python("second", "openfaas-fn", "print(2)"));
        demo.wait("the sandbox to be assigned", || {
            demo.containers("second").concat().pop()
        });
        demo.deploy(json!({"service": "image", "image": "bramble/echo:latest"}));
        let (node, containers) = (demo.leader(), demo.containers("").concat());
        let files = format!("bramble-{}", demo.nodes()[0]["id"].as_str().unwrap());
        let agent = Pid::from_raw(demo.pid(&node)).unwrap();
        kill_process(agent, Signal::STOP).unwrap();
        for id in &containers {
            docker(&["kill", id]);
        }
        assert!(
            ["/run", "/dev/shm"]
                .iter()
                .any(|base| fs::remove_dir_all(format!("{base}/{files}")).is_ok())
        );
        kill_process(agent, Signal::KILL).unwrap();
        demo.wait("the function to respond", || {
            (demo.client().try_send("GET", "/function/second", "")?.text() == "2\n").then_some(())
        });
        let log = fs::read_to_string(demo.node_file(&node, "log")).unwrap();
        assert!(!log.contains("is used by a container"), "{log}");
        assert_eq!(demo.client().post("/function/image", "3").text(), "3");
        demo.wait("the old containers to be removed", || {
            let all = docker(&["ps", "--all", "--quiet", "--no-trunc"]);
            containers.iter().all(|id| !all.contains(id))
        });
    }
}
