//! Writes the settings of a class into an image, and draws a card to cut out.
//!
//! - [`Settings`]: the content of `bramble.toml`, read from an image and written again.
//! - [`Changes`]: the requested changes, and their checks.
//! - [`NetworkChanges`]: the changes for managed networks.
//! - `cutout`: the card to cut out, as SVG.
//! - `place`: writes all of it: in place, or as a copy that is complete or absent.
//! - `stale`: removes files beside an image that no longer fit it.
//!
//! Customising again changes only the settings that are given: the join key stays, and cards already in use accept the
//! new ones.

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
use appliance::apply::{self, Found};

pub use changes::{AdminSignIn, Changes, hash_of_password};
pub use network::NetworkChanges;
pub use settings::Settings;

use crate::{
    inspect::Image,
    names::{for_shell, in_quotes},
    overlay,
};
use place::WriteTarget;

/// The file on the first partition that replaces the system's key for updates.
const UPDATE_KEY: &str = "update.pub";

/// The time zones of this computer.
const ZONES: &str = "/usr/share/zoneinfo";

/// The image to customise, and the source of its settings.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// An unpacked image, or a card.
    pub image: PathBuf,
    /// The image with the settings; if it is the same file, it is changed in place.
    pub out: PathBuf,
    /// A customised image whose settings are copied, instead of those on `image`.
    pub like: Option<PathBuf>,
    /// Whether to forget the settings on `image`.
    pub anew: bool,
    /// Whether `out` may replace an existing file.
    pub force: bool,
}

/// The result.
#[derive(Clone, Debug)]
pub struct Done {
    /// The settings that are on the image now.
    pub settings: Settings,
    /// The path of the card to cut out.
    pub card: PathBuf,
    /// Notes for the user: sentences.
    pub notes: Vec<String>,
}

impl Done {
    /// The messages for the user, as lines.
    pub fn told(&self, out: &Path) -> String {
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
        let another = format!(
            "bramble-image customise IMAGE --out OTHER --like {}",
            for_shell(out)
        );
        text += &match &settings.card.access_point {
            Some(made) => {
                let name = in_quotes(&String::from_utf8_lossy(&made.ssid));
                format!(
                    "This image creates a Wi-Fi network, so use it on one card only, in a Pi with Wi-Fi. \
                     For all other cards, run:\n  {another} --wifi {name}\n\
                     Use --no-wifi instead of --wifi for Pis with a network cable.\n"
                )
            }
            None => format!("To create another image for the same bramble: {another}\n"),
        };
        text
    }
}

/// Writes the settings with these changes into the image, and the card to cut out beside it.
///
/// A copy is complete or absent. In place, on an image or a card, the new settings are written beside the old ones
/// first, which stay unchanged where there is no room for both. FAT cannot replace a file atomically: when the power or
/// the card fails between the old one's removal and the new one's renaming, the new settings are in `bramble.toml.new`,
/// where they are found.
///
/// # Errors
/// When what is asked for is wrong, the image is none or the card is mounted; nothing is written then. When the disk or the first
/// partition is full; then no half image is left, and the settings are as they were.
pub fn customise(wanted: &Wanted, changes: &Changes) -> Result<Done> {
    let place = WriteTarget::of(&wanted.image, &wanted.out, wanted.force)?;
    let _held = place.hold(&wanted.out)?;
    Image::open(&wanted.image, false)?.fat()?;
    let mut notes = Vec::new();
    let there = match &wanted.like {
        Some(like) => {
            let mut there = read(like, false)?.0;
            if there.node.join_key.is_none() {
                bail!("{} has no join key to copy: customise it first", like.display());
            }
            if let Some(address) = there.card.network.address
                && changes.network.address.is_empty()
            {
                bail!(
                    "{} has the fixed address {address}, which only one Pi can use: add --address with another address, or --address none",
                    like.display()
                );
            }
            embed_certificates(&mut there, like)?;
            there
        }
        None if wanted.anew => Settings::default(),
        None => {
            let (there, loses_comments) = read(&wanted.image, true)?;
            if loses_comments {
                notes.push(
                    "The settings in bramble.toml were kept, but its comments were removed.".to_owned(),
                );
            }
            there
        }
    };
    let (text, settings) = changes.to(there, Path::new(ZONES))?;
    let update_key = update_key(wanted, changes)?;
    let drawing = cutout::draw(&settings)?;
    let card = place.card(&wanted.out, settings.name());
    place::may_draw(&card, &wanted.image, wanted.force)?;
    notes.extend(changes.notes(&settings));
    // Before the image changes, so that a card that cannot be drawn is noticed in time.
    let drawn = place::draw(&card, &drawing)?;
    notes.extend(place.write(&wanted.image, &wanted.out, |path| {
        put(path, &text, update_key.as_deref())
    })?);
    place::show(drawn, &card)?;
    Ok(Done {
        settings,
        card,
        notes,
    })
}

