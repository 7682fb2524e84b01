//! Lets [`crate::logs`] read the history of any engine.

use api::ReplicaId;
use futures_util::{FutureExt, future::BoxFuture};

use super::Engine;
use crate::logs::source::{LogSelection, Output, Source};

impl<E: Engine> Source for E {
    fn history(&self, replica: ReplicaId, selection: LogSelection) -> BoxFuture<'_, Option<Output>> {
        async move { self.logs(replica, selection).await.ok() }.boxed()
    }

    fn responds(&self) -> BoxFuture<'_, bool> {
        async move { self.ping().await.is_ok() }.boxed()
    }

    fn notice(&self, namespace: &str) -> Option<String> {
        self.log_notice(namespace)
    }
}
