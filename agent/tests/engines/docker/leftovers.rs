//! Tests the cleanup after a node has exited.

use agent::engine::remove_leftovers;

use super::world::{R1, desired, start, with_docker};

#[test]
fn cleanup_succeeds_while_docker_is_already_removing_a_container() {
    with_docker(async |world| {
        world
            .run(start(R1, desired("env", "bramble/env:latest", "")))
            .await;
        let clean_up = || remove_leftovers(None, world.config.node);
        tokio::try_join!(clean_up(), clean_up()).unwrap();
        assert!(world.list().await.is_empty());
    });
}
