//! Takes away the access that a release before 0.11 gave an app although its Compose file rules it out. An app's
//! definition is encrypted, so this cannot be done when the state is loaded.
//!
//! A rollback or an earlier copy can bring such an app back at any time, so the leader checks each version of each app
//! before it sends orders for it.

use std::{collections::BTreeMap, sync::Arc};

use api::{Message, apps::Definition};
use cluster::{
    AppAction,
    apps::{App, AppChange, Outline, ports, update::plan::check_idle},
};

use crate::{
    http::ApiError,
    leader::{Bramble, Vault},
};

/// Remembers the version of each app that is known to keep to its file.
#[derive(Clone, Debug, Default)]
pub(crate) struct AppLimiter(Arc<tokio::sync::Mutex<BTreeMap<String, u64>>>);

/// Runs [`compose::apply_limits`] on a blocking thread, because a large project takes a while on a Pi.
pub(crate) async fn limit(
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

impl AppLimiter {
    /// Limits the apps that have not been checked yet. One that is being moved or updated is left for a later call.
    pub(crate) async fn run(&self, bramble: &Bramble, vault: &Vault) {
        let mut checked = self.0.lock().await;
        let unchecked = {
            let state = bramble.state();
            checked.retain(|name, version| state.apps().get(name).is_some_and(|app| app.version == *version));
            let apps = state.apps().iter();
            let apps =
                apps.filter(|(name, app)| !checked.contains_key(*name) && check_idle(name, app).is_ok());
            Vec::from_iter(apps.map(|(name, app)| (name.to_owned(), app.clone())))
        };
        if unchecked.is_empty() || !bramble.controllers_are_current() {
            return;
        }
        for (name, app) in unchecked {
            match change_to_limit(bramble, vault, &name, &app).await {
                Ok(Some(change)) => {
                    bramble
                        .propose_and_log(AppAction::change(&name, change).into())
                        .await
                }
                Ok(None) => _ = checked.insert(name, app.version),
                // The definition cannot be decrypted at the moment, so no node receives it either.
                Err(_) => {}
            }
        }
    }
}

/// Returns the change that the app needs, if any.
async fn change_to_limit(
    bramble: &Bramble,
    vault: &Vault,
    name: &str,
    app: &App,
) -> Result<Option<AppChange>, ApiError> {
    let definition = vault.open_app(&bramble.state(), name, &app.definition)?;
    let (definition, mut closed) = limit(name, definition).await?;
    let mut outline = Outline::of(&definition.model);
    let chosen = app.names.port.as_ref();
    if app.outline.limits.closed_name(chosen).is_none() {
        closed.extend(outline.limits.closed_name(chosen));
    }
    if closed.is_empty() {
        return Ok(None);
    }
    outline.limits.closed = closed.into_iter().map(Into::into).collect();
    let state = bramble.state();
    ports::release_configured(&state, &mut outline);
    ports::assign(&state, name, &mut outline);
    Ok(Some(AppChange::Limit {
        version: app.version,
        definition: vault.seal_app(&state, name, &definition)?,
        outline: Box::new(outline),
    }))
}
