//! The program `bramble-image`: reads the arguments and calls the library.

use std::{
    env::{self, VarError},
    fs,
    io::{self, Write},
    path::PathBuf,
    process::ExitCode,
};

use anyhow::{Context, Result, bail};
use clap::{Parser, Subcommand};
use image_builder::{
    arch::Arch,
    build::{self, BuildOptions},
    customise::{self, AdminSignIn, Changes, NetworkChanges},
    inspect, layout,
};

/// Build, customise and check SD card images
///
/// Use arm64 for the Raspberry Pi 3, 4, 400, 5, Zero 2 W and 2 B v1.2, and armhf for the 2 B v1.1. Both can be
/// used in the same bramble.
#[derive(Parser)]
#[command(name = "bramble-image", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Build an image (as root, after `make dist`)
    Build {
        /// Architecture of the boards
        #[arg(long)]
        arch: Arch,
        /// Path of the image; compressed if it ends in .xz [default: bramble-ARCH.img.xz]
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        /// Output folder of `make dist`
        #[arg(long, value_name = "DIR", default_value = "target/dist")]
        dist: PathBuf,
        /// Cache folder for Debian systems
        #[arg(long, value_name = "DIR", default_value = "target/image-cache")]
        cache: PathBuf,
        /// Tar file to use as the system, instead of Debian
        #[arg(long, value_name = "TAR")]
        base: Option<PathBuf>,
        /// Rebuild the Debian system with newer packages
        #[arg(long)]
        fresh: bool,
        /// Use Debian as released, without updates; useful when a mirror's updates are broken
        #[arg(long)]
        without_updates: bool,
        /// URL of the folder where the image will be published, for Raspberry Pi Imager [default: the local
        /// path]
        #[arg(long, value_name = "URL")]
        url: Option<String>,
        /// Size of each of the two system slots; a card accepts only system updates that fit
        #[arg(long, value_name = "MIB", default_value_t = layout::SLOT_MIB)]
        #[arg(value_parser = clap::value_parser!(u32).range(1..=16384))]
        slot_size: u32,
        /// Compress the system quickly, for testing; the image is larger
        #[arg(long)]
        quick: bool,
    },
    /// Write a bramble's settings to an image, and create a printable card with its address
    Customise(Box<Customise>),
    /// Show the contents of an image or a card
    Inspect {
        /// An unpacked image, or a card such as /dev/sdb
        image: PathBuf,
    },
    /// Verify the file systems and contents of an image or a card
    Check {
        /// An unpacked image, or a card such as /dev/sdb
        image: PathBuf,
    },
}

#[derive(clap::Args)]
struct Customise {
    /// An unpacked image, or a card such as /dev/sdb
    image: PathBuf,
    /// Path of the customised image; use the same path as IMAGE to change it in place
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Copy all settings from a customised image, including the join key; other options override them
    #[arg(long, value_name = "IMAGE", conflicts_with = "anew")]
    like: Option<PathBuf>,
    /// Discard the image's existing settings; by default, only the options you specify are changed
    #[arg(long)]
    anew: bool,
    /// Overwrite the --out file if it exists
    #[arg(long)]
    force: bool,
    /// Name of the bramble; the portal is at NAME.local [default: bramble]
    #[arg(long, value_name = "NAME")]
    bramble: Option<String>,
    /// Use a different name for the portal
    #[arg(long, value_name = "NAME")]
    portal: Option<String>,
    /// Use the join key of an existing bramble instead of generating one; prefer BRAMBLE_JOIN_KEY, which
    /// other users cannot see
    #[arg(long, value_name = "KEY")]
    join_key: Option<String>,
    /// Use this first-visit code instead of generating one; the first visitor enters it to set the admin
    /// password
    #[arg(long, value_name = "CODE")]
    first_visit_code: Option<String>,
    /// File with the admin password, or - for standard input; only its hash is stored, and no first-visit
    /// code is needed
    #[arg(long, value_name = "FILE", conflicts_with = "first_visit_code")]
    admin_password_file: Option<PathBuf>,
    /// Status light; can be repeated (see docs/operating/lights)
    #[arg(long, value_name = "LIGHT")]
    light: Vec<String>,
    /// Wi-Fi network to join, replacing those on the image
    #[arg(long, value_name = "NAME", conflicts_with = "access_point")]
    wifi: Option<String>,
    /// Password of the network to join; prefer BRAMBLE_WIFI_PASSWORD, which other users cannot see; omit it
    /// for an open network
    ///
    /// If the image already has a network with this name, omitting the password keeps the existing one.
    #[arg(long, value_name = "PASSWORD")]
    wifi_password: Option<String>,
    /// Wi-Fi network to create instead of joining one; the Pi becomes the access point
    #[arg(long, value_name = "NAME")]
    access_point: Option<String>,
    /// Password of the network to create; prefer BRAMBLE_ACCESS_POINT_PASSWORD, which other users cannot see
    ///
    /// If the image already has a network with this name, omitting the password keeps the existing one.
    #[arg(long, value_name = "PASSWORD")]
    access_point_password: Option<String>,
    /// Do not use Wi-Fi; for Pis with a network cable
    #[arg(long, conflicts_with_all = ["wifi", "access_point"])]
    no_wifi: bool,
    /// Two-letter country code for Wi-Fi regulations, such as GB
    #[arg(long)]
    country: Option<String>,
    /// Time zone, such as Europe/London
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// File with public keys for SSH access
    #[arg(long, value_name = "FILE")]
    ssh_keys: Option<PathBuf>,
    /// Public key that verifies updates, instead of the one in the image
    #[arg(long, value_name = "FILE")]
    update_key: Option<PathBuf>,
    #[command(flatten)]
    network: NetworkChanges,
}

