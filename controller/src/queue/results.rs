//! Reads the result of a queued call into the leader's memory, where it stays until its callback has been delivered.

use std::time::Duration;

use api::FunctionName;
use bytes::Bytes;
use cluster::access::shares::Tier;
use http_body::Body;
use http_body_util::BodyExt;
use tokio::time::sleep;

use super::Queue;
use crate::access::{Permit, Permits};

/// The maximum size of a result that is sent to a callback. A larger result is reported as status 413.
const MAX_BYTES: usize = 4 << 20;

/// Results up to this size need no memory permit, because the limit on concurrent callbacks already bounds their total
/// size.
const SMALL_BYTES: usize = 128 << 10;

/// The total memory limit for results larger than `SMALL_BYTES`.
pub(super) const TOTAL_BYTES: usize = 48 * MAX_BYTES;

/// Time between two attempts to get a permit.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Why a result could not be read.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ResultError {
    TooLong,
    Interrupted,
}

/// A result and its memory reservation, which lasts until the last clone is dropped.
struct BufferedResult {
    bytes: Vec<u8>,
    _permit: Option<Permit>,
}

impl AsRef<[u8]> for BufferedResult {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Queue {
    /// Reads a result of `function` into memory. If the result is large, waits until the function's namespace has room
    /// in its memory budget.
    pub(super) async fn read_result(
        &self,
        function: &FunctionName,
        body: gateway::Body,
    ) -> Result<Bytes, ResultError> {
        let results = match Tier::of(&self.bramble.state(), function.namespace()) {
            Tier::Default => 16,
            Tier::Ordinary => 4,
            Tier::Pupil => 1,
        };
        read(body, &self.results, function.namespace(), results * MAX_BYTES).await
    }
}

async fn read(
    mut body: impl Body<Data = Bytes> + Unpin,
    memory: &Permits,
    namespace: &str,
    share: usize,
) -> Result<Bytes, ResultError> {
    let (mut bytes, mut permit) = (Vec::new(), None);
    while let Some(frame) = body
        .frame()
        .await
        .map(|frame| frame.map_err(|_| ResultError::Interrupted))
    {
        let data = frame?.into_data().unwrap_or_default();
        let length = bytes.len() + data.len();
        if length > MAX_BYTES {
            return Err(ResultError::TooLong);
        }
        // Reserve the maximum size at once. If readers reserved memory gradually, they could deadlock waiting for each
        // other.
        while length > SMALL_BYTES && permit.is_none() {
            permit = memory.try_acquire(namespace, MAX_BYTES, share);
            if permit.is_none() {
                sleep(RETRY_DELAY).await;
            }
        }
        bytes.extend_from_slice(&data);
    }
    bytes.shrink_to_fit();
    if let Some(permit) = &mut permit {
        permit.shrink_to(bytes.len());
    }
    Ok(Bytes::from_owner(BufferedResult {
        bytes,
        _permit: permit,
    }))
}

#[cfg(test)]
mod tests {
    use http_body_util::Full;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn memory_for_large_results_is_limited_per_namespace() {
        let memory = Permits::new(TOTAL_BYTES);
        let result = |namespace, bytes| {
            let read = read(
                Full::new(Bytes::from(vec![0; bytes])),
                &memory,
                namespace,
                MAX_BYTES,
            );
            timeout(Duration::from_secs(5), read)
        };
        let held = result("ada", MAX_BYTES).await.unwrap().unwrap();
        result("ada", SMALL_BYTES + 1).await.unwrap_err();
        result("ada", SMALL_BYTES).await.unwrap().unwrap();
        result("ben", MAX_BYTES).await.unwrap().unwrap();
        drop(held);
        result("ada", MAX_BYTES).await.unwrap().unwrap();
        assert_eq!(
            result("ada", MAX_BYTES + 1).await.unwrap(),
            Err(ResultError::TooLong)
        );
    }
}
