//! Gives a check the teacher's files in place of those that the pupil has changed.

use std::io;

use api::{FunctionName, message, runs::CheckRun, streams::Kind};
use tokio::{io::AsyncWrite, sync::Semaphore, time::timeout};
use transport::frames;

use super::{Host, run::Run};
use crate::files::{FETCH_TIMEOUT, download, leader};

const CHUNK_BYTES: usize = 64 << 10;

/// Limits how many checks hold a file in memory at once.
static SENDING: Semaphore = Semaphore::const_new(3);

/// Sends the files of `check` to the watchdog. Stops the run if one of them is unavailable.
pub(super) async fn send(
    host: &Host,
    run: &Run,
    function: &FunctionName,
    check: &CheckRun,
    watchdog: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    // All removals come first, because a new file may need the name of an old one for its folder.
    for name in check.files.keys() {
        frames::write(watchdog, Kind::Control, format!("deleted {name}").as_bytes()).await?;
    }
    for (name, file) in &check.files {
        let Some(file) = file else { continue };
        let transfer = async {
            let _turn = SENDING.acquire().await;
            let contents = download(&host.bulk, leader(&host.gateway), function, file).await?;
            frames::write(watchdog, Kind::Control, format!("file {name}").as_bytes())
                .await
                .ok()?;
            for chunk in contents.chunks(CHUNK_BYTES) {
                let frame = [b"data ".as_slice(), chunk].concat();
                frames::write(watchdog, Kind::Control, &frame).await.ok()?;
            }
            Some(())
        };
        if timeout(FETCH_TIMEOUT, transfer).await.ok().flatten().is_none() {
            run.stop(Some(message!(
                "runs.check-file-unavailable",
                "the task's file {name} could not be fetched for the check; try again",
                name = name.as_str()
            )));
            break;
        }
    }
    Ok(())
}
