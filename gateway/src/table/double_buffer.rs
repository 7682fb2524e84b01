//! Publishes snapshots of a large value without copying it for each change.
//!
//! There are two copies of the value, the published snapshot and a spare. A change is applied to the spare, and then
//! the two swap roles. The old snapshot gets the same change later, and is cloned only if a reader still holds it.

use std::{mem, sync::Arc};

/// A value that can be changed in small steps.
pub(crate) trait Patch: Clone {
    type Change: Clone;

    fn patch(&mut self, change: Self::Change);
}

#[derive(Debug)]
pub(crate) struct DoubleBuffer<T: Patch> {
    current: Arc<T>,
    spare: Arc<T>,
    /// The change that `spare` has not received yet.
    missed: Option<T::Change>,
}

impl<T: Patch + Default> Default for DoubleBuffer<T> {
    fn default() -> Self {
        Self::new(T::default())
    }
}

impl<T: Patch> DoubleBuffer<T> {
    pub(crate) fn new(value: T) -> Self {
        let current = Arc::new(value);
        Self {
            spare: current.clone(),
            current,
            missed: None,
        }
    }

    pub(crate) fn current(&self) -> &Arc<T> {
        &self.current
    }

    pub(crate) fn patch(&mut self, change: T::Change) {
        self.catch_up();
        Arc::make_mut(&mut self.spare).patch(change.clone());
        mem::swap(&mut self.current, &mut self.spare);
        self.missed = Some(change);
    }

    /// Applies the last change to the spare copy too, which frees any data that the change replaced.
    pub(crate) fn catch_up(&mut self) {
        if let Some(change) = self.missed.take() {
            Arc::make_mut(&mut self.spare).patch(change);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Patch for Vec<u8> {
        type Change = u8;

        fn patch(&mut self, change: u8) {
            self.push(change);
        }
    }

    #[test]
    fn held_snapshot_is_unaffected_by_later_changes() {
        let mut buffer = DoubleBuffer::new(vec![0]);
        buffer.patch(1);
        let held = buffer.current().clone();
        (2..5).for_each(|number| buffer.patch(number));
        assert_eq!(*held, [0, 1]);
        assert_eq!(**buffer.current(), [0, 1, 2, 3, 4]);
    }

    #[test]
    fn memory_of_a_dropped_snapshot_is_reused() {
        let mut buffer = DoubleBuffer::new(vec![0]);
        let [first, _, third] = [1, 2, 3].map(|number| {
            let _published = buffer.current().clone();
            buffer.patch(number);
            Arc::as_ptr(buffer.current())
        });
        assert_eq!(first, third);
    }
}
