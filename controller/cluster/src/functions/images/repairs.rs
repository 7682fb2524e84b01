//! Decides whether a node may give up a damaged image without asking.

use api::{
    NodeId,
    functions::images::{HeldImage, ImageSource, repairs::OtherCopies},
    problems::ProblemKind,
};

use super::{list::familiar_name, node_images, pinned};
use crate::{nodes::reports::Reports, state::State};

/// Describes the `image` that `node` holds.
pub fn other_copies(state: &State, reports: &Reports, node: NodeId, image: &HeldImage) -> OtherCopies {
    let functions = state.functions().values();
    let functions = functions.filter_map(|function| Some((&function.spec.image, function.image.as_ref()?)));
    let apps = state.apps().iter().flat_map(|(_, app)| &app.images);
    let mut named = state.pushed_images().iter().chain(functions).chain(apps);
    let name = named.find(|(_, facts)| facts.matches(image));
    let uses = Vec::from_iter(pinned(state).filter(|facts| facts.matches(image)));
    let is_wanted = name.is_some() || !uses.is_empty() || !image.names.is_empty();
    let is_in_registry = uses.iter().any(|facts| facts.source == ImageSource::Registry)
        || (uses.is_empty() && name.is_none() && !image.digests.is_empty());
    let is_elsewhere =
        node_images(state, reports).any(|other| other.node != node && other.image.content == image.content);
    OtherCopies {
        name: name.map(|(name, _)| familiar_name(name)),
        is_last_copy: is_wanted && !is_in_registry && !is_elsewhere,
    }
}

/// Returns the nodes whose damaged images wait for an admin.
pub fn nodes_with_damage(state: &State, reports: &Reports) -> Vec<NodeId> {
    let has_damage = |id: &NodeId| {
        let mut warnings = reports
            .vitals(*id)
            .into_iter()
            .flat_map(|vitals| &vitals.problems);
        warnings.any(|warning| warning.is(ProblemKind::ImageDamaged))
    };
    state.nodes().keys().copied().filter(has_damage).collect()
}
