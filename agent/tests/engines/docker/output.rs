//! Tests that the output of containers reaches their function's tail.

use agent::{
    engine::{Engine, State, Step, docker::DockerEngine},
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
