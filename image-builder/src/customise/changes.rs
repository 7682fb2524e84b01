//! Applies the command line's options to the settings on an image. Invalid ones are refused, with the cure.

use std::{fs, io::Read, path::Path};

use anyhow::{Context, Result, bail};
use api::{settings::file::DEFAULT_NAME, text};
use appliance::card::{EnterpriseFields, Wifi, ssh_keys};

use super::{NetworkChanges, Settings, secret::secret};

/// How the first user signs in to the portal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminSignIn {
    /// With this code the first visitor chooses the admin password.
    Code(String),
    /// The admin password was set beforehand: its hash.
    Password(String),
}

/// The requested changes. `None` and empty keep the present value.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// Name of the bramble.
    pub bramble: Option<String>,
    /// Shared by all cards; any node that has it may join.
    pub join_key: Option<String>,
    /// A join key from the environment, which may have been left there by accident.
    pub left_join_key: Option<String>,
    /// How the first user signs in.
    pub way_in: Option<AdminSignIn>,
    /// Another name for the portal.
    pub portal: Option<String>,
    /// Lights, as docs/operating/lights names them.
    pub lights: Vec<String>,
    /// Network to join instead of the present ones.
    pub wifi: Option<String>,
    /// Its password; empty for an open network.
    pub wifi_password: Option<String>,
    /// Network to create.
    pub access_point: Option<String>,
    /// Its password.
    pub access_point_password: Option<String>,
    /// Whether no network is joined or created.
    pub no_wifi: bool,
    /// Two letters.
    pub country: Option<String>,
    /// As in `Europe/London`.
    pub time_zone: Option<String>,
    /// A file with public keys, as bytes.
    pub ssh_keys: Option<Vec<u8>>,
    /// The contents of the public key file that verifies updates.
    pub update_key: Option<Vec<u8>>,
    /// The changes for managed networks.
    pub network: NetworkChanges,
}

impl Changes {
    /// Applies these changes to the settings in `there`; returns the text of `bramble.toml` and its settings. A bramble
    /// without a join key or a way to sign in is given new ones.
    ///
    /// # Errors
    /// The mistake, in words.
    pub fn to(&self, there: Settings, zones: &Path) -> Result<(String, Settings)> {
        let Settings { mut node, mut card } = there;
        let or = |given: &Option<String>, there: Option<String>| given.clone().or(there);
        node.bramble = or(&self.bramble, node.bramble).or_else(|| Some(DEFAULT_NAME.to_owned()));
        node.portal = or(&self.portal, node.portal);
        node.join_key = Some(self.join_key(node.join_key)?);
        // Only one way to sign in: beside a password a code would have no effect.
        match &self.way_in {
            Some(AdminSignIn::Code(code)) => {
                (node.first_visit_code, node.admin_password_hash) = (Some(code.clone()), None);
            }
            Some(AdminSignIn::Password(hash)) => {
                (node.first_visit_code, node.admin_password_hash) = (None, Some(hash.clone()));
            }
            None if node.first_visit_code.is_none() && node.admin_password_hash.is_none() => {
                node.first_visit_code = Some(secret(2)?);
            }
            None => {}
        }
        if !self.lights.is_empty() {
            let lights = self.lights.iter().map(|text| text.parse());
            node.lights = lights
                .collect::<Result<_, _>>()
                .map_err(|error| anyhow::anyhow!("light: {error}"))?;
        }
        let known: Vec<Wifi> = card.access_point.iter().chain(&card.wifi).cloned().collect();
        let same = known.iter().find(|wifi| {
            self.wifi
                .as_ref()
                .is_some_and(|name| wifi.ssid == name.as_bytes())
        });
        let enterprise = self.network.enterprise(same)?;
        let joined = network(
            "wifi",
            self.wifi.as_ref(),
            self.wifi_password.as_ref(),
            enterprise,
            &known,
        )?;
        let made = network(
            "access-point",
            self.access_point.as_ref(),
            self.access_point_password.as_ref(),
            EnterpriseFields::default(),
            &known,
        )?;
        if made.as_ref().is_some_and(|made| made.password.is_none()) {
            bail!("an access point needs a password: add --access-point-password");
        }
        // A Pi joins a network or creates one.
        if joined.is_some() || made.is_some() || self.no_wifi {
            (card.wifi, card.access_point) = (joined.into_iter().collect(), made);
        }
        self.network.apply(&mut card.network)?;
        card.country = or(&self.country, card.country);
        card.time_zone = or(&self.time_zone, card.time_zone);
        if let Some(file) = &self.ssh_keys {
            card.ssh_keys = keys(file)?;
        }
        let (text, settings) = Settings { node, card }.toml()?;
        self.check(&settings, zones)?;
        Ok((text, settings))
    }

