//! Builds the status text for a Pi's screen and card. Does no I/O.
//!
//! - [`card`]: the files on the card, and when they are written.
//! - [`fixed`]: reports whether a fixed address is in use.
//! - [`join`]: explains why a Wi-Fi network was not joined.
//! - [`progress`]: decides which [`Stage`] a boot has reached, and whether it has failed.
//! - [`report`]: selects the lines of the journal that may be published.

pub mod card;
pub mod fixed;
pub mod join;
pub mod progress;
pub mod report;
mod stage;

use std::{fmt::Write as _, net::IpAddr};

use api::nodes::{bootloader::Bootloader, sensors::ACCESS_POINT_LIMIT};
use qrcode::{QrCode, render::unicode};

pub use stage::{Failure, Stage};

/// Candidate address ranges for containers. At least one is free on any network.
const BLOCKS: [[u8; 2]; 3] = [[10, 77], [172, 29], [192, 168]];

/// Clears the screen and moves the cursor to the top left.
const CLEAR: &str = "\u{1b}[H\u{1b}[2J";

/// The portal's state, as seen from this Pi.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Portal {
    /// The portal has not responded since this Pi started.
    #[default]
    Starting,
    /// The portal is responding.
    Ready,
    /// The portal has stopped responding.
    Unresponsive,
}

/// The card's Wi-Fi settings, and whether Wi-Fi works.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wifi {
    /// Names of the networks to join.
    pub networks: Vec<String>,
    /// Name of the network that this Pi creates.
    pub access_point: Option<String>,
    /// Whether this Pi has working Wi-Fi.
    pub works: bool,
    /// The reasons why no network was joined, from [`join::explain`].
    pub problems: Vec<String>,
    /// The number of devices connected to this Pi's access point. The count appears only on the screen, because
    /// including it in the status file would cause a write to the card at every change.
    pub clients: Option<usize>,
}

/// An address at which this Pi can be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address {
    /// The IP address.
    pub ip: IpAddr,
    /// The length of the network prefix, in bits.
    pub prefix: u8,
    /// Whether the address belongs to the Wi-Fi interface.
    pub is_wifi: bool,
}

/// This Pi's current status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The board's name.
    pub board: String,
    /// The bootloader, on boards that store their own.
    pub bootloader: Option<Bootloader>,
    /// How far the boot has got.
    pub stage: Stage,
    /// The reason why there is no portal, once waiting is unlikely to help.
    pub failure: Option<Failure>,
    /// Host name.
    pub hostname: String,
    /// The portal's host name, without the `.local` suffix.
    pub portal: String,
    /// The node's notes about the portal's name, such as a conflict.
    pub name_notes: Vec<String>,
    /// This Pi's addresses, in order of preference.
    pub addresses: Vec<Address>,
    /// Whether this Pi has an Ethernet interface, with or without a cable.
    pub has_ethernet: bool,
    /// The Wi-Fi settings and state.
    pub wifi: Wifi,
    /// The problem with this Pi's fixed address, if any.
    pub fixed: Option<fixed::Problem>,
    /// The first two octets of the container address range.
    pub containers: [u8; 2],
    /// The portal's state.
    pub portal_state: Portal,
    /// A message from the node, shown only on the screen.
    pub screen_message: String,
    /// Errors in the card's settings and how to fix them, one sentence each.
    pub card_problems: Vec<String>,
}

impl Status {
    /// Sets the portal's name from `file`, a text that the node writes. Its first line is the bramble's current name,
    /// and each further line is a note about that name.
    pub fn with_name(mut self, file: &str) -> Self {
        let mut lines = file.lines();
        if let Some(name) = lines.next().filter(|name| api::names::is_host_name(name)) {
            name.clone_into(&mut self.portal);
            self.name_notes = lines.map(str::to_owned).collect();
        }
        self
    }

    /// Returns whether the boot has an outcome, rather than being on its way to one.
    pub fn is_final(&self) -> bool {
        self.failure.is_some() || self.portal_state != Portal::Starting
    }

    /// Returns the text of the status file.
    pub fn card_text(&self) -> String {
        card::with_notes(&self.text(), self.stage, self.failure, self.is_final())
    }

