//! Signals that the agent is alive. The heartbeat fires on each round of the sync loop, at least every few seconds,
//! even if the leader does not respond. A supervisor restarts the process when the beats stop.

use std::{fmt, sync::Arc};

/// A periodic signal that the agent is alive. It does nothing without a listener. Clones share the same listener.
#[derive(Clone, Default)]
pub struct Heartbeat(Option<Arc<dyn Fn() + Send + Sync>>);

impl Heartbeat {
    /// Creates a heartbeat that calls `listener` on each beat. The listener runs on the caller's thread, so it must not
    /// block.
    pub fn new(listener: impl Fn() + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(listener)))
    }

    /// Reports that the caller is alive.
    pub fn beat(&self) {
        if let Some(listener) = &self.0 {
            listener();
        }
    }
}

impl fmt::Debug for Heartbeat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Heartbeat").field(&self.0.is_some()).finish()
    }
}
