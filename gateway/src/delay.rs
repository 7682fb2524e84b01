//! Describes a call's wait for a load, both in messages and in the header that takes it back to the client's gateway.

use std::time::Duration;

use api::{Message, memory::Obstacle, message};
use http1::{Headers, Name};

/// The response header that takes a [`Delay`] back to the client's gateway. Functions cannot set it.
pub(crate) const DELAY: Name = Name::new("x-bramble-delay");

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

/// Rounds to tenths of a second.
pub(crate) fn seconds(time: Duration) -> f32 {
    (time.as_secs_f32() * 10.0).round() / 10.0
}
