//! Replaces [damaged images](super::damage), and reports each repair.
//!
//! Docker never fetches a layer that it has recorded, so a repair removes the image and its unused layers. The next start
//! that needs the image then copies, pulls or creates it as usual.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fs,
    time::Duration,
};

use api::{
    Message, ToMessage as _,
    functions::images::{HeldImage, ImageOrigin, built_in},
    message,
};
use bollard::{
    Docker,
    errors::Error,
    query_parameters::{EventsOptionsBuilder, StopContainerOptions},
};
use futures_util::StreamExt as _;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::{
    arrivals::cleanup::{containers_of, discard, is_ours},
    damage::{Obstacle, Occasion, Record},
    image_store::DockerImageStore,
};
use crate::{
    engine::docker::{DockerEngine, labels},
    images::builtin::INTERNAL,
};

/// The delay before the first check after an update, which leaves the card to whatever is starting.
const FIRST_CHECK_DELAY: Duration = Duration::from_secs(20);

/// The time between attempts while there is something to repair or report.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The time between attempts at a first check that has failed, for example on a full card.
const CHECK_RETRY_INTERVAL: Duration = Duration::from_hours(1);

/// How often this program replaces the same image.
const MAX_REPAIRS: u32 = 2;

/// The file that the card's `bramble-docker-repair.service` creates after a repair.
const DOCKER_REPAIRED: &str = "run/bramble-docker/repaired";

/// The exit codes of a container that has finished, or was killed or stopped.
const ORDINARY_EXITS: [&str; 3] = ["0", "137", "143"];

/// The facts that decide whether a damaged image is replaced without asking.
#[derive(Clone, Copy, Debug)]
struct Facts {
    is_ours: bool,
    is_last_copy: bool,
    repairs: u32,
}

fn obstacle(facts: Facts) -> Option<Obstacle> {
    match facts {
        Facts { is_ours: false, .. } => Some(Obstacle::Foreign),
        Facts {
            is_last_copy: true, ..
        } => Some(Obstacle::LastCopy),
        Facts { repairs, .. } => (repairs >= MAX_REPAIRS).then_some(Obstacle::Repeated),
    }
}

fn is_built_in(image: &HeldImage) -> bool {
    let mut names = image.names.iter();
    names.any(|name| built_in(name).is_some() || name.starts_with(INTERNAL))
}

impl DockerImageStore {
    fn is_ours(&self, image: &HeldImage) -> bool {
        self.arrivals.owns_docker || image.brought.is_some() || is_built_in(image)
    }

    /// Removes the damaged images for which `may_remove` holds, and returns their ids and names.
    async fn discard_damaged(
        &self,
        docker: &Docker,
        may_remove: impl Fn(&str, Option<Obstacle>) -> bool,
    ) -> Result<BTreeMap<String, String>, Message> {
        let mut waiting = self.damage.record().damaged;
        waiting.retain(|id, image| may_remove(id, image.obstacle));
        if waiting.is_empty() {
            return Ok(BTreeMap::new());
        }
        let remove = async {
            let (mut removed, mut result) = (BTreeMap::new(), Ok(()));
            // An image cannot be removed before those that were built on it.
            for _ in 0..waiting.len() {
                result = Ok(());
                for (id, image) in &waiting {
                    match discard(docker, id, self.arrivals.owns_docker, true).await {
                        Ok(()) => _ = removed.insert(id.clone(), image.name.clone()),
                        Err(error) => result = Err(error),
                    }
                }
                if result.is_ok() {
                    break;
                }
            }
            (removed, result)
        };
        let (removed, result) = self
            .arrivals
            .remove(docker, remove)
            .await
            .map_err(|error| error.message())?;
        for id in removed.keys() {
            self.damage.forget(id).await;
        }
        result.map(|()| removed).map_err(|error| error.to_string().into())
    }

    /// Removes Bramble's damaged images at an admin's request, even if they have no other copy.
    pub(super) async fn give_up_damaged(&self) -> Result<(), Message> {
        let docker = self.docker().await.map_err(|error| error.message())?;
        let held = self
            .image_index
            .list_all(&docker)
            .await
            .map_err(|error| error.to_string())?;
        let is_ours = |id: &str, obstacle| {
            obstacle != Some(Obstacle::Foreign)
                && held.iter().any(|image| image.id == id && self.is_ours(image))
        };
        if self.discard_damaged(&docker, is_ours).await?.is_empty() {
            return Err(message!(
                "images.damaged-not-ours",
                "its damaged images belong to another program; remove them with `docker image rm`"
            ));
        }
        Ok(())
    }
}

/// The state of the repairs.
#[derive(Default)]
struct Healer {
    /// The number of repairs, by image id.
    repairs: HashMap<String, u32>,
    /// The events that the leader has yet to receive.
    reports: Vec<Message>,
}

impl DockerEngine {
    /// Checks and repairs images for as long as the node runs.
    pub async fn heal(&self) {
        tokio::join!(
            Box::pin(self.check_old_images()),
            Box::pin(self.watch_exits()),
            Box::pin(self.repair_forever())
        );
    }

