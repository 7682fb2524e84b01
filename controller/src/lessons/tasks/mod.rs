//! Tasks (docs/teaching/tasks.md). `cluster::tasks` decides who gets a copy.
//!
//! - [`http`], [`pictures`], [`pupils`]: the routes
//! - [`Latecomers`]: the loop that gives pupils the tasks that they have missed
//! - [`markup`], [`folder`]: pure logic for instructions, and for exporting and importing a task

mod folder;
pub(super) mod http;
mod markup;
mod pictures;
mod pupils;

use std::time::Duration;

use api::Revision;
use cluster::{
    leader::replaced_files::keep_replaced,
    tasks::{plan, renames},
};

use crate::leader::{Bramble, LeaderTask};

/// How long a join request waits for the pupil to receive the class's current task. If the task arrives later, the
/// editor notifies the pupil.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Waits until a new pupil has received the class's current task, if any, so that the pupil's editor can open the task.
pub(super) async fn wait_for_current_task(bramble: &Bramble, namespace: &str) {
    let mut states = bramble.raft.watch();
    let delivered = states.wait_for(|state| {
        let current = state.lesson_of(namespace).and_then(|lesson| lesson.tasks.last());
        let both = current.zip(state.pupil(namespace));
        both.is_none_or(|(task, pupil)| pupil.tasks.contains(task.name()))
    });
    _ = tokio::time::timeout(DELIVERY_TIMEOUT, delivered).await;
}

/// Delivers tasks to pupils who missed the handout, because they joined later or had no room for the tasks at the time.
#[derive(Debug)]
pub(super) struct Latecomers {
    bramble: Bramble,
    /// The last revision at which there was nothing to deliver.
    settled: Option<Revision>,
}

impl Latecomers {
    pub(super) fn new(bramble: &Bramble) -> Self {
        Self {
            bramble: bramble.clone(),
            settled: None,
        }
    }
}

impl LeaderTask for Latecomers {
    /// Pupils who join within the same interval receive their tasks through a single command.
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn pass(&mut self) -> Option<Duration> {
        self.bramble.turn_on_switches().await.ok()?;
        let state = self.bramble.state();
        if self.settled == Some(state.revision()) {
            return None;
        }
        let Some(action) = plan::pending_deliveries(&state).or_else(|| renames::pending(&state)) else {
            self.settled = Some(state.revision());
            return None;
        };
        let action = keep_replaced(&state, action.into());
        drop(state);
        self.bramble.propose_and_log(action).await;
        None
    }
}
