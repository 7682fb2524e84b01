//! Explains the time that calls have spent waiting for loads, both to them and to the functions that made them.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use api::{
    FunctionName, Message, MessageId,
    memory::{
        Obstacle,
        tuning::{IN_USE, PATIENCE},
    },
    message,
};
use bytes::Bytes;
use http::StatusCode;
use http1::{Headers, Name, name::CONTENT_LENGTH};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    headers::{FUNCTION_ERROR, FUNCTION_ERROR_I18N},
    responses::BoxedResponse,
};

/// The response header that takes a [`Delay`] back to the client's gateway. Functions cannot set it.
pub(crate) const DELAY: Name = Name::new("x-bramble-delay");

/// A replica whose open nested calls get this much deeper is calling itself through others. It is two rounds of two
/// functions.
const RECURSIVE_DESCENT: u8 = 4;

/// One call's wait for a function to load.
#[derive(Clone, Debug)]
pub struct Delay {
    /// The main reason for the wait.
    pub obstacle: Obstacle,
    /// The length of the wait.
    pub waited: Duration,
    /// The function's name.
    pub function: String,
    /// The name of the replica's node.
    pub node: String,
}

impl Delay {
    /// Returns the error for a call that has stopped waiting.
    pub fn message(&self) -> Message {
        let function = self.function.as_str();
        let node = self.node.as_str();
        match self.obstacle {
            Obstacle::Starts => message!(
                "gateway.overloaded-node",
                "{function} did not start within {seconds} s because Docker or the processor of {node} is busy starting functions; \
                 try again later, or add a Pi",
                function,
                node,
                seconds = seconds(self.waited)
            ),
            Obstacle::Memory => message!(
                "gateway.overloaded-memory",
                "{function} could not start because apps and running functions are using all the memory on {node}; try \
                 again later, lower their memory limits, or add a Pi",
                function,
                node
            ),
            Obstacle::Callers => message!(
                "gateway.overloaded-callers",
                "{function} could not start because the memory on {node} is full of functions that are waiting for other \
                 functions; run fewer at once, lower their memory limits, or add a Pi",
                function,
                node
            ),
            Obstacle::Engine => message!(
                "gateway.overloaded-engine",
                "{function} could not start because Docker is not responding on {node}; restart that Pi if this continues",
                function,
                node
            ),
        }
    }

    /// Returns the error for a caller that has run out of time.
    pub(crate) fn timeout_message(&self) -> Message {
        let function = self.function.as_str();
        let node = self.node.as_str();
        let seconds = seconds(self.waited);
        match self.obstacle {
            Obstacle::Starts => message!(
                "gateway.timeout-starts",
                "the function ran out of time after waiting {seconds} s for Docker or the processor to start {function}. Try \
                 again, or raise exec_timeout.",
                function,
                seconds
            ),
            Obstacle::Memory | Obstacle::Callers => message!(
                "gateway.timeout-memory",
                "the function ran out of time after waiting {seconds} s for {function}, because {node} had no memory \
                 free. Run fewer functions at once, or add a Pi.",
                function,
                node,
                seconds
            ),
            Obstacle::Engine => message!(
                "gateway.timeout-engine",
                "the function ran out of time after waiting {seconds} s for {function}, because Docker was not \
                 responding on {node}. Restart that Pi if this continues.",
                function,
                node,
                seconds
            ),
        }
    }

    /// Adds this delay to a response. If that already has one, the longer of the two provides the reason.
    pub(crate) fn add_to(&self, headers: &mut Headers) {
        let total = self.clone().plus(Self::take(headers));
        let obstacle = match total.obstacle {
            Obstacle::Starts => "starts",
            Obstacle::Memory | Obstacle::Callers => "memory",
            Obstacle::Engine => "engine",
        };
        headers.append(
            DELAY,
            format!(
                "{obstacle} {} {} {}",
                total.waited.as_millis(),
                total.function,
                total.node
            ),
        );
    }

    /// Removes the delay from a response.
    pub(crate) fn take(headers: &mut Headers) -> Option<Self> {
        let text = String::from_utf8_lossy(headers.get(DELAY)?).into_owned();
        headers.remove(&[DELAY]);
        let mut fields = text.splitn(4, ' ');
        Some(Self {
            obstacle: match fields.next()? {
                "memory" => Obstacle::Memory,
                "engine" => Obstacle::Engine,
                _ => Obstacle::Starts,
            },
            waited: Duration::from_millis(fields.next()?.parse::<u32>().ok()?.into()),
            function: fields.next()?.to_owned(),
            node: fields.next()?.to_owned(),
        })
    }

    pub(crate) fn plus(self, other: Option<Self>) -> Self {
        let Some(other) = other else { return self };
        let waited = self.waited + other.waited;
        let longer = if other.waited > self.waited { other } else { self };
        Self { waited, ..longer }
    }
}

/// Finds the main reason for a wait whose obstacle changes.
#[derive(Debug, Default)]
pub(crate) struct Blame {
    current: Obstacle,
    waited: Duration,
    memory: Duration,
    engine: Duration,
}

impl Blame {
    /// Records the `obstacle` after the call has `waited` this long, and returns the main reason so far. Every wait
    /// includes a start, and a busy Pi's engine is sometimes late, so an obstacle counts from a quarter of the time.
    pub(crate) fn update(&mut self, obstacle: Obstacle, waited: Duration) -> Obstacle {
        let step = waited.saturating_sub(std::mem::replace(&mut self.waited, waited));
        match std::mem::replace(&mut self.current, obstacle) {
            Obstacle::Starts => {}
            Obstacle::Memory | Obstacle::Callers => self.memory += step,
            Obstacle::Engine => self.engine += step,
        }
        if obstacle == Obstacle::Callers || (obstacle != Obstacle::Starts && waited < PATIENCE) {
            obstacle
        } else if self.memory.max(self.engine) <= waited / 4 {
            Obstacle::Starts
        } else if self.engine > self.memory {
            Obstacle::Engine
        } else {
            Obstacle::Memory
        }
    }
}

/// Rounds to tenths of a second.
fn seconds(time: Duration) -> f32 {
    (time.as_secs_f32() * 10.0).round() / 10.0
}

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

    /// Corrects a runtime's explanation of a timeout or a crash. The response remains the function's own error, so the
    /// same people may see it.
    #[cold]
    pub(crate) fn explain_failure(&self, response: &mut BoxedResponse, earlier_ms: u64, elapsed: Duration) {
        let headers = &mut response.headers;
        let id = headers.get(FUNCTION_ERROR_I18N);
        let message = match id {
            Some(_) if response.status == StatusCode::GATEWAY_TIMEOUT => {
                self.timeout_reason(earlier_ms, elapsed)
            }
            Some(id) if id.starts_with(br#"{"id":"watchdog.exited""#) && self.was_recursive(elapsed) => {
                Some(message!(
                    "gateway.exited-in-recursion",
                    "the function calls itself, and has exited, probably for lack of memory. Check that the recursion \
                 ends, or make fewer calls at once."
                ))
            }
            _ => None,
        };
        let Some(message) = message else {
            return;
        };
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
        response.body = Bytes::from(text).into();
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_late_ping_is_not_blamed_for_a_long_wait() {
        for (late_at, expected) in [(53, Obstacle::Starts), (1, Obstacle::Engine)] {
            let mut blame = Blame::default();
            blame.update(Obstacle::Engine, Duration::from_secs(late_at));
            assert_eq!(blame.update(Obstacle::Engine, Duration::from_secs(54)), expected);
        }
    }
}
