//! Identifies the local function that sent a request, so that each function can access only its own data.

use std::{
    fmt,
    net::IpAddr,
    sync::{Arc, OnceLock},
};

use api::FunctionName;

use crate::engine::{CallerIdentity, Engine};

/// The part of an [`Engine`] that can be a trait object.
trait IdentifyCallers: Send + Sync {
    fn function(&self, identity: CallerIdentity<'_>) -> Option<FunctionName>;
    fn is_confined(&self, address: IpAddr) -> bool;
}

impl<E: Engine> IdentifyCallers for E {
    fn function(&self, identity: CallerIdentity<'_>) -> Option<FunctionName> {
        self.caller(identity)
    }

    fn is_confined(&self, address: IpAddr) -> bool {
        self.is_on_closed_network(address)
    }
}

/// Identifies calling functions. Clones share the same engine.
#[derive(Clone, Default)]
pub struct Callers(Arc<OnceLock<Arc<dyn IdentifyCallers>>>);

impl fmt::Debug for Callers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Callers").finish_non_exhaustive()
    }
}

impl Callers {
    /// Starts identifying the replicas of `engine`.
    pub(crate) fn identify_with(&self, engine: Arc<impl Engine>) {
        _ = self.0.set(engine);
    }

    /// Returns the function that a request with this identity comes from.
    pub fn function(&self, identity: CallerIdentity<'_>) -> Option<FunctionName> {
        self.0.get()?.function(identity)
    }

    /// Returns whether `address` belongs to a replica with network rules, even if [`Self::function`] does not currently
    /// know it.
    pub fn is_confined(&self, address: IpAddr) -> bool {
        self.0.get().is_some_and(|engine| engine.is_confined(address))
    }
}
