//! Chooses one node per platform to build an image, so that no emulation is needed.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use api::{
    Memory, Message, NodeId, Platform, Timestamp,
    functions::images::{HeldImage, ImageFacts, ImageSource, space_to_load},
    message,
};

use super::{variant, with_docker};
use crate::{nodes::reports::Reports, state::State};

/// The inputs for choosing a build's nodes.
#[derive(Clone, Copy, Debug)]
pub struct PlannedBuild<'a> {
    /// The platforms to build for. An empty set means all of the bramble's platforms.
    pub platforms: &'a BTreeSet<Platform>,
    /// The names of the image and of its base images.
    pub names: &'a BTreeSet<String>,
    /// Size of the build context, in bytes.
    pub context_bytes: u64,
}

/// Chooses a build node for each platform, skipping platforms that no node has.
///
/// Only nodes with enough disk space are considered. In order of priority, a node is preferred if it:
///
/// - is not low on memory
/// - holds the most images in `build.names`, because it need not fetch them and may have a build cache
/// - has the most free memory
///
/// # Errors
/// A message with the cause and the fix, if no node is suitable.
pub fn builders(
    state: &State,
    reports: &Reports,
    build: PlannedBuild<'_>,
) -> Result<BTreeMap<Platform, NodeId>, Message> {
    let short = reports.short_of_memory();
    let needed = space_to_load(build.context_bytes);
    let mut best = BTreeMap::new();
    let mut full = BTreeSet::new();
    let mut available = BTreeSet::new();
    for (id, node) in with_docker(state)? {
        let Some(platform) = node.facts.platforms.first() else {
            continue;
        };
        available.insert(platform.to_string());
        if !build.platforms.is_empty() && !build.platforms.contains(platform) {
            continue;
        }
        let vitals = reports.vitals(id);
        if vitals.is_some_and(|vitals| vitals.disk_free_bytes < needed) {
            full.insert(platform);
            continue;
        }
        let held = reports.held(id).unwrap_or_default();
        let has = |name: &&String| held.iter().any(|image| image.names.contains(*name));
        let rank = (
            !short.contains(&id),
            build.names.iter().filter(has).count(),
            vitals.map_or(Memory::ZERO, |vitals| vitals.memory_available),
            Reverse(id),
        );
        let known = best.entry(platform.clone()).or_insert(rank);
        *known = (*known).max(rank);
    }
    if let Some(platform) = full.into_iter().find(|platform| !best.contains_key(*platform)) {
        return Err(message!(
            "builds.no-node-has-space",
            "no {platform} node has the {size} MB of disk space that the build needs; remove images with `bramble image remove`, or use a larger SD card",
            platform,
            size = needed / 1_000_000
        ));
    }
    if best.is_empty() {
        let available: Vec<_> = available.into_iter().collect();
        return Err(message!(
            "builds.no-node-for-platforms",
            "no node can build for these platforms; the available platforms are {platforms}",
            platforms = available.join(", ")
        ));
    }
    let builders = best.into_iter();
    Ok(builders
        .map(|(platform, (.., Reverse(id)))| (platform, id))
        .collect())
}