    fn summary(&self) -> &'static str {
        match (self.failure, self.addresses.first(), self.portal_state) {
            (Some(Failure::MissingDriver), ..) => "No network.",
            (Some(Failure::Crashing | Failure::Silent), ..) | (Some(_), Some(_), Portal::Starting) => {
                "The portal is not available."
            }
            (_, None, _) if self.wifi.networks.is_empty() => {
                "No network: plug in a cable, or add Wi-Fi to bramble.toml on the card."
            }
            (_, None, _) => "No network: plug in a cable, or check the Wi-Fi.",
            (_, _, Portal::Starting) => "The node is starting. This takes a few minutes on a new card.",
            (_, _, Portal::Ready) => "The portal is ready. Open one of these addresses in a browser:",
            (_, _, Portal::Unresponsive) => {
                "The portal is not responding. It will be back when most Pis are on and online."
            }
        }
    }

    /// Returns the status text, in lines of at most 80 characters unless an address is too long.
    fn text(&self) -> String {
        let (stage, summary) = (self.stage.line(), self.summary());
        let mut text = format!(
            "Bramble on {} ({})\n{stage}\n\n{summary}\n",
            self.board, self.hostname
        );
        if !self.addresses.is_empty() {
            _ = writeln!(text, "  http://{}.local/", self.portal);
        }
        for address in &self.addresses {
            _ = writeln!(text, "  {}", url(address.ip));
        }
        text.extend(self.failure.map(|failure| failure.advice().text()));
        // Show Wi-Fi problems even while an Ethernet cable is connected, because the cable may be temporary.
        let problems = self.name_notes.iter().cloned().chain(self.wifi_notes());
        let problems = problems.chain(self.fixed.as_ref().map(ToString::to_string));
        let bootloader = self.bootloader.as_ref().and_then(Bootloader::warning);
        for note in problems.chain(bootloader.map(|(problem, fix)| format!("{problem} {fix}"))) {
            _ = writeln!(text, "\n{}", wrap(&note));
        }
        if let Some(address) = self
            .addresses
            .iter()
            .find(|address| address.overlaps(self.containers))
        {
            let [first, second] = self.containers;
            let is_free = |block: &[u8; 2]| !self.addresses.iter().any(|address| address.overlaps(*block));
            let [free_first, free_second] = BLOCKS.into_iter().find(is_free).unwrap_or(BLOCKS[0]);
            _ = writeln!(
                text,
                "\nThe network {}/{} overlaps the container range {first}.{second}.0.0/16,\n\
                 so functions cannot reach all of it. Set another range below [card]:\n  \
                 container_addresses = \"{free_first}.{free_second}.0.0/16\"",
                address.ip, address.prefix
            );
        }
        if !self.card_problems.is_empty() {
            text += "\nPlease fix these problems on the card:\n";
            for complaint in &self.card_problems {
                _ = writeln!(text, "  - {complaint}");
            }
        }
        sanitise(&text)
    }

    fn wifi_notes(&self) -> Vec<String> {
        let note = match (&self.wifi.access_point, self.wifi.works) {
            (Some(name), true) => format!(
                "This Pi's Wi-Fi network {name} supports about {ACCESS_POINT_LIMIT} devices, including other Pis. \
                 For a whole class, use a Wi-Fi router."
            ),
            (Some(name), false) => format!(
                "This Pi should create the Wi-Fi network {name}, but has no working Wi-Fi. Put the card in another Pi."
            ),
            (None, false) if !self.wifi.networks.is_empty() => {
                "This Pi has no working Wi-Fi, so it needs a cable.".to_owned()
            }
            (None, _) => return self.wifi.problems.clone(),
        };
        vec![note]
    }

    /// Returns the status text with a QR code, for display above the disabled login prompt.
    pub fn screen(&self) -> String {
        let mut text = self.text();
        if let Some(clients) = self.wifi.clients {
            let warning = if clients + 1 >= ACCESS_POINT_LIMIT {
                " (more may be unable to join)"
            } else {
                ""
            };
            _ = writeln!(text, "Connected devices: {clients}{warning}");
        }
        if !self.screen_message.is_empty() {
            _ = writeln!(text, "\n{}", sanitise(&self.screen_message));
        }
        // Clear the previous screen, and escape backslashes because agetty interprets them.
        text = format!("{CLEAR}{}", text.replace('\\', "\\\\"));
        // The code would push a failure's advice off a small screen.
        if let (Some(address), None) = (self.addresses.first(), self.failure)
            && let Ok(code) = QrCode::new(url(address.ip))
        {
            // Invert the colours, because the screen has a dark background.
            let (light, dark) = (unicode::Dense1x2::Dark, unicode::Dense1x2::Light);
            let mut image = code.render::<unicode::Dense1x2>();
            let image = image.light_color(light).dark_color(dark).quiet_zone(true).build();
            _ = write!(text, "\n{image}\n");
        }
        text + "\n"
    }
}