fn main() -> ExitCode {
    match run(Arguments::parse().command) {
        Ok(code) => code,
        Err(error) => {
            print_stderr(&format!("bramble-image: {error:#}\n"));
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> Result<ExitCode> {
    match command {
        Command::Build {
            arch,
            out,
            dist,
            cache,
            base,
            fresh,
            without_updates,
            url,
            slot_size,
            quick,
        } => build::build(&BuildOptions {
            arch,
            out: out.unwrap_or_else(|| format!("bramble-{}.img.xz", arch.name()).into()),
            dist,
            cache,
            base,
            fresh,
            updates: !without_updates,
            url,
            slot_mib: slot_size,
            quick,
        })?,
        Command::Customise(options) => customise(*options)?,
        Command::Inspect { image } => show(&inspect::inspect(&image)?)?,
        Command::Check { image } => {
            let faults = inspect::check(&image)?;
            if !faults.is_empty() {
                show(&(faults.join("\n") + "\n"))?;
                return Ok(ExitCode::FAILURE);
            }
            show(&format!("{} is intact\n", image.display()))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints `text` to standard output. A broken pipe is not an error, because the reader may exit early.
fn show(text: &str) -> Result<()> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error).context("cannot write the output")
        }
        _ => Ok(()),
    }
}

/// Prints to standard error, ignoring failures.
fn print_stderr(text: &str) {
    _ = io::stderr().write_all(text.as_bytes());
}

/// Reads a secret from the environment. An empty variable counts as unset.
fn env_secret(variable: &str) -> Result<Option<String>> {
    match env::var(variable) {
        Ok(secret) => Ok(Some(secret).filter(|secret| !secret.is_empty())),
        Err(VarError::NotPresent) => Ok(None),
        Err(VarError::NotUnicode(_)) => {
            bail!("{variable} is not valid UTF-8: set it again in a UTF-8 terminal")
        }
    }
}

/// Returns the given password, or else the one in `variable`. The variable is ignored unless a network is requested,
/// because it may be left over from an earlier run.
fn password(given: Option<String>, network: Option<&String>, variable: &str) -> Result<Option<String>> {
    match (given, network) {
        (None, Some(_)) => env_secret(variable),
        (given, _) => Ok(given),
    }
}

fn customise(options: Customise) -> Result<()> {
    let read = |file: &PathBuf| fs::read(file).with_context(|| format!("cannot read {}", file.display()));
    let sign_in = match (&options.admin_password_file, options.first_visit_code) {
        (Some(file), _) => Some(AdminSignIn::Password(customise::hash_password_file(file)?)),
        (None, code) => code.map(AdminSignIn::Code),
    };
    let changes = Changes {
        bramble: options.bramble,
        join_key: options.join_key,
        env_join_key: env_secret("BRAMBLE_JOIN_KEY")?,
        sign_in,
        portal: options.portal,
        lights: options.light,
        wifi_password: password(
            options.wifi_password,
            options.wifi.as_ref(),
            "BRAMBLE_WIFI_PASSWORD",
        )?,
        wifi: options.wifi,
        access_point_password: password(
            options.access_point_password,
            options.access_point.as_ref(),
            "BRAMBLE_ACCESS_POINT_PASSWORD",
        )?,
        access_point: options.access_point,
        no_wifi: options.no_wifi,
        country: options.country,
        time_zone: options.time_zone,
        update_key: options.update_key.as_ref().map(read).transpose()?,
        ssh_keys: options.ssh_keys.as_ref().map(read).transpose()?,
        network: options.network,
    };
    let options = customise::CustomiseOptions {
        image: options.image,
        out: options.out,
        like: options.like,
        discard_settings: options.anew,
        force: options.force,
    };
    let customised = customise::customise(&options, &changes)?;
    print_stderr(&customised.summary(&options.out));
    Ok(())
}
