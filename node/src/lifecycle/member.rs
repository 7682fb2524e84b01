//! A node that is part of a bramble: assembles gateway, agent and, where the bramble wants one, controller, and runs
//! them until the node ends or leaves.
//!
//! Not here: joining (`candidate`), announcing and leaving (`presence`).

use std::{
    sync::{Arc, RwLock},
    time::Duration,
};

use agent::{Agent, AgentConfig, BeforeStart, Members, Stage};
use anyhow::{Context, Result};
use api::{
    NodeId,
    join::{Announcement, BrambleId, Role, Standing},
    power::PowerAction,
};
use controller::ControllerConfig;
use gateway::{Gateway, GatewayConfig, Threads};
use tokio::{net::TcpListener, runtime::Handle, task::JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::info;
use transport::{Client, Hosts, Identity, join::JoinHost};
use zeroize::Zeroizing;

use crate::{
    card::home::Membership,
    control::{
        card_password, raft_peers,
        supervisor::{self as running, ControllerSupervisor, Serves},
    },
    http::{
        forward,
        https::{self, Https, certificates::Keeper},
        kv::KeyValueRequests,
        listener, metrics, node_port, router,
    },
    lifecycle::Node,
    machine::power,
    membership::{
        candidate, discovery::DiscoveryConfig, join_handler, meetings::Meetings, presence::Presence, saved,
    },
};

/// How long a planned stop may take: the last counts are saved, connections are finished.
const STOP_GRACE: Duration = Duration::from_secs(8);

/// Why a node no longer takes part in its bramble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    /// The program was asked to end.
    AskedTo,
    /// It joins another bramble.
    Left,
    /// Its machine has to do this.
    Power(PowerAction),
}