    /// The join key to use: the requested one, the present one, or a new one.
    fn join_key(&self, there: Option<String>) -> Result<String> {
        match (&self.join_key, &self.left_join_key, there) {
            (Some(asked), _, _) => Ok(asked.clone()),
            (None, Some(left), Some(there)) if *left != there => bail!(
                "BRAMBLE_JOIN_KEY differs from the image's join key, which existing cards may be using. To \
                 keep that key: unset BRAMBLE_JOIN_KEY. To replace it: --join-key \"$BRAMBLE_JOIN_KEY\""
            ),
            (None, Some(left), _) => Ok(left.clone()),
            (None, None, Some(there)) => Ok(there),
            (None, None, None) => secret(5),
        }
    }

    /// Warnings about requested values that may be unintended, now that they are in the `settings`: a line each.
    pub(super) fn notes(&self, settings: &Settings) -> Vec<String> {
        let mut notes = Vec::new();
        if self.join_key.is_none() && self.left_join_key.is_some() {
            notes.push("join key: from BRAMBLE_JOIN_KEY".to_owned());
        }
        let join_key = settings.node.join_key.as_deref();
        notes.extend(
            join_key
                .and_then(api::settings::file::weak_join_key)
                .map(str::to_owned),
        );
        if let Some(name) = &self.wifi
            && self.wifi_password.is_none()
            && settings.card.wifi.iter().all(|wifi| wifi.password.is_none())
        {
            notes.push(format!(
                "{name} will be joined as an open network because no password was given \
                 (BRAMBLE_WIFI_PASSWORD is not set)"
            ));
        }
        if let Some(address) = settings.card.network.address {
            notes.push(format!(
                "This image has the fixed address {address}, so use it on one card only."
            ));
        }
        if let Some(proxy) = &settings.card.network.proxy {
            notes.push(format!("proxy: {proxy}"));
        }
        notes
    }

    /// Checks the values that a card's reader cannot recognize as invalid.
    fn check(&self, settings: &Settings, zones: &Path) -> Result<()> {
        let names = [
            ("bramble", &settings.node.bramble),
            ("portal", &settings.node.portal),
        ];
        if let Some((key, _)) = names
            .iter()
            .find(|(_, name)| name.as_deref() == Some("localhost"))
        {
            bail!(
                "{key} = \"localhost\" is reserved, because every computer uses that name for itself: \
                 choose another"
            );
        }
        if self.time_zone.is_some()
            && let Some(zone) = &settings.card.time_zone
            && zones.is_dir()
            && !is_zone(&zones.join(zone))
        {
            bail!(
                "time_zone = \"{zone}\" is unknown on this computer: run `timedatectl list-timezones` to \
                 list all time zones"
            );
        }
        Ok(())
    }
}

/// The requested network. Without a password it keeps the known one of its name.
fn network(
    option: &str,
    name: Option<&String>,
    password: Option<&String>,
    enterprise: EnterpriseFields,
    known: &[Wifi],
) -> Result<Option<Wifi>> {
    let Some(name) = name else {
        if password.is_some() {
            bail!("--{option}-password needs --{option} with the name of the network");
        }
        return Ok(None);
    };
    let there = known.iter().find(|wifi| wifi.ssid == name.as_bytes());
    let password = password
        .cloned()
        .or_else(|| there.and_then(|wifi| wifi.password.clone()));
    let hidden = there.is_some_and(|wifi| wifi.hidden);
    Wifi::with_enterprise(name.clone().into_bytes(), password, hidden, enterprise)
        .map(Some)
        .map_err(|words| anyhow::anyhow!("--{option}: {words}"))
}

