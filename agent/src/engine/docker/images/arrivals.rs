//! Makes new images durable. Docker records a layer without syncing its files, so a power cut can leave them empty
//! (<https://github.com/moby/moby/issues/42964>).
//!
//! While images are arriving, a file lists the ones that are known to be durable. If a node finds that file although no
//! transfer is running, it checks all other images before it uses any.

pub(super) mod cleanup;

use std::{
    collections::BTreeMap,
    error::Error,
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use api::message;
use bollard::{
    Docker, errors::Error as DockerError, models::ImageSummary, query_parameters::ListImagesOptionsBuilder,
};
use tokio::{
    sync::{Mutex, oneshot},
    time::sleep,
};
use tracing::warn;

use super::{blocking, image_disk::ImageDisk};
use crate::engine::EngineError;

/// The name of the list in the node's state directory.
const FILE: &str = "durable-images.json";

/// How long Docker may keep working on a transfer that was abandoned.
const CANCEL_TIME: Duration = Duration::from_secs(30);

/// The tags of each image, by id.
type Tags = BTreeMap<String, Vec<String>>;

type Failure = Box<dyn Error + Send + Sync>;

/// Tracks the transfers that add images to Docker. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct Arrivals {
    /// The path of the list. Without one, images are synced, but nothing is checked after a power cut.
    list: Option<PathBuf>,
    /// Whether only Bramble uses this Docker.
    pub(super) owns_docker: bool,
    /// The number of running transfers. The lock also protects the list.
    running: Arc<Mutex<usize>>,
}

impl Arrivals {
    pub(super) fn new(state_dir: &Path, owns_docker: bool) -> Self {
        Self {
            list: Some(state_dir.join(FILE)),
            owns_docker,
            running: Arc::default(),
        }
    }

    /// Runs `transfer`, and returns its result once all that it has added is durable.
    pub(in super::super) async fn receive<T>(
        &self,
        docker: &Docker,
        transfer: impl Future<Output = T>,
    ) -> Result<T, EngineError> {
        Box::pin(self.begin(docker)).await.map_err(failed)?;
        // A separate task ends the transfer, because the caller may abandon it.
        let (finished, outcome) = oneshot::channel();
        let (arrivals, docker) = (self.clone(), docker.clone());
        let ending = tokio::spawn(async move {
            if outcome.await.is_err() {
                sleep(CANCEL_TIME).await;
            }
            arrivals.end(&docker).await
        });
        let result = transfer.await;
        _ = finished.send(());
        let ended = ending.await.unwrap_or_else(|error| Err(error.into()));
        ended.map(|()| result).map_err(failed)
    }

    /// Whether a transfer or a removal is keeping the card busy.
    pub(in super::super) fn is_busy(&self) -> bool {
        !self.running.try_lock().is_ok_and(|running| *running == 0)
    }

    /// Runs `removal`, and then removes the unused layers. No transfer runs meanwhile, because it could reuse them.
    pub(super) async fn remove<T>(
        &self,
        docker: &Docker,
        removal: impl Future<Output = T>,
    ) -> Result<T, EngineError> {
        let running = self.running.lock().await;
        if *running > 0 {
            return Err(EngineError::Refused(message!(
                "images.transfer-running",
                "an image is being transferred or built; try again when that has finished"
            )));
        }
        let steps = async {
            self.clean_up(docker).await?;
            // With the list in place, the next start removes the layers if the power fails first.
            self.store(Some(tags(docker).await?)).await?;
            let result = removal.await;
            cleanup::remove_unused_layers(docker).await?;
            sync(docker).await?;
            self.store(None).await?;
            Ok(result)
        };
        Box::pin(steps).await.map_err(failed)
    }

    /// Removes whatever an interrupted transfer has left damaged. Does nothing after an ordinary start.
    pub(in super::super) async fn recover(&self, docker: &Docker) {
        let running = self.running.lock().await;
        if *running == 0
            && let Err(error) = Box::pin(self.clean_up(docker)).await
        {
            // Functions whose images were not involved can still run. The next transfer tries again.
            warn!(%error, "failed to check the images of an interrupted transfer");
        }
    }

    async fn clean_up(&self, docker: &Docker) -> Result<(), Failure> {
        let Some(list) = self.list.clone() else {
            return Ok(());
        };
        let text = match blocking(|| fs::read(list)).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            text => text?,
        };
        match serde_json::from_slice(&text) {
            Ok(durable) => cleanup::run(docker, &durable, self.owns_docker).await?,
            // Without the list, an image that was acknowledged could be removed.
            Err(error) => warn!(%error, "the list of durable images is damaged"),
        }
        sync(docker).await?;
        Ok(self.store(None).await?)
    }

    async fn begin(&self, docker: &Docker) -> Result<(), Failure> {
        let mut running = self.running.lock().await;
        if *running == 0 {
            self.clean_up(docker).await?;
            self.store(Some(tags(docker).await?)).await?;
        }
        *running += 1;
        Ok(())
    }

    async fn end(&self, docker: &Docker) -> Result<(), Failure> {
        // The lock is held throughout, so that an older list never replaces a newer one.
        let mut running = self.running.lock().await;
        *running -= 1;
        let durable = match *running {
            0 => None,
            _ => Some(tags(docker).await?),
        };
        sync(docker).await?;
        Ok(self.store(durable).await?)
    }

    /// Replaces or removes the list, durably.
    async fn store(&self, durable: Option<Tags>) -> io::Result<()> {
        let Some(list) = self.list.clone() else {
            return Ok(());
        };
        blocking(move || match durable {
            Some(tags) => durable::replace(&list, 0o600, |file| file.write_all(&serde_json::to_vec(&tags)?)),
            None => match fs::remove_file(&list) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _ => File::open(list.with_file_name("."))?.sync_all(),
            },
        })
        .await
    }
}

/// Lists all images, including the intermediate ones of builds.
async fn all_images(docker: &Docker) -> Result<Vec<ImageSummary>, DockerError> {
    let options = ListImagesOptionsBuilder::default().all(true).build();
    docker.list_images(Some(options)).await
}

async fn tags(docker: &Docker) -> Result<Tags, DockerError> {
    let images = all_images(docker).await?.into_iter();
    Ok(images.map(|image| (image.id, image.repo_tags)).collect())
}

/// Makes everything that Docker has written durable.
pub(in super::super) async fn sync(docker: &Docker) -> Result<(), Failure> {
    let disk = ImageDisk::try_of(docker).await?;
    Ok(blocking(move || disk.sync()).await?)
}

fn failed(source: Failure) -> EngineError {
    if source.downcast_ref().map(io::Error::kind) == Some(io::ErrorKind::StorageFull) {
        return EngineError::NoSpace(message!("engine.card-full", "this Pi's card is full"));
    }
    let what = if source.is::<DockerError>() {
        message!("engine.list-images", "failed to list the images")
    } else {
        message!("engine.save-image", "failed to save the image on this Pi's card")
    };
    EngineError::Failed { what, source }
}
