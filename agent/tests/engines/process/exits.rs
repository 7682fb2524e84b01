//! Tests how replicas exit, and that their processes exit with them.

use std::{
    io::BufRead,
    net::SocketAddr,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use agent::{
    engine::{Engine, State},
    replicas::plan::Step,
};
use tokio::{io::AsyncWriteExt, net::TcpStream};

use super::{R1, World, builtin_dir, example, invoke, is_ready};

/// Returns whether a process exists and has not exited.
fn is_alive(pid: &str) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}

async fn until_exited(pids: &[String]) {
    wait::until_async(&format!("{pids:?} to exit"), async || {
        !pids.iter().any(|pid| is_alive(pid))
    })
    .await;
}

#[tokio::test]
async fn replica_processes_exit_when_the_node_is_killed() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node(
        Command::new(example())
            .args([builtin_dir(), directory.path().join("run")])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap(),
    );
    let mut lines = std::io::BufReader::new(node.0.stdout.take().unwrap()).lines();
    let mut replicas = Vec::new();
    for _ in 0..2 {
        let line = lines.next().unwrap().unwrap();
        let (pid, address) = line.split_once(' ').unwrap();
        replicas.push((pid.to_owned(), address.parse::<SocketAddr>().unwrap()));
    }
    for (pid, address) in &replicas {
        wait::until_async("the replica to be ready", async || {
            assert!(is_alive(pid));
            is_ready(*address).await
        })
        .await;
    }
    // Keep one replica busy with a call, to check that the process handling the call exits too.
    let (_invocation, grandchildren) = keep_busy(replicas[0].1, &replicas[0].0).await;

    drop(node);
    let all: Vec<String> = replicas
        .into_iter()
        .map(|(pid, _)| pid)
        .chain(grandchildren)
        .collect();
    until_exited(&all).await;
}

#[tokio::test]
async fn stop_with_no_grace_period_also_kills_child_processes() {
    let world = World::new().await;
    let address = world
        .start(
            R1,
            "bramble/sh",
            r#","envProcess":"sleep 1000","envVars":{"exec_timeout":"10m","write_timeout":"10m"}"#,
        )
        .await;
    let pid = world.engine.list().await.unwrap()[&R1].run.clone();
    let (_invocation, started) = keep_busy(address, &pid).await;
    let stop = Step::Stop {
        replica: R1,
        grace: Duration::ZERO,
    };
    world.run(stop).await.unwrap();
    until_exited(&started).await;
}

/// Calls a function that sleeps. Returns the open connection, and the id of the child process that the replica `pid`
/// started to handle the call.
async fn keep_busy(address: SocketAddr, pid: &str) -> (TcpStream, Vec<String>) {
    let mut invocation = TcpStream::connect(address).await.unwrap();
    invocation
        .write_all(b"GET /?sleep=1000s HTTP/1.1\r\nHost: x\r\n\r\n")
        .await
        .unwrap();
    let started = wait::until_async("the function to start", async || {
        Some(children_of(pid)).filter(|started| !started.is_empty())
    })
    .await;
    assert_eq!(started.len(), 1, "the function should be sleeping");
    (invocation, started)
}

/// A node process that is killed on drop.
struct Node(std::process::Child);

impl Drop for Node {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn children_of(pid: &str) -> Vec<String> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
    text.split_whitespace().map(str::to_owned).collect()
}

#[tokio::test]
async fn exited_replica_is_reported_with_its_last_output() {
    let world = World::new().await;
    world
        .try_start(R1, "bramble/env", r#","envVars":{"mode":"carrier-pigeon"}"#)
        .await
        .unwrap();
    tokio::time::timeout(wait::LIMIT, world.engine.changed())
        .await
        .unwrap();
    let State::Exited(ending) = world.state(R1).await else {
        panic!("{:?}", world.state(R1).await)
    };
    assert!(
        ending.code != 0 && ending.last_output.contains("carrier-pigeon"),
        "{ending:?}"
    );
    // The next start succeeds.
    world.start(R1, "bramble/env", "").await;
}

#[tokio::test]
async fn replicas_have_a_raised_oom_score() {
    let world = World::new().await;
    let fprocess = r#","envProcess":"cat /proc/self/oom_score_adj""#;
    let address = world.start(R1, "bramble/sh", fprocess).await;
    assert_eq!(invoke(address, b"").await, (200, b"500\n".to_vec()));
}

#[tokio::test]
async fn a_stopping_replica_finishes_its_calls() {
    let world = World::new().await;
    let address = world.start(R1, "bramble/sleep", "").await;
    let invocation = crate::docker::begin_call(address).await;
    world
        .run(Step::Stop {
            replica: R1,
            grace: wait::LIMIT,
        })
        .await
        .unwrap();
    assert_eq!(invocation.await.unwrap(), 200);
    assert!(world.engine.list().await.unwrap().is_empty());
    assert!(!world.directory.path().join("run/r1").exists());
}

#[tokio::test]
async fn a_replica_that_does_not_exit_is_killed_after_its_grace_period() {
    let world = World::new().await;
    let address = world
        .start(
            R1,
            "bramble/sleep",
            r#","envVars":{"healthcheck_interval":"10m"}"#,
        )
        .await;
    assert_eq!(is_ready(address).await, Ok(()));
    let started = Instant::now();
    world
        .run(Step::Stop {
            replica: R1,
            grace: Duration::from_secs(1),
        })
        .await
        .unwrap();
    assert!(
        (Duration::from_secs(1)..wait::LIMIT).contains(&started.elapsed()),
        "{:?}",
        started.elapsed()
    );
    assert!(is_ready(address).await.is_err());
}
