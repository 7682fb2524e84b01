//! Runs the self-test, which gathers the facts that `hardware::doctor` evaluates.
//!
//! [`Doctor`] serves a controller's requests on a running node. `bramble doctor --local` calls [`Subject::examine`]
//! directly.

mod peers;
mod port;

use std::{
    fs::{File, TryLockError},
    io,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use api::{Memory, Message, NodeId, ToMessage, message, nodes::sensors::Sensors};
use hardware::doctor::{CardTest, DockerTest, Facts, LightTest, Machine, PeerTest, RedactedText, probes};
use tokio::{task::spawn_blocking, time::timeout};

use crate::{
    NodeLight,
    engine::{ago, docker::self_test},
};
pub use peers::connect_to;
pub use port::Doctor;
pub(crate) use port::Vitals;

/// The time limit for each step that reads or writes the card.
const CARD_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the status light keeps blinking after the self-test, unless the user first reports whether they can see it.
const BLINK_AFTER_TEST: Duration = Duration::from_secs(60);

/// The longest time that the status light blinks during a self-test. No self-test takes this long.
const BLINK_DURING_TEST: Duration = Duration::from_secs(600);

/// The reason why a self-test did not run.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum DoctorError {
    /// Another test is running.
    Busy,
    /// The node's directory cannot be opened.
    Directory(io::Error),
    /// Reading the sensors timed out.
    Stuck,
}

impl ToMessage for DoctorError {
    fn message(&self) -> Message {
        match self {
            Self::Busy => message!(
                "doctor.busy",
                "a self-test is already running on this node; wait for it to finish"
            ),
            Self::Directory(error) => message!(
                "doctor.directory",
                "failed to open the node's data folder: {error}",
                error
            ),
            Self::Stuck => message!(
                "doctor.stuck",
                "the node's card or sensors are not responding; restart the Pi, and replace the card if this happens again"
            ),
        }
    }
}

/// The node to test.
#[derive(Clone, Debug)]
pub struct Subject {
    /// The node's id, or `None` if it has never started.
    pub id: Option<NodeId>,
    /// The node's name.
    pub name: String,
    /// The version of this program.
    pub version: String,
    /// The root of the machine's file system, normally `/`.
    pub root: PathBuf,
    /// The node's state directory. The SD card test uses this directory.
    pub state_dir: PathBuf,
    /// The directory that contains the built-in functions.
    pub builtin_dir: PathBuf,
    /// Whether the node runs functions in Docker.
    pub uses_docker: bool,
    /// Docker's address, if it is not the default.
    pub docker: Option<String>,
    /// The simulated board model, if the node is virtual.
    pub virtual_board: Option<String>,
    /// The node's status light, or `None` if another process controls the light.
    pub light: Option<NodeLight>,
    /// Whether the node is the leader.
    pub is_leader: bool,
    /// The running node's latest sensor readings. They also record problems that occurred earlier.
    pub sensors: Sensors,
    /// The errors in the node's settings.
    pub settings_problems: Vec<String>,
}

impl Subject {
    /// Runs the tests one after another, so that they do not distort each other's timings. `peers` is the test that
    /// contacts the other nodes. The status light keeps blinking afterwards, so that the user can confirm that it
    /// works.
    ///
    /// # Errors
    /// Fails if another test is running, or the node's directory cannot be used.
    pub async fn examine(&self, peers: impl Future<Output = Vec<PeerTest>>) -> Result<Facts, DoctorError> {
        let subject = self.clone();
        let (lock, machine) = on_thread(move || {
            let lock = subject.lock()?;
            Ok::<_, DoctorError>((
                lock,
                Machine::read(&subject.root, &subject.state_dir, &subject.sensors),
            ))
        })
        .await
        .ok_or(DoctorError::Stuck)??;
        if let Some(light) = &self.light {
            light.blink_for_test(BLINK_DURING_TEST);
        }
        let time = ago(Duration::ZERO);
        let peers = peers.await;
        let card = self.test_card(&machine, Arc::clone(&lock)).await;
        let docker = if self.uses_docker {
            let available = Memory::from_bytes(machine.readings.memory_available_bytes);
            // A simulated machine may not report its memory.
            let available = match machine.readings.memory_total_bytes {
                0 => Memory::from_bytes(u64::MAX),
                _ => available,
            };
            Some(
                Box::pin(self_test::run(
                    self.docker.as_deref(),
                    &self.builtin_dir,
                    self.id,
                    available,
                ))
                .await,
            )
        } else {
            None
        };
        let calls = match docker {
            Some(DockerTest::Ran { .. }) if self_test::has_python() => Some(
                Box::pin(self_test::time_calls(
                    self.docker.as_deref(),
                    &self.builtin_dir,
                    self.id,
                ))
                .await,
            ),
            _ => None,
        };
        let reaches_gateway = match (&docker, self.id) {
            (Some(DockerTest::Ran { .. }), Some(id)) => {
                Box::pin(self_test::reaches_gateway(
                    self.docker.as_deref(),
                    &self.builtin_dir,
                    id,
                    false,
                ))
                .await
            }
            _ => None,
        };
        let (machine, stressed_for) = self.test_power(machine).await;
        let light = match &self.light {
            Some(light) => {
                let lamps = light.lamps().await;
                light.blink_for_test(BLINK_AFTER_TEST);
                LightTest::Blinked { lamps, seen: None }
            }
            None => LightTest::InUse,
        };
        Ok(Facts {
            node: self.name.clone(),
            version: self.version.clone(),
            time,
            virtual_board: self.virtual_board.clone(),
            machine,
            stressed_for,
            card,
            is_leader: self.is_leader,
            peers,
            docker,
            calls,
            reaches_gateway,
            light,
            settings_problems: self
                .settings_problems
                .iter()
                .map(|problem| RedactedText::new(problem))
                .collect(),
        })
    }

