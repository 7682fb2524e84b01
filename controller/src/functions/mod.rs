//! Deploys functions and manages their source code, images and secrets.
//!
//! - [`openfaas`]: the OpenFaaS API for functions, secrets and logs; [`list`]: the more detailed views under `/api/v1/`
//! - [`mod@patch`]: changing individual settings; [`versions`]: going back to an earlier version; [`folders`]: deploying code, settings and data files together
//! - [`source`], [`secrets`]: source code and secrets for the nodes that run a function
//! - [`images`], [`builds`]: resolving, uploading and building images
//! - [`store`], [`templates`]: built-in functions, and templates for new ones

pub(crate) mod builds;
mod call_errors;
mod compression;
mod error_keys;
mod folders;
mod images;
mod list;
pub(crate) mod openfaas;
mod patch;
mod secrets;
mod source;
mod store;
mod templates;
mod unclaimed_grants;
mod versions;

use std::sync::Arc;

use api::{
    functions::{secrets::SECRETS_PATH, source::SOURCE_PATH, store::Catalogue},
    leader::sync::ERROR_KEY_PREFIX,
};
use tokio::sync::RwLock;
use tokio_util::sync::CancellationToken;
use transport::Client;

use crate::{
    access::{Permits, auth::Auth},
    http::{NodeRoute, Route, bind, provides},
    leader::{Bramble, Vault},
    queue::Queue,
    storage::Storage,
};
use builds::BuildLimits;
pub(crate) use images::{fresh::refresh_images, resolver::find_image};

/// The handles for managing functions.
#[derive(Clone, Debug)]
pub(crate) struct Functions {
    bramble: Bramble,
    auth: Auth,
    vault: Vault,
    /// The client for long transfers between nodes.
    bulk: Client,
    queue: Queue,
    storage: Storage,
    catalogue: Arc<Catalogue>,
    /// Limits the number of open log streams.
    log_streams: Permits,
    build_limits: BuildLimits,
    /// Deployments take this lock in shared mode and patches take it exclusively, so that a patch never undoes a
    /// concurrent change.
    deploying: Arc<RwLock<()>>,
}

provides!(Functions {
    bramble: Bramble,
    auth: Auth,
    vault: Vault,
    bulk: Client,
    queue: Queue,
    storage: Storage,
    catalogue: Arc<Catalogue>,
    log_streams: Permits,
    build_limits: BuildLimits,
});

impl Functions {
    pub(crate) fn new(
        bramble: &Bramble,
        auth: &Auth,
        vault: &Vault,
        bulk: &Client,
        queue: &Queue,
        storage: &Storage,
        catalogue: &Catalogue,
    ) -> Self {
        Self {
            bramble: bramble.clone(),
            auth: auth.clone(),
            vault: vault.clone(),
            bulk: bulk.clone(),
            queue: queue.clone(),
            storage: storage.clone(),
            catalogue: Arc::new(catalogue.clone()),
            log_streams: Permits::new(openfaas::logs::MAX_LOG_STREAMS),
            build_limits: BuildLimits::default(),
            deploying: Arc::default(),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(
            self,
            [
                openfaas::functions::routes(),
                openfaas::secrets::routes(),
                openfaas::logs::routes(),
                openfaas::info::routes(),
                list::routes(),
                error_keys::routes(),
                call_errors::routes(),
                patch::routes(),
                versions::routes(),
                folders::routes(),
                source::http::routes(),
                images::http::routes(),
                builds::http::routes(),
                store::routes(),
                templates::routes(),
            ],
        )
    }

    /// Returns the feature's routes on the node-to-node port.
    pub(crate) fn node_routes(&self) -> Vec<NodeRoute> {
        let (bramble, vault) = (&self.bramble, &self.vault);
        let mut routes = images::node::node_routes(bramble, vault);
        routes.extend([
            NodeRoute::exact(SECRETS_PATH, &(bramble.clone(), vault.clone()), secrets::serve),
            NodeRoute::exact(SOURCE_PATH, bramble, source::serve),
            NodeRoute::prefix(
                ERROR_KEY_PREFIX,
                &(bramble.clone(), vault.clone()),
                error_keys::check,
            ),
        ]);
        routes
    }

    /// While this controller is the leader, resolves image names, compresses old source code and withdraws unclaimed
    /// grants. Runs until `stop` is cancelled.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        tokio::join!(
            crate::leader::run_while_leading(
                &self.bramble,
                stop,
                unclaimed_grants::UnclaimedGrants(&self.bramble)
            ),
            images::resolver::run(&self.bramble, &self.vault, stop),
            crate::leader::run_while_leading(&self.bramble, stop, compression::Compression(&self.bramble)),
        );
    }
}
