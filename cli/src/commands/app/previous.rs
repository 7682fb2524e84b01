//! Compares a project with what the bramble has from an earlier deployment.

use api::{apps::Project, v1::Apps};
use compose::NAME_VARIABLE;

use super::{
    path,
    project::{Loaded, name_of},
};
use crate::commands::{connect::Api, failure::Failure, out::Out};

async fn project(api: &Api, apps: &Apps, name: &str) -> Result<Option<Project>, Failure> {
    if apps.apps.iter().all(|app| app.name != name) {
        return Ok(None);
    }
    api.get(&format!("{}/project", path(name))).await.map(Some)
}

fn has_kept_volumes(apps: &Apps, name: &str) -> bool {
    apps.kept.iter().any(|kept| kept.reusable && kept.app == name)
}

/// Stores the name that the project asks for, even if there is none, to distinguish it from a project that 0.7 sent.
pub(super) fn with_requested_name(loaded: Loaded) -> Project {
    let mut project = loaded.project;
    project
        .variables
        .insert(NAME_VARIABLE.to_owned(), loaded.check.name.unwrap_or_default());
    project
}

/// Returns the app's name if it was deployed by 0.7, which ignored `COMPOSE_PROJECT_NAME`. Its volumes belong to that name.
pub(super) async fn earlier_name(api: &Api, apps: &Apps, loaded: &Loaded) -> Result<Option<String>, Failure> {
    let mut unnamed = loaded.project.clone();
    let is_from_shell = unnamed
        .variables
        .insert(NAME_VARIABLE.to_owned(), String::new())
        .is_some();
    let earlier = compose::read(None, &unnamed)
        .check
        .name
        .unwrap_or_else(|| name_of(loaded.folder()));
    let name = &loaded.name;
    if loaded.check.name.is_none() || earlier == *name {
        return Ok(None);
    }
    if let Some(old) = project(api, apps, &earlier).await? {
        let check = compose::read(None, &old).check;
        // 0.7 stored `.env`, but not a value from the shell or from --env-file.
        let was_not_stored = is_from_shell
            && !old.variables.contains_key(NAME_VARIABLE)
            && check
                .images
                .keys()
                .any(|service| loaded.check.images.contains_key(service));
        return Ok((check.name.as_ref() == Some(name) || was_not_stored).then_some(earlier));
    }
    let is_new = !has_kept_volumes(apps, name) && apps.apps.iter().all(|app| app.name != *name);
    if is_new && has_kept_volumes(apps, &earlier) {
        return Err(Failure::usage(format!(
            "the volumes that were kept for app {earlier} may belong to this project; add --name {earlier} to use them, or --name {name} to start without them"
        )));
    }
    Ok(None)
}

/// Reports whether the deployment creates or replaces an app, and which variables lose their values.
pub(super) async fn announce(api: &Api, apps: &Apps, loaded: &Loaded, out: &Out) -> Result<(), Failure> {
    let name = &loaded.name;
    let Some(old) = project(api, apps, name).await? else {
        let volumes = if has_kept_volumes(apps, name) {
            " with its kept volumes"
        } else {
            ""
        };
        out.note(format!("Creating app {name}{volumes}."));
        return Ok(());
    };
    out.note(format!("Replacing app {name}."));
    for variable in &loaded.check.variables {
        if !variable.is_set && old.variables.contains_key(&variable.name) {
            out.note(format!(
                "Warning: the variable {} is no longer set, so its default applies. To keep a value, put it in .env.",
                variable.name
            ));
        }
    }
    Ok(())
}
