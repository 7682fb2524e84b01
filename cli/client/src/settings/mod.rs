//! `bramble name`, `bramble local-name`, `bramble time-zone` and `bramble https`.

pub(super) mod gateway;

use std::{
    fs,
    path::{Path, PathBuf},
};

use api::{
    names::LocalNameSetting,
    settings::{
        general::{PortalName, TimeZone},
        https::{Https, HttpsOnly, NewCertificate},
    },
};
use clap::{Args, Subcommand, builder::BoolishValueParser};
use http::Method;

use super::{connection::connect::Target, failure::Failure, output::out::Out};

#[derive(Debug, Subcommand)]
pub(crate) enum SettingsCommand {
    /// Show or set the name displayed in the portal
    Name(NameArgs),
    /// Show or set the bramble's name on the local network
    LocalName(LocalNameArgs),
    /// Show or set the time zone for schedules, source functions and quiet hours
    TimeZone(TimeZoneArgs),
    /// Show or change HTTPS settings and certificates
    Https(HttpsArgs),
}

pub(crate) async fn run(command: SettingsCommand, out: &Out) -> Result<(), Failure> {
    match command {
        SettingsCommand::Name(args) => name(args, out).await,
        SettingsCommand::LocalName(args) => local_name(args, out).await,
        SettingsCommand::TimeZone(args) => time_zone(args, out).await,
        SettingsCommand::Https(args) => https(args, out).await,
    }
}

/// Arguments of `name`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble name                 show the name
  bramble name \"Class 4b\"
  bramble name --reset

To change the portal's address, use `bramble local-name`.")]
pub(crate) struct NameArgs {
    /// Name to display in the portal
    name: Option<String>,

    /// Revert to the name set on the cards
    #[arg(long, conflicts_with = "name")]
    reset: bool,

    #[command(flatten)]
    target: Target,
}

/// Shows or sets the portal's name.
async fn name(args: NameArgs, out: &Out) -> Result<(), Failure> {
    const PATH: &str = "/api/v1/name";
    let api = args.target.connect(None).await?;
    if args.reset || args.name.is_some() {
        let setting = PortalName {
            name: args.name,
            ..PortalName::default()
        };
        api.send_json(Method::PUT, PATH, &setting).await?;
    }
    let PortalName { name, usual } = api.get(PATH).await?;
    out.line(format!("The portal is called {}.", name.unwrap_or(usual)))
}

/// Arguments of `local-name`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble local-name           show the name
  bramble local-name class-4b  move the portal to http://class-4b.local
  bramble local-name --reset

The old name stops working within seconds.")]
pub(crate) struct LocalNameArgs {
    /// Name before .local
    name: Option<String>,

    /// Revert to the name set on the cards
    #[arg(long, conflicts_with = "name")]
    reset: bool,

    #[command(flatten)]
    target: Target,
}

/// Shows or sets the `.local` name.
async fn local_name(args: LocalNameArgs, out: &Out) -> Result<(), Failure> {
    const PATH: &str = "/api/v1/local-name";
    let api = args.target.connect(None).await?;
    let is_change = args.reset || args.name.is_some();
    if is_change {
        let setting = LocalNameSetting {
            name: args.name,
            ..LocalNameSetting::default()
        };
        api.send_json(Method::PUT, PATH, &setting).await?;
    }
    let LocalNameSetting {
        name,
        usual,
        is_automatic,
    } = api.get(PATH).await?;
    let name = name.as_deref().unwrap_or(&usual);
    if is_automatic {
        return out.line(format!(
            "The bramble is at {name}.local, because {usual}.local was already in use."
        ));
    }
    out.line(format!("The bramble is at {name}.local."))?;
    if is_change {
        out.note(format!(
            "If you signed in with its old name, run `bramble login --gateway {name}.local`."
        ));
    }
    Ok(())
}

/// Arguments of `time-zone`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble time-zone            show the time zone and the current time
  bramble time-zone Europe/Berlin
  bramble time-zone --reset")]
pub(crate) struct TimeZoneArgs {
    /// Time zone for quiet hours, and for schedules and source functions that do not specify one
    zone: Option<String>,

