//! Unplugs a virtual Pi or plugs it back in. Only the demo provides [`Plugs`].

use std::{fmt::Debug, io, sync::Arc};

use api::message;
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

/// Controls the simulated power plugs of the demo's nodes, by node name. The demo attaches an implementation to each
/// request as an extension.
pub trait Plugs: Debug + Send + Sync {
    /// Returns whether `node` has a simulated plug and is plugged in.
    fn is_plugged_in(&self, node: &str) -> bool;

    /// Unplugs `node` or plugs it back in.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] if the node has no simulated plug.
    fn set(&self, node: &str, pulled: bool) -> io::Result<()>;
}

/// A request to unplug a demo node or plug it back in.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Plug {
    /// The node's name.
    node: String,
    /// `true` to unplug the node, `false` to plug it back in.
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

/// Unplugs a demo Pi or plugs it back in. This works without a leader, so that a user can restore the quorum by
/// plugging a Pi back in.
async fn set(
    State(bramble): State<Bramble>,
    plugs: Option<Extension<Arc<dyn Plugs>>>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let Some(Extension(plugs)) = plugs else {
        return Err(ApiError::not_found(message!(
            "views.plugs-demo-only",
            "only Pis in the demo can be unplugged from here: unplug a real Pi by hand"
        ))
        .into());
    };
    let Plug { node, pulled } = read_json(&body)?;
    let state = bramble.state();
    let controllers = state.nodes().values().filter(|member| member.controller);
    let mut others = controllers
        .map(|member| &member.facts.name)
        .filter(|name| **name != node);
    if pulled && !others.any(|name| plugs.is_plugged_in(name)) {
        let message = message!(
            "views.last-controller",
            "{node} is the last controller that is on, and without it no Pi could be plugged back in: plug in another Pi first",
            node
        );
        return Err(ApiError::conflict(message).into());
    }
    plugs.set(&node, pulled).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => ApiError::not_found(message!(
            "views.demo-pi-not-found",
            "the demo has no Pi called {node}",
            node
        )),
        _ => ApiError::unavailable(message!(
            "views.plug-failed",
            "failed to switch the power for {node}: {error}",
            node,
            error
        )),
    })?;
    Ok(StatusCode::NO_CONTENT)
}
