//! Handles a console run's client: accepts its input and stop requests, and sends it the program's output.

use std::{io, time::Duration};

use api::{
    Message, message,
    runs::{RunExit, RunLimits},
    streams::{Kind, TerminalSize},
};
use bytes::{Bytes, BytesMut};
use http::StatusCode;
use tokio::{
    io::{AsyncWrite, AsyncWriteExt as _},
    sync::{Mutex, mpsc, watch},
    time::{Instant, timeout},
};
use tokio_util::{codec::Decoder as _, sync::CancellationToken};
use transport::frames::{self, Codec};

use super::{Refusal, backlog::Backlog};

/// How long a run continues without a request from its client.
pub(super) const CLIENT_TIMEOUT: Duration = Duration::from_secs(120);

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

/// At most `MAX_UNREAD` input chunks may be unread. Another input request then waits up to `INPUT_TIMEOUT` for room.
const MAX_UNREAD: usize = 4;
const INPUT_TIMEOUT: Duration = Duration::from_secs(5);

/// A batch of frames to send to the replica's watchdog.
pub(super) type Batch = Vec<(Kind, Bytes)>;

#[derive(Debug)]
pub(super) struct Run {
    pub(super) state: watch::Sender<State>,
    /// Cancelled when the program must stop.
    pub(super) stopping: CancellationToken,
    /// The sequence number of the last input request, and the input queue.
    input: Mutex<(u64, mpsc::Sender<Batch>)>,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) backlog: Backlog,
    pub(super) unread: usize,
    pub(super) exit: Option<RunExit>,
    /// Why the run was stopped. This stays `None` if the user stopped it.
    pub(super) stop_reason: Option<Message>,
    pub(super) last_contact: Instant,
    /// Cancels the current output stream. A run has only one stream at a time.
    pub(super) follower: CancellationToken,
}

/// Returns the reason to stop a run, if any, given its age and the time since its client's last request.
pub(super) fn expiry(limits: RunLimits, age: Duration, silence: Duration) -> Option<Message> {
    if age.as_secs() >= limits.time_limit_s.into() {
        return Some(message!(
            "runs.time-limit",
            "the program was stopped at the time limit of {seconds} s; an admin can raise the limit in Settings",
            seconds = limits.time_limit_s
        ));
    }
    (silence >= CLIENT_TIMEOUT).then(|| {
        message!(
            "runs.abandoned",
            "the program was stopped because its console was disconnected for two minutes"
        )
    })
}

/// Converts a client's input frames to frames for the watchdog. Returns `None` if any frame is invalid.
fn parse_input(body: &[u8]) -> Option<Batch> {
    let (mut rest, mut batch) = (BytesMut::from(body), Batch::new());
    while !rest.is_empty() {
        let (kind, payload) = Codec.decode(&mut rest).ok()??;
        match kind {
            Kind::Input | Kind::InputEnd => batch.push((kind, payload)),
            Kind::Event if !payload.contains(&b'\n') => batch.push((kind, payload)),
            Kind::Resize => {
                let TerminalSize { rows, columns } = serde_json::from_slice(&payload).ok()?;
                batch.push((Kind::Control, format!("resize {rows} {columns}").into()));
            }
            Kind::Heartbeat => {}
            _ => return None,
        }
    }
    Some(batch)
}

impl Run {
    pub(super) fn new() -> (Self, mpsc::Receiver<Batch>) {
        let (sender, receiver) = mpsc::channel(1);
        let state = State {
            backlog: Backlog::default(),
            unread: 0,
            exit: None,
            stop_reason: None,
            last_contact: Instant::now(),
            follower: CancellationToken::new(),
        };
        let run = Self {
            state: watch::Sender::new(state),
            stopping: CancellationToken::new(),
            input: Mutex::new((0, sender)),
        };
        (run, receiver)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.state.borrow().exit.is_some()
    }

    pub(super) async fn wait_until(&self, condition: impl FnMut(&State) -> bool) {
        _ = self.state.subscribe().wait_for(condition).await;
    }

    pub(super) fn stop(&self, reason: Option<Message>) {
        if !self.stopping.is_cancelled() {
            self.state.send_modify(|state| state.stop_reason = reason);
            self.stopping.cancel();
        }
    }