    /// Locks the node's directory so that only one self-test runs at a time. A directory lock works across processes,
    /// and on a read-only card.
    fn lock(&self) -> Result<Arc<File>, DoctorError> {
        let directory = File::open(&self.state_dir).map_err(DoctorError::Directory)?;
        match directory.try_lock() {
            Ok(()) => Ok(Arc::new(directory)),
            Err(TryLockError::WouldBlock) => Err(DoctorError::Busy),
            Err(TryLockError::Error(error)) => Err(DoctorError::Directory(error)),
        }
    }

    async fn test_card(&self, machine: &Machine, lock: Arc<File>) -> CardTest {
        if self.virtual_board.is_some() {
            return CardTest::Skipped;
        }
        let (machine, directory) = (machine.clone(), self.state_dir.clone());
        let tested = on_thread(move || {
            // Hold the lock in this thread, so that new self-tests are refused instead of piling up if a write hangs.
            let _lock = lock;
            probes::card(&machine, &directory)
        });
        tested.await.unwrap_or(CardTest::TimedOut(CARD_TIMEOUT))
    }

    /// Stress-tests the power supply if that is safe. Simulated machines are skipped, because their sensors do not
    /// react to load.
    async fn test_power(&self, machine: Machine) -> (Machine, Option<Duration>) {
        if self.virtual_board.is_some() || self.root.as_os_str() != "/" || !machine.may_be_stressed() {
            return (machine, None);
        }
        let (mut stressed, root) = (machine.clone(), self.root.clone());
        let tested = on_thread(move || {
            let duration = probes::stress(&mut stressed, &root, probes::STRESS_DURATION);
            (stressed, Some(duration))
        });
        tested.await.unwrap_or((machine, None))
    }
}

/// Runs blocking work. Returns `None` if it does not finish within [`CARD_TIMEOUT`].
async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    timeout(CARD_TIMEOUT, spawn_blocking(work)).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn only_one_self_test_runs_on_a_node_at_a_time() {
        let folder = tempfile::tempdir().unwrap();
        let subject = Subject {
            id: None,
            name: "pi-4b-7f2a".to_owned(),
            version: "0.7.0".to_owned(),
            root: folder.path().to_owned(),
            state_dir: folder.path().to_owned(),
            builtin_dir: PathBuf::new(),
            uses_docker: false,
            docker: None,
            virtual_board: Some("Raspberry Pi 4 Model B".to_owned()),
            light: None,
            is_leader: false,
            sensors: Sensors::default(),
            settings_problems: Vec::new(),
        };
        let (started, has_started) = oneshot::channel();
        let mut first = Box::pin(subject.examine(async {
            started.send(()).unwrap();
            pending().await
        }));
        tokio::select! {
            result = &mut first => panic!("{result:?}"),
            _ = has_started => {}
        }
        let second = subject.examine(ready(Vec::new())).await;
        assert!(matches!(second, Err(DoctorError::Busy)), "{second:?}");

        drop(first);
        // Retry, because a child process started by another unit test may briefly inherit the lock's file descriptor.
        while let Err(error) = subject.examine(ready(Vec::new())).await {
            assert!(matches!(error, DoctorError::Busy), "{error:?}");
        }
    }
}