impl Address {
    /// Returns whether this address's network overlaps the given /16.
    fn overlaps(&self, [first, second]: [u8; 2]) -> bool {
        let IpAddr::V4(ip) = self.ip else { return false };
        let common_prefix = u32::from(self.prefix.min(16));
        let mask = u32::MAX.checked_shl(32 - common_prefix).unwrap_or(0);
        (u32::from(ip) ^ u32::from_be_bytes([first, second, 0, 0])) & mask == 0
    }
}

/// Breaks `text` into lines that fit on a screen.
fn wrap(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < 80 => _ = write!(line, " {word}"),
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}

/// Replaces control characters, because parts of `text` come from users and are shown on a terminal.
fn sanitise(text: &str) -> String {
    text.replace(|c: char| c.is_control() && c != '\n', "?")
}

fn url(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => format!("http://{address}/"),
        IpAddr::V6(address) => format!("http://[{address}]/"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cable(ip: [u8; 4], prefix: u8) -> Address {
        Address {
            ip: ip.into(),
            prefix,
            is_wifi: false,
        }
    }

    fn status() -> Status {
        Status {
            board: "Raspberry Pi 3 Model B".to_owned(),
            bootloader: None,
            stage: Stage::Running,
            failure: None,
            hostname: "pi-7f2a".to_owned(),
            portal: "class-4b".to_owned(),
            name_notes: Vec::new(),
            addresses: vec![cable([192, 168, 1, 20], 24)],
            has_ethernet: true,
            wifi: Wifi::default(),
            fixed: None,
            containers: [10, 203],
            portal_state: Portal::Ready,
            screen_message: "First visit: choose the admin password with the code k7q2-m9fd.".to_owned(),
            card_problems: vec!["bramble.toml, line 2: country = \"England\" must be two letters".to_owned()],
        }
    }

    #[test]
    fn status_text_shows_portal_addresses_and_card_problems() {
        assert_eq!(
            status().text(),
            "Bramble on Raspberry Pi 3 Model B (pi-7f2a)\nStage 6 of 6: the node has started.\n\nThe portal is ready. Open one of these addresses in a browser:\n  http://class-4b.local/\n  http://192.168.1.20/\n\nPlease fix these problems on the card:\n  - bramble.toml, line 2: country = \"England\" must be two letters\n"
        );
    }

    #[test]
    fn portal_name_from_the_node_overrides_the_configured_name() {
        let text = status()
            .with_name("class-4b-2\nThe name class-4b.local was in use.\n")
            .text();
        assert!(text.contains("  http://class-4b-2.local/\n"), "{text}");
        assert!(text.contains("\nThe name class-4b.local was in use.\n"), "{text}");
        assert_eq!(status().with_name(""), status());
    }

    #[test]
    fn old_bootloader_is_reported() {
        let mut status = status();
        status.bootloader = Bootloader::parse(b"brcm,bcm2712\0", &1_700_000_000_u32.to_be_bytes());
        assert!(status.text().contains("bootloader is older than 2025-02-11"));
    }

    #[test]
    fn offline_status_explains_how_to_connect() {
        let offline = Status {
            addresses: Vec::new(),
            ..status()
        };
        assert!(offline.text().contains("plug in a cable"));
        assert!(!offline.screen().contains('█'));
    }

    #[test]
    fn missing_wifi_hardware_is_reported() {
        let mut offline = Status {
            addresses: Vec::new(),
            ..status()
        };
        offline.wifi.networks = vec!["School".to_owned()];
        assert!(
            offline
                .text()
                .contains("This Pi has no working Wi-Fi, so it needs a cable.")
        );
        let mut teacher = status();
        teacher.wifi.access_point = Some("Class 4b".to_owned());
        assert!(
            teacher
                .text()
                .contains("should create the Wi-Fi network Class 4b")
        );
        teacher.wifi.works = true;
        assert!(!teacher.text().contains("should create"));
    }

    #[test]
    fn wifi_failure_is_reported_even_with_a_cable_connected() {
        let mut both = status();
        both.wifi.networks = vec!["School".to_owned()];
        both.wifi.works = true;
        both.wifi.problems = vec!["Wi-Fi School: wrong password. ".repeat(9)];
        for portal_state in [Portal::Starting, Portal::Ready, Portal::Unresponsive] {
            both.portal_state = portal_state;
            assert!(both.text().contains("Wi-Fi School: wrong password."));
            assert!(both.text().lines().all(|line| line.len() <= 80));
        }
        both.wifi.problems.clear();
        assert!(!both.text().contains("School"));
    }

    #[test]
    fn access_point_client_count_appears_only_on_the_screen() {
        let with = |clients| {
            let mut status = status();
            (status.wifi.access_point, status.wifi.works) = (Some("Class 4b".to_owned()), true);
            status.wifi.clients = Some(clients);
            status
        };
        assert!(with(0).text().contains("supports about 8 devices"));
        assert_eq!(with(0).text(), with(7).text());
        assert!(with(6).screen().contains("Connected devices: 6\n"));
        assert!(
            with(7)
                .screen()
                .contains("Connected devices: 7 (more may be unable to join)")
        );
    }

    #[test]
    fn container_range_overlap_warning_suggests_a_free_range() {
        let text_for = |ip, prefix| {
            let addresses = vec![cable(ip, prefix)];
            Status {
                addresses,
                ..status()
            }
            .text()
        };
        for (ip, prefix, free) in [
            ([10, 203, 1, 20], 24, "10.77.0.0/16"),
            ([10, 202, 1, 20], 15, "10.77.0.0/16"),
            // A school's network can be as large as a /8.
            ([10, 1, 2, 3], 8, "172.29.0.0/16"),
        ] {
            let text = text_for(ip, prefix);
            assert!(text.contains("overlaps the container range 10.203.0.0/16"));
            assert!(
                text.contains(&format!("container_addresses = \"{free}\"")),
                "{text}"
            );
        }
        for (ip, prefix) in [
            ([192, 168, 1, 20], 24),
            ([10, 202, 1, 20], 16),
            ([10, 1, 2, 3], 9),
        ] {
            assert!(!text_for(ip, prefix).contains("container"), "{ip:?}/{prefix}");
        }
    }

    #[test]
    fn control_characters_in_user_text_are_replaced() {
        let mut status = status();
        status.card_problems = vec!["time_zone = \"\u{1b}[2J\u{9b}2J\"".to_owned()];
        status.screen_message = "a\u{1b}c".to_owned();
        assert!(status.text().contains("time_zone = \"?[2J?2J\""));
        let screen = status.screen();
        let shown = screen.strip_prefix(CLEAR).unwrap();
        assert!(shown.chars().all(|c| c == '\n' || !c.is_control()));
    }

    #[test]
    fn unresponsive_portal_is_not_reported_as_starting() {
        let text = |portal_state| {
            Status {
                portal_state,
                ..status()
            }
            .text()
        };
        assert!(text(Portal::Starting).contains("The node is starting."));
        assert!(text(Portal::Unresponsive).contains("is not responding."));
    }

    #[test]
    fn qr_code_and_first_visit_code_fit_on_the_screen() {
        let screen = status().screen();
        assert!(screen.contains('█'));
        assert!(screen.contains("the code k7q2-m9fd."));
        assert!(!status().card_text().contains("k7q2"), "not on the card");
        assert!(screen.lines().count() <= 30, "{}", screen.lines().count());
    }
}
