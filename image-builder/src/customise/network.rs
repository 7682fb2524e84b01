//! The options of `customise` for managed networks, and their lines in `bramble.toml`.

use std::{fs, path::Path};

use anyhow::{Context, Result, anyhow, bail};
use appliance::card::{Certificate, EnterpriseFields, Network, Wifi};

use super::settings::{line, list, quoted};

/// The value that removes a setting.
const NONE: &str = "none";

/// The requested changes. `None` and empty keep the current value.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "School networks (use the value `none` to remove a setting)")]
pub struct NetworkChanges {
    /// NTP server; can be repeated
    #[arg(long, value_name = "HOST")]
    pub time_server: Vec<String>,
    /// Fixed address, such as pi-7f2a=192.168.1.21/24; can be repeated
    ///
    /// PI is a name, serial number or MAC address. Without it, use the image for one card only.
    #[arg(long, value_name = "[PI=]ADDRESS")]
    pub address: Vec<String>,
    /// Router for the fixed addresses
    #[arg(long, value_name = "ADDRESS")]
    pub gateway: Option<String>,
    /// DNS server; can be repeated
    #[arg(long, value_name = "ADDRESS")]
    pub dns_server: Vec<String>,
    /// HTTP proxy, such as http://proxy.example.org:3128; if it has a password, prefer the variable, which other users
    /// cannot see
    #[allow(rustdoc::bare_urls, reason = "this comment is also the help text")]
    #[arg(long, value_name = "URL", env = "BRAMBLE_PROXY", hide_env_values = true)]
    pub proxy: Option<String>,
    /// Domain, address or network that bypasses the proxy; can be repeated
    #[arg(long, value_name = "HOST")]
    pub proxy_exception: Vec<String>,
    /// Certificate of the authority that a proxy or filter uses to inspect HTTPS
    #[arg(long, value_name = "FILE")]
    pub proxy_ca: Option<String>,
    /// User name for an 802.1X network; also needs a password, --wifi-ca and --wifi-server-name
    #[arg(long, value_name = "NAME", requires = "wifi")]
    pub wifi_identity: Option<String>,
    /// Name that is sent instead of the identity until the connection is encrypted
    #[arg(long, value_name = "NAME", requires = "wifi")]
    pub wifi_anonymous_identity: Option<String>,
    /// Certificate of the authority that signed the 802.1X server's certificate, or `system` for a public one
    #[arg(long, value_name = "FILE", requires = "wifi")]
    pub wifi_ca: Option<String>,
    /// Name in the 802.1X server's certificate
    #[arg(long, value_name = "NAME", requires = "wifi")]
    pub wifi_server_name: Option<String>,
    /// 802.1X method: peap, ttls or ttls-pap [default: peap or ttls, as the server offers]
    #[arg(long, value_name = "METHOD", requires = "wifi")]
    pub wifi_method: Option<String>,
}

impl NetworkChanges {
    /// Applies the changes, apart from those for Wi-Fi.
    pub(super) fn apply(&self, network: &mut Network) -> Result<()> {
        let proxy = self.proxy.clone().filter(|proxy| !proxy.is_empty());
        let proxy_ca = self.proxy_ca.as_deref().map(certificate).transpose()?;
        let mut change =
            |key: &str, option: &str, values: &[String], clear: fn(&mut Network)| -> Result<()> {
                if !values.is_empty() {
                    clear(network);
                }
                for value in values.iter().filter(|value| *value != NONE) {
                    let set = match value.split_once('=') {
                        Some((pi, address)) if key == "address" => network.assign(pi, address),
                        _ if key == "address" && network.address.is_some() => {
                            bail!(
                                "--address: several addresses need the name of each Pi, as in pi-7f2a={value}"
                            )
                        }
                        _ => network.set(key, value.trim()),
                    };
                    set.map_err(|problem| anyhow!("--{option}: {problem}"))?;
                }
                Ok(())
            };
        change("time_servers", "time-server", &self.time_server, |config| {
            config.time_servers.clear()
        })?;
        change("address", "address", &self.address, |config| {
            (config.address, config.addresses) = (None, Vec::new())
        })?;
        change("gateway", "gateway", self.gateway.as_slice(), |config| {
            config.gateway = None
        })?;
        change("dns_servers", "dns-server", &self.dns_server, |config| {
            config.dns_servers.clear()
        })?;
        change("proxy", "proxy", proxy.as_slice(), |config| config.proxy = None)?;
        change(
            "proxy_exceptions",
            "proxy-exception",
            &self.proxy_exception,
            |config| config.proxy_exceptions.clear(),
        )?;
        change("proxy_ca", "proxy-ca", proxy_ca.as_slice(), |config| {
            config.proxy_ca = None
        })?;
        // Removing a setting also removes those that depend on it.
        if self.address == [NONE] && self.gateway.is_none() {
            network.gateway = None;
        }
        if proxy.as_deref() == Some(NONE) && self.proxy_exception.is_empty() {
            network.proxy_exceptions.clear();
        }
        Ok(())
    }

