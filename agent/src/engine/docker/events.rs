//! Listens to Docker's events. An event only wakes the agent, which then lists the containers to find out what changed.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use api::NodeId;
use bollard::{Docker, query_parameters::EventsOptionsBuilder};
use futures_util::{Stream, StreamExt};
use tokio::{sync::Notify, task::JoinHandle, time::timeout};

use super::{client::status, labels, listing::Listing};

/// The successive pauses after the last event. After each one, the agent lists the containers again. Docker reports an
/// exit before it has released the container's network, so an immediate listing still shows the container as running.
const RECHECK_DELAYS: [Duration; 2] = [Duration::from_millis(300), Duration::from_secs(2)];

/// Listens to Docker's events until this value is dropped or Docker stops.
#[derive(Debug)]
pub(super) struct Listener {
    tasks: [JoinHandle<()>; 2],
    has_ended: Arc<AtomicBool>,
}

impl Listener {
    /// Notifies `changed` of events on the containers of `node`, and once when Docker stops. Notifies `images_changed`
    /// when images are added, removed or renamed.
    pub(super) fn new(
        docker: Docker,
        node: NodeId,
        listing: Listing,
        changed: Arc<Notify>,
        images_changed: Arc<Notify>,
    ) -> Self {
        let strings = |items: &[&str]| items.iter().map(|item| (*item).to_owned()).collect::<Vec<_>>();
        let image_task = {
            let filters = HashMap::from([
                ("type".to_owned(), strings(&["image"])),
                (
                    "event".to_owned(),
                    strings(&["pull", "load", "import", "tag", "untag", "delete", "prune"]),
                ),
            ]);
            let docker = docker.clone();
            tokio::spawn(async move {
                let options = EventsOptionsBuilder::default().filters(&filters).build();
                let mut events = docker.events(Some(options));
                while let Some(Ok(_)) = events.next().await {
                    images_changed.notify_one();
                }
            })
        };
        let has_ended = Arc::<AtomicBool>::default();
        let ended = Arc::clone(&has_ended);
        let container_task = tokio::spawn(async move {
            let filters = HashMap::from([
                ("type".to_owned(), strings(&["container"])),
                (
                    "event".to_owned(),
                    strings(&["start", "die", "destroy", "pause", "unpause"]),
                ),
                ("label".to_owned(), vec![format!("{}={node}", labels::NODE)]),
            ]);
            let options = EventsOptionsBuilder::default().filters(&filters).build();
            // A refused request for events shows that Docker is still running. The agent then falls back on polling.
            let mut is_refused = false;
            let events = docker.events(Some(options)).take_while(|event| {
                is_refused = event.as_ref().err().and_then(status).is_some();
                std::future::ready(event.is_ok())
            });
            wake(std::pin::pin!(events), &listing, &changed).await;
            ended.store(!is_refused, Ordering::Relaxed);
            changed.notify_one();
        });
        let tasks = [container_task, image_task];
        Self { tasks, has_ended }
    }

    /// Returns whether the event stream has ended because the Docker daemon stopped. This may be the only sign that
    /// Docker restarted, because systemd holds the socket open, so other requests wait for the new daemon instead of
    /// failing.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }
}

/// Notifies `changed` on each event and when `events` closes. After the last event, notifies it again after each of the
/// [`RECHECK_DELAYS`].
async fn wake(mut events: impl Stream + Unpin, listing: &Listing, changed: &Notify) {
    let mut delays = [].iter();
    loop {
        let next = match delays.next() {
            Some(pause) => timeout(*pause, events.next()).await,
            None => Ok(events.next().await),
        };
        listing.invalidate();
        changed.notify_one();
        match next {
            Ok(Some(_)) => delays = RECHECK_DELAYS.iter(),
            Ok(None) => return,
            Err(_) => {}
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::stream;

    /// Returns the times, in milliseconds, at which `changed` was notified during two minutes.
    async fn woken_at(events: impl Stream) -> Vec<u128> {
        let changed = Notify::new();
        let started = tokio::time::Instant::now();
        let mut woken = Vec::new();
        let events = std::pin::pin!(events.chain(stream::pending()));
        let listing = Listing::default();
        let mut waker = std::pin::pin!(wake(events, &listing, &changed));
        while started.elapsed() < Duration::from_secs(120) {
            tokio::select! {
                biased;
                () = changed.notified() => woken.push(started.elapsed().as_millis()),
                () = &mut waker => break,
                () = tokio::time::sleep(Duration::from_secs(30)) => {}
            }
        }
        woken
    }

    #[tokio::test(start_paused = true)]
    async fn docker_event_triggers_one_immediate_and_two_delayed_checks() {
        let later = stream::once(tokio::time::sleep(Duration::from_secs(60)));
        let woken = woken_at(stream::iter([()]).chain(later)).await;
        assert_eq!(woken, [0, 300, 2300, 60_000, 60_300, 62_300]);
    }

    /// Returns whether Docker is considered stopped after responding with `status` and no events.
    async fn has_ended_after(status: &'static str) -> bool {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("tcp://{}", server.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = server.accept().await {
                _ = stream.read(&mut [0; 4096]).await;
                let response = format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n");
                _ = stream.write_all(response.as_bytes()).await;
            }
        });
        let docker = Docker::connect_with_http(&address, 120, bollard::API_DEFAULT_VERSION).unwrap();
        let mut listener = Listener::new(
            docker,
            NodeId::from_number(1),
            Listing::default(),
            Arc::default(),
            Arc::default(),
        );
        (&mut listener.tasks[0]).await.unwrap();
        listener.has_ended()
    }

    #[tokio::test]
    async fn refused_event_request_does_not_mean_that_docker_stopped() {
        assert!(has_ended_after("200 OK").await);
        assert!(!has_ended_after("403 Forbidden").await);
    }

    #[tokio::test(start_paused = true)]
    async fn agent_is_not_woken_without_events() {
        assert!(woken_at(stream::pending::<()>()).await.is_empty());
    }
}
