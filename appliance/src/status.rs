//! Writes a Pi's status text for its screen and its card. Pure.

use std::{fmt::Write as _, net::IpAddr};

use qrcode::{QrCode, render::unicode};

/// Address ranges for containers, of which one is free in any network.
const BLOCKS: [[u8; 2]; 3] = [[10, 77], [172, 29], [192, 168]];

/// Clears a screen and moves the cursor to its beginning.
const CLEAR: &str = "\u{1b}[H\u{1b}[2J";

/// The portal's state, as seen from this Pi.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Portal {
    /// It has not answered since this Pi was started.
    #[default]
    Starting,
    /// It answers.
    Answers,
    /// It answered before, but does not now.
    Silent,
}

/// The card's Wi-Fi settings, and whether Wi-Fi works.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wifi {
    /// Names of the networks to join.
    pub joins: Vec<String>,
    /// Name of the network that this Pi creates.
    pub makes: Option<String>,
    /// Whether this Pi has Wi-Fi that works.
    pub works: bool,
}

/// An address by which others reach this Pi.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address {
    /// The address itself.
    pub ip: IpAddr,
    /// Length of its network prefix, in bits.
    pub prefix: u8,
    /// Whether it belongs to the Wi-Fi.
    pub is_wifi: bool,
}

/// The known facts about this Pi.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The board's name.
    pub board: String,
    /// Host name.
    pub hostname: String,
    /// The portal's name, before `.local`.
    pub portal: String,
    /// Addresses by which others reach it, the best first.
    pub addresses: Vec<Address>,
    /// Wi-Fi.
    pub wifi: Wifi,
    /// The first two numbers of the addresses of containers.
    pub containers: [u8; 2],
    /// The portal's state.
    pub answers: Portal,
    /// The node's message for people in front of this Pi; for the screen alone.
    pub sign: String,
    /// The mistakes on the card and how to cure them, a sentence each.
    pub complaints: Vec<String>,
}

impl Status {
    /// For people, in lines of at most 80 characters where addresses allow it.
    pub fn text(&self) -> String {
        let mut text = format!("Bramble on {} ({})\n\n", self.board, self.hostname);
        text += &match (self.addresses.first(), self.answers) {
            (None, _) if self.wifi.joins.is_empty() => {
                "No network: plug in a cable, or add Wi-Fi to bramble.toml on the card.\n".to_owned()
            }
            (None, _) => "No network: plug in a cable, or check the Wi-Fi.\n".to_owned(),
            (Some(_), Portal::Starting) => {
                "The node is starting. This takes a few minutes on a new card.\n".to_owned()
            }
            (Some(_), Portal::Answers) => {
                "The portal is ready. Open one of these addresses in a browser:\n".to_owned()
            }
            (Some(_), Portal::Silent) => {
                "The portal is not responding. It will be back when most Pis are on and online.\n".to_owned()
            }
        };
        if !self.addresses.is_empty() {
            _ = writeln!(text, "  http://{}.local/", self.portal);
        }
        for address in &self.addresses {
            _ = writeln!(text, "  {}", url(address.ip));
        }
        // Also with a cable, which may be connected only this once.
        if !self.wifi.joins.is_empty() && !self.addresses.iter().any(|address| address.is_wifi) {
            text += &self.why_no_wifi();
        }
        if let (Some(name), false) = (&self.wifi.makes, self.wifi.works) {
            _ = writeln!(
                text,
                "\nThis Pi should create the Wi-Fi network {name}, but has no working Wi-Fi.\n\
                 Put the card in another Pi."
            );
        }
        if let Some(address) = self
            .addresses
            .iter()
            .find(|address| address.shares(self.containers))
        {
            let [first, second] = self.containers;
            let is_free = |block: &[u8; 2]| !self.addresses.iter().any(|address| address.shares(*block));
            let [one, other] = BLOCKS.into_iter().find(is_free).unwrap_or(BLOCKS[0]);
            _ = writeln!(
                text,
                "\nThe network {}/{} overlaps the container range {first}.{second}.0.0/16,\n\
                 so functions cannot reach all of it. Set another range below [card]:\n  \
                 container_addresses = \"{one}.{other}.0.0/16\"",
                address.ip, address.prefix
            );
        }
        if !self.complaints.is_empty() {
            text += "\nPlease fix these problems on the card:\n";
            for complaint in &self.complaints {
                _ = writeln!(text, "  - {complaint}");
            }
        }
        plain(&text)
    }

    fn why_no_wifi(&self) -> String {
        match self.wifi.works {
            true => format!(
                "\nThe Wi-Fi network {} is out of range or rejected this Pi.\n\
                 Check its name and password in bramble.toml on the card. The Pi 3 B and\n\
                 Zero 2 W support 2.4 GHz only.\n",
                self.wifi.joins.join(" or ")
            ),
            false => "\nThis Pi has no working Wi-Fi, so it needs a cable.\n".to_owned(),
        }
    }

