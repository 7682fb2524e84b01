//! `/api/v1/`: membership, settings of nodes, and the first visit.

use std::time::Duration;

use api::{
    Device, Devices, NodeId, any_case, devices::UnknownDevice, light::LightSettings, settings::is_host_name,
    v1,
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    NodeAction, SettingsAction,
    leader::lights::LONGEST_IDENTIFY,
    nodes::{NodePhase, autopilot::ControllerPreference},
};
use http::StatusCode;
use serde::de::DeserializeOwned;

use crate::{
    Controller, Visitor,
    access::auth::SignedIn,
    http::{ApiError, V1Error},
    nodes::waiting_nodes::node_named,
};

/// The result of a change: 204, or the reason why not.
type Changed = Result<StatusCode, V1Error>;

const DONE: Changed = Ok(StatusCode::NO_CONTENT);

/// Reads the body of a request.
pub(crate) fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    any_case::from_slice(body)
        .map_err(|error| ApiError::bad_request(format!("the body cannot be read: {error}")))
}

pub(crate) fn node(controller: &Controller, name: &str) -> Result<NodeId, ApiError> {
    let state = controller.state();
    node_named(&state, name).ok_or_else(|| ApiError::not_found(format!("no node {name} in this bramble")))
}

/// GET `/api/v1/waiting`: nodes that wait to be admitted, the longest waiting first.
pub(crate) async fn waiting(State(controller): State<Controller>) -> Json<Vec<v1::WaitingNode>> {
    Json(controller.joining.list(&controller.state()))
}

/// POST `/api/v1/waiting/{id}/admit`: admits a node.
pub(crate) async fn admit(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<NodeId>,
) -> Changed {
    controller.admit(&user, id).await?;
    DONE
}

/// POST `/api/v1/waiting/{id}/refuse`: refuses a node for good.
pub(crate) async fn refuse(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<NodeId>,
) -> Changed {
    controller.refuse(&user, id).await?;
    DONE
}

/// POST `/api/v1/waiting/{id}/replace`: admits a node as the replacement of the silent one with the same board.
pub(crate) async fn admit_in_place(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<NodeId>,
) -> Changed {
    controller.admit(&user, id).await?;
    controller.replace(&user, id).await?;
    DONE
}