impl Node {
    /// Takes part until the program is asked to end, this node joins another bramble, or its machine has to go off.
    pub(crate) async fn run_member(
        &self,
        listener: TcpListener,
        identity: Arc<Identity>,
        membership: &Membership,
        mut config: AgentConfig,
    ) -> Result<Ended> {
        let stop = CancellationToken::new();
        self.light.stage(Stage::Member);
        self.screen_message.say(None);
        let id = identity.id();
        let node_name = membership.node_name.clone().unwrap_or_else(|| self.name.clone());
        let bramble = BrambleId::from_authority(identity.authority());
        let client = Client::new(Arc::clone(&identity)).over(&self.config.network);
        // Connections of their own: however many there are, they delay neither Raft nor orders nor the portal.
        let hops = Client::new(Arc::clone(&identity))
            .over(&self.config.network)
            .driven_by(Handle::current());
        let invocations = self.config.invocations.clone().unwrap_or_else(Threads::current);
        let bulk = Client::bulk(Arc::clone(&identity)).over(&self.config.network);
        let gateway = Gateway::new(
            GatewayConfig {
                node: id,
                name: node_name.clone(),
                version: self.config.program.version.to_string(),
                ..GatewayConfig::default()
            },
            hops.clone(),
        );
        let serves = Serves::default();
        let running = serves.running();
        let members = Members::new(
            id,
            self.address.clone(),
            self.before_start(membership, id),
            gateway.clone(),
            Some(Box::new(running.clone())),
        );
        config.bramble = bramble.to_string();

        let mut keeper = ControllerSupervisor::new(
            self.home.clone(),
            self.controller_config(&identity, &bulk, membership, gateway.clone()),
            Arc::new(raft_peers::RaftPeers::new(client.clone(), members.clone())),
            members.clone(),
            serves,
        );
        let facts = config.facts();
        let said = Arc::new(RwLock::new(Announcement {
            node: id,
            standing: Standing::Member {
                bramble,
                key: self.secret.as_ref().map(|secret| secret.tag()),
                role: Role::Node,
                modified_by_user: membership.work,
            },
            board: facts.board,
            memory: facts.memory,
            version: facts.version,
        }));
        let join = JoinHost::of_member(
            &identity,
            Arc::new(join_handler::MemberJoinHandler {
                said: Arc::clone(&said),
                authority: identity.authority().clone(),
                secret: self.secret.clone(),
                running: running.clone(),
                members: members.clone(),
                rejected_peers: self.rejected_peers.clone(),
            }),
        )?;
        let clients = vec![client.clone(), hops, bulk.clone()];
        let agent = Agent::new(config, members.clone(), client.clone(), bulk)?
            .with_light(self.light.clone())
            .with_screen_message(self.screen_message.clone())
            .with_heartbeat(self.heartbeat.clone())
            .with_updates(self.updates.clone())
            .with_controller_warning(keeper.warning());
        keeper.plugs.clone_from(&self.config.plugs);
        if let Some(password) = self.config.settings.admin_password.clone() {
            let send = card_password::send(password, client.clone(), members.clone(), running.clone());
            tokio::spawn(stop.clone().run_until_cancelled_owned(send));
        }
        let portal = self.config.settings.portal.as_ref().unwrap_or(&membership.name);
        let https = Https::default();
        let https_port = https::port(self.config.settings.https_port, &self.config.http);
        if https_port.is_some() {
            let certificates = Keeper {
                https: https.clone(),
                home: self.home.clone(),
                client: client.clone(),
                members: members.clone(),
                running: running.clone(),
                portal: portal.clone(),
                address: self.address.clone(),
                listens_at: self.http_addresses().into_iter().flatten().collect(),
            };
            tokio::spawn(stop.clone().run_until_cancelled_owned(certificates.start()));
        }
        let front = router::RequestRouter::new(
            gateway.clone(),
            running.clone(),
            forward::PassOn::new(
                &membership.name,
                client.clone(),
                members.clone(),
                keeper.warning(),
                agent.leader_notice(),
            ),
            KeyValueRequests::new(client, members.clone(), running.clone(), agent.callers()),
            https,
            invocations.clone(),
        );

        let mut parts = JoinSet::new();
        for listener in self.http_listeners()? {
            parts.spawn(listener::serve(listener, front.clone(), stop.clone()));
        }
        if let Some(listener) = self.metrics_listener() {
            let serve = metrics::serve(listener, gateway.clone(), running.clone(), stop.clone());
            parts.spawn(async {
                serve.await;
                Ok(())
            });
        }
        let port = node_port::NodePort::new(
            gateway.clone(),
            agent.images(),
            agent.logs(),
            self.updates.clone(),
            agent.sticks(),
            running.clone(),
        );
        parts.spawn(node_port::serve(
            listener,
            Arc::clone(&identity),
            port,
            members.clone(),
            Hosts {
                join: Some(join),
                serial: Some(gateway.serial_host(invocations)),
            },
            stop.clone(),
        ));
        parts.spawn({
            let keeping = saved::run(members.clone(), self.home.clone(), clients.clone(), stop.clone());
            async move {
                keeping.await;
                Ok(())
            }
        });
        parts.spawn(keeper.run(stop.clone()));
        for address in self.http_addresses() {
            parts.spawn(listener::serve_public(address, front.clone(), stop.clone()));
            if let Some(port) = https_port {
                parts.spawn(listener::serve_https(address, port, front.clone(), stop.clone()));
            }
        }
        parts.spawn(listener::serve_inside(
            agent.bridge_gateway(),
            front,
            stop.clone(),
        ));
        let power = power::ordered(agent.leader_notice(), running.clone(), self.light.clone());
        let presence = Presence {
            key: Arc::clone(&self.key),
            discovery_config: DiscoveryConfig {
                name: node_name,
                ..self.discovery_config.clone()
            },
            bramble,
            key_tag: self.secret.as_ref().map(|secret| secret.tag()),
            name: portal.clone(),
            http_port: self.http_port,
            said,
            running,
            gateway,
            members,
            clients,
            told: agent.leader_notice(),
            leave: agent.leave(),
            empty: Box::pin(agent.is_empty()),
            meetings: Meetings::new(Arc::clone(&self.key), self.secret.clone(), self.http_port),
            home: self.home.clone(),
            modification_saved: membership.work,
            timings: candidate::timings(self.config.fast_start),
        };
        let counts = agent.counts();
        let agent_stop = stop.clone();
        parts.spawn(async move {
            agent.run(agent_stop).await;
            Ok(())
        });
        let mut presence = tokio::spawn(presence.run(stop.clone()));

        let outcome = tokio::select! {
            ended = parts.join_next() => match ended {
                Some(ended) => ended
                    .context("a part of the node broke down")?
                    .context("a part of the node ended")
                    .map(|()| Ended::AskedTo),
                None => Ok(Ended::AskedTo),
            },
            left = &mut presence => left.context("a part of the node broke down").map(|_| Ended::Left),
            () = self.asked_to_end.cancelled() => Ok(Ended::AskedTo),
            action = power => Ok(Ended::Power(action)),
        };
        if matches!(outcome, Ok(Ended::Left)) {
            self.light.stage(Stage::Looking);
        } else {
            info!("stops");
            self.light.stage(Stage::Leaving);
        }
        stop.cancel();
        let end = async {
            while parts.join_next().await.is_some() {}
            // It says goodbye.
            if !presence.is_finished() {
                _ = presence.await;
            }
        };
        _ = tokio::time::timeout(STOP_GRACE, end).await;
        if !matches!(outcome, Ok(Ended::Left)) {
            counts.keep();
        }
        outcome
    }

    /// What this node knew of its bramble before. One with a controller lists itself first: it may be the only one.
    fn before_start(&self, membership: &Membership, id: NodeId) -> BeforeStart {
        let mut controllers: Vec<_> = membership
            .controllers
            .iter()
            .map(|contact| (contact.id, contact.address))
            .collect();
        if self.home.has_controller() || membership.controllers.is_empty() {
            controllers.insert(0, (id, self.address.now()));
        }
        BeforeStart {
            controllers,
            members: saved::saved(&self.home),
        }
    }

    fn controller_config(
        &self,
        identity: &Identity,
        bulk: &Client,
        membership: &Membership,
        gateway: Gateway,
    ) -> ControllerConfig {
        ControllerConfig {
            id: identity.id(),
            dir: self.home.raft_dir(),
            founding: running::founding(&self.home, &membership.name, &self.config.settings),
            admin_password: self.config.admin_password.clone(),
            vault_key: Zeroizing::new(identity.derive("vault")),
            bulk: bulk.clone(),
            queue_dir: self.home.queue_dir(),
            gateway,
            catalogue: self.config.catalogue.clone(),
        }
    }
}
