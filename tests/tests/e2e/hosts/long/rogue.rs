//! A computer on the network that impersonates the bramble.

use std::{collections::BTreeSet, net::Ipv6Addr};

use agent::discovery::{Discovery, Interfaces, Mdns};
use api::nodes::join::BrambleId;
use rustls_pki_types::{CertificateDer, pem::PemObject};
use tests::rogue::Rogue;
use tokio_util::sync::CancellationToken;

use crate::hosts::{CARD, TIMEOUT, start_bramble};

/// Stops the background work, even if a test fails.
struct CancelOnDrop<'a>(&'a CancellationToken);

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

#[test]
fn node_reports_an_mdns_impostor_and_joins_the_real_bramble() {
    let Some(mut lan) = start_bramble(1) else { return };
    lan.add(1, CARD);
    let authority = lan.hosts[0].authority().expect("the host has founded a bramble");
    let authority = CertificateDer::from_pem_slice(&authority).unwrap();
    let real = BrambleId::from_authority(&authority);
    let (stop, announced) = (CancellationToken::new(), CancellationToken::new());
    let mut joiner = lan.hosts.pop().expect("added above");
    std::thread::scope(|scope| {
        let guard = CancelOnDrop(&stop);
        scope.spawn(|| {
            lan.on_laptop(|| {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
                runtime.unwrap().block_on(async {
                    let rogue = Rogue::listen((Ipv6Addr::UNSPECIFIED, 7443).into(), real, CARD).await;
                    let interfaces = Interfaces {
                        only: BTreeSet::from(["eth0".to_owned()]),
                        loopback: false,
                    };
                    let mut mdns = Mdns::start(interfaces, "rogue", rogue.address.port()).unwrap();
                    mdns.announce(&rogue.announcement).unwrap();
                    announced.cancel();
                    while stop.run_until_cancelled(mdns.next()).await.is_some() {}
                });
            });
        });
        lan.wait("the rogue to announce itself", TIMEOUT, |_| {
            announced.is_cancelled().then_some(())
        });
        // Disconnect the real bramble, so that the new node finds the rogue first.
        lan.cable(0, false);
        joiner.power_on();
        lan.wait("the node to distrust the rogue", TIMEOUT, |_| {
            let log = joiner.log();
            let is_logged = log
                .lines()
                .any(|line| line.contains("the responding node is not trusted"));
            is_logged.then_some(())
        });
        lan.cable(0, true);
        lan.wait("the real bramble to admit the node", TIMEOUT, |lan| {
            (lan.hosts[0].nodes().len() == 2).then_some(())
        });
        drop(guard);
    });
    lan.hosts.push(joiner);
    lan.wait_for_one_bramble(TIMEOUT);
    let client = lan.hosts[0].client();
    lan.wait("the rogue to be reported", TIMEOUT, |_| {
        let activity = client.get("/api/v1/activity").text();
        activity.contains("was not trusted").then_some(())
    });
}