/// Returns the update key to write: the requested one, or else the one on the image given with `--like`.
fn update_key(wanted: &Wanted, changes: &Changes) -> Result<Option<Vec<u8>>> {
    match (&changes.update_key, &wanted.like) {
        (Some(key), _)
            if update::UpdateKey::parse(key).is_none() || key.windows(7).any(|it| it == b"PRIVATE") =>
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

/// The settings on an image, and whether a user's comments would be lost with them. Where they are not needed, `--anew`
/// is a cure.
fn read(path: &Path, or_anew: bool) -> Result<(Settings, bool)> {
    let image = Image::open(path, false)?;
    let fat = image.fat()?;
    let mut found = Found::default();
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
        let cure = if or_anew { "; if it is one, use --anew" } else { "" };
        bail!("{} is not a Bramble image{cure}", path.display());
    }
    let or = if or_anew {
        ", or discard the settings with --anew"
    } else {
        ""
    };
    Settings::read(&found).map_err(|wrong| {
        anyhow::anyhow!(
            "{}: {}\nFix this in the file{or}; nothing was written.",
            path.display(),
            wrong.join("\n")
        )
    })
}

/// Replaces the names of certificate files on the image at `path` with their content, so that the settings are complete
/// on another image.
fn embed_certificates(settings: &mut Settings, path: &Path) -> Result<()> {
    let image = Image::open(path, false)?;
    let files = crate::inspect::settings(&image.fat()?).files;
    let card = &mut settings.card;
    let of_wifi = card
        .wifi
        .iter_mut()
        .filter_map(|wifi| Some(&mut wifi.enterprise.as_mut()?.ca));
    for certificate in of_wifi.chain(&mut card.network.proxy_ca) {
        certificate
            .load(&files)
            .map_err(|problem| anyhow::anyhow!("{}: {problem}", path.display()))?;
    }
    Ok(())
}

/// Writes the settings into the image or card at `path`, instead of those that were valid there.
fn put(path: &Path, text: &str, update_key: Option<&[u8]>) -> Result<()> {
    let opened = Image::open(path, true)?;
    let fat = opened.fat()?;
    let full = "cannot write the settings to the first partition";
    // Writing would begin by removing the only file that is left.
    fat.finish(api::settings::file::FILE_NAME).context(full)?;
    let is_misnamed = fat.read(apply::MISNAMED).is_ok() && fat.read(api::settings::file::FILE_NAME).is_err();
    if let Some(key) = update_key {
        fat.write(UPDATE_KEY, key).context(full)?;
    }
    // The settings last: after a failure before that, they are unchanged.
    fat.write("bramble-example.toml", overlay::settings().as_bytes())
        .context(full)?;
    fat.write(api::settings::file::FILE_NAME, text.as_bytes())
        .context(full)?;
    // Its settings are in the new file, or were to be forgotten. Beside a file with the right name it would be a user's
    // own.
    if is_misnamed {
        fat.remove(apply::MISNAMED).context(full)?;
    }
    fat.close().context(full)
}
