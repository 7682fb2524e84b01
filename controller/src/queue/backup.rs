//! Exports queued calls to backups and restores them. Requests use the same format as the queue's files.

use std::iter::once;

use bytes::Bytes;
use cluster::{State, queue::QueuedCall};

use super::{
    Queue,
    intake::QueueError,
    requests::{from_file, to_file},
};

/// A queued call, the name of the file that stores its request, and the request's index in that file.
pub(crate) type LocatedCall = (QueuedCall, String, usize);

/// Returns all queued calls with the locations of their requests, oldest first.
pub(crate) fn located_calls(state: &State) -> Vec<LocatedCall> {
    let numbers = state.queue().calls().map(|(number, ..)| number);
    let calls = numbers.filter_map(|number| state.queue().call(number));
    calls
        .map(|(call, batch, index)| (call.clone(), batch.file.clone(), index))
        .collect()
}

impl Queue {
    /// Returns the request at this location in its stored format, or `None` if the call is done.
    pub(crate) async fn stored_request(&self, file: &str, index: usize) -> Option<Vec<u8>> {
        let request = self.queued_request(file, index).await?;
        Some(to_file(once(&request)))
    }

    /// Queues a call from a backup, given its request in the stored format.
    pub(crate) async fn requeue(&self, call: QueuedCall, stored: Vec<u8>) -> Result<(), QueueError> {
        let requests = from_file(&Bytes::from(stored)).unwrap_or_default();
        match requests.into_iter().next() {
            Some(request) => self.restore_call(call, request).await,
            None => Ok(()),
        }
    }
}
