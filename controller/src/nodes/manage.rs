//! Removes, renames, replaces and cordons nodes, and grants functions access to their devices.

use api::{
    Device, Devices, NodeId, ToMessage, message, names::is_host_name, nodes::devices::UnknownDevice, v1,
};
use axum::{
    Extension,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{Action, NodeAction, access::permissions::Permission::ChangeNodes, nodes::NodePhase};
use http::StatusCode;

use super::{Nodes, list::find_node, members::remove_controller, replacements::take_over};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, post, put, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Nodes>> {
    vec![
        delete("/api/v1/nodes/{name}", ChangeNodes, remove).doc(Tag::Nodes, "Remove a node"),
        put("/api/v1/nodes/{name}/name", ChangeNodes, rename)
            .doc(Tag::Nodes, "Rename a node")
            .describe(|op| op.json_body::<v1::NewName>()),
        post("/api/v1/nodes/{name}/replace", ChangeNodes, replace).doc(
            Tag::Nodes,
            "Let a node replace the unreachable node that had the same board",
        ),
        post("/api/v1/nodes/{name}/cordon", ChangeNodes, cordon)
            .doc(Tag::Nodes, "Cordon a node, so that no new replicas start on it"),
        post("/api/v1/nodes/{name}/uncordon", ChangeNodes, uncordon)
            .doc(Tag::Nodes, "Uncordon a node and stop draining it"),
        put("/api/v1/nodes/{name}/devices", ChangeNodes, allow_devices)
            .doc(Tag::Nodes, "Set which of a node's devices functions can use")
            .describe(|op| op.json_body::<v1::AllowDevices>()),
    ]
}

async fn remove(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    let id = find_node(&bramble, &name)?;
    cluster::apps::plan::check_removal(&bramble.state(), id).map_err(ApiError::conflict)?;
    remove_controller(&bramble, id).await?;
    bramble.change(&user, NodeAction::RemoveNode { id }).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn rename(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let request: v1::NewName = read_json(&body)?;
    if !is_host_name(&request.name) {
        return Err(ApiError::bad_request(message!(
            "nodes.invalid-name",
            "invalid name: use up to 63 lowercase letters, digits and hyphens, such as window-left"
        ))
        .into());
    }
    if !bramble.state().is_node_name(&request.name) {
        return Err(ApiError::bad_request(
            message!("nodes.reserved-name", "this name is reserved for the bramble or has a special meaning on every computer; choose another \
             name"),
        )
        .into());
    }
    crate::names::check_not_used_by_app(&bramble, &request.name)?;
    let id = find_node(&bramble, &name)?;
    let name = request.name;
    bramble.change(&user, NodeAction::NameNode { id, name }).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn replace(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    let id = find_node(&bramble, &name)?;
    replace_node(&bramble, &user, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lets a node whose card was reflashed take the place of the same Pi's old node entry. The old identity can never
/// rejoin.
pub(super) async fn replace_node(bramble: &Bramble, user: &str, id: NodeId) -> Result<(), ApiError> {
    let old = {
        let state = bramble.state();
        // Treat silent nodes as down, because users are offered the replacement as soon as the old node is shown as
        // silent.
        let seen = state.for_display(&bramble.silent_nodes(&state), true);
        let node = seen.node(id).ok_or_else(|| {
            ApiError::not_found(message!("nodes.unknown", "node not found in this bramble"))
        })?;
        seen.find_predecessor(id, &node.facts).map(|(old, _)| old)
    };
    let Some(old) = old else {
        return Err(ApiError::conflict(message!(
            "nodes.nothing-to-replace",
            "there is nothing to replace: no unreachable node in this bramble has the same board"
        )));
    };
    // The old node may not have been silent long enough to be marked as down.
    let phase = NodePhase::Down;
    let marked = Action::Node(NodeAction::MarkNode { id: old, phase });
    bramble.propose_and_log(marked).await;
    remove_controller(bramble, old).await?;
    take_over(bramble, user, old, id).await
}

async fn set_cordon(
    bramble: &Bramble,
    user: &str,
    name: &str,
    cordoned: bool,
) -> Result<StatusCode, V1Error> {
    let id = find_node(bramble, name)?;
    bramble.change(user, NodeAction::Cordon { id, cordoned }).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn cordon(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    set_cordon(&bramble, &user, &name, true).await
}

async fn uncordon(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    set_cordon(&bramble, &user, &name, false).await
}

/// Replaces the set of devices that functions may use on a node.
async fn allow_devices(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::AllowDevices { allow } = read_json(&body)?;
    let devices = allow.iter().map(|device| device.parse::<Device>());
    let devices: Devices = devices
        .collect::<Result<_, UnknownDevice>>()
        .map_err(|unknown| ApiError::bad_request(unknown.message()))?;
    let id = find_node(&bramble, &name)?;
    bramble
        .change(&user, NodeAction::AllowDevices { id, devices })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
