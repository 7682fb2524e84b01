//! Changes some of a function's settings and keeps the rest.

use std::{collections::BTreeSet, sync::Arc};

use api::{FunctionSpec, functions::spec::FunctionPatch};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
    response::{IntoResponse, Response},
};
use cluster::{
    FunctionAction, PlacementAction, access::permissions::Permission::ChangeFunctions, functions::Function,
    state::command::Expect,
};
use http::{HeaderMap, StatusCode};
use tracing::warn;

use super::{
    Functions,
    openfaas::{
        existing_name,
        functions::{report, validate},
        no_such_function,
    },
};
use crate::{
    http::{Route, SignedIn, Tag, V1Error, patch, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Functions>> {
    vec![
        patch("/api/v1/functions/{namespace}/{name}", ChangeFunctions, change)
            .doc(
                Tag::Functions,
                "Change some of a function's settings and redeploy it",
            )
            .describe(|op| op.json_body::<FunctionPatch>().returns_nothing()),
    ]
}

async fn change(
    State(functions): State<Functions>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name)): Path<(String, String)>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, V1Error> {
    let patch: FunctionPatch = read_json(&body)?;
    let (bramble, full_name) = (&functions.bramble, existing_name(&name, &namespace)?);
    let current = || {
        let function = bramble.state().function(&full_name).cloned();
        function.ok_or_else(|| no_such_function(&name, &namespace))
    };
    // Validation can be slow, so it runs without the `deploying` lock. It is repeated if the function changes in the
    // meantime.
    loop {
        let base = current()?.spec;
        let mut spec = validate(&functions, &patch.apply(&base), &namespace, Some(&base)).await?;
        if base.has_dormant_schedule() && !patch.changes_schedule() {
            spec.standalone_schedule = false;
        }
        // A teacher who changes another setting does not hand out the image.
        spec.registry_only =
            cluster::functions::images::is_registry_only(&bramble.state(), &base) && spec.image == base.image;
        spec.pin_changes(&base, &patch);
        let spec = Arc::new(spec);
        let action = FunctionAction::PutFunction {
            spec: Arc::clone(&spec),
            expect: Expect::Present,
        };
        let _exclusive = functions.deploying.write().await;
        let before = current()?;
        if before.spec == base {
            let state = bramble.state();
            bramble.change(&user, action).await?;
            restore_replicas(bramble, &user, &before, &spec).await;
            let wants_notes = headers
                .get("prefer")
                .is_some_and(|value| value == "return=representation");
            return Ok(if wants_notes {
                Json(report(bramble, &state, &full_name, &BTreeSet::new())).into_response()
            } else {
                StatusCode::NO_CONTENT.into_response()
            });
        }
    }
}

/// Restores a manually set replica count after a patch, because redeploying resets the count to the function's minimum,
/// if it has one. Does nothing if the patch changed the minimum or maximum.
async fn restore_replicas(bramble: &Bramble, user: &str, before: &Function, spec: &FunctionSpec) {
    let bounds = |spec: &FunctionSpec| (spec.scale_min(), spec.scale_max());
    let was_reset = spec.scale_min().is_some_and(|min| before.wanted > min);
    if was_reset && !before.scaled_by_load && bounds(spec) == bounds(&before.spec) {
        let action = PlacementAction::scale(spec.name.clone(), before.wanted, "");
        if bramble.change(user, action).await.is_err() {
            warn!("failed to restore the number of replicas of a function");
        }
    }
}
