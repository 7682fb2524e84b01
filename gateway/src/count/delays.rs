//! Adds up the time that a replica's nested calls have waited, to explain why its own calls time out.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use api::{FunctionName, Message, MessageId, memory::tuning::IN_USE, message};
use bytes::Bytes;
use http::StatusCode;
use http1::{Headers, name::CONTENT_LENGTH};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    delay::{Delay, seconds},
    headers::{FUNCTION_ERROR, FUNCTION_ERROR_I18N},
};

/// A replica whose open nested calls get this much deeper is calling itself through others. It is two rounds of two
/// functions.
const RECURSIVE_DESCENT: u8 = 4;

/// The time that one replica's nested calls have waited. Waits that overlap count once.
#[derive(Debug, Default)]
pub(crate) struct Delays {
    total_ms: AtomicU64,
    recent: Mutex<Option<Recent>>,
    calling: Mutex<Option<Calling>>,
}

/// The latest period in which a replica always had a nested call open.
#[derive(Debug)]
struct Calling {
    callee: FunctionName,
    since: Instant,
    until: Option<Instant>,
    first_depth: u8,
    is_recursive: bool,
}

#[derive(Debug)]
struct Recent {
    counted_until: Instant,
    longest: Delay,
    longest_ended: Instant,
}

impl Delays {
    pub(crate) fn start_calling(&self, callee: &FunctionName, depth: u8, is_itself: bool) {
        let mut calling = self.calling.lock();
        calling.take_if(|calling| calling.until.is_some());
        let calling = calling.get_or_insert_with(|| Calling {
            callee: callee.clone(),
            since: Instant::now(),
            until: None,
            first_depth: depth,
            is_recursive: false,
        });
        let descent = depth.saturating_sub(calling.first_depth);
        calling.is_recursive |= descent >= RECURSIVE_DESCENT || (is_itself && descent > 0);
    }

    /// Whether the replica was part of a recursion at any time within the last `period`.
    pub(crate) fn was_recursive(&self, period: Duration) -> bool {
        self.calling.lock().as_ref().is_some_and(|calling| {
            calling.is_recursive && calling.until.is_none_or(|until| until.elapsed() < period)
        })
    }

    pub(crate) fn stop_calling(&self) {
        if let Some(calling) = &mut *self.calling.lock() {
            calling.until.get_or_insert_with(Instant::now);
        }
    }

    /// Returns the reason why a call timed out after `elapsed`, if its nested calls are to blame. That is so if they
    /// waited for loads for a tenth of the time, or were open for half of it.
    fn timeout_reason(&self, earlier_ms: u64, elapsed: Duration) -> Option<Message> {
        if let Some(delay) = self
            .since(earlier_ms)
            .filter(|delay| delay.waited >= elapsed / 10)
        {
            return Some(delay.timeout_message());
        }
        let calling = self.calling.lock();
        let Calling {
            callee,
            since,
            until,
            is_recursive,
            ..
        } = calling.as_ref()?;
        let open = since
            .elapsed()
            .min(elapsed)
            .saturating_sub(until.map_or(Duration::ZERO, |until| until.elapsed()));
        (open > elapsed / 2).then(|| {
            if *is_recursive {
                return message!(
                    "gateway.timeout-recursion",
                    "the function ran out of time because it calls itself, directly or through others. Check that the \
                     recursion ends, or raise exec_timeout."
                );
            }
            message!(
                "gateway.timeout-calling",
                "the function ran out of time after waiting {seconds} s for {function}. Find out why {function} is \
                 slow, or raise exec_timeout.",
                function = callee.name(),
                seconds = seconds(open)
            )
        })
    }

    /// Corrects a runtime's explanation of a timeout or a crash, and returns the response's new body. The response
    /// remains the function's own error, so the same people may see it.
    #[cold]
    pub(crate) fn explain_failure(
        &self,
        status: StatusCode,
        headers: &mut Headers,
        earlier_ms: u64,
        elapsed: Duration,
    ) -> Option<Bytes> {
        let id = headers.get(FUNCTION_ERROR_I18N);
        let message = match id {
            Some(_) if status == StatusCode::GATEWAY_TIMEOUT => self.timeout_reason(earlier_ms, elapsed),
            Some(id) if id.starts_with(br#"{"id":"watchdog.exited""#) && self.was_recursive(elapsed) => {
                Some(message!(
                    "gateway.exited-in-recursion",
                    "the function calls itself, and has exited, probably for lack of memory. Check that the recursion \
                 ends, or make fewer calls at once."
                ))
            }
            _ => None,
        }?;
        let text = match headers
            .get(FUNCTION_ERROR)
            .and_then(|place| str::from_utf8(place).ok()?.rsplit_once(':'))
        {
            Some((file, line)) => format!("{file}, line {line}: {message}\n"),
            None => format!("{message}\n"),
        };
        if let Some(id) = message.id().and_then(MessageId::to_header) {
            headers.insert(FUNCTION_ERROR_I18N, id.as_str());
        }
        headers.remove(&[CONTENT_LENGTH]);
        Some(text.into())
    }

    /// Records a wait that began at `since`. It can be recorded again as it grows.
    pub(crate) fn record(&self, since: Instant, delay: &Delay) {
        let end = Instant::now().min(since + delay.waited);
        let mut recent = self.recent.lock();
        let recent = recent.get_or_insert_with(|| Recent {
            counted_until: since,
            longest: delay.clone(),
            longest_ended: end,
        });
        let added = end - since.max(recent.counted_until);
        self.total_ms
            .fetch_add(u64::try_from(added.as_millis()).unwrap_or_default(), Relaxed);
        recent.counted_until = recent.counted_until.max(end);
        if delay.waited >= recent.longest.waited || end - recent.longest_ended > IN_USE {
            recent.longest = delay.clone();
            recent.longest_ended = end;
        }
    }

    pub(crate) fn total_ms(&self) -> u64 {
        self.total_ms.load(Relaxed)
    }

    /// Returns the waits since the total was `earlier_ms`.
    pub(crate) fn since(&self, earlier_ms: u64) -> Option<Delay> {
        let added = self.total_ms().saturating_sub(earlier_ms);
        if added == 0 {
            return None;
        }
        let longest = self.recent.lock().as_ref()?.longest.clone();
        Some(Delay {
            waited: Duration::from_millis(added),
            ..longest
        })
    }
}
