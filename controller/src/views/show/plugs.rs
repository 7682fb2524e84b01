//! Unplugs a virtual Pi or plugs it back in. Only the demo provides [`Plugs`].

use std::{fmt::Debug, io, sync::Arc};

use axum::{Extension, body::Bytes, extract::State};
use cluster::access::permissions::Permission::ChangeNodes;
use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    http::{ApiError, Route, Tag, V1Error, put, read_json},
    leader::Bramble,
    views::Views,
};

/// The power plugs of all nodes, by their names. Requests have them as an extension, if there are any.
pub trait Plugs: Debug + Send + Sync {
    /// Whether `node` has a plug here, and that is in.
    fn is_in(&self, node: &str) -> bool;

    /// Pulls the plug of `node`, or puts it back in.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] if it has none here.
    fn set(&self, node: &str, pulled: bool) -> io::Result<()>;
}

/// Body of PUT `/api/v1/plugs`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Plug {
    /// Name of the node.
    node: String,
    /// Whether its plug is to be out.
    pulled: bool,
}

pub(crate) fn routes() -> Vec<Route<Views>> {
    vec![
        put("/api/v1/plugs", ChangeNodes, set)
            .works_without_leader()
            .doc(Tag::Nodes, "Unplug a demo node, or plug it back in")
            .describe(|op| op.json_body::<Plug>()),
    ]
}

/// This works without a leader, because that is exactly when a Pi needs to be plugged back in.
async fn set(
    State(bramble): State<Bramble>,
    plugs: Option<Extension<Arc<dyn Plugs>>>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let Some(Extension(plugs)) = plugs else {
        return Err(ApiError::not_found(
            "only the demo's Pis can be unplugged from here: pull a real plug by hand",
        )
        .into());
    };
    let Plug { node, pulled } = read_json(&body)?;
    let state = bramble.state();
    let controllers = state.nodes().values().filter(|one| one.controller);
    let mut others = controllers
        .map(|one| &one.facts.name)
        .filter(|name| **name != node);
    if pulled && !others.any(|name| plugs.is_in(name)) {
        let words = format!(
            "{node} is the last controller that is on, and nothing could be plugged back in without it: plug in another Pi first"
        );
        return Err(ApiError::conflict(words).into());
    }
    plugs.set(&node, pulled).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => ApiError::not_found(format!("the demo has no Pi called {node}")),
        _ => ApiError::unavailable(format!("the plug of {node} cannot be moved: {error}")),
    })?;
    Ok(StatusCode::NO_CONTENT)
}
