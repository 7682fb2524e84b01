//! Runs the self-test on this machine, without needing a running node or a leader.
//!
//! The test never modifies the node's files, because a running node may be using them.

use std::{
    fs,
    path::{Path, PathBuf},
};

use agent::doctor::{DoctorError, Subject, connect_to};
use api::{
    NodeId,
    doctor::Report,
    nodes::{facts::EngineKind, sensors::Sensors},
    settings::file::Settings,
    updates::Version,
};
use futures_util::future::join_all;
use hardware::{
    doctor::{Facts, LightTest, PeerTest, report},
    light::LightConfig,
};
use transport::NodeKey;

use crate::{
    card::home::{Membership, NodeDirectory},
    machine::lights::{self, Lights},
};

/// The node on this machine, whether it is running or not.
#[derive(Debug)]
pub struct LocalNode {
    /// The node's directory, or another directory on the disk to test.
    pub state: PathBuf,
    /// The settings from `bramble.toml`.
    pub settings: Settings,
    /// The problems found in `bramble.toml`.
    pub settings_problems: Vec<String>,
    /// The root of the machine's file system, normally `/`.
    pub root: PathBuf,
    /// The directory that contains the built-in functions.
    pub builtin_dir: PathBuf,
}

/// A completed self-test. The status light keeps blinking, so that the user can confirm that it works.
#[derive(Debug)]
pub struct LocalTest {
    facts: Facts,
    lights: Option<Lights>,
}

impl LocalNode {
    /// Returns the node's last used name. Falls back to the configured name, and then to a name derived from the board.
    pub fn name(&self) -> String {
        let saved = fs::read_to_string(self.state.join("name")).ok();
        let saved = saved
            .map(|name| name.trim().to_owned())
            .filter(|name| !name.is_empty());
        let name = saved.or_else(|| self.settings.node_name.clone());
        name.unwrap_or_else(|| hardware::board::read(&self.root).short)
    }

    /// Runs the self-test.
    ///
    /// # Errors
    /// Fails if another test is running, or the node's directory cannot be used.
    pub async fn test(&self) -> Result<LocalTest, DoctorError> {
        let home = NodeDirectory::unopened(&self.state);
        let id = NodeKey::load(&home.identity_dir()).ok().map(|key| key.id());
        let lights = (!is_node_running(&self.root)).then(|| {
            let mut wanted = lights::select(&[], &self.settings.lights);
            // Skip the status light that is drawn in the terminal, because it would overwrite the report.
            wanted.retain(|light| *light != LightConfig::Terminal);
            Lights::start(wanted, &self.root)
        });
        let subject = Subject {
            id,
            name: self.name(),
            version: Version::current().to_string(),
            root: self.root.clone(),
            state_dir: self.state.clone(),
            builtin_dir: self.builtin_dir.clone(),
            uses_docker: self.settings.engine.unwrap_or_default() == EngineKind::Docker,
            docker: self.settings.docker.clone(),
            virtual_board: None,
            light: lights.as_ref().map(Lights::light),
            is_leader: false,
            sensors: Sensors::default(),
            settings_problems: self.settings_problems.clone(),
        };
        match subject.examine(self.contact_peers(&home, id)).await {
            Ok(facts) => Ok(LocalTest { facts, lights }),
            Err(error) => {
                turn_off(lights).await;
                Err(error)
            }
        }
    }

    /// Connects to the other controllers that the node knew when it joined or, if there are none, to the peers in its
    /// settings. To keep addresses out of the report, each is labelled with the end of its node id or its position in
    /// the peer list.
    async fn contact_peers(&self, home: &NodeDirectory, own_id: Option<NodeId>) -> Vec<PeerTest> {
        let membership = Membership::read(&home.membership_file());
        let controllers = membership
            .map(|membership| membership.controllers)
            .unwrap_or_default();
        let controllers = controllers.iter().filter(|contact| Some(contact.id) != own_id);
        let mut tests =
            join_all(controllers.map(|contact| connect_to(contact.id.tail(), contact.address))).await;
        if tests.is_empty() {
            let listed = self.settings.peers.iter().enumerate();
            let listed = listed
                .map(|(index, peer)| connect_to(format!("peers[{index}]"), (peer.host.as_str(), peer.port)));
            tests = join_all(listed).await;
        }
        tests
    }
}

impl LocalTest {
    /// Returns whether the user still has to confirm that the status light is blinking.
    pub fn is_light_unconfirmed(&self) -> bool {
        report(&self.facts).light_unconfirmed
    }

    /// Turns the status light off, and returns the report. `blinked` is whether the user saw the light blink, if they
    /// answered.
    pub async fn finish(mut self, blinked: Option<bool>) -> Report {
        turn_off(self.lights).await;
        if let LightTest::Blinked { seen, .. } = &mut self.facts.light {
            *seen = blinked;
        }
        report(&self.facts)
    }
}

async fn turn_off(lights: Option<Lights>) {
    if let Some(lights) = lights {
        lights.turn_off().await;
    }
}

/// Returns whether any process on the machine is running `bramble node`.
fn is_node_running(root: &Path) -> bool {
    let mut processes = fs::read_dir(root.join("proc")).into_iter().flatten().flatten();
    processes.any(|process| {
        let command = fs::read(process.path().join("cmdline")).unwrap_or_default();
        let mut arguments = command.split(|byte| *byte == 0);
        arguments
            .next()
            .is_some_and(|program| program.ends_with(b"bramble"))
            && arguments.next() == Some(b"node")
    })
}