    /// Revert to the time zone set on the cards
    #[arg(long, conflicts_with = "zone")]
    reset: bool,

    #[command(flatten)]
    target: Target,
}

/// Shows or sets the time zone.
async fn time_zone(args: TimeZoneArgs, out: &Out) -> Result<(), Failure> {
    const PATH: &str = "/api/v1/time-zone";
    let api = args.target.connect(None).await?;
    if args.reset || args.zone.is_some() {
        let setting = TimeZone {
            zone: args.zone,
            ..TimeZone::default()
        };
        api.send_json(Method::PUT, PATH, &setting).await?;
    }
    let TimeZone { zone, usual, now } = api.get(PATH).await?;
    out.line(format!(
        "The time zone is {}. The bramble's current time is {now}.",
        zone.unwrap_or(usual)
    ))
}

/// Arguments of `https`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble https                                      show the settings
  bramble https --authority > bramble.crt            save the certificate to install on devices
  bramble https --certificate fullchain.pem --key privkey.pem
  bramble https --only on --gateway https://bramble.local")]
pub(crate) struct HttpsArgs {
    /// Print the certificate of the bramble's certificate authority
    #[arg(long, conflicts_with_all = ["certificate", "no_certificate", "only"])]
    authority: bool,

    /// Serve this certificate for the names it covers (PEM, including the chain)
    #[arg(long, value_name = "FILE", requires = "key")]
    certificate: Option<PathBuf>,

    /// Private key for the certificate (PEM, without a passphrase)
    #[arg(long, value_name = "FILE", requires = "certificate")]
    key: Option<PathBuf>,

    /// Remove the uploaded certificate
    #[arg(long, conflicts_with = "certificate")]
    no_certificate: bool,

    /// Refuse plain HTTP; can only be turned on over an HTTPS connection
    #[arg(long, value_name = "on|off", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    only: Option<bool>,

    #[command(flatten)]
    target: Target,
}

/// Shows or changes how HTTPS is served.
async fn https(args: HttpsArgs, out: &Out) -> Result<(), Failure> {
    const PATH: &str = "/api/v1/https";
    const CERTIFICATE: &str = "/api/v1/https/certificate";
    let api = args.target.connect(None).await?;
    if args.authority {
        return out.raw(&api.get_response("/api/v1/https/authority").await?.body);
    }
    if let Some((chain, key)) = args.certificate.zip(args.key) {
        let (chain, key) = (read(&chain)?, read(&key)?);
        api.send_json(Method::PUT, CERTIFICATE, &NewCertificate { chain, key })
            .await?;
    }
    if args.no_certificate {
        api.send_json(Method::DELETE, CERTIFICATE, &()).await?;
    }
    if let Some(only) = args.only {
        api.send_json(Method::PUT, PATH, &HttpsOnly { only }).await?;
    }
    let https: Https = api.get(PATH).await?;
    out.line(match (https.port, https.only) {
        (None, _) => {
            "This node has no HTTPS port. Either https_port is 0 in bramble.toml, or the node's log shows \
             the reason."
                .to_owned()
        }
        (Some(port), true) => format!("Only HTTPS is served, on port {port}."),
        (Some(port), false) => format!("HTTPS is served on port {port}, in addition to HTTP."),
    })?;
    if https.only_pending {
        out.line(
            "The restored backup requires HTTPS. HTTP stops as soon as an admin uses an https:// address.",
        )?;
    }
    if let Some(fingerprint) = https.fingerprint {
        out.line(format!(
            "The bramble's certificate authority has the SHA-256 fingerprint {fingerprint}."
        ))?;
    }
    match https.certificate {
        Some(certificate) => out.line(format!(
            "The certificate for {} expires on {:.10}.",
            certificate.names.join(", "),
            certificate.expires
        )),
        None => Ok(()),
    }
}

fn read(file: &Path) -> Result<String, Failure> {
    let bytes = fs::read(file)
        .map_err(|error| Failure::usage(format!("failed to read {}: {error}", file.display())))?;
    Ok(api::text::decode_with_bom(&bytes).unwrap_or_else(|| String::from_utf8_lossy(&bytes).into_owned()))
}
