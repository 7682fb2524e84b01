//! Writes a class's settings into an image, and creates a printable card.
//!
//! - [`Settings`]: the contents of `bramble.toml`, read from an image and written back.
//! - [`Changes`]: the requested changes and their validation.
//! - [`NetworkChanges`]: the changes for managed networks.
//! - `cutout`: draws the printable card as SVG.
//! - `place`: writes the result, in place or as an atomic copy.
//! - `stale`: removes companion files that no longer match the image.
//!
//! Customising again changes only the given settings. The join key is kept, so new cards can join those already in use.

mod changes;
mod cutout;
mod network;
mod place;
mod secret;
mod settings;
mod stale;

use std::{
    io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use appliance::apply::{self, CardInput};

pub use changes::{AdminSignIn, Changes, hash_password_file};
pub use network::NetworkChanges;
pub use settings::Settings;

use crate::{
    inspect::Image,
    names::{for_shell, shell_quote},
    overlay,
};
use place::WriteTarget;

/// The boot partition file that overrides the system's built-in public key for verifying updates.
const UPDATE_KEY: &str = "update.pub";

/// The time zones of this computer.
const ZONES: &str = "/usr/share/zoneinfo";

/// The image to customise, and the source of its settings.
#[derive(Clone, Debug)]
pub struct CustomiseOptions {
    /// An uncompressed image, or an SD card.
    pub image: PathBuf,
    /// The output path. If it is the same file as `image`, that file is changed in place.
    pub out: PathBuf,
    /// A customised image whose settings are copied, instead of those on `image`.
    pub like: Option<PathBuf>,
    /// Whether to discard the settings on `image`.
    pub discard_settings: bool,
    /// Whether `out` may replace an existing file.
    pub force: bool,
}

/// The result of customising an image.
#[derive(Clone, Debug)]
pub struct Customised {
    /// The settings that are on the image now.
    pub settings: Settings,
    /// The path of the printable card.
    pub card: PathBuf,
    /// Notes to show to the user.
    pub notes: Vec<String>,
}

impl Customised {
    /// Returns a multi-line summary for the user.
    pub fn summary(&self, out: &Path) -> String {
        let Self {
            settings,
            card,
            notes,
        } = self;
        let mut text = format!(
            "{0}: for all cards in {1}\nportal: {2}   {3}\nprintable card: {4}\n",
            out.display(),
            settings.name(),
            settings.address(),
            settings.how_to_sign_in(),
            card.display()
        );
        for note in notes {
            text += &format!("{note}\n");
        }
        let command = format!(
            "bramble-image customise IMAGE --out OTHER --like {}",
            for_shell(out)
        );
        text += &match &settings.card.access_point {
            Some(access_point) => {
                let name = shell_quote(&String::from_utf8_lossy(&access_point.ssid));
                format!(
                    "This image creates a Wi-Fi network, so use it on one card only, in a Pi with Wi-Fi. \
                     For all other cards, run:\n  {command} --wifi {name}\n\
                     Use --no-wifi instead of --wifi for Pis with a network cable.\n"
                )
            }
            None => format!("To create another image for the same bramble: {command}\n"),
        };
        text
    }
}

/// Applies `changes` to the image's settings, and writes the printable card beside the image.
///
/// If the output is a separate file, it is created atomically. If the image is changed in place, the new settings file
/// is first written beside the old one, which stays unchanged if there is no room for both. FAT cannot replace a file
/// atomically, so the old file is removed before the new one is renamed. After a failure between those steps, the
/// settings are read from `bramble.toml.new`.
///
/// # Errors
/// If the changes or the image are invalid, or the card is mounted, nothing is written. If the disk or the boot
/// partition is full, no partial image is left and the settings are unchanged.
pub fn customise(options: &CustomiseOptions, changes: &Changes) -> Result<Customised> {
    let target = WriteTarget::resolve(&options.image, &options.out, options.force)?;
    let _lock = target.lock(&options.out)?;
    Image::open(&options.image, false)?.fat()?;
    let mut notes = Vec::new();
    let existing = match &options.like {
        Some(like) => {
            let mut existing = read(like, false)?.0;
            if existing.node.join_key.is_none() {
                bail!("{} has no join key to copy: customise it first", like.display());
            }
            if let Some(address) = existing.card.network.address
                && changes.network.address.is_empty()
            {
                bail!(
                    "{} has the fixed address {address}, which only one Pi can use: add --address with another address, or --address none",
                    like.display()
                );
            }
            embed_certificates(&mut existing, like)?;
            existing
        }
        None if options.discard_settings => Settings::default(),
        None => {
            let (existing, loses_comments) = read(&options.image, true)?;
            if loses_comments {
                notes.push(
                    "The settings in bramble.toml were kept, but its comments were removed.".to_owned(),
                );
            }
            existing
        }
    };
    let (text, settings) = changes.apply_to(existing, Path::new(ZONES))?;
    let update_key = update_key(options, changes)?;
    let drawing = cutout::draw(&settings)?;
    let card = target.card_path(&options.out, settings.name());
    place::check_card_path(&card, &options.image, options.force)?;
    notes.extend(changes.notes(&settings));
    // Write the printable card first, so that a failure leaves the image unchanged.
    let staged_card = place::stage_card(&card, &drawing)?;
    notes.extend(target.write(&options.image, &options.out, |path| {
        write_settings(path, &text, update_key.as_deref())
    })?);
    place::persist_card(staged_card, &card)?;
    Ok(Customised {
        settings,
        card,
        notes,
    })
}

/// Returns the update key to write: the requested one, or else the one on the image given with `--like`.
fn update_key(options: &CustomiseOptions, changes: &Changes) -> Result<Option<Vec<u8>>> {
    match (&changes.update_key, &options.like) {
        (Some(key), _)
            if update::UpdateKey::parse(key).is_none()
                || key.windows(7).any(|window| window == b"PRIVATE") =>
        {
            bail!(
                "--update-key needs a file with only an Ed25519 public key; create one with `openssl pkey -in PRIVATE-KEY -pubout`"
            )
        }
        (None, Some(like)) => {
            let image = Image::open(like, false)?;
            let key = image.fat()?.read(UPDATE_KEY);
            match key {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                key => Ok(Some(key.with_context(|| {
                    format!("cannot read {UPDATE_KEY} on {}", like.display())
                })?)),
            }
        }
        (key, _) => Ok(key.clone()),
    }
}

/// Returns the settings on an image, and whether rewriting them would lose a user's comments. With `suggest_discard`,
/// errors suggest `--anew`.
fn read(path: &Path, suggest_discard: bool) -> Result<(Settings, bool)> {
    let image = Image::open(path, false)?;
    let fat = image.fat()?;
    let mut found = CardInput::default();
    let names = fat
        .files()
        .with_context(|| format!("cannot list the files on {}", path.display()))?;
    let names = names.into_iter().map(|(name, _)| name.to_ascii_lowercase());
    for name in names.filter(|name| apply::is_settings_file(name)) {
        match fat.read(&name) {
            Ok(bytes) => _ = found.files.insert(name, bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                return Err(error).with_context(|| format!("{name} on {} cannot be read", path.display()));
            }
        }
    }
    if found.files.is_empty() {
        let hint = if suggest_discard {
            "; if it is one, use --anew"
        } else {
            ""
        };
        bail!("{} is not a Bramble image{hint}", path.display());
    }
    let alternative = if suggest_discard {
        ", or discard the settings with --anew"
    } else {
        ""
    };
    Settings::read(&found).map_err(|errors| {
        anyhow::anyhow!(
            "{}: {}\nFix this in the file{alternative}; nothing was written.",
            path.display(),
            errors.join("\n")
        )
    })
}

/// Replaces each certificate file name in `settings` with that file's contents, read from the image at `path`. The
/// settings then also work on an image that lacks those files.
fn embed_certificates(settings: &mut Settings, path: &Path) -> Result<()> {
    let image = Image::open(path, false)?;
    let files = crate::inspect::settings(&image.fat()?).files;
    let card = &mut settings.card;
    let wifi_certificates = card
        .wifi
        .iter_mut()
        .filter_map(|wifi| Some(&mut wifi.enterprise.as_mut()?.ca));
    for certificate in wifi_certificates.chain(&mut card.network.proxy_ca) {
        certificate
            .load(&files)
            .map_err(|problem| anyhow::anyhow!("{}: {problem}", path.display()))?;
    }
    Ok(())
}

/// Replaces the settings on the image or card at `path`.
fn write_settings(path: &Path, text: &str, update_key: Option<&[u8]>) -> Result<()> {
    let opened = Image::open(path, true)?;
    let fat = opened.fat()?;
    let error_context = "cannot write the settings to the first partition";
    // Finish any interrupted write first, or the next write would remove the only remaining copy of the settings.
    fat.finish_interrupted_write(api::settings::file::FILE_NAME)
        .context(error_context)?;
    let is_misnamed = fat.read(apply::MISNAMED).is_ok() && fat.read(api::settings::file::FILE_NAME).is_err();
    if let Some(key) = update_key {
        fat.write(UPDATE_KEY, key).context(error_context)?;
    }
    // Write the settings last, so that an earlier failure leaves them unchanged.
    fat.write("bramble-example.toml", overlay::settings().as_bytes())
        .context(error_context)?;
    fat.write(api::settings::file::FILE_NAME, text.as_bytes())
        .context(error_context)?;
    // Remove the misnamed settings file, because its settings have been carried over or deliberately discarded. If a
    // correctly named file also existed, the misnamed file is the user's own and is kept.
    if is_misnamed {
        fat.remove(apply::MISNAMED).context(error_context)?;
    }
    fat.close().context(error_context)
}
