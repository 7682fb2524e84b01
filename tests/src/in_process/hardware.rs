//! Simulates physical actions on the nodes (power plugs, SD cards and cables), and inspects the nodes' state.

use std::{fs, path::PathBuf};

use agent::engine::State;
use api::{functions::images::HeldImage, updates::Version};
use serde_json::json;

use super::{Node, Nodes};
use crate::table::{KEY, damage_log};

impl Nodes {
    /// Starts a demo of `count` nodes, and waits until all are up. Unlike a real bramble, it sends callbacks to loopback.
    pub fn running_demo(count: usize) -> Self {
        let mut nodes = Self::new(count, KEY);
        nodes.nodes.iter_mut().for_each(|node| node.is_demo = true);
        nodes.power_on_all();
        nodes.first_visit(0);
        nodes.wait_for_up(0, count);
        nodes
    }

    /// Plugs a node in.
    pub fn power_on(&mut self, node: usize) {
        self.nodes[node].power_on();
    }

    /// Configures every node with all other nodes as peers, across groups. This takes effect when each node next
    /// starts.
    pub fn connect(&mut self) {
        let peers: Vec<_> = self.nodes.iter().map(|node| node.node_port.to_string()).collect();
        for node in &mut self.nodes {
            let (_, rest) = node.card.split_once('\n').unwrap();
            node.card = format!("peers = {}\n{rest}", json!(peers));
        }
    }

    /// Powers on all nodes at once.
    pub fn power_on_all(&mut self) {
        self.nodes.iter_mut().for_each(Node::power_on);
    }

    /// Shuts a node down gracefully.
    pub fn shut_down(&mut self, node: usize) {
        let running = self.nodes[node].running.as_ref().expect("the node is running");
        running.stop.cancel();
        self.wait("the node to exit", |nodes| {
            let running = nodes.nodes[node].running.as_ref()?;
            running.ended.is_finished().then_some(())
        });
        self.unplug(node);
    }

    /// Pulls a node's plug.
    pub fn unplug(&mut self, node: usize) {
        self.nodes[node].unplug();
    }

    /// Returns whether a node is powered on.
    pub fn is_on(&self, node: usize) -> bool {
        self.nodes[node].running.is_some()
    }

    /// Pauses or resumes a node's program. Its connections stay open while it is paused.
    pub fn freeze(&mut self, node: usize, frozen: bool) {
        self.nodes[node].frozen = frozen;
    }

    /// Makes the program on a node's card claim `version` from its next start.
    pub fn set_version(&mut self, node: usize, version: &str) {
        self.nodes[node].flashed_version = Version::parse_or_zero(version);
    }

    /// Makes a program version crash at start-up on a node.
    pub fn break_version(&mut self, node: usize, version: &str) {
        self.nodes[node].broken_version = Some(Version::parse_or_zero(version));
    }

    /// Makes a node's engine unreachable.
    pub fn break_engine(&self, node: usize) {
        self.nodes[node].engine.set_reachable(false);
    }

    /// Sets whether a node's engine finds a firewall between its replicas and the gateway.
    pub fn block_gateway(&self, node: usize, is_blocked: bool) {
        let warning = is_blocked.then(hardware::doctor::gateway_blocked);
        self.nodes[node].engine.lock().warnings = Vec::from_iter(warning);
    }

    /// Sets the peak that a node's engine measures for each of its replicas.
    pub fn set_peak(&self, node: usize, mib: u32) {
        self.nodes[node].engine.lock().peak = api::Memory::from_mib(mib);
    }

    /// Prevents a node's controller from restarting.
    pub fn break_controller(&self, node: usize) {
        let lock = self.nodes[node].folder.join("raft/lock");
        fs::remove_file(&lock).unwrap();
        fs::create_dir(lock).unwrap();
    }

    /// Partitions the `isolated` nodes from all others. An empty list heals the network.
    pub fn cut_off(&self, isolated: &[usize]) {
        for (number, node) in self.nodes.iter().enumerate() {
            let others = self.nodes.iter().enumerate();
            let unreachable =
                others.filter(|(other, _)| isolated.contains(other) != isolated.contains(&number));
            node.network
                .cut_off(unreachable.map(|(_, other)| other.node_port).collect());
        }
    }

