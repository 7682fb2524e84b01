//! Identifies the local function that sent a request, so that each function can access only its own data.

use std::{
    fmt,
    net::IpAddr,
    os::fd::AsFd,
    sync::{Arc, OnceLock},
    time::Instant,
};

use api::{FunctionName, ReplicaId};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::engine::{CallerIdentity, Engine};

/// The methods of [`Engine`] that identify callers. They form a separate trait so that they can be used through a trait
/// object.
trait IdentifyCallers: Send + Sync {
    fn function(&self, identity: CallerIdentity<'_>) -> Option<FunctionName>;
    fn replica(&self, token: &str) -> Option<ReplicaId>;
    fn is_confined(&self, address: IpAddr) -> bool;
    fn reused_at(&self, address: IpAddr) -> Option<Instant>;
}

impl<E: Engine> IdentifyCallers for E {
    fn function(&self, identity: CallerIdentity<'_>) -> Option<FunctionName> {
        self.caller(identity)
    }

    fn replica(&self, token: &str) -> Option<ReplicaId> {
        self.replica_with_token(token)
    }

    fn is_confined(&self, address: IpAddr) -> bool {
        self.is_on_closed_network(address)
    }

    fn reused_at(&self, address: IpAddr) -> Option<Instant> {
        self.address_reused_at(address)
    }
}

/// Identifies calling functions. Clones share the same engine.
#[derive(Clone, Default)]
pub struct Callers {
    engine: Arc<OnceLock<Arc<dyn IdentifyCallers>>>,
    connected_at: Option<Instant>,
    /// Whether the client had already closed the connection when it was accepted. If so, it may have connected much
    /// earlier.
    was_closed: bool,
}

impl fmt::Debug for Callers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Callers").finish_non_exhaustive()
    }
}

impl Callers {
    /// Starts identifying the replicas of `engine`.
    pub(crate) fn identify_with(&self, engine: Arc<impl Engine>) {
        _ = self.engine.set(engine);
    }

    /// Associates this `Callers` value with a connection that was accepted at time `at`. If another function later
    /// reuses the caller's sandbox, requests still pending on the connection are not attributed to that function.
    pub fn set_connection(&mut self, socket: &impl AsFd, at: Instant) {
        self.was_closed = poll(
            &mut [PollFd::new(socket, PollFlags::RDHUP)],
            Some(&Timespec::default()),
        ) == Ok(1);
        self.connected_at = Some(at);
    }

    /// Returns the function at `address`, unless the address has been reused since the connection was accepted at time
    /// `at`.
    pub fn function_since(&self, address: IpAddr, at: Instant) -> Option<FunctionName> {
        let callers = Self {
            connected_at: Some(at),
            ..self.clone()
        };
        callers.function(CallerIdentity::Address(address.to_canonical()))
    }

    /// Returns the function that a request with this identity comes from.
    pub fn function(&self, identity: CallerIdentity<'_>) -> Option<FunctionName> {
        let engine = self.engine.get()?;
        engine
            .function(identity)
            .filter(|_| match (identity, self.connected_at) {
                (CallerIdentity::Address(address), Some(at)) => engine
                    .reused_at(address)
                    .is_none_or(|reused| reused <= at && !self.was_closed),
                _ => true,
            })
    }

    /// Returns the replica that has this [`CallerIdentity::Token`].
    pub fn replica_with_token(&self, token: &str) -> Option<ReplicaId> {
        self.engine.get()?.replica(token)
    }

    /// Returns whether `address` belongs to a replica with network rules, even if [`Self::function`] cannot currently
    /// identify it.
    pub fn is_confined(&self, address: IpAddr) -> bool {
        self.engine
            .get()
            .is_some_and(|engine| engine.is_confined(address))
    }
}

#[cfg(test)]
mod tests {
    use std::{os::unix::net::UnixStream, time::Duration};

    use super::*;

    struct ReusedAt(Instant);

    impl IdentifyCallers for ReusedAt {
        fn function(&self, _: CallerIdentity<'_>) -> Option<FunctionName> {
            "next".parse().ok()
        }

        fn replica(&self, _: &str) -> Option<ReplicaId> {
            None
        }

        fn is_confined(&self, _: IpAddr) -> bool {
            true
        }

        fn reused_at(&self, _: IpAddr) -> Option<Instant> {
            Some(self.0)
        }
    }

    #[test]
    fn caller_is_unknown_if_it_connected_before_the_sandbox_was_reused() {
        let [before, reused, after] = [0, 1, 2].map(|seconds| Instant::now() + Duration::from_secs(seconds));
        let mut callers = Callers::default();
        _ = callers.engine.set(Arc::new(ReusedAt(reused)));
        let (client, server) = UnixStream::pair().unwrap();
        let mut is_identified = |at| {
            callers.set_connection(&server, at);
            callers
                .function(CallerIdentity::Address([172, 20, 0, 2].into()))
                .is_some()
        };
        assert!(is_identified(after) && !is_identified(before));
        client.shutdown(std::net::Shutdown::Write).unwrap();
        assert!(!is_identified(after));
    }
}
