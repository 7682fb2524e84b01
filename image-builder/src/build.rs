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
    steps::{Steps, print_line},
};
use crate::{
    arch::Arch,
    assemble,
    base::Layer,
    inspect,
    names::file_name,
    overlay::{self, Programs},
    release::{self, ImageInfo, bill, block_map, combined},
    tools,
};

/// The settings of a build.
#[derive(Clone, Debug)]
pub struct BuildOptions {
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
    /// The size of each of the two system partitions (slots), in MiB.
    pub slot_mib: u32,
    /// Whether to favour compression speed over image size.
    pub quick: bool,
}

/// Suffix of the icon beside an image.
const ICON: &str = ".icon.svg";

/// Builds and verifies the image, and writes its companion files.
///
/// # Errors
/// If a prerequisite is missing or a step fails. The error explains the fix.
pub fn build(config: &BuildOptions) -> Result<()> {
    let layers = Layer::all(config.arch, config.updates);
    let is_missing =
        |layer: &&Layer| config.base.is_none() && (config.fresh || !layer.file(&config.cache).exists());
    let missing: Vec<&Layer> = layers.iter().filter(is_missing).collect();
    let mut needed = tools::ASSEMBLE.to_vec();
    needed.extend(missing.first().map(|layer| layer.tools()).unwrap_or_default());
    tools::check(&needed)?;
    output_staging::check_output_path(&config.out, config.base.as_deref())?;
    release::url(config.url.as_deref(), &config.out)?;
    if fs::metadata("/proc/self")?.uid() != 0 {
        bail!(
            "files on a card must be owned by root: run this with sudo, or with fakeroot if you use --base"
        );
    }
    let programs = programs(&config.dist.join(config.arch.dist()))?;
    if let Some(layer) = missing.first() {
        layer.check_runnable()?;
    }
    // Outputs are staged in a folder beside the image and moved into place at the end. A failed build therefore leaves
    // no new files, and keeps the previous build's files. Creating the staging folder also cleans up after an
    // interrupted build.
    let staging = OutputStaging::new(&config.out)?;
    let mut steps = Steps::new(if staging.compressed { 5 } else { 4 });

    steps.next("Debian system (up to half an hour, unless it is cached)");
    for layer in missing {
        layer.build(&config.cache, |line| steps.report_substep(line))?;
    }
    let tars = match &config.base {
        Some(base) => vec![base.clone()],
        None => layers.iter().map(|layer| layer.file(&config.cache)).collect(),
    };

    steps.next("card partitions");
    let version = env!("CARGO_PKG_VERSION");
    let tree = overlay::overlay(config.arch, &programs, version);
    let image = staging.folder.path().join(&staging.image);
    let work = staging.folder.path().join("work");
    fs::create_dir(&work)?;
    let options = assemble::Options {
        arch: config.arch,
        slot_mib: config.slot_mib,
        quick: config.quick,
    };
    let contents = assemble::assemble(&tars, &tree, options, &work, &image)?;
    fs::remove_dir_all(&work)?;

    steps.next("verification");
    let faults = inspect::check(&image)?;
    if !faults.is_empty() {
        bail!(
            "the image failed its checks; {}:\n  {}",
            assemble::REBUILD_HINT,
            faults.join("\n  ")
        );
    }

    steps.next("checksums, bill of materials, block map");
    staging.write(".bmap", &block_map::block_map(&image)?)?;
    let sum = release::sum(&image)?;
    staging.write(".sha256", &sum_line(&sum.1, &staging.image))?;
    staging.write(ICON, release::ICON)?;
    let mut info = ImageInfo {
        arch: config.arch,
        version: version.to_owned(),
        url: release::url(config.url.as_deref(), &config.out)?,
        date: crate::base::release_date()?,
        icon: release::url(config.url.as_deref(), &staging.target(ICON))?,
        image: sum.clone(),
        download: sum,
    };
    staging.write(
        ".spdx.json",
        &pretty(&bill::bill(&info, &contents.packages, &contents.os_release)?)?,
    )?;

    if staging.compressed {
        let label = "compression (a few minutes)";
        steps.next(label);
        let mut reported = 0;
        let packed = staging.folder.path().join(file_name(&config.out));
        tools::pack(&image, &packed, |percent| {
            // Never report 100%, because progress is measured by input read, and the output is still being written
            // after that.
            if (reported + 10..100).contains(&percent) {
                reported = percent / 10 * 10;
                steps.report(&format!("{label}: {reported} %"), reported);
            }
        })?;
        info.download = release::sum(&packed)?;
        let sum = packed.with_file_name(file_name(&config.out) + ".sha256");
        write(&sum, &sum_line(&info.download.1, &file_name(&config.out)))?;
    }
    // Write the manifest under two suffixes, both of which Raspberry Pi Imager opens. The first is Imager's own, and
    // `.json` is for web servers that serve only known file types.
    let manifest = release::manifest(&info);
    for suffix in [output_staging::MANIFEST, ".json"] {
        staging.write(suffix, &pretty(&manifest)?)?;
    }
    let all = combined::merge(&staging.manifests(manifest)?);
    write(&staging.folder.path().join(combined::NAME), &pretty(&all)?)?;
    staging.finish()?;
    steps.done();
    print_line(&format!(
        "{}: {} MB, {} MB on the card, for {}",
        config.out.display(),
        info.download.0 / 1_000_000,
        info.image.0 / 1_000_000,
        config.arch.boards()
    ));
    if programs.update_key.is_none() {
        print_line(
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
