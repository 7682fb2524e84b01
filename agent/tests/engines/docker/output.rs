//! Tests that the output of containers reaches their function's tail.

use std::{fs::OpenOptions, io::Write};

use agent::{
    engine::{Engine, LogSelection, State, Step, docker::DockerEngine},
    logs::{Logs, Tails},
};
use api::{FunctionName, Timestamp, functions::logs::LogsRequest};
use bollard::query_parameters::KillContainerOptions;
use futures_util::StreamExt;

use super::{
    invoke, sh,
    world::{R1, World, start, stop, with_docker},
};

/// Returns a reader that has only the tails, and not Docker's history.
async fn keep_logs(world: &mut World) -> Logs {
    let tails = Tails::default();
    world.engine = DockerEngine::new(world.config.clone()).with_tails(tails.clone());
    world.engine.open().await.unwrap();
    Logs::new(tails)
}

/// Starts the replica if necessary, and makes it print `text`.
async fn print(world: &World, text: &str) {
    let direct = r#","envVars":{"prefix_logs":"false"}"#;
    world.run(start(R1, sh("tee /dev/stderr", direct))).await;
    assert_eq!(invoke(world.ready(R1).await, text.as_bytes()).await.0, 200);
}

/// Returns the printed numbers, with `None` for each gap.
async fn numbers(logs: &Logs) -> Vec<Option<u32>> {
    let request = LogsRequest {
        function: FunctionName::new("sh", "").unwrap(),
        instance: None,
        tail: None,
        since: Some(Timestamp::default()),
        follow: false,
        identity: None,
    };
    let mut lines: Vec<_> = logs.read(request).map(|line| line.text).collect().await;
    lines.retain(|text| text.parse::<u32>().is_ok() || text.contains("lines are missing"));
    lines.iter().map(|text| text.parse().ok()).collect()
}

#[test]
fn each_line_is_kept_once_through_unloading_a_crash_and_removal() {
    with_docker(async |world| {
        let logs = keep_logs(world).await;
        print(world, "1\n1\n").await;
        world.run(Step::Unload { replica: R1 }).await;
        world.wait_for_state(R1, &State::Unloaded).await;
        print(world, "2\n").await;
        let id = world.list().await[&R1].run.clone();
        world
            .docker
            .kill_container(&id, None::<KillContainerOptions>)
            .await
            .unwrap();
        world.wait_for_exit(R1).await;
        print(world, "3\n").await;
        world.run(stop(R1)).await;
        assert_eq!(numbers(&logs).await, [1, 1, 2, 3].map(Some));
    });
}

#[test]
fn end_of_an_unread_flood_is_kept_after_a_marked_gap() {
    with_docker(async |world| {
        let logs = keep_logs(world).await;
        let flood: Vec<_> = (1..=5000).map(|number| format!("{number}\n")).collect();
        print(world, &flood.concat()).await;
        world.run(stop(R1)).await;
        let kept = numbers(&logs).await;
        let end = kept.rsplit(Option::is_none).next().unwrap();
        let all: Vec<_> = (1..=5000).map(Some).collect();
        assert!(
            kept.contains(&None) && end.len() > 900 && all.ends_with(end),
            "{kept:?}"
        );
    });
}

/// Ends the container's log with zeros, as a power cut does if the file's size reached the card and its data did not.
async fn tear_log(world: &World) {
    let root = world.docker.info().await.unwrap().docker_root_dir.unwrap();
    let id = world.inspect(R1).await.id.unwrap();
    let path = format!("{root}/containers/{id}/local-logs/container.log");
    let mut log = OpenOptions::new().append(true).open(path).unwrap();
    log.write_all(&[0; 12]).unwrap();
}

async fn last_lines(world: &World, count: u32) -> Vec<String> {
    let selection = LogSelection {
        tail: Some(count),
        ..LogSelection::default()
    };
    let lines = world.engine.logs(R1, selection).await.unwrap();
    lines.map(|line| line.text).collect().await
}

#[test]
fn log_torn_by_a_power_cut_neither_crashes_docker_nor_hides_later_lines() {
    for is_asleep in [false, true] {
        with_docker(async |world| {
            print(world, "1\n2\n").await;
            if is_asleep {
                world.run(Step::Unload { replica: R1 }).await;
                world.wait_for_state(R1, &State::Unloaded).await;
            } else {
                let id = world.list().await[&R1].run.clone();
                world.docker.kill_container(&id, None).await.unwrap();
                world.wait_for_exit(R1).await;
            }
            let before = last_lines(world, 2).await;
            assert_eq!(before.len(), 2);
            keep_logs(world).await;
            assert_eq!(last_lines(world, 2).await, before);

            tear_log(world).await;
            let logs = keep_logs(world).await;
            assert!(last_lines(world, 2).await.len() <= 2);
            print(world, "3\n").await;
            world.run(stop(R1)).await;
            assert_eq!(numbers(&logs).await.last(), Some(&Some(3)));
        });
    }
}
