//! Keeps users who are limited to namespaces from running other people's images.
//!
//! Such users cannot push or build, so every image on the nodes is somebody else's, and no owner is recorded. They get an
//! image only from its registry, with their namespace's own credentials, unless another user has deployed it in their
//! namespace. The deployment records that in [`FunctionSpec::registry_only`], because its image is resolved later.

use std::sync::Arc;

use api::{
    FunctionSpec, Message, Timestamp, ToMessage,
    functions::images::{HeldImage, ImageFacts, ImageSource, Reference, built_in},
    message,
};

use super::{Resolution, awaits_reports, list::familiar_name, node_images, registry_digest, resolve_name};
use crate::{
    Action, FunctionAction, State, access::visibility::is_limited, functions::Function,
    nodes::reports::Reports,
};

/// Returns the functions in the namespace of `spec` that name the same image.
fn with_same_image<'a>(state: &'a State, spec: &'a FunctionSpec) -> impl Iterator<Item = &'a Function> {
    let image = familiar_name(&spec.image);
    let functions = state.functions().values().map(Arc::as_ref);
    functions.filter(move |function| {
        function.spec.name.namespace() == spec.name.namespace()
            && familiar_name(&function.spec.image) == image
    })
}

/// Whether the image of `spec`, which is deployed, must come from its registry.
///
/// That also holds for a pupil's function whose image was not found. There may be no record of who deployed it, and
/// it would otherwise get whatever is later pushed under that name.
pub fn is_registry_only(state: &State, spec: &FunctionSpec) -> bool {
    let facts = state
        .function(&spec.name)
        .and_then(|function| function.image.as_ref());
    spec.registry_only
        || state.pupil(spec.name.namespace()).is_some() && facts.is_some_and(|facts| facts.problem.is_some())
}

/// Restricts the image of a deployment by `user` to its registry, if necessary. Other actions are unchanged.
///
/// # Errors
/// If the name refers to an image that somebody else pushed or built.
pub fn limit_deployment(
    state: &State,
    reports: &Reports,
    user: &str,
    action: &mut Action,
) -> Result<(), Message> {
    let Action::Function(
        FunctionAction::PutFunction { spec, .. } | FunctionAction::DeploySource { spec, .. },
    ) = action
    else {
        return Ok(());
    };
    let was_given = |function: &Function| {
        let source = function.image.as_ref().map(|facts| &facts.source);
        !is_registry_only(state, &function.spec) && source != Some(&ImageSource::Registry)
    };
    if !is_limited(state, user)
        || built_in(&spec.image).is_some()
        || with_same_image(state, spec).any(was_given)
    {
        return Ok(());
    }
    let resolution = resolve_name(state, reports, &spec.image, Timestamp::default());
    if matches!(resolution, Resolution::Found(_)) && with_same_image(state, spec).next().is_none() {
        return Err(not_yours(&spec.image));
    }
    Arc::make_mut(spec).registry_only = true;
    Ok(())
}

fn not_yours(image: &str) -> Message {
    message!(
        "images.not-yours",
        "the image {image} belongs to somebody else: ask an admin to deploy it in your namespace once",
        image
    )
}

/// Like [`resolve_name`], for the image of `spec`.
pub fn resolve(state: &State, reports: &Reports, spec: &FunctionSpec, now: Timestamp) -> Resolution {
    if !is_registry_only(state, spec) {
        return resolve_name(state, reports, &spec.image, now);
    }
    let reference = match spec.image.parse::<Reference>() {
        Ok(reference) => reference,
        Err(error) => return Resolution::NotFound(error.message()),
    };
    // A copy on a node may have been pulled with somebody else's credentials, so only the namespace's own will do.
    let used = with_same_image(state, spec).flat_map(|function| {
        let older = function.older_images.iter().filter(move |(version, _)| {
            let older = function.spec_of(**version);
            older.is_some_and(|older| older.image == function.spec.image)
        });
        function.image.iter().chain(older.map(|(_, facts)| facts))
    });
    let used = used.filter(|facts| facts.problem.is_none());
    Resolution::QueryRegistry {
        reference,
        fallback: used
            .max_by_key(|facts| facts.resolved_at)
            .map(|facts| ImageFacts::clone(facts)),
        early: awaits_reports(state, reports),
    }
}

/// Checks the `facts` that the registry of `reference` returned. Nodes find images by their ids, and a registry can
/// claim any id.
///
/// # Errors
/// If they identify an image on a node that did not come from the same repository.
pub fn check_origin(
    state: &State,
    reports: &Reports,
    reference: &Reference,
    facts: &ImageFacts,
) -> Result<(), Message> {
    let images = || node_images(state, reports).map(|found| found.image);
    let was_pulled = |image: &HeldImage| {
        images().any(|copy| copy.content == image.content && registry_digest(copy, reference).is_some())
    };
    // A copy from another node does not record its repository, and the node that pulled it may be gone.
    let is_in_use = |image: &HeldImage| {
        state.functions().values().any(|function| {
            let name = function.spec.image.parse::<Reference>();
            let mut pinned = function.image.iter();
            name.is_ok_and(|name| name.familiar_name() == reference.familiar_name())
                && pinned.any(|facts| facts.source == ImageSource::Registry && facts.matches(image))
        })
    };
    if images().any(|image| facts.matches(image) && !was_pulled(image) && !is_in_use(image)) {
        return Err(not_yours(&reference.to_string()));
    }
    Ok(())
}
