//! A lamp that only records its frames, for tests and simulations.

use std::sync::Arc;

use parking_lot::Mutex;

use super::{Lamp, LightError};
use crate::light::Frame;

/// Records the frames that it is given. Clones share the record.
#[derive(Clone, Debug, Default)]
pub struct Memory(Arc<Mutex<Vec<Frame>>>);

impl Memory {
    /// Removes and returns the recorded frames.
    pub fn take_frames(&self) -> Vec<Frame> {
        std::mem::take(&mut self.0.lock())
    }
}

impl Lamp for Memory {
    fn show(&mut self, frame: &Frame) -> Result<(), LightError> {
        self.0.lock().push(*frame);
        Ok(())
    }
}
