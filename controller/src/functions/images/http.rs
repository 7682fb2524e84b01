//! `/api/v1/images`: lists, receives and removes images.

use std::sync::Arc;

use api::{images::Reference, v1};
use axum::{
    Extension, Json,
    body::Body,
    extract::{Query, State},
};
use cluster::{
    FunctionAction,
    access::permissions::{self, Permission},
    functions::images,
};
use http::{HeaderMap, StatusCode, header};
use schemars::JsonSchema;
use serde::Deserialize;
use tracing::info;

use crate::{
    Controller,
    access::auth::SignedIn,
    http::{ApiError, V1Error},
};

/// Refuses users who change things only in some namespaces: all functions share the images.
pub(crate) fn may_change_images(controller: &Controller, user: &str) -> Result<(), ApiError> {
    permissions::allows(&controller.state(), user, Permission::ChangeFunctions, None)?;
    Ok(())
}

/// GET: all images.
pub(crate) async fn list(State(controller): State<Controller>) -> Json<Vec<v1::Image>> {
    let state = controller.state();
    let memory = controller.sync_server.memory();
    Json(images::list(&state, &memory.reports))
}

/// POST: receives an archive of images, as `docker save` makes it, and passes it to a node.
pub(crate) async fn push(
    State(controller): State<Controller>,
    Extension(who): Extension<SignedIn>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<v1::PushedImages>, V1Error> {
    may_change_images(&controller, &who.user)?;
    let length = headers
        .get(header::CONTENT_LENGTH)
        .and_then(|value| value.to_str().ok()?.parse().ok());
    let node = {
        let state = controller.state();
        let place = images::place_for(&state, &controller.sync_server.memory().reports, length);
        place.map_err(|words| ApiError::with_status(StatusCode::INSUFFICIENT_STORAGE, words))?
    };
    info!(%node, ?length, "takes an archive of images");
    let loaded = controller.load_images(node, length, body).await?;
    for (name, image) in &loaded.images {
        let facts = images::pushed(&controller.state(), name, image, node, controller.clock.wall());
        let action = FunctionAction::PutImage {
            name: name.clone(),
            facts: Arc::new(facts),
        };
        controller.change(&who.user, action).await?;
    }
    Ok(Json(v1::PushedImages {
        images: loaded.images.into_keys().collect(),
        node: controller.state().node_name(node),
    }))
}

/// The image that a request refers to.
#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct Named {
    /// The image's name.
    #[serde(default)]
    name: String,
}

/// DELETE: removes an image that Bramble brought, from all nodes.
pub(crate) async fn remove(
    State(controller): State<Controller>,
    Extension(who): Extension<SignedIn>,
    Query(Named { name }): Query<Named>,
) -> Result<StatusCode, V1Error> {
    may_change_images(&controller, &who.user)?;
    // Images that lost their name are listed, and removed, by id.
    let name = match name.parse::<Reference>() {
        _ if name.starts_with("sha256:") => name,
        Ok(reference) => reference.to_string(),
        Err(error) => return Err(ApiError::bad_request(error.to_string()).into()),
    };
    let state = controller.state();
    let (image, copies) = {
        let memory = controller.sync_server.memory();
        let found = images::copies(&state, &memory.reports, &name);
        found.ok_or_else(|| ApiError::not_found(format!("no node holds an image {name}")))?
    };
    if image.built_in {
        return Err(ApiError::bad_request(format!("{name} is built in: nodes would make it again")).into());
    }
    if !image.used_by.is_empty() {
        let users = image.used_by.join(", ");
        return Err(ApiError::with_status(
            StatusCode::CONFLICT,
            format!("{name} is used by {users}; remove that first, or deploy it with another image"),
        )
        .into());
    }
    for (node, id) in copies {
        controller.remove_image_on(node, &id).await?;
    }
    if state.pushed_images().contains_key(&name) {
        controller
            .change(&who.user, FunctionAction::RemoveImage { name })
            .await?;
    }
    Ok(StatusCode::NO_CONTENT)
}
