//! The `.local` names of the bramble and its apps (docs/internals/architecture.md#the-local-name).
//!
//! ```text
//! routes, card ──► current name ─┐                  ┌─► claim ──► other members
//! discovery ─────► sightings ────┼─► `publisher` ───┤
//! other members' claims ─────────┘                  └─► conflict ──► leader, screen
//! ```
//!
//! `rank` decides which member publishes the name on a network, and `conflicts` decides whether the name is free to
//! use. Neither does I/O. `apps` derives the apps' names, and `app_link` applies the same decisions to each of them.

mod address;
mod app_link;
pub(crate) mod apps;
mod conflicts;
mod publisher;
mod rank;

use std::{collections::BTreeMap, sync::Arc};

use agent::{
    Members, NameStatus, ScreenMessage,
    discovery::{Event, Interfaces},
};
use api::{
    NodeId, message,
    names::{LocalName, NameClaim, NameReport},
    nodes::{
        join::{Announcement, BrambleId, Sighting, Standing},
        sensors::{Severity, Warning},
    },
    problems::ProblemKind,
};
use parking_lot::RwLock;
use tokio::{sync::watch, task::JoinSet, time::Instant};
use tracing::{info, warn};
use transport::Identity;

pub(crate) use self::address::{ADDRESS_PATH, VisitorAddress};
use self::{apps::AppNames, conflicts::Conflict, publisher::Publisher};
use crate::card::home::NodeDirectory;

/// This node's current announcement.
pub(crate) type OwnAnnouncement = Arc<RwLock<Announcement>>;

/// The channels through which the rest of the node learns about the bramble's `.local` name.
#[derive(Clone, Debug)]
pub(crate) struct NameChannels {
    /// The `.local` name that is configured on this node's SD card.
    card: String,
    pub(crate) current: watch::Sender<String>,
    pub(crate) apps: watch::Sender<AppNames>,
    pub(crate) claim: watch::Sender<NameClaim>,
    pub(crate) status: watch::Sender<NameStatus>,
}

impl NameChannels {
    /// Creates the channels. The initial name is the one `saved` by an earlier run, or else the name from the SD card.
    pub(crate) fn new(card: String, saved: Option<&LocalName>, app_names: Vec<String>) -> Self {
        let saved = saved.filter(|saved| saved.overrides(&card));
        let current = saved.map_or(&card, |saved| &saved.name).clone();
        Self {
            apps: watch::Sender::new(AppNames::new(&current, app_names)),
            current: watch::Sender::new(current),
            claim: watch::Sender::default(),
            status: watch::Sender::default(),
            card,
        }
    }
}

/// The nodes that discovery currently sees.
#[derive(Debug, Default)]
struct Neighbours {
    sightings: BTreeMap<NodeId, Sighting>,
    /// When a node of another bramble last appeared or changed.
    other_bramble_seen: Option<Instant>,
}

/// Tracks the bramble's `.local` name as reported by the leader, and warns users about name conflicts.
pub(crate) struct Names {
    channels: NameChannels,
    /// The saved `.local` name that overrides the name in `bramble.toml`.
    local: Option<LocalName>,
    members: Members,
    home: NodeDirectory,
    screen: ScreenMessage,
    neighbours: watch::Sender<Neighbours>,
    conflict: watch::Sender<Option<Conflict>>,
    app_conflict: watch::Sender<Option<Conflict>>,
    /// The HTTP port to advertise, or `None` until this node takes part in publishing the name.
    http_port: Option<u16>,
    publisher: JoinSet<()>,
}

impl Names {
    pub(crate) fn new(
        channels: NameChannels,
        saved: Option<LocalName>,
        members: Members,
        home: NodeDirectory,
        screen: ScreenMessage,
    ) -> Self {
        Self {
            channels,
            local: saved,
            members,
            home,
            screen,
            neighbours: watch::Sender::default(),
            conflict: watch::Sender::default(),
            app_conflict: watch::Sender::default(),
            http_port: None,
            publisher: JoinSet::new(),
        }
    }

    /// Makes this node a possible publisher of the `.local` name on `interfaces`, until [`Self::withdraw`] is called or
    /// `self` is dropped.
    pub(crate) fn publish(
        &mut self,
        interfaces: Interfaces,
        http_port: u16,
        identity: Arc<Identity>,
        announced: OwnAnnouncement,
    ) {
        let publisher = Publisher {
            interfaces,
            http_port,
            identity,
            announced,
            members: self.members.clone(),
            channels: self.channels.clone(),
            neighbours: self.neighbours.subscribe(),
            conflict: self.conflict.clone(),
            app_conflict: self.app_conflict.clone(),
        };
        self.http_port = Some(http_port);
        self.publisher.spawn(publisher.run());
    }

