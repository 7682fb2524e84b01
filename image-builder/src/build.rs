//! Builds an image and its companion files from the Debian system.
//!
//! - `output_staging`: holds the output files until they are complete.
//! - `steps`: reports progress.

mod output_staging;
mod steps;

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};

use self::{
    output_staging::{OutputStaging, write},
    steps::{Steps, say},
};
use crate::{
    arch::Arch,
    assemble,
    base::Layer,
    inspect,
    names::file_name,
    overlay::{self, Programs},
    release::{self, Facts, bill, block_map, combined},
    tools,
};

/// The settings of a build.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// The target architecture.
    pub arch: Arch,
    /// The path of the image; compressed when it ends in `.xz`.
    pub out: PathBuf,
    /// The output folder of `make dist`.
    pub dist: PathBuf,
    /// The cache of Debian systems.
    pub cache: PathBuf,
    /// A prebuilt Debian system to use instead of building one.
    pub base: Option<PathBuf>,
    /// Whether to rebuild the Debian system with newer packages.
    pub fresh: bool,
    /// Whether to include Debian's updates since the release.
    pub updates: bool,
    /// The URL where the image will be published. If `None`, the Imager manifest uses the local path.
    pub url: Option<String>,
    /// The size of each system slot, in MiB.
    pub slot_mib: u32,
    /// Whether to compress the system quickly rather than well.
    pub quick: bool,
}

/// Suffix of the icon beside an image.
const ICON: &str = ".icon.svg";

/// Builds and verifies the image, and writes its companion files.
///
/// # Errors
/// If a prerequisite is missing or a step fails. The error explains the fix.
pub fn build(wanted: &Wanted) -> Result<()> {
    let layers = Layer::all(wanted.arch, wanted.updates);
    let is_missing =
        |layer: &&Layer| wanted.base.is_none() && (wanted.fresh || !layer.file(&wanted.cache).exists());
    let missing: Vec<&Layer> = layers.iter().filter(is_missing).collect();
    let mut needed = tools::ASSEMBLE.to_vec();
    needed.extend(missing.first().map(|layer| layer.tools()).unwrap_or_default());
    tools::check(&needed)?;
    output_staging::is_a_name_for_an_image(&wanted.out, wanted.base.as_deref())?;
    release::url(wanted.url.as_deref(), &wanted.out)?;
    if fs::metadata("/proc/self")?.uid() != 0 {
        bail!(
            "files on a card must be owned by root: run this with sudo, or with fakeroot if you use --base"
        );
    }
    let programs = programs(&wanted.dist.join(wanted.arch.dist()))?;
    if let Some(layer) = missing.first() {
        layer.runs_here()?;
    }
    // Outputs are staged in a folder beside the image and moved into place at the end, so a failed build leaves no
    // files and keeps those of the previous build. This also cleans up after an interrupted build.
    let made = OutputStaging::new(&wanted.out)?;
    let mut steps = Steps::new(if made.packed { 5 } else { 4 });

    steps.next("Debian system (up to half an hour, unless it is cached)");
    for layer in missing {
        layer.make(&wanted.cache, |line| steps.within(line))?;
    }
    let tars = match &wanted.base {
        Some(base) => vec![base.clone()],
        None => layers.iter().map(|layer| layer.file(&wanted.cache)).collect(),
    };

    steps.next("card partitions");
    let version = env!("CARGO_PKG_VERSION");
    let tree = overlay::overlay(wanted.arch, &programs, version);
    let image = made.folder.path().join(&made.image);
    let work = made.folder.path().join("work");
    fs::create_dir(&work)?;
    let options = assemble::Options {
        arch: wanted.arch,
        slot_mib: wanted.slot_mib,
        quick: wanted.quick,
    };
    let contents = assemble::assemble(&tars, &tree, options, &work, &image)?;
    fs::remove_dir_all(&work)?;

    steps.next("verification");
    let faults = inspect::check(&image)?;
    if !faults.is_empty() {
        bail!(
            "the image failed its checks; {}:\n  {}",
            assemble::MADE_ANEW,
            faults.join("\n  ")
        );
    }

    steps.next("checksums, bill of materials, block map");
    made.write(".bmap", &block_map::block_map(&image)?)?;
    let sum = release::sum(&image)?;
    made.write(".sha256", &sum_line(&sum.1, &made.image))?;
    made.write(ICON, release::ICON)?;
    let mut facts = Facts {
        arch: wanted.arch,
        version: version.to_owned(),
        url: release::url(wanted.url.as_deref(), &wanted.out)?,
        date: crate::base::release_date()?,
        icon: release::url(wanted.url.as_deref(), &made.target(ICON))?,
        image: sum.clone(),
        download: sum,
    };
    made.write(
        ".spdx.json",
        &pretty(&bill::bill(&facts, &contents.packages, &contents.os_release)?)?,
    )?;

    if made.packed {
        let what = "compression (a few minutes)";
        steps.next(what);
        let mut told = 0;
        let packed = made.folder.path().join(file_name(&wanted.out));
        tools::pack(&image, &packed, |hundredths| {
            // Never report 100%, because reading finishes before writing does.
            if (told + 10..100).contains(&hundredths) {
                told = hundredths / 10 * 10;
                steps.tell(&format!("{what}: {told} %"), told);
            }
        })?;
        facts.download = release::sum(&packed)?;
        let sum = packed.with_file_name(file_name(&wanted.out) + ".sha256");
        write(&sum, &sum_line(&facts.download.1, &file_name(&wanted.out)))?;
    }
    // Imager opens both. The first suffix is its own, and `.json` is for servers that only serve known file types.
    let manifest = release::manifest(&facts);
    for end in [output_staging::MANIFEST, ".json"] {
        made.write(end, &pretty(&manifest)?)?;
    }
    let all = combined::merge(&made.manifests(manifest)?);
    write(&made.folder.path().join(combined::NAME), &pretty(&all)?)?;
    made.finish()?;
    steps.done();
    say(&format!(
        "{}: {} MB, {} MB on the card, for {}",
        wanted.out.display(),
        facts.download.0 / 1_000_000,
        facts.image.0 / 1_000_000,
        wanted.arch.boards()
    ));
    if programs.update_key.is_none() {
        say(
            "Warning: this image has no update key, so its cards will reject all updates. `make image` adds one.",
        );
    }
    Ok(())
}

fn programs(folder: &Path) -> Result<Programs> {
    let read = |name: &str| {
        let path = folder.join(name);
        fs::read(&path).with_context(|| format!("{} is missing: run `make dist` to build it", path.display()))
    };
    Ok(Programs {
        bramble: read("bramble")?,
        firstboot: read("bramble-firstboot")?,
        fwatchdog: read("builtin/fwatchdog")?,
        functions: read("builtin/functions")?,
        update_key: fs::read(folder.join("update.pub")).ok(),
    })
}

fn pretty(value: &serde_json::Value) -> Result<String> {
    Ok(serde_json::to_string_pretty(value)? + "\n")
}

fn sum_line(sum: &str, name: &str) -> String {
    format!("{sum}  {name}\n")
}
