//! Takes away the access that an app was stored with although its Compose file rules it out.
//!
//! A rollback or an earlier copy can bring such an app back at any time, so the leader checks each version of each app
//! before it sends orders for it.

use std::{collections::BTreeMap, sync::Arc};

use api::{Message, apps::Definition};
use cluster::{
    AppAction,
    apps::{App, AppChange, Outline, ports, update::plan::check_idle},
};

use super::{Apps, deploy::release_configured_ports};
use crate::http::ApiError;

/// The version of each app that is known to keep to its file.
pub(super) type Checked = Arc<tokio::sync::Mutex<BTreeMap<String, u64>>>;

/// Runs [`compose::apply_limits`] on a blocking thread, because a large project takes a while on a Pi.
pub(super) async fn apply(
    name: &str,
    mut definition: Definition,
) -> Result<(Definition, Vec<Message>), ApiError> {
    let name = name.to_owned();
    let applied = tokio::task::spawn_blocking(move || {
        let closed = compose::apply_limits(&name, &definition.project, &mut definition.model);
        (definition, closed)
    });
    applied
        .await
        .map_err(|error| ApiError::unavailable(error.to_string()))
}

impl Apps {
    /// Limits the apps that have not been checked yet. One that is being moved or updated is left for a later call.
    pub(super) async fn limit_all(&self) {
        let mut checked = self.checked.lock().await;
        let unchecked = {
            let state = self.bramble.state();
            checked.retain(|name, version| state.apps().get(name).is_some_and(|app| app.version == *version));
            let apps = state.apps().iter();
            let apps =
                apps.filter(|(name, app)| !checked.contains_key(*name) && check_idle(name, app).is_ok());
            Vec::from_iter(apps.map(|(name, app)| (name.to_owned(), app.clone())))
        };
        if unchecked.is_empty() || !self.bramble.controllers_are_current() {
            return;
        }
        for (name, app) in unchecked {
            match self.change_to_limit(&name, &app).await {
                Ok(Some(change)) => {
                    self.bramble
                        .propose_and_log(AppAction::change(&name, change).into())
                        .await
                }
                Ok(None) => _ = checked.insert(name, app.version),
                // The definition cannot be decrypted at the moment, so no node receives it either.
                Err(_) => {}
            }
        }
    }

    /// Returns the change that the app needs, if any.
    async fn change_to_limit(&self, name: &str, app: &App) -> Result<Option<AppChange>, ApiError> {
        let definition = self.open(&self.bramble.state(), name, app)?;
        let (definition, mut closed) = apply(name, definition).await?;
        let mut outline = Outline::of(&definition.model);
        let chosen = app.names.port.as_ref();
        if app.outline.limits.closed_name(chosen).is_none() {
            closed.extend(outline.limits.closed_name(chosen));
        }
        if closed.is_empty() {
            return Ok(None);
        }
        outline.limits.closed = closed.into_iter().map(Into::into).collect();
        let state = self.bramble.state();
        release_configured_ports(&state, &mut outline);
        ports::assign(&state, name, &mut outline);
        Ok(Some(AppChange::Limit {
            version: app.version,
            definition: self.seal(name, &definition)?,
            outline: Box::new(outline),
        }))
    }
}
