//! Applies command-line options to an image's settings. Invalid options are rejected with a suggested fix.

use std::{fs, io::Read, path::Path};

use anyhow::{Context, Result, bail};
use api::{settings::file::DEFAULT_NAME, text};
use appliance::card::{EnterpriseFields, Wifi, ssh_keys};

use super::{NetworkChanges, Settings, secret::secret};

/// How the first user signs in to the portal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminSignIn {
    /// A first-visit code, which lets the first visitor choose the admin password.
    Code(String),
    /// The hash of a preset admin password.
    Password(String),
}

/// The requested changes. `None` and empty lists keep the current value.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// Name of the bramble.
    pub bramble: Option<String>,
    /// The join key, shared by all cards. Any node that has it may join.
    pub join_key: Option<String>,
    /// A join key from an environment variable. The variable may have been left set by accident.
    pub env_join_key: Option<String>,
    /// How the first user signs in.
    pub sign_in: Option<AdminSignIn>,
    /// Another name for the portal.
    pub portal: Option<String>,
    /// The status lights, as named in docs/operating/lights.
    pub lights: Vec<String>,
    /// The Wi-Fi network to join, replacing the current ones.
    pub wifi: Option<String>,
    /// The Wi-Fi password; empty for an open network.
    pub wifi_password: Option<String>,
    /// The name of the Wi-Fi network to create.
    pub access_point: Option<String>,
    /// The access point's password.
    pub access_point_password: Option<String>,
    /// Whether to remove all Wi-Fi networks and the access point.
    pub no_wifi: bool,
    /// A two-letter country code.
    pub country: Option<String>,
    /// The time zone, such as `Europe/London`.
    pub time_zone: Option<String>,
    /// The contents of a file of SSH public keys.
    pub ssh_keys: Option<Vec<u8>>,
    /// The contents of the public key file that verifies updates.
    pub update_key: Option<Vec<u8>>,
    /// The changes for managed networks.
    pub network: NetworkChanges,
}