    /// Gives a node a reflashed card with the same settings.
    pub fn flash(&mut self, node: usize) {
        self.unplug(node);
        fs::remove_dir_all(&self.nodes[node].folder).unwrap();
        self.nodes[node].log.0.lock().clear();
    }

    /// Flips a bit near the start of a node's newest Raft log segment.
    pub fn damage_log(&self, node: usize) {
        damage_log(&self.nodes[node].folder.join("raft"));
    }

    /// Zeroes a node's Raft log from the first occurrence of `text`, like a card that loses synced writes.
    pub fn lose_log_from(&self, node: usize, text: &str) {
        crate::table::lose_log_from(&self.nodes[node].folder.join("raft"), text);
    }

    /// Flips a bit of each file in a folder of a node's card.
    pub fn damage_files(&self, node: usize, folder: &str) {
        for entry in fs::read_dir(self.nodes[node].folder.join(folder)).unwrap() {
            let path = entry.unwrap().path();
            // Skip folders, and files that have just been removed.
            if let Ok(mut bytes) = fs::read(&path)
                && let Some(offset) = bytes.len().checked_sub(8)
            {
                bytes[offset] ^= 1;
                fs::write(path, bytes).unwrap();
            }
        }
    }

    /// Returns a node's state folder.
    pub fn folder(&self, node: usize) -> PathBuf {
        self.nodes[node].folder.clone()
    }

    /// Edits a node's `bramble.toml`.
    pub fn edit_settings(&mut self, node: usize, change: impl FnOnce(&str) -> String) {
        self.nodes[node].card = change(&self.nodes[node].card);
    }

    /// Returns a node's log.
    pub fn log(&self, node: usize) -> String {
        String::from_utf8_lossy(&self.nodes[node].log.0.lock()).into_owned()
    }

    /// Returns the message on a node's screen, or an empty string.
    pub fn screen(&self, node: usize) -> String {
        fs::read_to_string(self.nodes[node].screen()).unwrap_or_default()
    }

    /// Replaces the list of images in a node's fake container engine, without notifying the node.
    pub fn set_images(&self, node: usize, images: Vec<HeldImage>) {
        self.nodes[node].engine.lock().images = images;
    }

    /// Returns the number of replicas on a node.
    pub fn replicas(&self, node: usize) -> usize {
        self.nodes[node].engine.lock().list().len()
    }

    /// Returns the number of frozen replicas on a node.
    pub fn frozen(&self, node: usize) -> usize {
        let replicas = self.nodes[node].engine.lock().list();
        let frozen = replicas
            .values()
            .filter(|replica| matches!(replica.state, State::Frozen { .. }));
        frozen.count()
    }

    /// Returns the number of replicas on a node that were stopped for being idle.
    pub fn stopped(&self, node: usize) -> usize {
        let replicas = self.nodes[node].engine.lock().list();
        let stopped = replicas
            .values()
            .filter(|replica| replica.state == State::Unloaded);
        stopped.count()
    }

    /// Returns the folder in which a test can put simulated system files for a node, such as `/proc/meminfo`.
    pub fn machine(&self, node: usize) -> PathBuf {
        self.nodes[node].machine()
    }

    /// Sets how much of a node's 1 GiB of memory is available. The first call must come before the node starts.
    pub fn set_available_memory(&self, node: usize, mib: u32) {
        let (machine, folder) = (self.nodes[node].machine(), &self.nodes[node].folder);
        fs::create_dir_all(machine.join("proc")).unwrap();
        let text = format!("MemTotal: {} kB\nMemAvailable: {} kB\n", 1 << 20, mib << 10);
        fs::write(machine.join("proc/meminfo"), text).unwrap();
        // Without this file, the node would benchmark the test machine's disk.
        let speed = json!({"card": null, "writes": 200, "p50_us": 4000, "p99_us": 9000});
        fs::create_dir_all(folder).unwrap();
        fs::write(folder.join("card-speed.json"), speed.to_string()).unwrap();
    }
}