fn keys(file: &[u8]) -> Result<Vec<String>> {
    let (good, wrong) = ssh_keys(&text::decode(file).0);
    if !wrong.is_empty() {
        bail!("{}", wrong.join("\n"));
    }
    if good.is_empty() {
        bail!("the file given with --ssh-keys contains no key: it must contain the line from a .pub file");
    }
    Ok(good)
}

/// Whether a file describes a zone: tables and lists lie beside them.
fn is_zone(path: &Path) -> bool {
    let mut magic = [0; 4];
    let read = fs::File::open(path).and_then(|mut file| file.read_exact(&mut magic));
    read.is_ok() && &magic == b"TZif"
}

/// The hash of the password in the first line of `file`, or of standard input where that is `-`.
///
/// # Errors
/// When it cannot be read, or is no good password.
pub fn hash_of_password(file: &Path) -> Result<String> {
    let bytes = if file == Path::new("-") {
        let mut bytes = Vec::new();
        std::io::stdin()
            .read_to_end(&mut bytes)
            .context("cannot read the password from standard input")?;
        bytes
    } else {
        fs::read(file).with_context(|| format!("cannot read {}", file.display()))?
    };
    let text = text::decode(&bytes).0;
    let password = text.lines().next().unwrap_or_default();
    password::check(password)?;
    Ok(password::hash(password)?)
}

#[cfg(test)]
mod tests {
    use appliance::apply::Found;

    use super::*;

    fn to(changes: &Changes, there: Settings) -> Result<(String, Settings)> {
        changes.to(there, Path::new("/nonexistent"))
    }

    #[test]
    fn what_is_written_is_read_as_it_was_meant() {
        let changes = Changes {
            bramble: Some("Class-4B".to_owned()),
            wifi: Some("Tom & \"Jerry\"".to_owned()),
            wifi_password: Some("back\\slash\"es".to_owned()),
            country: Some("gb".to_owned()),
            ..Changes::default()
        };
        let (text, settings) = to(&changes, Settings::default()).unwrap();
        let written = Found {
            files: [("bramble.toml".to_owned(), text.into_bytes())].into(),
            ..Found::default()
        };
        assert_eq!(Settings::read(&written).unwrap().0, settings);
        assert_eq!(settings.address(), "http://class-4b.local/");
        assert_eq!(settings.card.wifi[0].ssid, b"Tom & \"Jerry\"");
        assert_eq!(settings.card.wifi[0].password.as_deref(), Some("back\\slash\"es"));
        assert_eq!(settings.card.country.as_deref(), Some("GB"));
        assert!(settings.node.join_key.is_some() && settings.node.first_visit_code.is_some());
    }

    #[test]
    fn of_a_password_only_its_hash_is_written() {
        let changes = Changes {
            way_in: Some(AdminSignIn::Password(password::hash("correct horse").unwrap())),
            ..Changes::default()
        };
        let (_, there) = to(&Changes::default(), Settings::default()).unwrap();
        let (text, settings) = to(&changes, there).unwrap();
        assert!(!text.contains("correct horse") && !text.contains("first_visit_code"));
        assert!(password::is(
            "correct horse",
            &settings.node.admin_password_hash.unwrap()
        ));
    }

    #[test]
    fn a_pi_joins_a_network_or_makes_one() {
        let wifi = |name: &str, password: &str| Changes {
            wifi: Some(name.to_owned()),
            wifi_password: Some(password.to_owned()),
            ..Changes::default()
        };
        let makes = Changes {
            access_point: Some("Class".to_owned()),
            access_point_password: Some("otter paper".to_owned()),
            ..Changes::default()
        };
        let none = Changes {
            no_wifi: true,
            ..Changes::default()
        };
        let (_, joins) = to(&wifi("School", ""), Settings::default()).unwrap();
        assert_eq!(joins.card.wifi[0].password, None);
        let (_, makes) = to(&makes, joins).unwrap();
        assert!(makes.card.wifi.is_empty() && makes.card.access_point.is_some());
        let (_, joins) = to(&wifi("School", "correct horse"), makes.clone()).unwrap();
        assert!(joins.card.access_point.is_none() && joins.card.wifi.len() == 1);
        let (_, cable) = to(&none, makes).unwrap();
        assert_eq!(cable.network(), None);
    }
}
