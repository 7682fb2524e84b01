//! Keeps this node's certificates up to date. They are requested from the leader on the first use of HTTPS, and
//! whenever the bramble's settings or this node's names change.
//!
//! The node's own certificate is saved on its SD card, so that HTTPS can start without a leader. A certificate that a
//! user uploaded stays in memory, like secrets. The certificate for apps' host names also stays in memory. It is a
//! separate certificate, so that deploying an app does not replace the portal's.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::atomic::Ordering::Relaxed,
    time::Duration,
};

use agent::{Members, OwnAddress};
use anyhow::Result;
use api::{
    encoding::versioned::{decode, encode},
    settings::https::{CERTIFICATES_PATH, Certificates, CertificatesRequest, KeyedChain},
};
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tracing::warn;
use transport::{
    Client, Peer,
    https::{can_certify, fingerprint, server_config},
};

use super::Https;
use crate::{
    card::home::NodeDirectory,
    control::{ask, supervisor::LocalController},
    names::apps::AppNames,
};

/// The interval between checks for changes to this node's names and addresses.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The delay before asking the leader again.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The time limit for the leader's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Renews the certificates of `https`.
#[derive(Debug)]
pub(crate) struct CertificateRenewer {
    pub(crate) https: Https,
    pub(crate) home: NodeDirectory,
    pub(crate) client: Client,
    pub(crate) members: Members,
    pub(crate) local_controller: LocalController,
    /// The bramble's `.local` name.
    pub(crate) portal: watch::Receiver<String>,
    pub(crate) apps: watch::Receiver<AppNames>,
    pub(crate) address: OwnAddress,
    /// The addresses at which the node is configured to listen.
    pub(crate) listen_addresses: Vec<IpAddr>,
}

impl CertificateRenewer {
    /// Starts serving the saved certificates. The returned future renews them, and never completes.
    pub(crate) fn start(self) -> impl Future<Output = ()> {
        let saved = self
            .home
            .certificates()
            .filter(|saved| self.serve(saved, None).is_ok());
        self.run(saved)
    }

    async fn run(self, mut saved: Option<Certificates>) {
        let gateway = self.members.gateway();
        let mut changes = gateway.changes();
        let revision = || gateway.routes().https;
        if saved.is_none() {
            tokio::select! {
                () = self.https.0.wanted.notified() => {}
                () = async { while revision().is_none() && changes.changed().await.is_ok() {} } => {}
            }
        }
        let mut served = None;
        let (mut renamed, mut apps_changed) = (self.portal.clone(), self.apps.clone());
        loop {
            let wanted = (revision(), self.names(), self.app_names());
            if served.as_ref() != Some(&wanted) {
                let response = timeout(RESPONSE_TIMEOUT, self.fetch_all(&wanted.1, &wanted.2)).await;
                let Ok(Some((certificates, apps))) = response else {
                    sleep(RETRY_DELAY).await;
                    continue;
                };
                if let Err(error) = self.install(certificates, apps.as_ref(), &mut saved).await {
                    warn!(
                        error = format!("{error:#}"),
                        "failed to save the HTTPS certificates"
                    );
                }
            }
            let changed = async { while revision() == wanted.0 && changes.changed().await.is_ok() {} };
            tokio::select! {
                _ = timeout(POLL_INTERVAL, changed) => {}
                Ok(()) = renamed.changed() => {}
                Ok(()) = apps_changed.changed() => {}
            }
            served = Some(wanted);
        }
    }

    /// Returns the names and addresses at which users reach this node.
    fn names(&self) -> BTreeSet<String> {
        let mut addresses = match &self.address {
            OwnAddress::Fixed(address) => [address.ip()].into(),
            OwnAddress::Dynamic(interfaces, _) => interfaces.addresses(),
        };
        addresses.extend(&self.listen_addresses);
        addresses.extend([IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()]);
        let node = self.members.gateway().name();
        let names = [
            format!("{}.local", *self.portal.borrow()),
            format!("{node}.local"),
            "localhost".to_owned(),
        ];
        let all = names.into_iter().chain(addresses.iter().map(IpAddr::to_string));
        all.filter(|name| can_certify(name)).collect()
    }

    fn app_names(&self) -> BTreeSet<String> {
        let apps = self.apps.borrow();
        apps.current().map(|name| format!("{name}.local")).collect()
    }

    /// Requests the certificates for this node's `own` host names, and a separate certificate for the host names in
    /// `apps`, if there are any.
    async fn fetch_all(
        &self,
        own: &BTreeSet<String>,
        apps: &BTreeSet<String>,
    ) -> Option<(Certificates, Option<KeyedChain>)> {
        let certificates = self.fetch(own.clone()).await?;
        if apps.is_empty() {
            return Some((certificates, None));
        }
        Some((certificates, Some(self.fetch(apps.clone()).await?.own)))
    }

    async fn fetch(&self, names: BTreeSet<String>) -> Option<Certificates> {
        let id = self.members.leader()?;
        let body = Bytes::from(encode(&CertificatesRequest { names }));
        let request = Request::post(CERTIFICATES_PATH).body(body).ok()?;
        let peer = Peer {
            id,
            address: self.members.address(id)?,
        };
        let response = ask::controller(peer, request, &self.client, &self.local_controller).await?;
        let response = Some(response).filter(|response| response.status() == StatusCode::OK)?;
        decode(&response.into_body().collect().await.ok()?.to_bytes()).ok()
    }

    /// Starts serving the `new` certificates, and saves them if they differ from those on the SD card.
    async fn install(
        &self,
        mut new: Certificates,
        apps: Option<&KeyedChain>,
        saved: &mut Option<Certificates>,
    ) -> Result<()> {
        // Keep the saved certificate if possible. A new one would trigger another browser warning for users who have
        // accepted the current one.
        if let Some(saved) = saved
            && saved.names == new.names
            && fingerprint(&saved.own.chain) == fingerprint(&new.own.chain)
        {
            new.own.clone_from(&saved.own);
        }
        self.serve(&new, apps)?;
        new.given = None;
        if saved.as_ref() != Some(&new) {
            *saved = Some(new.clone());
            self.home
                .run_blocking(move |home| home.save_certificates(&new))
                .await?;
        }
        Ok(())
    }

    fn serve(&self, certificates: &Certificates, apps: Option<&KeyedChain>) -> Result<()> {
        let config = server_config(&certificates.own, certificates.given.iter().chain(apps))?;
        self.https.0.config.send_replace(Some(config));
        self.https.0.https_only.store(certificates.only, Relaxed);
        Ok(())
    }
}