    /// For the screen, above the (closed) login: the same, with a QR code.
    pub fn screen(&self) -> String {
        let mut text = self.text();
        if !self.sign.is_empty() {
            _ = writeln!(text, "\n{}", plain(&self.sign));
        }
        // agetty interprets backslashes. The earlier text is cleared.
        text = format!("{CLEAR}{}", text.replace('\\', "\\\\"));
        if let Some(address) = self.addresses.first()
            && let Ok(code) = QrCode::new(url(address.ip))
        {
            // Screens are dark where paper is light.
            let (light, dark) = (unicode::Dense1x2::Dark, unicode::Dense1x2::Light);
            let mut drawn = code.render::<unicode::Dense1x2>();
            let drawn = drawn.light_color(light).dark_color(dark).quiet_zone(true).build();
            _ = write!(text, "\n{drawn}\n");
        }
        text + "\n"
    }
}

impl Address {
    /// Whether its network and `block`, a /16, overlap.
    fn shares(&self, [first, second]: [u8; 2]) -> bool {
        let IpAddr::V4(ip) = self.ip else { return false };
        let of_both = u32::from(self.prefix.min(16));
        let mask = u32::MAX.checked_shl(32 - of_both).unwrap_or(0);
        (u32::from(ip) ^ u32::from_be_bytes([first, second, 0, 0])) & mask == 0
    }
}

/// `text` without control characters for a screen: parts of it come from users.
fn plain(text: &str) -> String {
    text.replace(|letter: char| letter.is_control() && letter != '\n', "?")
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
            hostname: "pi-7f2a".to_owned(),
            portal: "class-4b".to_owned(),
            addresses: vec![cable([192, 168, 1, 20], 24)],
            wifi: Wifi::default(),
            containers: [10, 203],
            answers: Portal::Answers,
            sign: "First visit: choose the admin password with the code k7q2-m9fd.".to_owned(),
            complaints: vec!["bramble.toml, line 2: country = \"England\" must be two letters".to_owned()],
        }
    }

    #[test]
    fn it_says_where_the_portal_is_and_what_to_mend() {
        assert_eq!(
            status().text(),
            "Bramble on Raspberry Pi 3 Model B (pi-7f2a)\n\nThe portal is ready. Open one of these addresses in a browser:\n  http://class-4b.local/\n  http://192.168.1.20/\n\nPlease fix these problems on the card:\n  - bramble.toml, line 2: country = \"England\" must be two letters\n"
        );
    }

    #[test]
    fn without_a_network_it_says_how_to_get_one() {
        let alone = Status {
            addresses: Vec::new(),
            ..status()
        };
        assert!(alone.text().contains("plug in a cable"));
        assert!(!alone.screen().contains('█'));
    }

    #[test]
    fn wifi_that_does_not_work_is_told_with_its_name() {
        let mut alone = Status {
            addresses: Vec::new(),
            ..status()
        };
        alone.wifi.joins = vec!["School".to_owned()];
        assert!(
            alone
                .text()
                .contains("This Pi has no working Wi-Fi, so it needs a cable.")
        );
        alone.wifi.works = true;
        assert!(
            alone
                .text()
                .contains("The Wi-Fi network School is out of range or rejected this Pi")
        );
        let mut teacher = status();
        teacher.wifi.makes = Some("Class 4b".to_owned());
        assert!(
            teacher
                .text()
                .contains("should create the Wi-Fi network Class 4b")
        );
        teacher.wifi.works = true;
        assert!(!teacher.text().contains("should create"));
    }

    #[test]
    fn wifi_that_is_not_joined_is_told_while_a_cable_is_in() {
        let mut both = status();
        both.wifi.joins = vec!["School".to_owned()];
        both.wifi.works = true;
        for answers in [Portal::Starting, Portal::Answers, Portal::Silent] {
            both.answers = answers;
            assert!(both.text().contains("The Wi-Fi network School is out of range"));
        }
        both.addresses.push(Address {
            is_wifi: true,
            ..cable([192, 168, 1, 21], 24)
        });
        assert!(!both.text().contains("School"));
    }

    #[test]
    fn a_network_that_shares_addresses_with_containers_is_told_and_a_free_block_named() {
        let told = |ip, prefix| {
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
            // Schools have large networks.
            ([10, 1, 2, 3], 8, "172.29.0.0/16"),
        ] {
            let text = told(ip, prefix);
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
            assert!(!told(ip, prefix).contains("container"), "{ip:?}/{prefix}");
        }
    }

    #[test]
    fn what_somebody_wrote_gives_a_screen_no_orders() {
        let mut status = status();
        status.complaints = vec!["time_zone = \"\u{1b}[2J\u{9b}2J\"".to_owned()];
        status.sign = "a\u{1b}c".to_owned();
        assert!(status.text().contains("time_zone = \"?[2J?2J\""));
        let screen = status.screen();
        let shown = screen.strip_prefix(CLEAR).unwrap();
        assert!(shown.chars().all(|letter| letter == '\n' || !letter.is_control()));
    }

    #[test]
    fn a_portal_that_was_there_is_not_called_starting() {
        let text = |answers| Status { answers, ..status() }.text();
        assert!(text(Portal::Starting).contains("The node is starting."));
        assert!(text(Portal::Silent).contains("is not responding."));
    }

    #[test]
    fn the_screen_shows_a_code_that_fits_on_it() {
        let screen = status().screen();
        assert!(screen.contains('█'));
        assert!(screen.contains("the code k7q2-m9fd."));
        assert!(!status().text().contains("k7q2"), "not on the card");
        assert!(screen.lines().count() <= 30, "{}", screen.lines().count());
    }
}
