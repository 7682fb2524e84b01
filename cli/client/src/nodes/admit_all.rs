//! `bramble nodes admit --all`: lists the waiting nodes, blinks their lights, asks for confirmation, and admits only
//! the listed nodes.

use api::v1::{AdmitListed, AdmittedNodes, Identify, WaitingNode};
use http::Method;

use crate::{
    connection::connect::Api,
    failure::{Exit, Failure},
    output::{out::Out, table::plain},
    prompt::confirm,
};

/// How long the lights blink while the user checks the boards. Admitting a node ends its blinking.
const BLINK_SECONDS: u32 = 600;

pub(super) async fn run(api: &Api, is_confirmed: bool, out: &Out) -> Result<(), Failure> {
    let all: Vec<WaitingNode> = api.get("/api/v1/waiting").await?;
    let (removed, listed): (Vec<_>, Vec<_>) = all.into_iter().partition(|node| node.removed);
    for node in removed {
        let name = plain(&node.name);
        out.note(format!(
            "Skipping {name}, which was previously removed. To admit it, run `bramble nodes admit {name}`."
        ));
    }
    if listed.is_empty() {
        out.note("No new nodes are waiting.");
        return Ok(());
    }
    out.table(&super::table(&listed))?;
    if !is_confirmed {
        blink(api, &listed, BLINK_SECONDS).await?;
        out.note(
            "The status lights of these nodes should now be blinking. Admit them only if each one is yours.",
        );
        if let Err(declined) = confirm(out) {
            blink(api, &listed, 0).await?;
            return Err(declined);
        }
    }

    let body = AdmitListed {
        nodes: listed.iter().map(|node| node.id).collect(),
    };
    let response = api
        .send_json(Method::POST, "/api/v1/waiting/admit-listed", &body)
        .await?;
    let AdmittedNodes { admitted, .. } = serde_json::from_slice(&response.body)
        .map_err(|error| Failure::failed(format!("cannot read the response: {error}")))?;
    let mut skipped = Vec::new();
    for node in &listed {
        if admitted.contains(&node.id) {
            out.line(format!("Admitted: {}.", plain(&node.name)))?
        } else {
            skipped.push(plain(&node.name).to_string())
        }
    }
    if skipped.is_empty() {
        Ok(())
    } else {
        Err(Failure::not_found(format!(
            "no longer waiting, so not admitted: {}; check the power and network, then try again",
            skipped.join(", ")
        )))
    }
}

/// Blinks the lights of the nodes that are still waiting, or stops the blinking if `seconds` is 0.
async fn blink(api: &Api, nodes: &[WaitingNode], seconds: u32) -> Result<(), Failure> {
    let body = Identify {
        seconds: Some(seconds),
    };
    for node in nodes {
        let path = format!("/api/v1/waiting/{}/identify", node.id);
        match api.send_json(Method::POST, &path, &body).await {
            Err(failure) if failure.exit != Exit::NotFound => return Err(failure),
            _ => {}
        }
    }
    Ok(())
}
