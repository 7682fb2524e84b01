//! Renders the projector's scene once per class, and shares it between all pages that show that class.

use std::{collections::BTreeMap, env};

use cluster::{
    LeaderMemory, Moment, State,
    views::{self, Audience, Scene},
};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::views::live::{LatestRendering, publish_to_all};

/// The scenes that have listeners.
#[derive(Debug, Default)]
pub(crate) struct Screens(Mutex<BTreeMap<Audience, watch::Sender<LatestRendering>>>);

impl Screens {
    /// Subscribes to the scene for `audience`, starting with its current content.
    pub(crate) fn watch(&self, audience: Audience) -> watch::Receiver<LatestRendering> {
        let mut scene = self.watched().entry(audience).or_default().subscribe();
        scene.mark_changed();
        scene
    }

    /// Updates every scene.
    pub(crate) fn render(&self, state: &State, memory: &LeaderMemory, now: Moment) {
        for (audience, sender) in self.watched().iter() {
            let nodes = views::nodes(state, memory);
            let mut scene = Scene::of(state, memory, &nodes, audience, now);
            if env::var("BRAMBLE_DEMO_CPU").is_ok_and(|cpu| cpu == "capped") {
                scene.use_virtual_load(&nodes);
            }
            publish_to_all(sender, &scene);
        }
    }

    /// Returns the scenes that have listeners. The other scenes are dropped, so that a new listener never gets a stale
    /// scene.
    fn watched(&self) -> MutexGuard<'_, BTreeMap<Audience, watch::Sender<LatestRendering>>> {
        let mut scenes = self.0.lock();
        scenes.retain(|_, sender| !sender.is_closed());
        scenes
    }
}
