//! The one state that the agent stores for each replica.
//!
//! ```text
//! Unloaded ◄─► Waiting ──► Loading ──► Working ◄─► Idle ──► Freezing ──► Frozen ──► Thawing ──► Working
//!     ▲                                             │                      │
//!     └──────────────── Unloading ◄─────────────────┴──────────────────────┘
//! ```
//!
//! `Clearing` is a detour from `Unloaded`. The engine's listing is an input to it, and the [`Residence`] and the phase in reports
//! follow from it. `transitions` moves a replica from one state to the next.

use api::{Message, memory::Residence};

/// What a replica is doing, including any step that is in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum ReplicaState {
    #[default]
    Unloaded,
    Waiting,
    Loading(Start),
    /// A replica may respond before its start has returned.
    Working(Start),
    Idle,
    Freezing,
    Frozen,
    Thawing,
    Unloading(Stop),
    /// The container of a replica that holds no memory is being removed.
    Clearing(Stop),
}

/// The progress of the step that starts a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// The message is empty, or describes slow work such as a download.
    Running(Message),
    /// It has finished, but the engine has not listed its replicas since.
    Unlisted,
    Done,
}

/// The progress of the step that stops a replica. A *retired* replica has no work in it and gets no calls, so its
/// sandbox may be recycled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The replica is retired, although it is still desired.
    Evicting,
    Running {
        is_retired: bool,
    },
    /// It has finished, but the engine has not listed its replicas since.
    Unlisted {
        is_retired: bool,
    },
    Done,
}

impl ReplicaState {
    pub(super) fn residence(&self) -> Residence {
        match self {
            Self::Unloaded | Self::Clearing(_) => Residence::Unloaded,
            Self::Waiting => Residence::Waiting,
            Self::Loading(_) => Residence::Loading,
            Self::Working(_) => Residence::Busy,
            Self::Idle => Residence::Idle,
            Self::Freezing | Self::Frozen | Self::Thawing => Residence::Frozen,
            Self::Unloading(_) => Residence::Unloading,
        }
    }

    /// Whether a step is in progress, or its result has yet to be listed.
    pub(super) fn has_step(&self) -> bool {
        match self {
            Self::Loading(start) | Self::Working(start) => *start != Start::Done,
            Self::Unloading(stop) | Self::Clearing(stop) => *stop != Stop::Done,
            Self::Freezing | Self::Thawing => true,
            Self::Unloaded | Self::Waiting | Self::Idle | Self::Frozen => false,
        }
    }

    /// Returns the progress of the replica's start, if that is running.
    pub(super) fn progress(&self) -> Option<&Message> {
        match self {
            Self::Loading(Start::Running(text)) | Self::Working(Start::Running(text)) => Some(text),
            _ => None,
        }
    }

    pub(super) fn set_progress(&mut self, progress: Message) {
        if let Self::Loading(Start::Running(text)) | Self::Working(Start::Running(text)) = self {
            *text = progress;
        }
    }

    fn stop(&self) -> Option<Stop> {
        match self {
            Self::Unloading(stop) | Self::Clearing(stop) => Some(*stop),
            _ => None,
        }
    }

    pub(super) fn is_evicting(&self) -> bool {
        self.stop() == Some(Stop::Evicting)
    }

    pub(super) fn is_retired(&self) -> bool {
        match self.stop() {
            Some(Stop::Evicting) => true,
            Some(Stop::Running { is_retired } | Stop::Unlisted { is_retired }) => is_retired,
            Some(Stop::Done) | None => false,
        }
    }

    /// Whether the failure of the current step would count against the replica.
    pub(super) fn can_fail(&self) -> bool {
        self.progress().is_some()
            || *self == Self::Thawing
            || matches!(self.stop(), Some(Stop::Running { .. }))
    }

    /// Ends the current step, and waits for a listing to show its result.
    pub(super) fn await_listing(&mut self) {
        let is_retired = self.is_retired();
        self.end_step(Start::Unlisted, Stop::Unlisted { is_retired });
    }

    /// Ends the current step, whose result is known.
    pub(super) fn settle(&mut self) {
        self.end_step(Start::Done, Stop::Done);
    }

    pub(super) fn awaits_listing(&self) -> bool {
        matches!(
            self,
            Self::Loading(Start::Unlisted) | Self::Working(Start::Unlisted)
        ) || matches!(self.stop(), Some(Stop::Unlisted { .. }))
    }

    fn end_step(&mut self, started: Start, stopped: Stop) {
        match self {
            Self::Loading(start) | Self::Working(start) => *start = started,
            Self::Unloading(stop) | Self::Clearing(stop) => *stop = stopped,
            Self::Freezing | Self::Thawing => *self = Self::Frozen,
            Self::Unloaded | Self::Waiting | Self::Idle | Self::Frozen => {}
        }
    }
}
