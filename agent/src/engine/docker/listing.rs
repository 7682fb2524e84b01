//! Caches Docker's latest container list. Recycling a sandbox changes nothing in Docker, and listing the containers
//! again would take longer than the recycling itself.

use std::{sync::Arc, time::Duration};

use bollard::models::ContainerSummary;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The age at which the cached container list expires, in case a Docker event was missed. On a quiet node, the
/// agent's periodic listing renews it sooner, so that no call has to.
const MAX_AGE: Duration = Duration::from_secs(30);

/// A cached list of this node's containers, valid until an event or a request may have changed them. Clones share the
/// cache.
#[derive(Clone, Debug, Default)]
pub(super) struct Listing(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    version: u64,
    containers: Option<(Instant, Arc<[ContainerSummary]>)>,
}

/// A guard that invalidates the cached container list when the guard is dropped.
pub(super) struct ChangeGuard<'a>(&'a Listing);

impl Drop for ChangeGuard<'_> {
    fn drop(&mut self) {
        self.0.invalidate();
    }
}

impl Listing {
    pub(super) fn get(&self) -> Option<Arc<[ContainerSummary]>> {
        let (at, containers) = self.0.lock().containers.clone()?;
        (at.elapsed() < MAX_AGE).then_some(containers)
    }

    pub(super) fn version(&self) -> u64 {
        self.0.lock().version
    }

    /// Caches a container list, unless the cache was invalidated after the list was requested. `version` is the cache's
    /// version at the time of the request.
    pub(super) fn set(&self, version: u64, containers: &[ContainerSummary]) {
        // Drop the parts that are never read, because the list is copied after each assignment.
        let trimmed = |container: &ContainerSummary| ContainerSummary {
            mounts: None,
            ports: None,
            command: None,
            host_config: None,
            ..container.clone()
        };
        let mut inner = self.0.lock();
        if inner.version == version {
            inner.containers = Some((Instant::now(), containers.iter().map(trimmed).collect()));
        }
    }

    pub(super) fn invalidate(&self) {
        let mut inner = self.0.lock();
        inner.version += 1;
        inner.containers = None;
    }

    /// Returns a guard to hold during a request that changes containers.
    pub(super) fn change(&self) -> ChangeGuard<'_> {
        self.invalidate();
        ChangeGuard(self)
    }
}
