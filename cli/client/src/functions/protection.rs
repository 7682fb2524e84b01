//! `bramble protect` and `bramble unprotect`: change who can call a function.

use std::time::Duration;

use api::{
    FunctionName,
    protection::{ALLOW, ALLOW_FROM, AUTH, CALL_KEYS_PATH, CallKey, NewCallKey, REQUIRED},
    v1,
};
use clap::Args;
use http::{HeaderValue, Method, Response, StatusCode};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{describe, wait::WaitFlags};
use crate::{
    connection::connect::{self, Api, Named},
    failure::Failure,
    output::out::Out,
};

/// How long to wait for a call key. The wait is limited so that unprotected functions can be called even if no
/// controller responds.
const CALL_KEY_TIMEOUT: Duration = Duration::from_secs(5);

/// Arguments of `protect`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble protect door
  bramble protect door --allow user:anna,token:ben/phone,function:button
  bramble protect door --from 192.168.1.0/24

Admins and the namespace's deployers always have access. Each option replaces its previous list.")]
pub(crate) struct ProtectArgs {
    #[command(flatten)]
    function: Named,
    /// Grant access to a comma-separated list of user:NAME, token:USER/NAME and function:NAME, or to `none`
    #[arg(long, value_name = "CALLERS")]
    allow: Vec<String>,
    /// Accept calls only from a comma-separated list of addresses and networks, or from `any`
    #[arg(long, value_name = "NETWORKS")]
    from: Vec<String>,
    #[command(flatten)]
    wait: WaitFlags,
}

/// Arguments of `unprotect`.
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  bramble unprotect door")]
pub(crate) struct UnprotectArgs {
    #[command(flatten)]
    function: Named,
    #[command(flatten)]
    wait: WaitFlags,
}

/// Makes a function require credentials.
pub(crate) async fn protect(args: ProtectArgs, out: &Out) -> Result<(), Failure> {
    let name = args.function.parse()?;
    let api = args.function.target.connect(None).await?;
    let mut annotations = json!({AUTH: REQUIRED});
    for (key, items, reset) in [(ALLOW, args.allow, "none"), (ALLOW_FROM, args.from, "any")] {
        if !items.is_empty() {
            annotations[key] = json!((items != [reset]).then(|| items.join(",")));
        }
    }
    annotate(&api, &name, annotations).await?;
    let shown = connect::display_name(&name);
    out.line(format!("Protected: {shown}."))?;
    out.note(format!(
        "Create a token for it with `bramble token create NAME --function {shown}`."
    ));
    args.wait.until_started(&api, &name, out).await
}

/// Lets anyone call a function.
pub(crate) async fn unprotect(args: UnprotectArgs, out: &Out) -> Result<(), Failure> {
    let name = args.function.parse()?;
    let api = args.function.target.connect(None).await?;
    let namespace = name.namespace();
    let settings: v1::Namespace = api.get(&format!("/api/v1/namespaces/{namespace}")).await?;
    if settings.auth_required {
        return Err(Failure::failed(format!(
            "namespace {namespace} protects all of its functions; an admin can change that with \
             `bramble namespace update {namespace} --auth optional`"
        )));
    }
    annotate(&api, &name, json!({AUTH: null, ALLOW: null, ALLOW_FROM: null})).await?;
    out.line(format!(
        "Anyone on the network can now call {}.",
        connect::display_name(&name)
    ))?;
    args.wait.until_started(&api, &name, out).await
}

async fn annotate(api: &Api, name: &FunctionName, annotations: Value) -> Result<(), Failure> {
    match api
        .send_json(
            Method::PATCH,
            &describe::path(name),
            &json!({"annotations": annotations}),
        )
        .await
    {
        Ok(_) => Ok(()),
        Err(failure) => Err(api.with_suggestion(failure, name).await),
    }
}

/// Whether the gateway, rather than the function, has refused a call for lack of credentials.
pub(super) fn needs_key<B>(response: &Response<B>) -> bool {
    response.status() == StatusCode::UNAUTHORIZED && response.headers().contains_key(api::message::HEADER)
}

/// Returns a call key that identifies the user, if a user is signed in and the function is protected.
pub(super) async fn call_key(function: &Named) -> Option<HeaderValue> {
    let api = function.target.connect(None).await.ok()?;
    let request = NewCallKey {
        function: function.parse().ok()?,
    };
    let response = timeout(
        CALL_KEY_TIMEOUT,
        api.send_json(Method::POST, CALL_KEYS_PATH, &request),
    )
    .await
    .ok()?
    .ok()?;
    serde_json::from_slice::<CallKey>(&response.body)
        .ok()?
        .key?
        .try_into()
        .ok()
}