    /// Returns the 802.1X settings for the requested Wi-Fi network. Settings without a command-line option keep their
    /// value from `known`.
    pub(super) fn enterprise(&self, known: Option<&Wifi>) -> Result<EnterpriseFields> {
        let known = known.filter(|_| self.wifi_identity.as_deref() != Some(NONE));
        let known = known
            .and_then(|wifi| wifi.enterprise.as_ref())
            .map(EnterpriseFields::from)
            .unwrap_or_default();
        let or =
            |given: &Option<String>, known| given.clone().or(known).filter(|value: &String| value != NONE);
        Ok(EnterpriseFields {
            identity: or(&self.wifi_identity, known.identity),
            anonymous_identity: or(&self.wifi_anonymous_identity, known.anonymous_identity),
            ca: or(&self.wifi_ca.as_deref().map(certificate).transpose()?, known.ca),
            server_name: or(&self.wifi_server_name, known.server_name),
            method: or(&self.wifi_method, known.method),
        })
    }
}

/// Converts a certificate option to the value for `bramble.toml`. A file name is replaced by the file's contents.
fn certificate(option: &str) -> Result<String> {
    if [NONE, Certificate::System.as_str()].contains(&option) {
        return Ok(option.to_owned());
    }
    let bytes = fs::read(Path::new(option)).with_context(|| format!("cannot read {option}"))?;
    let certificate = Certificate::from_bytes(&bytes).map_err(|problem| anyhow!("{option}: {problem}"))?;
    Ok(certificate.as_str().to_owned())
}

/// Returns the lines for `bramble.toml`.
pub(super) fn to_toml(network: &Network) -> String {
    fn texts(values: &[impl ToString]) -> Vec<String> {
        values.iter().map(ToString::to_string).collect()
    }
    let mut text = list("time_servers", &network.time_servers);
    text += &line(
        "address",
        network.address.map(|address| address.to_string()).as_deref(),
    );
    let entries = network
        .addresses
        .iter()
        .map(|(pi, address)| format!("{} = \"{address}\"", quoted(pi)));
    let entries: Vec<String> = entries.collect();
    if !entries.is_empty() {
        text += &format!("addresses = {{ {} }}\n", entries.join(", "));
    }
    text += &line(
        "gateway",
        network.gateway.map(|gateway| gateway.to_string()).as_deref(),
    );
    text += &list("dns_servers", &texts(&network.dns_servers));
    text += &line(
        "proxy",
        network.proxy.as_ref().map(|proxy| proxy.secret_url()).as_deref(),
    );
    text += &list("proxy_exceptions", &texts(&network.proxy_exceptions));
    text + &line("proxy_ca", network.proxy_ca.as_ref().map(Certificate::as_str))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::customise::{Changes, Settings};

    #[derive(Parser)]
    struct Arguments {
        #[arg(long)]
        wifi: Option<String>,
        #[arg(long)]
        wifi_password: Option<String>,
        #[command(flatten)]
        network: NetworkChanges,
    }

    fn customised(before: Settings, options: &str) -> Result<Settings> {
        let Arguments {
            wifi,
            wifi_password,
            network,
        } = Arguments::try_parse_from(["test"].into_iter().chain(options.split(' ')))?;
        let changes = Changes {
            wifi,
            wifi_password,
            network,
            ..Changes::default()
        };
        Ok(changes.apply_to(before, Path::new("/nonexistent"))?.1)
    }

    #[test]
    fn network_settings_persist_until_explicitly_removed() {
        let options = "--time-server a.example --time-server 10.0.0.2 --address pi-1=10.0.0.11/24 --address \
                       b8:27:eb:00:00:02=10.0.0.12/24 --gateway 10.0.0.1 --dns-server 10.0.0.2 --proxy \
                       http://anna:p@ss@proxy:3128 --proxy-exception a.example --wifi School --wifi-password x \
                       --wifi-identity SCHOOL\\pi --wifi-ca system --wifi-server-name a.example --wifi-method ttls-pap";
        let all = customised(Settings::default(), options).unwrap();
        let network = &all.card.network;
        assert_eq!((network.time_servers.len(), network.addresses.len()), (2, 2));
        assert_eq!(
            network.proxy.as_ref().unwrap().credentials().unwrap(),
            b"anna:p@ss"
        );
        assert_eq!(
            all.card.wifi[0].enterprise.as_ref().unwrap().identity,
            "SCHOOL\\pi"
        );
        assert_eq!(customised(all.clone(), "--wifi School").unwrap().card, all.card);
        let none = customised(
            all,
            "--time-server none --address none --dns-server none --proxy none",
        )
        .unwrap();
        assert_eq!(none.card.network, Network::default());
    }

    #[test]
    fn invalid_network_options_are_rejected_with_a_suggested_fix() {
        for (options, fix) in [
            ("--address 10.0.0.5", "--address: \"10.0.0.5\" must be"),
            (
                "--address 10.0.0.5/24 --address 10.0.0.6/24",
                "the name of each Pi",
            ),
            (
                "--address a=10.0.0.5/24 --address b=10.0.0.5/24",
                "already assigned to a",
            ),
            ("--gateway 10.0.0.1", "only to a fixed address"),
            ("--proxy-ca /dev/null", "not a complete certificate"),
            (
                "--wifi A --wifi-password x --wifi-identity pi",
                "needs ca and server_name",
            ),
        ] {
            let error = customised(Settings::default(), options).unwrap_err().to_string();
            assert!(error.contains(fix), "{options}: {error}");
        }
    }
}
