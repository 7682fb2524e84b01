//! `bramble gateway`: shows or changes the gateway settings.

use std::{collections::BTreeSet, str::FromStr, time::Duration};

use api::{
    access::namespaces::Network,
    gateway::{self, GatewaySettings, PUBLIC},
    text::duration,
};
use clap::Args;
use http::Method;

use crate::{
    connection::connect::Target,
    failure::Failure,
    output::{human, out::Out},
};

/// Arguments of `gateway`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble gateway                                   show the current settings
  bramble gateway --timeout 5m
  bramble gateway --public-port 8090                serve only functions labelled bramble.public: \"true\" there
  bramble gateway --trusted-proxies 192.168.1.20 --base-path /bramble
  bramble gateway --public-port none

See docs/operating/outside.md for how to reach a bramble from the Internet.")]
pub(crate) struct GatewayArgs {
    #[command(flatten)]
    target: Target,

    /// How long a call waits for a ready replica, and then for its response to start, such as 5m; `none`
    /// resets it to 60s
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    timeout: Option<Setting<u32>>,

    /// Comma-separated addresses and networks of reverse proxies whose X-Forwarded headers are trusted, or
    /// `none`
    #[arg(long, value_name = "ADDRESSES", value_parser = parse_networks)]
    trusted_proxies: Option<Networks>,

    /// Port on every node that serves only public functions, or `none`
    #[arg(long, value_name = "PORT")]
    public_port: Option<Setting<u16>>,

    /// Path prefix under which a reverse proxy serves the bramble, such as /bramble, or `none`
    #[arg(long, value_name = "PATH")]
    base_path: Option<Setting<String>>,
}

/// The value of a setting, or `None` if the user typed `none`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Setting<T>(Option<T>);

impl<T: FromStr> FromStr for Setting<T> {
    type Err = T::Err;

    fn from_str(text: &str) -> Result<Self, T::Err> {
        match text {
            "none" => Ok(Self(None)),
            text => text.parse().map(|value| Self(Some(value))),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Networks(BTreeSet<Network>);

fn seconds(text: &str) -> Result<Setting<u32>, String> {
    if text == "none" {
        return Ok(Setting(None));
    }
    let seconds = duration::parse(text).and_then(|limit| u32::try_from(limit.as_secs()).ok());
    match seconds.filter(|seconds| *seconds > 0) {
        Some(seconds) => Ok(Setting(Some(seconds))),
        None => Err("use a duration of at least one second, such as 90s or 5m, or `none`".to_owned()),
    }
}

fn parse_networks(text: &str) -> Result<Networks, String> {
    let proxies = match text {
        "none" => Ok(BTreeSet::new()),
        text => gateway::proxies(text.split(',')),
    };
    proxies.map(Networks).map_err(|error| error.to_string())
}

impl GatewayArgs {
    /// Returns the settings with the flags applied.
    fn apply_to(&self, settings: &GatewaySettings) -> GatewaySettings {
        let mut settings = settings.clone();
        if let Some(Setting(timeout)) = &self.timeout {
            settings.upstream_timeout_s = *timeout;
        }
        if let Some(Networks(proxies)) = &self.trusted_proxies {
            settings.trusted_proxies.clone_from(proxies);
        }
        if let Some(Setting(port)) = &self.public_port {
            settings.public_port = *port;
        }
        if let Some(Setting(path)) = &self.base_path {
            settings.base_path.clone_from(path);
        }
        settings
    }
}

/// Shows or changes the settings of all gateways.
pub(crate) async fn gateway(args: GatewayArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let before: GatewaySettings = api.get("/api/v1/gateway").await?;
    let settings = args.apply_to(&before);
    if settings != before {
        api.send_json(Method::PUT, "/api/v1/gateway", &settings).await?;
    }
    describe(&settings)
        .into_iter()
        .try_for_each(|line| out.line(line))
}

fn describe(settings: &GatewaySettings) -> [String; 4] {
    let limit = settings.upstream_timeout().unwrap_or(Duration::from_secs(60));
    let proxies: Vec<_> = settings.trusted_proxies.iter().map(Network::to_string).collect();
    [
        format!(
            "Calls wait {} for a replica and the same time for its response, or longer if the function's \
             exec_timeout is higher.",
            human::duration(limit)
        ),
        match settings.public_port {
            Some(port) => format!("Port {port} on every node serves only functions with the label {PUBLIC}."),
            None => "No separate port is set for public functions.".to_owned(),
        },
        if proxies.is_empty() {
            "No reverse proxies are trusted.".to_owned()
        } else {
            format!("Trusted reverse proxies: {}.", proxies.join(", "))
        },
        match &settings.base_path {
            Some(path) => format!("The base path for reverse proxies is {path}."),
            None => "No base path is set.".to_owned(),
        },
    ]
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct TestCli {
        #[command(flatten)]
        args: GatewayArgs,
    }

    fn changed(line: &str, settings: &GatewaySettings) -> GatewaySettings {
        let line = TestCli::try_parse_from(["gateway"].into_iter().chain(line.split(' ')));
        line.unwrap_or_else(|error| panic!("{error}"))
            .args
            .apply_to(settings)
    }

    #[test]
    fn flags_change_or_reset_only_the_named_settings() {
        let defaults = GatewaySettings::default();
        let all = changed(
            "--timeout 5m --trusted-proxies 10.0.0.1,fd00::/8 --public-port 8090 --base-path /pi",
            &defaults,
        );
        assert_eq!(
            (all.upstream_timeout_s, all.trusted_proxies.len()),
            (Some(300), 2)
        );
        let partial = changed("--timeout none --trusted-proxies none", &all);
        assert_eq!(
            (partial.public_port, partial.base_path.as_deref()),
            (Some(8090), Some("/pi"))
        );
        assert_eq!(changed("--public-port none --base-path none", &partial), defaults);
    }

    #[test]
    fn invalid_durations_and_addresses_are_rejected() {
        assert!(seconds("soon").unwrap_err().contains("5m") && seconds("0").is_err());
        assert!(
            parse_networks("10.0.0.1,proxy")
                .unwrap_err()
                .starts_with("invalid proxy `proxy`")
        );
    }
}