    /// Stops publishing the name, so that another member takes over.
    pub(crate) async fn withdraw(&mut self) {
        self.publisher.shutdown().await;
        self.channels.claim.send_replace(NameClaim::default());
    }

    pub(crate) fn current(&self) -> String {
        self.channels.current.borrow().clone()
    }

    /// Records a discovery event. `own` is this node's bramble.
    pub(crate) fn observe(&self, event: &Event, own: BrambleId) {
        self.neighbours.send_modify(|neighbours| match event {
            Event::Sighted(sighting) => {
                let announcement = &sighting.announcement;
                if matches!(announcement.standing, Standing::Member { bramble, .. } if bramble != own) {
                    neighbours.other_bramble_seen = Some(Instant::now());
                }
                neighbours.sightings.insert(announcement.node, sighting.clone());
            }
            Event::Lost(node) => _ = neighbours.sightings.remove(node),
        });
    }

    /// Adopts the `.local` name from the latest routing table, and updates the name's status for the leader and the
    /// screen.
    pub(crate) async fn update(&mut self) {
        let reported = {
            let routes = self.members.gateway().routes();
            (!routes.nodes.is_empty()).then(|| routes.local_name.clone())
        };
        if let Some(local) = reported.filter(|reported| *reported != self.local) {
            self.local.clone_from(&local);
            if let Err(error) = self
                .home
                .run_blocking(move |home| home.save_local_name(local))
                .await
            {
                warn!(%error, "failed to save the bramble's name");
            }
        }
        let card = &self.channels.card;
        let local = self.local.as_ref().filter(|local| local.overrides(card));
        let name = local.map_or(card, |local| &local.name);
        let is_renamed = *self.channels.current.borrow() != *name;
        if is_renamed {
            info!(name = %format!("{name}.local"), "the bramble was renamed");
            self.channels.current.send_replace(name.clone());
        }
        let conflict = self
            .conflict
            .borrow()
            .clone()
            .filter(|conflict| conflict.name == *name);
        let app_conflict = self.app_conflict.borrow().as_ref().map(app_conflict_warning);
        let status = NameStatus {
            report: Some(NameReport {
                card: card.clone(),
                taken: conflict
                    .as_ref()
                    .filter(|conflict| conflict.yields)
                    .map(|conflict| conflict.name.clone()),
                http_port: self.http_port,
            }),
            warnings: conflict
                .iter()
                .map(conflict_warning)
                .chain(app_conflict)
                .chain(local.and_then(rename_notice))
                .collect(),
        };
        if is_renamed || *self.channels.status.borrow() != status {
            let notes = status.warnings.iter().map(ToString::to_string);
            let lines: Vec<String> = [name.clone()].into_iter().chain(notes).collect();
            self.screen.show(Some(&lines.join("\n")));
            self.channels.status.send_replace(status);
        }
    }
}

fn conflict_warning(conflict: &Conflict) -> Warning {
    let (name, address) = (conflict.name.as_str(), conflict.rival.to_string());
    let sentence = message!(
        "names.conflict",
        "Another device, at {address}, uses the name {name}.local, so that name may not lead to this bramble.",
        address,
        name
    );
    let fix = message!(
        "names.conflict-fix",
        "Rename that device, or open this bramble by its IP address and choose another name in Settings."
    );
    Warning::new(ProblemKind::NameConflict, Severity::Warning, sentence, fix)
}

fn app_conflict_warning(conflict: &Conflict) -> Warning {
    let (name, address) = (conflict.name.as_str(), conflict.rival.to_string());
    let sentence = message!(
        "names.app-conflict",
        "Another device, at {address}, uses the name {name}.local, so that name may not lead to the app.",
        address,
        name
    );
    let fix = message!(
        "names.app-conflict-fix",
        "Rename that device or this bramble. The app's published ports still work."
    );
    Warning::new(ProblemKind::AppNameConflict, Severity::Warning, sentence, fix)
}

fn rename_notice(local: &LocalName) -> Option<Warning> {
    let sentence = message!(
        "names.automatic",
        "This bramble is at {name}.local, because {taken}.local was already in use.",
        name = local.name.as_str(),
        taken = local.replaces.as_deref()?
    );
    let fix = message!(
        "names.automatic-fix",
        "To dismiss this notice, save this name or another one in Settings."
    );
    Some(Warning::new(
        ProblemKind::NameAutomatic,
        Severity::Notice,
        sentence,
        fix,
    ))
}
