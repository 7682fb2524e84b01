//! Simulates SD cards with two system slots (A and B) for operating system updates. The real installer works on regular
//! files, and the boot firmware is simulated.

use std::fs;

use api::updates::Architecture;
use fixtures::update::{boot_card, flash_card};
use update::system::{Exchange, Installer};

use super::{Node, Nodes};

/// How a Pi's firmware handles `tryboot`, the request to boot the inactive system slot once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Firmware {
    /// Boots the inactive system slot once.
    ObeysTryboot,
    /// Ignores the request and boots the default system slot.
    IgnoresTryboot,
}

impl Nodes {
    /// Gives a node an SD card with two system slots and an outdated system. Call this before the node first starts.
    pub fn give_slots(&mut self, node: usize, firmware: Firmware) {
        self.set_available_memory(node, 900);
        flash_card(&self.machine(node), "0.7.0");
        self.nodes[node].firmware = Some(firmware);
    }

    /// Returns whether a node is running an updated operating system that is still in its trial period.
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

    /// Runs the installer if a request is pending, as the systemd unit `bramble-system.path` does on a Pi.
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
