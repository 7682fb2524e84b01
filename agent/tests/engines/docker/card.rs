//! Tests the runtimes of a card, whose containers mount the system's files.

use std::fs;

use bollard::query_parameters::InspectImageOptions;

use super::{
    invoke,
    world::{R1, desired, start, stop, with_docker},
};
use crate::source_code;

#[test]
fn card_prepares_slim_runtimes_that_run_functions() {
    with_docker(async |world| {
        let (root, sources) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        for file in [
            "etc/bramble-release",
            "usr/lib/systemd/system/bramble.service.d/50-card.conf",
        ] {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        source_code::write(sources.path(), "dice.openfaas-fn");
        world.config.root = root.path().to_owned();
        world.config.sources_dir = sources.path().to_owned();
        let images = ["python", "javascript", "shell"].map(|name| format!("bramble-internal/{name}:latest"));
        world.images.extend(images.clone());
        world.restart_agent().await;

        world.engine.prepare_card().await;
        assert!(world.containers_of(world.config.node).await.is_empty());
        let mut sizes = Vec::new();
        for image in &images {
            sizes.push(
                world
                    .docker
                    .inspect_image(image, None::<InspectImageOptions>)
                    .await
                    .unwrap()
                    .size
                    .unwrap(),
            );
        }
        assert!(sizes[0] - sizes[1] < 8 << 20, "{sizes:?}");

        for (runtime, response) in [
            ("python", source_code::python_response()),
            ("shell", b"a\n".to_vec()),
        ] {
            let mut dice = desired("dice", &format!("bramble/{runtime}:latest"), "");
            dice.source = Some(1);
            world.run(start(R1, dice)).await;
            assert_eq!(invoke(world.ready(R1).await, b"a\n").await, (200, response));
            let container = world.inspect(R1).await;
            assert!(images.contains(&container.config.unwrap().image.unwrap()));
            let binds = container.host_config.unwrap().binds.unwrap();
            assert!(binds.iter().all(|bind| bind.ends_with(":ro")), "{binds:?}");
            // Docker would have written any missing mount point to the card.
            let changes = world.docker.container_changes(&container.id.unwrap()).await;
            assert_eq!(changes.unwrap().unwrap_or_default(), []);
            world.run(stop(R1)).await;
        }
        assert!(world.progress_log.lock().iter().all(String::is_empty));
    });
}
