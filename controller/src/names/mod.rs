//! Shows and changes the bramble's `.local` name, and renames a new bramble whose name is in use.

use std::time::Duration;

use api::names::LocalNameSetting;
use axum::{Extension, Json, body::Bytes, extract::State};
use cluster::{
    SettingsAction,
    access::permissions::Permission::{ChangeNodes, ViewNodes},
    names::{self, RenameError},
};
use http::StatusCode;
use tokio_util::sync::CancellationToken;

use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, bind, get, provides, put, read_json},
    leader::{Bramble, LeaderTask, run_while_leading},
};

const PATH: &str = "/api/v1/local-name";

/// The shared state for changing the bramble's `.local` name.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    bramble: Bramble,
}

provides!(Names { bramble: Bramble });

impl Names {
    pub(crate) fn new(bramble: &Bramble) -> Self {
        Self {
            bramble: bramble.clone(),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        let routes: Vec<Route<Self>> = vec![
            get(PATH, ViewNodes, show).doc(Tag::Settings, "Get the bramble's name on the local network"),
            put(PATH, ChangeNodes, change)
                .doc(Tag::Settings, "Set the bramble's name on the local network")
                .describe(|op| op.json_body::<LocalNameSetting>()),
        ];
        bind(self, [routes])
    }

    /// Renames the bramble when necessary, until `stop` is cancelled.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        run_while_leading(&self.bramble, stop, self.clone()).await;
    }
}

impl LeaderTask for Names {
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn pass(&mut self) -> Option<Duration> {
        let bramble = &self.bramble;
        let name = names::automatic_name(&bramble.state(), &bramble.memory());
        if name.is_some() {
            bramble
                .propose_and_log(SettingsAction::SetLocalName { name }.into())
                .await;
        }
        None
    }
}

/// Checks that `name.local` is not an app's address. The app's scripts would otherwise share an origin with the portal.
pub(crate) fn check_not_used_by_app(bramble: &Bramble, name: &str) -> Result<(), ApiError> {
    let (state, memory) = (bramble.state(), bramble.memory());
    match cluster::apps::names::owner(memory.nodes(&state), name) {
        Some(app) => Err(ApiError::conflict(api::message!(
            "names.used-by-app",
            "{name}.local is the address of the app {app}; choose another name",
            name,
            app
        ))),
        None => Ok(()),
    }
}

async fn show(State(bramble): State<Bramble>) -> Json<LocalNameSetting> {
    Json(names::setting(&bramble.state(), &bramble.memory(), bramble.id))
}

async fn change(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let LocalNameSetting { name, .. } = read_json(&body)?;
    let name = names::chosen_name(&bramble.state(), name.as_deref().unwrap_or_default());
    let name = name.map_err(|error| match error {
        RenameError::Invalid(reason) => ApiError::bad_request(reason),
        RenameError::Conflict(reason) => ApiError::conflict(reason),
    })?;
    if let Some(local) = &name {
        check_not_used_by_app(&bramble, &local.name)?;
    }
    bramble
        .change(&user, SettingsAction::SetLocalName { name })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
