//! Lets users admit or refuse the nodes that are waiting to join.

use std::collections::BTreeSet;

use api::{Message, NodeId, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
};
use cluster::{
    NodeAction,
    access::permissions::Permission::{ChangeNodes, ViewNodes},
};
use http::StatusCode;

use super::{Nodes, WaitingNodes, joining::admit_action, manage::replace_node, waiting_nodes::not_waiting};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, post, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Nodes>> {
    vec![
        get("/api/v1/waiting", ViewNodes, list)
            .doc(Tag::Nodes, "List the nodes that are waiting to be admitted"),
        post("/api/v1/waiting/admit", ChangeNodes, admit_all).doc(Tag::Nodes, "Admit all waiting nodes"),
        post("/api/v1/waiting/admit-listed", ChangeNodes, admit_listed)
            .doc(Tag::Nodes, "Admit only the listed waiting nodes")
            .describe(|op| op.json_body::<v1::AdmitListed>()),
        post("/api/v1/waiting/{id}/admit", ChangeNodes, admit).doc(Tag::Nodes, "Admit a node"),
        post("/api/v1/waiting/{id}/replace", ChangeNodes, admit_as_replacement).doc(
            Tag::Nodes,
            "Admit a node to replace the unreachable node that had the same board",
        ),
        post("/api/v1/waiting/{id}/refuse", ChangeNodes, refuse).doc(Tag::Nodes, "Refuse a node permanently"),
    ]
}

/// Lists the waiting nodes, longest waiting first.
async fn list(
    State(bramble): State<Bramble>,
    State(waiting_nodes): State<WaitingNodes>,
) -> Json<Vec<v1::WaitingNode>> {
    Json(waiting_nodes.list(&bramble.state()))
}

async fn admit(
    State(bramble): State<Bramble>,
    State(waiting_nodes): State<WaitingNodes>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<NodeId>,
) -> Result<StatusCode, V1Error> {
    admit_node(&bramble, &waiting_nodes, &user, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn refuse(
    State(bramble): State<Bramble>,
    State(waiting_nodes): State<WaitingNodes>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<NodeId>,
) -> Result<StatusCode, V1Error> {
    refuse_node(&bramble, &waiting_nodes, &user, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn admit_as_replacement(
    State(bramble): State<Bramble>,
    State(waiting_nodes): State<WaitingNodes>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<NodeId>,
) -> Result<StatusCode, V1Error> {
    admit_node(&bramble, &waiting_nodes, &user, id).await?;
    replace_node(&bramble, &user, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Admits all waiting nodes except those that were previously removed. Nodes that have disconnected are skipped, and errors are
/// reported after every node has been tried.
async fn admit_all(
    State(bramble): State<Bramble>,
    State(waiting_nodes): State<WaitingNodes>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<StatusCode, V1Error> {
    let waiting = waiting_nodes.list(&bramble.state());
    admit_each(waiting, |id| admit_node(&bramble, &waiting_nodes, &user, id)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Admits the nodes that a user has seen and confirmed. Unlike [`admit_all`], it leaves out those that have arrived
/// since.
async fn admit_listed(
    State(bramble): State<Bramble>,
    State(waiting_nodes): State<WaitingNodes>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<Json<v1::AdmittedNodes>, V1Error> {
    let listed: BTreeSet<NodeId> = read_json::<v1::AdmitListed>(&body)?.nodes.into_iter().collect();
    let mut waiting = waiting_nodes.list(&bramble.state());
    waiting.retain(|node| listed.contains(&node.id));
    admit_each(waiting, |id| admit_node(&bramble, &waiting_nodes, &user, id)).await?;
    let state = bramble.state();
    let (admitted, skipped) = listed.into_iter().partition(|id| state.node(*id).is_some());
    Ok(Json(v1::AdmittedNodes { admitted, skipped }))
}

async fn admit_each<F: Future<Output = Result<(), ApiError>>>(
    waiting: Vec<v1::WaitingNode>,
    admit: impl Fn(NodeId) -> F,
) -> Result<(), ApiError> {
    let mut refused = Vec::new();
    for node in waiting.into_iter().filter(|node| !node.removed) {
        if let Err(error) = admit(node.id).await {
            let (status, reason) = error.into_parts();
            // Ignore 404, which means that the node has disconnected. The node sends another join request when it
            // returns.
            if status != StatusCode::NOT_FOUND {
                refused.push((status, Message::join(": ", [node.name.into(), reason])));
            }
        }
    }
    let Some(&(status, _)) = refused.first() else {
        return Ok(());
    };
    let reasons = refused.into_iter().map(|(_, reason)| reason);
    Err(ApiError::with_status(status, Message::join("; ", reasons)))
}

/// Admits a waiting node.
pub(super) async fn admit_node(
    bramble: &Bramble,
    waiting_nodes: &WaitingNodes,
    user: &str,
    node: NodeId,
) -> Result<(), ApiError> {
    let Some(facts) = waiting_nodes.facts(node) else {
        return Err(not_waiting());
    };
    bramble.change(user, admit_action(node, facts)).await?;
    Ok(())
}

/// Refuses a waiting node permanently.
async fn refuse_node(
    bramble: &Bramble,
    waiting_nodes: &WaitingNodes,
    user: &str,
    node: NodeId,
) -> Result<(), ApiError> {
    let Some(facts) = waiting_nodes.facts(node) else {
        return Err(not_waiting());
    };
    let action = NodeAction::RefuseNode {
        id: node,
        name: facts.name,
    };
    bramble.change(user, action).await?;
    waiting_nodes.remove(node);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    fn waiting_node(number: u128, removed: bool) -> v1::WaitingNode {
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

    /// Tries to admit nodes 1 to 6, of which node 3 was previously removed. `failures` lists the nodes whose admission
    /// fails. Returns the attempted nodes and the outcome.
    async fn try_admitting(
        failures: &[(u128, StatusCode)],
    ) -> (Vec<NodeId>, Result<(), (StatusCode, Message)>) {
        let attempted = RefCell::new(Vec::new());
        let waiting = (1..=6).map(|number| waiting_node(number, number == 3)).collect();
        let outcome = admit_each(waiting, |id| {
            attempted.borrow_mut().push(id);
            let result = failures
                .iter()
                .find(|(number, _)| NodeId::from_number(*number) == id);
            let result = result.map_or(Ok(()), |(_, status)| {
                Err(ApiError::with_status(*status, "not now"))
            });
            std::future::ready(result)
        });
        let outcome = outcome.await.map_err(ApiError::into_parts);
        (attempted.into_inner(), outcome)
    }

    #[tokio::test]
    async fn admitting_all_skips_disconnected_and_removed_nodes() {
        let all: Vec<_> = [1, 2, 4, 5, 6].map(NodeId::from_number).into();
        let gone = [(1, StatusCode::NOT_FOUND), (5, StatusCode::NOT_FOUND)];
        assert_eq!(try_admitting(&gone).await, (all.clone(), Ok(())));
        assert_eq!(try_admitting(&[]).await, (all, Ok(())));
    }

    #[tokio::test]
    async fn admitting_all_continues_after_an_error() {
        let refused = [
            (1, StatusCode::NOT_FOUND),
            (2, StatusCode::CONFLICT),
            (5, StatusCode::SERVICE_UNAVAILABLE),
        ];
        let (attempted, outcome) = try_admitting(&refused).await;
        assert_eq!(attempted.len(), 5, "{attempted:?}");
        let message = "pi-2: not now; pi-5: not now".into();
        assert_eq!(outcome, Err((StatusCode::CONFLICT, message)));
    }
}