/// Returns the metadata of an image that these nodes have built. All platform variants of the previous image with that
/// name are dropped, because they contain different code.
pub fn built(state: &State, images: &BTreeMap<NodeId, HeldImage>, now: Timestamp) -> ImageFacts {
    let nodes: Vec<_> = images.keys().map(|id| state.node_name(*id)).collect();
    let digest = images.values().next().map(|image| image.id.clone());
    ImageFacts {
        digest: digest.unwrap_or_default(),
        source: ImageSource::Pushed(nodes.join(" and ")),
        variants: images
            .values()
            .map(|image| (image.platform.clone(), variant(image)))
            .collect(),
        resolved_at: now,
        problem: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        leader::{memory::LeaderMemory, sync::receive},
        testing::{World, bramble, held, moment, pi, report},
    };

    /// Returns the leader's memory after each Pi has reported its free memory, free disk space and images.
    fn memory_after_reports(world: &World, nodes: &[(u128, u32, u64, &[&str])]) -> LeaderMemory {
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        for (number, mib, disk, images) in nodes {
            let mut request = report(&world.state, *number);
            request.vitals.memory_available = Memory::from_mib(*mib);
            request.vitals.disk_free_bytes = *disk;
            request.holdings.images = Some(vec![held(1, 0, images)]);
            receive(&world.state, &mut memory, pi(*number), &request, moment(1)).unwrap();
        }
        memory
    }

    const FREE_DISK_BYTES: u64 = 8_000_000_000;

    fn names<T: std::str::FromStr<Err: std::fmt::Debug> + Ord>(names: &[&str]) -> BTreeSet<T> {
        names.iter().map(|name| name.parse().unwrap()).collect()
    }

    fn chosen(
        world: &World,
        memory: &LeaderMemory,
        platforms: &[&str],
        images: &[&str],
    ) -> Result<Vec<(String, NodeId)>, String> {
        let build = PlannedBuild {
            platforms: &names(platforms),
            names: &names(images),
            context_bytes: 1_000_000,
        };
        let builders = builders(&world.state, &memory.reports, build)?;
        Ok(builders
            .into_iter()
            .map(|(platform, node)| (platform.to_string(), node))
            .collect())
    }

    fn two_platforms() -> World {
        let older = |facts: &mut api::NodeFacts| facts.platforms = vec!["linux/arm/v7".parse().unwrap()];
        bramble().nodes(2).node_with(3, 900, older)
    }

    #[test]
    fn each_platform_is_built_on_a_native_node() {
        let world = two_platforms();
        let memory = memory_after_reports(
            &world,
            &[
                (1, 100, FREE_DISK_BYTES, &[]),
                (2, 200, FREE_DISK_BYTES, &[]),
                (3, 50, FREE_DISK_BYTES, &[]),
            ],
        );
        let all = [
            ("linux/arm/v7".to_owned(), pi(3)),
            ("linux/arm64".to_owned(), pi(2)),
        ];
        assert_eq!(chosen(&world, &memory, &[], &[]).unwrap(), all);
        assert_eq!(
            chosen(&world, &memory, &["linux/arm64", "linux/amd64"], &[]).unwrap(),
            all[1..]
        );
        let error = chosen(&world, &memory, &["linux/amd64"], &[]).unwrap_err();
        assert!(
            error.contains("the available platforms are linux/arm/v7, linux/arm64"),
            "{error}"
        );
    }

    #[test]
    fn build_prefers_the_node_that_has_the_base_image() {
        let world = bramble().nodes(3);
        let base: &[&str] = &["python:3"];
        let memory = memory_after_reports(
            &world,
            &[
                (1, 900, FREE_DISK_BYTES, &[]),
                (2, 100, FREE_DISK_BYTES, base),
                (3, 800, 0, base),
            ],
        );
        let chosen = chosen(&world, &memory, &[], &["python:3", "hello:latest"]);
        assert_eq!(chosen.unwrap(), [("linux/arm64".to_owned(), pi(2))]);
    }

    #[test]
    fn the_error_suggests_a_fix_if_no_node_can_build() {
        let world = two_platforms();
        let full = memory_after_reports(&world, &[(1, 100, FREE_DISK_BYTES, &[]), (3, 100, 0, &[])]);
        let error = chosen(&world, &full, &[], &[]).unwrap_err();
        assert!(
            error.contains("linux/arm/v7") && error.contains("bramble image remove"),
            "{error}"
        );
        let world = bramble().nodes(1).cordoned(1);
        let error = chosen(&world, &memory_after_reports(&world, &[]), &[], &[]).unwrap_err();
        assert!(error.contains("uncordon"), "{error}");
    }

    #[test]
    fn built_image_lists_only_the_platforms_that_were_built() {
        let world = two_platforms();
        let facts = built(
            &world.state,
            &[(pi(1), held(1, 0, &[]))].into(),
            Timestamp::default(),
        );
        assert_eq!(facts.digest, "sha256:1");
        assert_eq!(facts.variants.len(), 1);
        assert_eq!(facts.source, ImageSource::Pushed("pi-3b-plus-0001".to_owned()));
    }
}
