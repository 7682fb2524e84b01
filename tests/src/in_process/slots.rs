//! Cards with two system slots. The real installer runs on ordinary files, and the firmware is imitated.

use std::fs;

use api::updates::Architecture;
use fixtures::update::{boot_card, flash_card};
use update::system::{Exchange, Installer};

use super::{Node, Nodes};

/// How a Pi's firmware responds to a request to try the other slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Firmware {
    /// Boots the other slot once.
    ObeysTryboot,
    /// Boots the default slot.
    IgnoresTryboot,
}

impl Nodes {
    /// Gives a node a card with two slots and the system 0.7.0. Call this before its first start.
    pub fn give_slots(&mut self, node: usize, firmware: Firmware) {
        self.set_available_memory(node, 900);
        flash_card(&self.machine(node), "0.7.0");
        self.nodes[node].firmware = Some(firmware);
    }

    /// Returns whether a node's system is on trial.
    pub fn is_on_trial(&self, node: usize) -> bool {
        self.nodes[node].installer().is_on_trial()
    }
}

impl Node {
    fn installer(&self) -> Installer {
        Installer::open(&self.machine(), Architecture::Arm64, |_| Ok(())).expect("a card with slots")
    }

    /// Imitates the firmware and `bramble-trial.service`.
    pub(super) fn boot_system(&self) {
        if let Some(firmware) = self.firmware {
            boot_card(&self.machine(), firmware == Firmware::ObeysTryboot);
            self.installer().boot().unwrap();
        }
    }

    /// Imitates `bramble-system.path`.
    pub(super) fn run_installer(&self) {
        if self.firmware.is_some() && Exchange::of(&self.machine()).is_pending() {
            self.installer().serve().unwrap();
        }
    }

    /// Discards the reboot argument, which does not survive a power cut.
    pub(super) fn forget_tryboot(&self) {
        _ = fs::remove_file(self.machine().join("run/systemd/reboot-param"));
    }
}
