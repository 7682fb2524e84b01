//! Lets users choose how many controllers the bramble has, and which nodes run them.

use api::{message, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    NodeAction,
    access::permissions::Permission::{ChangeNodes, ViewNodes},
    nodes::autopilot::ControllerPreference,
};
use http::StatusCode;

use super::{Nodes, list::find_node};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, put, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Nodes>> {
    vec![
        put("/api/v1/nodes/{name}/controller", ChangeNodes, set_preference)
            .doc(Tag::Nodes, "Set whether a node should be a controller")
            .describe(|op| op.json_body::<v1::NewControllerPreference>()),
        get("/api/v1/controllers", ViewNodes, count)
            .doc(Tag::Nodes, "Get the configured number of controllers"),
        put("/api/v1/controllers", ChangeNodes, set_count)
            .doc(Tag::Nodes, "Set the number of controllers")
            .describe(|op| op.json_body::<v1::Controllers>()),
    ]
}

async fn count(State(bramble): State<Bramble>) -> Json<v1::Controllers> {
    let count = bramble.state().controllers_wanted();
    Json(v1::Controllers { count })
}

async fn set_count(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::Controllers { count } = read_json(&body)?;
    if count.is_some_and(|count| ![1, 3, 5].contains(&count)) {
        return Err(ApiError::bad_request(
            message!("nodes.invalid-controller-count", "count must be 1, 3 or 5, or omitted to choose automatically; an even number of controllers tolerates \
             no more failures than the odd number below it"),
        )
        .into());
    }
    bramble
        .change(&user, NodeAction::WantControllers { count })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn set_preference(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::NewControllerPreference { preference: wish } = read_json(&body)?;
    let wish = ControllerPreference::from_name(&wish).ok_or_else(|| {
        ApiError::bad_request(message!(
            "nodes.invalid-controller-preference",
            "`wish` must be pinned, excluded or none, not `{wish}`",
            wish
        ))
    })?;
    let id = find_node(&bramble, &name)?;
    bramble
        .change(
            &user,
            NodeAction::SetControllerPreference { id, preference: wish },
        )
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
