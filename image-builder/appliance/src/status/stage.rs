//! The stages of a boot, the ways in which it fails, and the advice for each. Does no I/O.

/// How far a boot has got. The on-board LED flashes this number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// The card is as it was flashed.
    #[default]
    Flashed = 1,
    /// The initramfs is looking for the system.
    Linux,
    /// systemd is starting, and mounts the data partition.
    System,
    /// The Pi has no address yet.
    Network,
    /// The node has not responded yet.
    Node,
    /// The node has responded.
    Running,
}

impl Stage {
    /// Returns the stage's number, from 1.
    pub fn number(self) -> u8 {
        self as u8
    }

    /// Returns the line that names the stage.
    pub(super) fn line(self) -> String {
        let title = match self {
            Self::Flashed => "this card has never started",
            Self::Linux => "Linux has started, and is looking for the system",
            Self::System => "the system is starting, and is checking its data",
            Self::Network => "waiting for a network",
            Self::Node => "starting the node",
            Self::Running => "the node has started",
        };
        format!("Stage {} of {}: {title}.", self.number(), Self::Running.number())
    }

    /// Returns the number of the stage that a status text names, or 0 if it names none.
    pub(super) fn number_in(text: &str) -> u8 {
        let number = |line: &str| line.strip_prefix("Stage ")?.split(' ').next()?.parse().ok();
        text.lines().find_map(number).unwrap_or(0)
    }

    /// Returns the advice for a card that was taken out at this stage, before any failure was noticed.
    pub(super) fn advice(self) -> Advice {
        match self {
            Self::Flashed => Advice {
                cause: "If the card has been in a Pi for a minute, either the Pi's firmware could not start Linux, or \
                        Linux could not read the card.",
                next: "Check that the image fits the board (armhf for a Pi 2 B v1.1, otherwise arm64), and use the \
                       board's own power supply. On a Pi 4, 400 or 5, update the bootloader: in Raspberry Pi Imager, \
                       write Misc utility images > Bootloader to a spare card, and start the Pi from it once. Then \
                       try another card.",
            },
            _ => Advice {
                cause: "The Pi was unplugged while it was starting, or it froze.",
                next: "Put the card back, and leave the Pi on for ten minutes. If this file still names the same \
                       stage, try another power supply, and then another card.",
            },
        }
    }
}

/// The reason why a Pi has no portal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The initramfs did not find the partition that the command line names.
    MissingSystem,
    /// The system's partition cannot be mounted, or systemd cannot run.
    DamagedSystem,
    /// `/var` cannot be mounted.
    DamagedData,
    /// systemd entered emergency mode for another reason.
    Emergency,
    /// The board has a network device for which Linux has no interface.
    MissingDriver,
    /// No Wi-Fi network could be joined.
    Wifi,
    /// There is no cable, and the Wi-Fi settings need hardware that does not work.
    NoWifi,
    /// There is neither a cable nor a Wi-Fi setting.
    NoCable,
    /// The node keeps failing.
    Crashing,
    /// The node neither fails nor responds.
    Silent,
    /// The node responds, but no controller does.
    NoController,
}

/// What to tell someone whose Pi has no portal.
pub(super) struct Advice {
    pub(super) cause: &'static str,
    pub(super) next: &'static str,
}

impl Failure {
    pub(super) fn advice(self) -> Advice {
        let (cause, next) = match self {
            Self::MissingSystem => (
                "The system's partition is missing. Flashing was interrupted, the partitions or cmdline.txt were \
                 changed, or the card cannot be read.",
                "Undo any change to cmdline.txt. Otherwise, copy bramble.toml and bramble-report.txt to your \
                 computer, and flash the card again, which erases its data.",
            ),
            Self::DamagedSystem => (
                "The system's partition is damaged. Flashing was interrupted, a computer formatted it, or the card is \
                 faulty.",
                "If this followed an update, restart the Pi to undo it. Otherwise, copy bramble.toml and \
                 bramble-report.txt to your computer, and flash the card again, which erases its data. If this \
                 happens again, use another card.",
            ),
            Self::DamagedData => (
                "The data partition is damaged and could not be repaired. The card may be worn out or counterfeit.",
                "Copy bramble.toml and bramble-report.txt to your computer, and flash a new card. If this was your \
                 only Pi, restore a backup afterwards. Keep the old card if it has data that is in no backup.",
            ),
            Self::Emergency => (
                "A part of the system failed to start.",
                "Restart the Pi, which also undoes a failed update, and then try another power supply. If neither \
                 helps, copy bramble.toml and bramble-report.txt to your computer, and flash a new card.",
            ),
            Self::MissingDriver => (
                "Linux found no working network hardware, so a driver or its firmware is missing, or the board is \
                 faulty.",
                "Plug in a USB Ethernet adapter, or try the card in another Pi. Please report this problem.",
            ),
            Self::Wifi => (
                "The Pi could not join the Wi-Fi.",
                "Follow the advice on Wi-Fi below, or plug in a network cable.",
            ),
            Self::NoWifi => (
                "No network cable is connected, and this Pi has no working Wi-Fi.",
                "Plug in a cable. If this board should have Wi-Fi, its driver or firmware is missing, so please \
                 report this problem.",
            ),
            Self::NoCable => (
                "No network cable is connected, and bramble.toml names no Wi-Fi network.",
                "Check both ends of the cable and that the switch is on, or add Wi-Fi to bramble.toml.",
            ),
            Self::Crashing => (
                "The node keeps crashing. Its data may be damaged, or this is a bug in Bramble.",
                "Restart the Pi, which also undoes a failed update. If that does not help, copy bramble.toml and \
                 bramble-report.txt to your computer, flash a new card, and please report this problem. If this \
                 was your only Pi, restore a backup afterwards.",
            ),
            Self::Silent => (
                "The node has not responded for five minutes. The card may be very slow, or the power supply too weak.",
                "Restart the Pi, and leave it on for fifteen minutes. Then try another power supply, and a card \
                 rated A1 or A2.",
            ),
            Self::NoController => (
                "The node is running, but it has not been admitted to a bramble, or it cannot reach a controller.",
                "Switch on the other Pis, and admit this one on the portal's Overview page. Open this Pi's own \
                 address in a browser to see what it is waiting for.",
            ),
        };
        Advice { cause, next }
    }
}

impl Advice {
    /// Returns the advice as two paragraphs.
    pub(super) fn text(&self) -> String {
        let [cause, next] = [("Likely cause", self.cause), ("Next step", self.next)]
            .map(|(label, text)| super::wrap(&format!("{label}: {text}")));
        format!("\n{cause}\n\n{next}\n")
    }
}