impl Changes {
    /// Applies these changes to `existing`, and returns the text of `bramble.toml` with the new settings. Generates a
    /// join key if there is none, and a first-visit code if there is no way to sign in.
    ///
    /// # Errors
    /// If a value is invalid.
    pub fn apply_to(&self, existing: Settings, zones: &Path) -> Result<(String, Settings)> {
        let Settings { mut node, mut card } = existing;
        let or = |given: &Option<String>, existing: Option<String>| given.clone().or(existing);
        node.bramble = or(&self.bramble, node.bramble).or_else(|| Some(DEFAULT_NAME.to_owned()));
        node.portal = or(&self.portal, node.portal);
        node.join_key = Some(self.join_key(node.join_key)?);
        // Keep only one sign-in method, because a code has no effect once a password is set.
        match &self.sign_in {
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
        let access_point = network(
            "access-point",
            self.access_point.as_ref(),
            self.access_point_password.as_ref(),
            EnterpriseFields::default(),
            &known,
        )?;
        if access_point
            .as_ref()
            .is_some_and(|access_point| access_point.password.is_none())
        {
            bail!("an access point needs a password: add --access-point-password");
        }
        // A Pi either joins a network or creates one, never both.
        if joined.is_some() || access_point.is_some() || self.no_wifi {
            (card.wifi, card.access_point) = (joined.into_iter().collect(), access_point);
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

    /// Returns the requested join key, or else the existing one, or else a new one.
    fn join_key(&self, existing: Option<String>) -> Result<String> {
        match (&self.join_key, &self.env_join_key, existing) {
            (Some(requested), _, _) => Ok(requested.clone()),
            (None, Some(from_env), Some(existing)) if *from_env != existing => bail!(
                "BRAMBLE_JOIN_KEY differs from the image's join key, which existing cards may be using. To \
                 keep that key: unset BRAMBLE_JOIN_KEY. To replace it: --join-key \"$BRAMBLE_JOIN_KEY\""
            ),
            (None, Some(from_env), _) => Ok(from_env.clone()),
            (None, None, Some(existing)) => Ok(existing),
            (None, None, None) => secret(5),
        }
    }

    /// Returns one-line warnings about values in the resulting `settings` that may be unintended.
    pub(super) fn notes(&self, settings: &Settings) -> Vec<String> {
        let mut notes = Vec::new();
        if self.join_key.is_none() && self.env_join_key.is_some() {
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

    /// Rejects invalid values that the settings parser cannot detect.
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

/// Returns the requested Wi-Fi network. If no password is given, reuses the password of the `known` network with the
/// same name.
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
    let existing = known.iter().find(|wifi| wifi.ssid == name.as_bytes());
    let password = password
        .cloned()
        .or_else(|| existing.and_then(|wifi| wifi.password.clone()));
    let hidden = existing.is_some_and(|wifi| wifi.hidden);
    Wifi::with_enterprise(name.clone().into_bytes(), password, hidden, enterprise)
        .map(Some)
        .map_err(|error| anyhow::anyhow!("--{option}: {error}"))
}

fn keys(file: &[u8]) -> Result<Vec<String>> {
    let (valid, errors) = ssh_keys(&text::decode(file).0);
    if !errors.is_empty() {
        bail!("{}", errors.join("\n"));
    }
    if valid.is_empty() {
        bail!("the file given with --ssh-keys contains no key: it must contain the line from a .pub file");
    }
    Ok(valid)
}

/// Returns whether `path` is a time zone file, as opposed to one of the tables and lists in the zoneinfo folder.
fn is_zone(path: &Path) -> bool {
    let mut magic = [0; 4];
    let read = fs::File::open(path).and_then(|mut file| file.read_exact(&mut magic));
    read.is_ok() && &magic == b"TZif"
}

/// Hashes the password on the first line of `file`, or of standard input if `file` is `-`.
///
/// # Errors
/// If the password cannot be read or is not acceptable.
pub fn hash_password_file(file: &Path) -> Result<String> {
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
    use appliance::apply::CardInput;

    use super::*;

    fn apply(changes: &Changes, existing: Settings) -> Result<(String, Settings)> {
        changes.apply_to(existing, Path::new("/nonexistent"))
    }

    #[test]
    fn settings_with_special_characters_round_trip() {
        let changes = Changes {
            bramble: Some("Class-4B".to_owned()),
            wifi: Some("Tom & \"Jerry\"".to_owned()),
            wifi_password: Some("back\\slash\"es".to_owned()),
            country: Some("gb".to_owned()),
            ..Changes::default()
        };
        let (text, settings) = apply(&changes, Settings::default()).unwrap();
        let written = CardInput {
            files: [("bramble.toml".to_owned(), text.into_bytes())].into(),
            ..CardInput::default()
        };
        assert_eq!(Settings::read(&written).unwrap().0, settings);
        assert_eq!(settings.address(), "http://class-4b.local/");
        assert_eq!(settings.card.wifi[0].ssid, b"Tom & \"Jerry\"");
        assert_eq!(settings.card.wifi[0].password.as_deref(), Some("back\\slash\"es"));
        assert_eq!(settings.card.country.as_deref(), Some("GB"));
        assert!(settings.node.join_key.is_some() && settings.node.first_visit_code.is_some());
    }

    #[test]
    fn admin_password_is_stored_only_as_a_hash() {
        let changes = Changes {
            sign_in: Some(AdminSignIn::Password(password::hash("correct horse").unwrap())),
            ..Changes::default()
        };
        let (_, existing) = apply(&Changes::default(), Settings::default()).unwrap();
        let (text, settings) = apply(&changes, existing).unwrap();
        assert!(!text.contains("correct horse") && !text.contains("first_visit_code"));
        assert!(password::verify(
            "correct horse",
            &settings.node.admin_password_hash.unwrap()
        ));
    }

    #[test]
    fn wifi_and_access_point_replace_each_other() {
        let wifi = |name: &str, password: &str| Changes {
            wifi: Some(name.to_owned()),
            wifi_password: Some(password.to_owned()),
            ..Changes::default()
        };
        let hotspot = Changes {
            access_point: Some("Class".to_owned()),
            access_point_password: Some("otter paper".to_owned()),
            ..Changes::default()
        };
        let none = Changes {
            no_wifi: true,
            ..Changes::default()
        };
        let (_, client) = apply(&wifi("School", ""), Settings::default()).unwrap();
        assert_eq!(client.card.wifi[0].password, None);
        let (_, hotspot) = apply(&hotspot, client).unwrap();
        assert!(hotspot.card.wifi.is_empty() && hotspot.card.access_point.is_some());
        let (_, client) = apply(&wifi("School", "correct horse"), hotspot.clone()).unwrap();
        assert!(client.card.access_point.is_none() && client.card.wifi.len() == 1);
        let (_, cable) = apply(&none, hotspot).unwrap();
        assert_eq!(cable.network(), None);
    }
}
