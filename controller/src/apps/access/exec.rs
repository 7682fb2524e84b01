//! The route that runs a command in a service's container.

use api::{
    apps::exec::{EXEC_PREFIX, Exec, MAX_EXEC_BYTES},
    encoding::versioned::encode,
    message,
    streams::CONTENT_TYPE,
};
use axum::{
    Extension,
    body::Bytes,
    extract::{Path, State},
    response::Response,
};
use cluster::access::permissions::Permission::ChangeNodes;
use http::{HeaderMap, Request};
use hyper::upgrade::OnUpgrade;
use transport::frames;

use super::{abbreviate, choose_service};
use crate::{
    apps::{Apps, find},
    http::{ApiError, Route, SignedIn, StreamClient, Tag, V1Error, post, read_json},
};

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![
        post("/api/v1/apps/{name}/exec", ChangeNodes, exec)
            .max_body(MAX_EXEC_BYTES)
            .doc(Tag::Apps, "Run a command in a service's container")
            .describe(|op| op.json_body::<Exec>().returns_file(CONTENT_TYPE)),
    ]
}

async fn exec(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    upgrade: Option<Extension<OnUpgrade>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, V1Error> {
    let mut exec: Exec = read_json(&body)?;
    let Some(program) = exec.command.first().filter(|program| !program.is_empty()) else {
        return Err(ApiError::bad_request(message!("apps.command-empty", "the command is empty")).into());
    };
    let client = StreamClient::new(upgrade.map(|Extension(upgrade)| upgrade), &headers, exec.stdin)?;
    let (home, service) = {
        let state = apps.bramble.state();
        let app = find(&state, &name)?;
        (
            app.home.clone(),
            choose_service(&name, app, exec.service.clone())?,
        )
    };
    let permit = apps.admit(&user)?;
    // Every command is recorded as an event before it runs. Its arguments are omitted, because they may include a
    // password.
    let event = message!(
        "apps.command-sent",
        "The command {program} was sent to service {service} of app {name}.",
        program = abbreviate(program.split_whitespace().next().unwrap_or_default()),
        service,
        name
    );
    apps.record(&user, home.node, event).await?;
    exec.service = Some(service);
    let mut request = Request::post(format!("{EXEC_PREFIX}{}", home.generation));
    if let Some(headers) = request.headers_mut() {
        *headers = frames::upgrade_headers();
    }
    let response = apps.relay(home.node, request, encode(&exec).into()).await?;
    let process = hyper::upgrade::on(response);
    Ok(client.connect(process, apps.until_cut_off(headers, permit)).await)
}
