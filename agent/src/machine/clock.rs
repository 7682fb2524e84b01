//! Reads this node's clock for the leader, and asks the system to set it, which the node is not allowed to do.
//!
//! ```text
//! /run/bramble-clock/asked/MS   created by the node; MS is the correct time of this boot, in milliseconds since 1970
//! /run/bramble-clock/outcome    written by the system before it removes the request: `set` or `synchronised`
//! ```
//!
//! The appliance's `bramble-clock.service` handles these requests. It adds the uptime to the requested time, so a delay
//! does not make the clock wrong.

use std::{
    fs, io,
    path::PathBuf,
    sync::Arc,
    time::{Duration, SystemTime},
};

use api::{
    Timestamp,
    clocks::{ClockOrder, ClockOutcome, ClockReading, ClockResponse, ClockSource, SET_TIMEOUT, is_plausible},
    encoding::versioned::encode,
};
use bytes::Bytes;
use gateway::{Body, text_response};
use hardware::sensors::{clock_source, uptime};
use http::{Method, Request, Response, StatusCode};
use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};
use tracing::{info, warn};
use transport::{BoxError, read_value};

use crate::config::AgentConfig;

/// The maximum size of a controller's request to set the clock.
const MAX_ORDER_BYTES: usize = 1024;

/// The interval between checks of whether the system has handled a request.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// This machine's clock. Clones share a mutex, so only one of them sets the clock at a time.
#[derive(Clone, Debug)]
pub struct MachineClock {
    root: PathBuf,
    /// Whether this is a virtual Pi, which must never set its host's clock.
    is_virtual: bool,
    set_lock: Arc<Mutex<()>>,
}

impl MachineClock {
    pub(crate) fn new(config: &AgentConfig) -> Self {
        Self {
            root: config.root.clone(),
            is_virtual: !config.has_own_hardware(),
            set_lock: Arc::default(),
        }
    }

    /// Handles another node's request at [`api::clocks::CLOCK_PATH`]. Only controllers may read or set the clock.
    pub async fn handle<B>(&self, request: Request<B>, from_controller: bool) -> Response<Body>
    where
        B: http_body::Body<Data = Bytes>,
        B::Error: Into<BoxError>,
    {
        if !from_controller {
            return text_response(StatusCode::FORBIDDEN, "only a controller may use the clock");
        }
        let encoded = |bytes: Vec<u8>| Response::new(Body::from(Bytes::from(bytes)));
        if request.method() == Method::GET {
            return encoded(encode(&self.read()));
        }
        let Some(order) = read_value(request.into_body(), MAX_ORDER_BYTES).await else {
            return text_response(StatusCode::BAD_REQUEST, "invalid clock order");
        };
        let outcome = self.set(order).await;
        encoded(encode(&ClockResponse { outcome }))
    }

    fn read(&self) -> ClockReading {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let now = SystemTime::now();
        let since_1970 = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        ClockReading {
            time: Timestamp::from_millis(millis(since_1970)),
            uptime_ms: uptime(&self.root).map_or(0, millis),
            source: if self.is_virtual {
                ClockSource::Virtual
            } else {
                clock_source(&self.root, now)
            },
        }
    }

    async fn set(&self, order: ClockOrder) -> ClockOutcome {
        let _guard = self.set_lock.lock().await;
        match self.read().source {
            ClockSource::Virtual => return ClockOutcome::Virtual,
            ClockSource::TimeServer => return ClockOutcome::Synchronised,
            ClockSource::Admin | ClockSource::System if order.only_if_unset => {
                return ClockOutcome::AlreadySet;
            }
            _ => {}
        }
        if !self.file("asked").is_dir() {
            return ClockOutcome::Unsupported;
        }
        match self.ask_system(order.booted).await {
            Ok(outcome) => {
                info!(?outcome, "asked the system to set the clock");
                outcome
            }
            Err(error) => {
                warn!(%error, "failed to set the clock");
                ClockOutcome::Failed
            }
        }
    }

    async fn ask_system(&self, booted: Timestamp) -> io::Result<ClockOutcome> {
        if !uptime(&self.root).is_some_and(|uptime| is_plausible(booted.after(uptime))) {
            return Err(io::Error::other("the requested time is implausible"));
        }
        let (request, outcome) = (
            self.file("asked").join(booted.millis().to_string()),
            self.file("outcome"),
        );
        _ = fs::remove_file(&outcome);
        fs::write(&request, "")?;
        let handled = async {
            while request.exists() {
                sleep(CHECK_INTERVAL).await;
            }
        };
        if timeout(SET_TIMEOUT, handled).await.is_err() {
            // Withdraws the request, so that it cannot override a later one.
            _ = fs::remove_file(&request);
        }
        match fs::read_to_string(outcome).unwrap_or_default().trim() {
            "set" => Ok(ClockOutcome::Set),
            "synchronised" => Ok(ClockOutcome::Synchronised),
            _ => Err(io::Error::other(
                "bramble-clock.service failed or did not respond",
            )),
        }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.root.join("run/bramble-clock").join(name)
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::Full;

    use super::*;

    const ORDER: ClockOrder = ClockOrder {
        booted: Timestamp::from_millis(1_800_000_000_000),
        only_if_unset: false,
    };

    /// Creates a machine whose clock service never responds.
    fn machine(is_virtual: bool) -> (tempfile::TempDir, MachineClock) {
        let root = tempfile::tempdir().unwrap();
        for folder in ["run/bramble-clock/asked", "run/systemd/timesync", "proc"] {
            fs::create_dir_all(root.path().join(folder)).unwrap();
        }
        fs::write(root.path().join("proc/uptime"), "200.50 1.00\n").unwrap();
        let clock = MachineClock {
            root: root.path().to_owned(),
            is_virtual,
            set_lock: Arc::default(),
        };
        (root, clock)
    }

    fn requests(clock: &MachineClock) -> usize {
        fs::read_dir(clock.file("asked")).unwrap().count()
    }

    #[tokio::test]
    async fn a_virtual_pi_never_sets_the_clock_of_its_host() {
        let (_root, clock) = machine(true);
        assert_eq!(clock.set(ORDER).await, ClockOutcome::Virtual);
        assert_eq!(requests(&clock), 0);
    }

    #[tokio::test]
    async fn only_a_controller_can_set_the_clock() {
        let (_root, clock) = machine(false);
        let request = Request::post("/").body(Full::new(Bytes::from(encode(&ORDER))));
        let response = clock.handle(request.unwrap(), false).await;
        assert_eq!(response.status(), StatusCode::FORBIDDEN);
        assert_eq!(requests(&clock), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn unhandled_clock_request_times_out_and_is_removed() {
        let (_root, clock) = machine(false);
        fs::write(clock.file("outcome"), "set\n").unwrap();
        assert_eq!(clock.set(ORDER).await, ClockOutcome::Failed);
        assert_eq!(requests(&clock), 0);
    }
}
