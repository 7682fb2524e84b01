//! Physical actions on the nodes (plugs, cards and cables), and ways to observe them.

use std::{fs, path::PathBuf};

use agent::engine::State;
use api::{functions::images::HeldImage, updates::Version};
use serde_json::json;

use super::{Node, Nodes};
use crate::table::damage_log;

impl Nodes {
    /// Plugs a node in.
    pub fn power_on(&mut self, node: usize) {
        self.nodes[node].power_on();
    }

    /// Has two groups of nodes know each other's addresses from their next start on.
    pub fn connect(&mut self) {
        let peers: Vec<_> = self.nodes.iter().map(|node| node.node_port.to_string()).collect();
        for node in &mut self.nodes {
            let (_, rest) = node.card.split_once('\n').unwrap();
            node.card = format!("peers = {}\n{rest}", json!(peers));
        }
    }

    /// Plugs all in at the same moment.
    pub fn power_on_all(&mut self) {
        self.nodes.iter_mut().for_each(Node::power_on);
    }

    /// Has a node's program end in good order.
    pub fn end(&mut self, node: usize) {
        let running = self.nodes[node].running.as_ref().expect("it is plugged in");
        running.stop.cancel();
        self.wait("it to end", |nodes| {
            let running = nodes.nodes[node].running.as_ref()?;
            running.ended.is_finished().then_some(())
        });
        self.unplug(node);
    }

    /// Pulls a node's plug.
    pub fn unplug(&mut self, node: usize) {
        self.nodes[node].unplug();
    }

    /// Whether a node's machine is on.
    pub fn is_on(&self, node: usize) -> bool {
        self.nodes[node].running.is_some()
    }

    /// Pauses a node's program with its connections open, or resumes it.
    pub fn freeze(&mut self, node: usize, frozen: bool) {
        self.nodes[node].frozen = frozen;
    }

    /// Has a version of the program end at once on a node.
    pub fn break_version(&mut self, node: usize, version: &str) {
        self.nodes[node].broken = Some(Version::of(version));
    }

    /// Has a node's engine give no answer from now on.
    pub fn break_engine(&self, node: usize) {
        self.nodes[node].engine.set_reachable(false);
    }

    /// Keeps a node's controller from starting again.
    pub fn break_controller(&self, node: usize) {
        let lock = self.nodes[node].folder.join("raft/lock");
        fs::remove_file(&lock).unwrap();
        fs::create_dir(lock).unwrap();
    }

    /// Cuts the network between these nodes and all others; with none, it is whole again.
    pub fn cut_off(&self, apart: &[usize]) {
        for (number, node) in self.nodes.iter().enumerate() {
            let others = self.nodes.iter().enumerate();
            let lost = others.filter(|(other, _)| apart.contains(other) != apart.contains(&number));
            node.network
                .cut_off(lost.map(|(_, other)| other.node_port).collect());
        }
    }

    /// Gives a node a reflashed card with the same settings.
    pub fn flash(&mut self, node: usize) {
        self.unplug(node);
        fs::remove_dir_all(&self.nodes[node].folder).unwrap();
        self.nodes[node].log.0.lock().clear();
    }

    /// Flips a bit of what a node's controller wrote first.
    pub fn damage_log(&self, node: usize) {
        damage_log(&self.nodes[node].folder.join("raft"));
    }

    /// Flips a bit of each file in a folder of a node's card.
    pub fn damage_files(&self, node: usize, folder: &str) {
        for entry in fs::read_dir(self.nodes[node].folder.join(folder)).unwrap() {
            let path = entry.unwrap().path();
            // Not of folders, and of what was removed just now.
            if let Ok(mut bytes) = fs::read(&path)
                && let Some(at) = bytes.len().checked_sub(8)
            {
                bytes[at] ^= 1;
                fs::write(path, bytes).unwrap();
            }
        }
    }

    /// Returns the folder that stands for a node's card.
    pub fn folder(&self, node: usize) -> PathBuf {
        self.nodes[node].folder.clone()
    }

    /// Changes what a node's card says.
    pub fn rewrite(&mut self, node: usize, change: impl FnOnce(&str) -> String) {
        self.nodes[node].card = change(&self.nodes[node].card);
    }

    /// Returns a node's log.
    pub fn log(&self, node: usize) -> String {
        String::from_utf8_lossy(&self.nodes[node].log.0.lock()).into_owned()
    }

    /// The message on a node's screen; empty if there is none.
    pub fn screen(&self, node: usize) -> String {
        fs::read_to_string(self.nodes[node].screen()).unwrap_or_default()
    }

    /// Replaces the images of a node's engine without notifying the node.
    pub fn hold(&self, node: usize, images: Vec<HeldImage>) {
        self.nodes[node].engine.lock().images = images;
    }

    /// How many replicas run on a node.
    pub fn replicas(&self, node: usize) -> usize {
        self.nodes[node].engine.lock().list().len()
    }

    /// How many replicas on a node are frozen.
    pub fn frozen(&self, node: usize) -> usize {
        let replicas = self.nodes[node].engine.lock().list();
        let frozen = replicas
            .values()
            .filter(|seen| matches!(seen.state, State::Frozen { .. }));
        frozen.count()
    }

    /// How many replicas on a node are stopped because they were idle.
    pub fn stopped(&self, node: usize) -> usize {
        let replicas = self.nodes[node].engine.lock().list();
        let stopped = replicas.values().filter(|seen| seen.state == State::Unloaded);
        stopped.count()
    }

    /// Returns the folder with a node's simulated machine files, if the test provides any.
    pub fn machine(&self, node: usize) -> PathBuf {
        self.nodes[node].machine()
    }

    /// Leaves so much of 1 GB of memory to a node's machine; before its first start, and at any time from then on.
    pub fn leave_memory(&self, node: usize, mib: u32) {
        let (machine, folder) = (self.nodes[node].machine(), &self.nodes[node].folder);
        fs::create_dir_all(machine.join("proc")).unwrap();
        let text = format!("MemTotal: {} kB\nMemAvailable: {} kB\n", 1 << 20, mib << 10);
        fs::write(machine.join("proc/meminfo"), text).unwrap();
        // Else the node measures the card of the machine that the test is on.
        let speed = json!({"card": null, "writes": 200, "p50_us": 4000, "p99_us": 9000});
        fs::create_dir_all(folder).unwrap();
        fs::write(folder.join("card-speed.json"), speed.to_string()).unwrap();
    }
}