    /// Checks once the images that predate the record of checks.
    async fn check_old_images(&self) {
        let store = &self.config.image_store;
        while !store.damage.record().has_checked_all {
            let docker = self.idle_connection().await.docker;
            let check = async {
                let mut images = store.image_index.list_all(&docker).await?;
                images.retain(|image| store.is_ours(image));
                if !images.is_empty() {
                    sleep(FIRST_CHECK_DELAY).await;
                }
                let mut result = Ok::<_, Error>(());
                for image in images {
                    let docker = self.idle_connection().await.docker;
                    result = result.and(store.damage.check(&docker, &image.id, Occasion::Precaution).await);
                }
                result
            };
            match check.await {
                Ok(()) => store.damage.update(|record| record.has_checked_all = true).await,
                Err(error) => {
                    warn!(%error, "failed to check all images");
                    sleep(CHECK_RETRY_INTERVAL).await;
                }
            }
        }
    }

    /// Suspects the image of each container that crashes. A damaged program often starts, and fails a moment later.
    async fn watch_exits(&self) {
        let node = self.config.node.to_string();
        let filters = HashMap::from([("type", vec!["container"]), ("event", vec!["die"])]);
        loop {
            if let Ok(docker) = self.connection().map(|connection| connection.docker) {
                let mut events =
                    docker.events(Some(EventsOptionsBuilder::default().filters(&filters).build()));
                while let Some(Ok(event)) = events.next().await {
                    let facts = event.actor.and_then(|actor| actor.attributes).unwrap_or_default();
                    let fact = |name| facts.get(name).map_or("", String::as_str);
                    if [fact(labels::NODE), fact(labels::APP_NODE)].contains(&node.as_str())
                        && !ORDINARY_EXITS.contains(&fact("exitCode"))
                    {
                        self.config.image_store.damage.suspect(fact("image"));
                    }
                }
            }
            tick::next(Duration::from_secs(1)).await;
        }
    }

    async fn repair_forever(&self) {
        let (damage, mut healer) = (&self.config.image_store.damage, Healer::default());
        loop {
            if let Ok(connection) = self.connection() {
                while let Some(image) = damage.next_suspect() {
                    if let Err(error) = damage.check(&connection.docker, &image, Occasion::Failure).await {
                        warn!(image, %error, "failed to check an image");
                    }
                }
                if let Err(error) = self.repair(&connection.docker, &mut healer).await {
                    warn!(%error, "failed to repair an image");
                }
                if fs::remove_file(self.config.root.join(DOCKER_REPAIRED)).is_ok() {
                    healer.reports.push(message!(
                        "engine.docker-repaired",
                        "Docker could not start, because its records were damaged. They were set aside, and its containers are created again. Images and volumes were not affected."
                    ));
                }
            }
            while let Some(report) = healer.reports.first()
                && self.config.sources.report_repair(report).await
            {
                healer.reports.remove(0);
            }
            _ = timeout(RETRY_INTERVAL, damage.changed()).await;
        }
    }

    async fn repair(&self, docker: &Docker, healer: &mut Healer) -> Result<(), Message> {
        let store = &self.config.image_store;
        let damaged = store.damage.record().damaged;
        if damaged.is_empty() {
            return Ok(());
        }
        // The leader must stop counting these copies.
        self.images_changed.notify_one();
        let failed = |error: Error| Message::from(error.to_string());
        let held = store.image_index.list_all(docker).await.map_err(failed)?;
        let mut replaceable = BTreeSet::new();
        for (id, known) in damaged {
            let Some(image) = held.iter().find(|image| image.id == id) else {
                store.damage.forget(&id).await;
                continue;
            };
            let mut containers = containers_of(docker, &id).await.map_err(failed)?;
            let count = containers.len();
            containers.retain(|container| store.arrivals.owns_docker || is_ours(container));
            // They may be serving wrong results.
            for container in containers.iter().filter_map(|container| container.id.as_deref()) {
                _ = docker
                    .stop_container(container, None::<StopContainerOptions>)
                    .await;
            }
            let (name, is_last_copy) = match self.config.sources.describe(image).await {
                _ if is_built_in(image) => (known.name, false),
                Some(other) => (other.name.unwrap_or(known.name), other.is_last_copy),
                None => (known.name, image.brought != Some(ImageOrigin::Fetched)),
            };
            let obstacle = obstacle(Facts {
                is_ours: store.is_ours(image) && containers.len() == count,
                is_last_copy,
                repairs: healer.repairs.get(&id).copied().unwrap_or(0),
            });
            let decide = |record: &mut Record| {
                if let Some(image) = record.damaged.get_mut(&id) {
                    (image.name, image.obstacle) = (name, obstacle);
                }
            };
            store.damage.update(decide).await;
            replaceable.extend(obstacle.is_none().then_some(id));
        }
        for (id, name) in store
            .discard_damaged(docker, |id, _| replaceable.contains(id))
            .await?
        {
            *healer.repairs.entry(id).or_default() += 1;
            healer.reports.push(message!(
                "images.repaired",
                "The image {name} was damaged, and has been removed from this Pi. An intact copy replaces it when it is needed.",
                name
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_images_with_another_copy_are_replaced_and_only_twice() {
        for (is_ours, is_last_copy, repairs, expected) in [
            (true, false, 1, None),
            (true, false, 2, Some(Obstacle::Repeated)),
            (true, true, 0, Some(Obstacle::LastCopy)),
            (false, false, 0, Some(Obstacle::Foreign)),
        ] {
            let facts = Facts {
                is_ours,
                is_last_copy,
                repairs,
            };
            assert_eq!(obstacle(facts), expected, "{facts:?}");
        }
    }
}
