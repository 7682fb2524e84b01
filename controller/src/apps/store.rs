//! The route that lists the ready-made apps.

use std::sync::Arc;

use api::{
    functions::images::{ImageFacts, ImageSource, ImageVariant, built_in},
    v1,
};
use axum::{Json, extract::State};
use cluster::{
    access::permissions::Permission::ChangeNodes,
    apps::{
        Images, Outline, ServiceOutline,
        place::{Needs, Nodes},
    },
    functions::images::{Resolution, resolve_name},
};
use compose::store::{Entry, entries};

use super::Apps;
use crate::{
    http::{Route, Tag, get},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![get("/api/v1/app-store", ChangeNodes, list).doc(Tag::Apps, "List the ready-made apps")]
}

async fn list(State(bramble): State<Bramble>) -> Json<Vec<v1::StoreApp>> {
    let (entries, state) = (entries(), bramble.displayed_state());
    let memory = bramble.memory();
    Json(
        entries
            .into_iter()
            .map(|entry| describe(memory.nodes(&state), entry))
            .collect(),
    )
}

fn describe(nodes: Nodes<'_>, entry: Entry) -> v1::StoreApp {
    let at = api::Timestamp::default();
    let is_remote = |image: &String| {
        built_in(image).is_none()
            && matches!(
                resolve_name(nodes.state, nodes.reports, image, at),
                Resolution::QueryRegistry { fallback: None, .. }
            )
    };
    // Use placeholder image metadata, so that checking whether the app can run does not contact a registry.
    let facts = Arc::new(ImageFacts {
        source: ImageSource::Registry,
        variants: entry
            .platforms
            .iter()
            .map(|platform| (platform.clone(), ImageVariant::default()))
            .collect(),
        ..ImageFacts::not_found("", at)
    });
    let limited = entry.images.iter().filter(|_| !entry.platforms.is_empty());
    let images: Images = limited.map(|image| (image.clone(), facts.clone())).collect();
    let service = |image: &String| {
        (
            image.clone(),
            ServiceOutline {
                image: image.clone(),
                ..ServiceOutline::default()
            },
        )
    };
    let outline = Outline {
        services: entry.images.iter().map(service).collect(),
        memory: entry.memory,
        ..Outline::default()
    };
    let needs = Needs {
        outline: &outline,
        images: &images,
        bytes: 0,
        reserved: None,
        address: None,
    };
    v1::StoreApp {
        name: entry.name.to_owned(),
        title: entry.title.to_owned(),
        description: entry.description.into(),
        project: entry.project,
        memory_bytes: entry.memory,
        needs_internet: entry.images.iter().any(is_remote),
        does_not_fit: nodes.choose(needs, None).err().map(Into::into),
    }
}