    /// Queues a request's input frames for the program. Either all frames are queued, or none.
    pub(super) async fn input(&self, sequence: Option<u64>, body: &[u8]) -> Result<(), Refusal> {
        self.state
            .send_modify(|state| state.last_contact = Instant::now());
        let batch = parse_input(body).ok_or_else(|| {
            let text = message!(
                "runs.input-invalid",
                "the body must consist of complete frames with input, its end, a terminal size or an event"
            );
            (StatusCode::BAD_REQUEST, text)
        })?;
        let chunks = batch
            .iter()
            .filter(|(kind, _)| matches!(kind, Kind::Input | Kind::InputEnd))
            .count();
        let queue = async {
            let (last, sender) = &mut *self.input.lock().await;
            if batch.is_empty() || sequence.is_some_and(|sequence| sequence <= *last) {
                return;
            }
            self.wait_until(|state| chunks == 0 || state.unread < MAX_UNREAD || state.exit.is_some())
                .await;
            if let Ok(slot) = sender.reserve().await {
                self.state.send_modify(|state| state.unread += chunks);
                slot.send(batch);
            }
            *last = sequence.unwrap_or(*last);
        };
        timeout(INPUT_TIMEOUT, queue).await.map_err(|_| {
            let text = message!(
                "runs.input-full",
                "the program has not read its earlier input yet; try again"
            );
            (StatusCode::SERVICE_UNAVAILABLE, text)
        })
    }

    /// Sends the output from frame number `from`, until the run ends or another client takes over.
    pub(super) async fn follow(&self, from: u64, client: impl AsyncWrite + Unpin) {
        let replaced = CancellationToken::new();
        self.state
            .send_modify(|state| std::mem::replace(&mut state.follower, replaced.clone()).cancel());
        replaced.run_until_cancelled(self.send_output(from, client)).await;
    }

    async fn send_output(&self, from: u64, mut client: impl AsyncWrite + Unpin) -> io::Result<()> {
        let mut expected = None;
        loop {
            let (next, frame, exit) = {
                let state = self.state.borrow();
                let next = state.backlog.nearest(expected.unwrap_or(from));
                (next, state.backlog.get(next), state.exit.clone())
            };
            if expected.replace(next) != Some(next) {
                frames::write(&mut client, Kind::Position, next.to_string().as_bytes()).await?;
            }
            if let Some((kind, payload)) = frame {
                frames::write(&mut client, kind, &payload).await?;
                self.state.send_modify(|state| state.backlog.mark_sent(next));
                expected = Some(next + 1);
            } else if let Some(exit) = exit {
                frames::write(&mut client, Kind::Exit, &serde_json::to_vec(&exit)?).await?;
                return client.shutdown().await;
            } else {
                let changed =
                    self.wait_until(|state| state.exit.is_some() || state.backlog.nearest(u64::MAX) > next);
                if timeout(HEARTBEAT_INTERVAL, changed).await.is_err() {
                    frames::write(&mut client, Kind::Heartbeat, &[]).await?;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: Kind, payload: &str) -> Vec<u8> {
        [&kind.header(payload.len()), payload.as_bytes()].concat()
    }

    #[test]
    fn console_run_expires_after_a_long_disconnect_or_at_its_time_limit() {
        let reason = |age, silence| {
            expiry(
                RunLimits::default(),
                Duration::from_secs(age),
                Duration::from_secs(silence),
            )
        };
        assert_eq!(reason(1799, 90), None);
        assert!(reason(200, 120).unwrap().contains("disconnected"));
        assert!(reason(1800, 0).unwrap().contains("time limit"));
    }

    #[test]
    fn invalid_console_input_is_rejected() {
        assert_eq!(parse_input(&frame(Kind::Control, "stop ")), None);
        assert_eq!(parse_input(&frame(Kind::Input, "hello")[..7]), None);
    }

    #[tokio::test(start_paused = true)]
    async fn input_queue_is_bounded_and_ignores_duplicates() {
        let ((run, mut queue), typed) = (Run::new(), frame(Kind::Input, "a"));
        for sequence in (1..).take(MAX_UNREAD) {
            for is_new in [true, false] {
                run.input(Some(sequence), &typed).await.unwrap();
                assert_eq!(queue.try_recv().is_ok(), is_new);
            }
        }
        assert_eq!(run.input(Some(9), &typed).await.unwrap_err().0, 503);
        run.state.send_modify(|state| state.unread -= 1);
        run.input(Some(9), &typed).await.unwrap();
        assert!(queue.try_recv().is_ok());
    }
}