/// POST `/api/v1/nodes/{name}/replace`: makes a node the replacement of the silent one with the same board.
pub(crate) async fn replace(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Changed {
    let id = node(&controller, &name)?;
    controller.replace(&user, id).await?;
    DONE
}

/// POST `/api/v1/waiting/admit`: admits all nodes that wait at this moment, except those that were removed before.
/// Nodes that disconnected meanwhile are skipped; errors are reported after all nodes have been tried.
pub(crate) async fn admit_all(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Changed {
    let waiting = controller.joining.list(&controller.state());
    admit_each(waiting, |id| controller.admit(&user, id)).await?;
    DONE
}

async fn admit_each<F: Future<Output = Result<(), ApiError>>>(
    waiting: Vec<v1::WaitingNode>,
    admit: impl Fn(NodeId) -> F,
) -> Result<(), ApiError> {
    let mut refused = Vec::new();
    for node in waiting.into_iter().filter(|node| !node.removed) {
        if let Err(error) = admit(node.id).await {
            let (status, words) = error.into_parts();
            // It will send another join request when it is back.
            if status != StatusCode::NOT_FOUND {
                refused.push((status, format!("{}: {words}", node.name)));
            }
        }
    }
    let Some((status, _)) = refused.first() else {
        return Ok(());
    };
    let words: Vec<_> = refused.iter().map(|(_, words)| words.as_str()).collect();
    Err(ApiError::with_status(*status, words.join("; ")))
}

/// GET `/api/v1/meetings`: other brambles in sight with the same join key, about which a user has to decide.
pub(crate) async fn meetings(State(controller): State<Controller>) -> Json<Vec<v1::Meeting>> {
    Json(controller.meetings.list())
}

/// POST `/api/v1/dissolve`: dissolves this bramble, with all that it holds, into one of these.
pub(crate) async fn dissolve(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Changed {
    let v1::Dissolve { into } = read(&body)?;
    controller.give_up(&user, into).await?;
    DONE
}

/// DELETE `/api/v1/nodes/{name}`: removes a node from the bramble.
pub(crate) async fn remove(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Changed {
    let id = node(&controller, &name)?;
    controller.let_leave(id).await?;
    controller.change(&user, NodeAction::RemoveNode { id }).await?;
    DONE
}

/// How long a board identifies itself by default.
const IDENTIFY: Duration = Duration::from_secs(60);

/// POST `/api/v1/nodes/{name}/identify`: identifies a board by its light; the body may set the duration.
pub(crate) async fn identify(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Changed {
    let long = identify_for(&body)?;
    let id = node(&controller, &name)?;
    let is_down = |state: &cluster::State| {
        let node = state.nodes().get(&id);
        node.is_some_and(|node| node.phase == NodePhase::Down)
    };
    if !long.is_zero() && is_down(&controller.state()) {
        return Err(ApiError::conflict(format!(
            "{name} does not answer, so its light cannot identify it: is it plugged in and on this network?"
        ))
        .into());
    }
    let until = (!long.is_zero()).then(|| controller.clock.wall().after(long));
    controller
        .change(&user, NodeAction::Identify { id, until })
        .await?;
    DONE
}

/// Reads the duration from the body.
fn identify_for(body: &[u8]) -> Result<Duration, ApiError> {
    let asked: v1::Identify = if body.is_empty() {
        v1::Identify::default()
    } else {
        read(body)?
    };
    let long = asked
        .seconds
        .map_or(IDENTIFY, |seconds| Duration::from_secs(seconds.into()));
    match long > LONGEST_IDENTIFY {
        true => Err(ApiError::bad_request(
            "a board identifies itself for 3600 seconds at most",
        )),
        false => Ok(long),
    }
}

/// POST `/api/v1/waiting/{id}/identify`: identifies a waiting node's board by its light; the body may set the
/// duration.
pub(crate) async fn identify_waiting(
    State(controller): State<Controller>,
    Path(id): Path<NodeId>,
    body: Bytes,
) -> Changed {
    controller.identify_waiting(id, identify_for(&body)?)?;
    DONE
}

/// GET `/api/v1/lights`: the settings of all lights.
pub(crate) async fn lights(State(controller): State<Controller>) -> Json<LightSettings> {
    Json(controller.state().lights())
}

/// PUT `/api/v1/lights`: changes the settings of all lights.
pub(crate) async fn set_lights(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Changed {
    let settings: LightSettings = read::<v1::NewLights>(&body)?.into();
    if settings.brightness > 100 {
        return Err(ApiError::bad_request("brightness is a percentage: 0 is dark, 100 is full").into());
    }
    controller
        .change(&user, SettingsAction::SetLights { settings })
        .await?;
    DONE
}

/// PUT `/api/v1/nodes/{name}/name`: renames a node.
pub(crate) async fn rename(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Changed {
    let wanted: v1::NewName = read(&body)?;
    if !is_host_name(&wanted.name) {
        return Err(ApiError::bad_request(
            "use lower case letters, digits and hyphens, at most 63, such as window-left",
        )
        .into());
    }
    if !controller.state().is_node_name(&wanted.name) {
        return Err(ApiError::bad_request(
            "this name is reserved for the bramble itself or for every computer: choose another",
        )
        .into());
    }
    let id = node(&controller, &name)?;
    let name = wanted.name;
    controller
        .change(&user, NodeAction::NameNode { id, name })
        .await?;
    DONE
}

async fn set_cordon(controller: Controller, user: String, name: String, cordoned: bool) -> Changed {
    let id = node(&controller, &name)?;
    controller
        .change(&user, NodeAction::Cordon { id, cordoned })
        .await?;
    DONE
}

/// POST `/api/v1/nodes/{name}/cordon`: stops placing new replicas on a node.
pub(crate) async fn cordon(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Changed {
    set_cordon(controller, user, name, true).await
}

/// POST `/api/v1/nodes/{name}/uncordon`: places replicas on it again.
pub(crate) async fn uncordon(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Changed {
    set_cordon(controller, user, name, false).await
}

/// GET `/api/v1/controllers`: the number of controllers that a user set.
pub(crate) async fn controllers(State(controller): State<Controller>) -> Json<v1::Controllers> {
    let count = controller.state().controllers_wanted();
    Json(v1::Controllers { count })
}

/// PUT `/api/v1/controllers`: sets the number of controllers.
pub(crate) async fn set_controller_count(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Changed {
    let v1::Controllers { count } = read(&body)?;
    if count.is_some_and(|count| ![1, 3, 5].contains(&count)) {
        return Err(ApiError::bad_request(
            "count must be 1, 3 or 5, or absent for as many as fit: an even number survives no more than one less",
        )
        .into());
    }
    controller
        .change(&user, NodeAction::WantControllers { count })
        .await?;
    DONE
}

/// PUT `/api/v1/nodes/{name}/controller`: sets whether a node should be a controller.
pub(crate) async fn set_controller_preference(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Changed {
    let v1::NewControllerPreference { preference: wish } = read(&body)?;
    let wish = ControllerPreference::from_name(&wish).ok_or_else(|| {
        ApiError::bad_request(format!("`wish` must be pinned, excluded or none, not `{wish}`"))
    })?;
    let id = node(&controller, &name)?;
    controller
        .change(
            &user,
            NodeAction::SetControllerPreference { id, preference: wish },
        )
        .await?;
    DONE
}

/// PUT `/api/v1/nodes/{name}/devices`: sets the devices of a node that functions may use; all others are revoked.
pub(crate) async fn allow_devices(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Changed {
    let v1::AllowDevices { allow } = read(&body)?;
    let devices = allow.iter().map(|device| device.parse::<Device>());
    let devices: Devices = devices
        .collect::<Result<_, UnknownDevice>>()
        .map_err(|unknown| ApiError::bad_request(unknown.to_string()))?;
    let id = node(&controller, &name)?;
    controller
        .change(&user, NodeAction::AllowDevices { id, devices })
        .await?;
    DONE
}

/// POST `/api/v1/first-visit`: chooses the admin password, once. Public, but needs the code.
pub(crate) async fn first_visit(
    State(controller): State<Controller>,
    visitor: Option<Extension<Visitor>>,
    body: Bytes,
) -> Changed {
    let visit: v1::FirstVisit = read(&body)?;
    let from = visitor.map_or_else(Visitor::unknown, |Extension(visitor)| visitor);
    controller
        .try_first_visit(from, &visit.code, &visit.password)
        .await?;
    DONE
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    fn waits(number: u128, removed: bool) -> v1::WaitingNode {
        v1::WaitingNode {
            id: NodeId::from_number(number),
            name: format!("pi-{number}"),
            board: "Raspberry Pi 4 Model B".to_owned(),
            memory_bytes: 1 << 30,
            fingerprint: "k7q2-m9fd".to_owned(),
            address: "192.168.1.20".to_owned(),
            waiting_minutes: 1,
            removed,
            identifies: false,
            replaces: None,
        }
    }

    /// Admits nodes 1 to 6, of which 3 was removed before; `answers` are for those that cannot be admitted. Returns
    /// which nodes were tried.
    async fn admitted(answers: &[(u128, StatusCode)]) -> (Vec<NodeId>, Result<(), (StatusCode, String)>) {
        let asked = RefCell::new(Vec::new());
        let waiting = (1..=6).map(|number| waits(number, number == 3)).collect();
        let outcome = admit_each(waiting, |id| {
            asked.borrow_mut().push(id);
            let answer = answers
                .iter()
                .find(|(number, _)| NodeId::from_number(*number) == id);
            let answer = answer.map_or(Ok(()), |(_, status)| {
                Err(ApiError::with_status(*status, "not now"))
            });
            std::future::ready(answer)
        });
        let outcome = outcome.await.map_err(ApiError::into_parts);
        (asked.into_inner(), outcome)
    }

    #[tokio::test]
    async fn all_who_wait_are_let_in_past_those_that_are_gone_and_never_one_that_was_removed() {
        let all: Vec<_> = [1, 2, 4, 5, 6].map(NodeId::from_number).into();
        let gone = [(1, StatusCode::NOT_FOUND), (5, StatusCode::NOT_FOUND)];
        assert_eq!(admitted(&gone).await, (all.clone(), Ok(())));
        assert_eq!(admitted(&[]).await, (all, Ok(())));
    }

    #[tokio::test]
    async fn what_stands_in_the_way_of_some_is_said_when_all_had_their_turn() {
        let refused = [
            (1, StatusCode::NOT_FOUND),
            (2, StatusCode::CONFLICT),
            (5, StatusCode::SERVICE_UNAVAILABLE),
        ];
        let (asked, outcome) = admitted(&refused).await;
        assert_eq!(asked.len(), 5, "{asked:?}");
        let words = "pi-2: not now; pi-5: not now".to_owned();
        assert_eq!(outcome, Err((StatusCode::CONFLICT, words)));
    }
}
