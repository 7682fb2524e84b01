//! Writes to `watch` channels without waking their receivers needlessly.

use tokio::sync::watch;

/// Stores `value` in the channel, and notifies the receivers only if it differs from the previous value.
pub(crate) fn publish<T: PartialEq>(channel: &watch::Sender<T>, value: T) {
    channel.send_if_modified(|current| {
        let changed = *current != value;
        *current = value;
        changed
    });
}
