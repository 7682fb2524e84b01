//! Finds apps that have more access than their Compose files allow, and closes it. `cluster::apps::exposure` compares them.

use std::time::Duration;

use api::{apps::Definition, v1};
use axum::{
    Extension,
    extract::{Path, State},
};
use cluster::{
    access::permissions::Permission::ChangeNodes,
    apps::{
        exposure::{self, Exposure},
        ports,
        update::plan::check_idle,
    },
};
use http::StatusCode;

use super::{
    Apps,
    deploy::{Deployment, read, refusal},
    find,
};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, post},
    leader::LeaderTask,
};

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![post("/api/v1/apps/{name}/close", ChangeNodes, close).doc(
        Tag::Apps,
        "Deploy an app's own Compose file again, so that its limits on access hold",
    )]
}

async fn close(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    let app = find(&apps.bramble.state(), &name)?.clone();
    check_idle(&name, &app).map_err(ApiError::conflict)?;
    let project = apps.open(&apps.bramble.state(), &name, &app)?.project;
    let (reading, project) = read(&apps, Some(name.clone()), None, project).await?;
    let model = reading.model.ok_or_else(|| refusal(reading.check))?;
    apps.check_volumes_stay(&name, None, &model)?;
    let deployment = Deployment {
        name: &name,
        definition: Definition::new(project, model),
        images: app.images,
        namespaces: None,
        place: v1::AppPlace::default(),
        ports: ports::Published::new(),
        restored_bytes: None,
        choices: v1::UpdateApp::default(),
        stopped: app.stopped,
        copy: None,
    };
    Box::pin(apps.deploy(&user, deployment)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Reads each app's Compose file again whenever the app or the Pis' subnets have changed.
pub(super) struct Inspector<'a>(pub(super) &'a Apps);

impl LeaderTask for Inspector<'_> {
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn pass(&mut self) -> Option<Duration> {
        let (apps, bramble) = (self.0, &self.0.bramble);
        let (name, version, subnets, definition) = {
            let state = bramble.state();
            let (name, app, subnets) = {
                let memory = bramble.memory();
                let (name, app) = exposure::unchecked(memory.nodes(&state))?;
                (
                    name.to_owned(),
                    app.clone(),
                    exposure::subnets(memory.nodes(&state)),
                )
            };
            let definition = apps.open(&state, &name, &app).ok()?;
            (name, app.version, subnets, definition)
        };
        let (reading, _) = read(apps, Some(name.clone()), None, definition.project)
            .await
            .ok()?;
        let exposure = Exposure::of(
            version,
            subnets,
            &definition.model,
            &reading.model.unwrap_or_default(),
        );
        let state = bramble.state();
        bramble
            .memory()
            .apps
            .record_exposure(state.apps(), name, exposure);
        Some(Duration::from_millis(100))
    }
}
