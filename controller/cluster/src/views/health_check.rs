//! Reports when an image has a `HEALTHCHECK` that the function does not use, or when a function enables the health
//! check but its image has none.

use api::{
    Message,
    functions::{
        health_check::HealthCheckKind,
        images::{HeldImage, built_in},
    },
    message,
};

use crate::{functions::Function, leader::memory::LeaderMemory, state::State};

/// Returns advice if the function's health check setting does not match its image. Unless the image is built in,
/// returns `None` until a node has it.
pub(super) fn advice(state: &State, memory: &LeaderMemory, function: &Function) -> Option<Message> {
    let name = &function.spec.image;
    let is_function_image = |held: &&HeldImage| match &function.image {
        Some(facts) => facts.matches(held),
        // Just after a deployment, the image has not been looked up yet, so match it by name.
        None => held.names.contains(name) || held.names.contains(&format!("{name}:latest")),
    };
    let kind = if built_in(name).is_some() {
        None
    } else {
        let nodes = state.nodes().keys();
        let mut held = nodes.filter_map(|id| memory.reports.held(*id)).flatten();
        held.find(is_function_image)?.health_check
    };
    match (function.spec.health_check_choice(), kind) {
        (None, Some(HealthCheckKind::Custom)) => Some(message!(
            "status.health-check-unused",
            "Its image has a HEALTHCHECK, which is not being run. To restart replicas that fail it, turn it on in the function's settings or set the annotation `bramble.healthcheck=true`."
        )),
        (Some(true), None) => Some(message!(
            "status.health-check-missing",
            "Its image has no HEALTHCHECK, so only the HTTP liveness check runs. Rebuild it with a HEALTHCHECK and a new LABEL, so that it counts as a new image, or remove the annotation `bramble.healthcheck`."
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{bramble, moment, name};

    const CHECKED: &str = r#"web,"annotations":{"bramble.healthcheck":"true"}"#;

    #[test]
    fn a_missing_health_check_is_reported() {
        let state = bramble().pi(1).deployed(CHECKED).build();
        let memory = LeaderMemory::new(&state, moment(0));
        let advice = advice(&state, &memory, state.function(&name("web")).unwrap());
        assert!(advice.unwrap().contains("has no HEALTHCHECK"));
    }
}
