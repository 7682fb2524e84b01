//! Shows the content of an image or a card, and checks whether it is intact.
//!
//! - [`Image`]: an opened image or card.
//! - [`inspect`]: describes its content.
//! - [`check()`]: finds its faults.
//! - `boot`: the names of a board's boot files.

mod boot;
mod check;
mod image;

use std::path::Path;

use anyhow::{Context, Result};
use appliance::apply::{self, CardInput, ParsedCard};

pub use self::{check::check, image::Image};
use crate::{
    arch::Arch,
    fat::Fat,
    layout,
    stamp::{self, Stamp},
};

/// Describes the content of an image or a card. Secrets are not shown.
///
/// # Errors
/// When it cannot be read.
pub fn inspect(path: &Path) -> Result<String> {
    let image = Image::open(path, false)?;
    let mut text = String::new();
    let (boot, data) = ("boot and settings (FAT)", "state and functions (grows)");
    let names: &[&str] = match image.parts.len() {
        // Raspberry Pi OS images from pi-gen have no separate data partition.
        2 => &[boot, "system"],
        3 => &[boot, "system (read only)", data],
        _ => &[
            boot,
            "slot a of the system (read only)",
            "slot b of the system (read only)",
            data,
        ],
    };
    for (number, (part, name)) in image.parts.iter().zip(names).enumerate() {
        text += &format!(
            "partition {}  {:>6} MiB  {name}\n",
            number + 1,
            part.length / layout::MIB
        );
    }
    let fat = image.fat()?;
    let files = fat
        .files()
        .context("the first partition cannot be read: flash the card again")?;
    let used: u64 = files.iter().map(|(_, size)| size).sum();
    text += &format!("boot files    {} in {} MiB\n", files.len(), used / layout::MIB);
    // Read the settings as a Pi does, including Imager's files.
    let ParsedCard {
        node,
        card,
        complaints,
        ..
    } = apply::read(&settings(&fat));
    let row = |name: &str, value: Option<&str>| {
        let value = value.map_or_else(|| "(default)".to_owned(), printable);
        format!("{name:<14}{value}\n")
    };
    let secret = |is_set: bool| Some(if is_set { "set" } else { "none" });
    // Images built by other tools have no stamp (the build metadata file).
    let stamp = stamp(&fat);
    if let Some(stamp) = &stamp {
        text += &row("version", Some(&stamp.version));
    }
    if let Some(arch) = arch(&fat) {
        text += &row("for", Some(arch.boards()));
    }
    if let Some(has_key) = stamp.and_then(|stamp| stamp.has_update_key) {
        let key = if has_key || fat.read("update.pub").is_ok() {
            "set"
        } else {
            "none: this card rejects all updates; add a key with customise --update-key"
        };
        text += &row("update key", Some(key));
    }
    text += &row("bramble", node.bramble.as_deref());
    text += &row("portal", node.portal.as_deref());
    text += &row("node name", node.node_name.as_deref());
    let lights: Vec<String> = node.lights.iter().map(ToString::to_string).collect();
    text += &row(
        "light",
        Some(lights.join(", "))
            .filter(|lights| !lights.is_empty())
            .as_deref(),
    );
    text += &row("join key", secret(node.join_key.is_some()));
    text += &row("first visit", secret(node.first_visit_code.is_some()));
    text += &row("password", secret(node.admin_password_hash.is_some()));
    let wifi: Vec<_> = card
        .wifi
        .iter()
        .map(|wifi| String::from_utf8_lossy(&wifi.ssid))
        .collect();
    text += &row(
        "Wi-Fi",
        Some(wifi.join(", ")).filter(|names| !names.is_empty()).as_deref(),
    );
    if let Some(access_point) = &card.access_point {
        text += &row("access point", Some(&String::from_utf8_lossy(&access_point.ssid)));
    }
    text += &row("country", card.country.as_deref());
    let network = &card.network;
    let listed = network
        .addresses
        .iter()
        .map(|(pi, address)| format!("{pi}={address}"));
    for (name, values) in [
        ("time servers", network.time_servers.clone()),
        (
            "address",
            listed
                .chain(network.address.map(|address| address.to_string()))
                .collect(),
        ),
        (
            "gateway",
            network.gateway.iter().map(ToString::to_string).collect(),
        ),
        (
            "DNS servers",
            network.dns_servers.iter().map(ToString::to_string).collect(),
        ),
        ("proxy", network.proxy.iter().map(ToString::to_string).collect()),
        (
            "proxy CA",
            network.proxy_ca.iter().map(|_| "set".to_owned()).collect(),
        ),
    ] {
        if !values.is_empty() {
            text += &row(name, Some(&values.join(", ")));
        }
    }
    text += &row("time zone", card.time_zone.as_deref());
    text += &row(
        "ssh",
        Some(if card.ssh_keys.is_empty() {
            "off"
        } else {
            "on, with keys"
        }),
    );
    for complaint in complaints {
        text += &row("to fix", Some(&complaint));
    }
    Ok(text)
}

/// Makes untrusted text from a card safe to print on a terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}

/// Returns the image's build metadata, if it has any.
fn stamp(fat: &Fat<'_>) -> Option<Stamp> {
    Stamp::read(&String::from_utf8_lossy(&fat.read(stamp::NAME).ok()?))
}

/// Returns the image's architecture, or `None` if another tool built the image.
fn arch(fat: &Fat<'_>) -> Option<Arch> {
    let by_kernel = || {
        fat.files()
            .ok()?
            .iter()
            .find_map(|(name, _)| Arch::from_kernel_name(name))
    };
    stamp(fat).and_then(|stamp| stamp.arch).or_else(by_kernel)
}

/// Collects the settings files in the root folder, as a Pi does.
pub(crate) fn settings(fat: &Fat<'_>) -> CardInput {
    let mut found = CardInput::default();
    for (name, _) in fat.files().unwrap_or_default() {
        let name = name.to_ascii_lowercase();
        if !apply::is_input_file(&name) {
            continue;
        }
        match fat.read(&name) {
            Ok(bytes) => _ = found.files.insert(name, bytes),
            Err(error) => _ = found.unreadable.insert(name, error.to_string()),
        }
    }
    found
}
