//! Compares a project with its previous deployment.

use api::{apps::Project, v1::Apps};
use compose::NAME_VARIABLE;

use super::{
    path,
    project::{Loaded, name_of},
};
use crate::{
    connection::connect::Api,
    failure::Failure,
    output::{out::Out, table},
};

const MARK: &str = "BRAMBLE_HONOURS_PROJECT_NAME";

async fn project(api: &Api, apps: &Apps, name: &str) -> Result<Option<Project>, Failure> {
    if apps.apps.iter().all(|app| app.name != name) {
        return Ok(None);
    }
    api.get(&format!("{}/project", path(name))).await.map(Some)
}

fn has_kept_volumes(apps: &Apps, name: &str) -> bool {
    apps.kept.iter().any(|kept| kept.reusable && kept.app == name)
}

/// Adds a marker variable to show that the project was deployed by a CLI version that honours `COMPOSE_PROJECT_NAME`.
pub(super) fn marked(mut project: Project) -> Project {
    project.variables.insert(MARK.to_owned(), String::new());
    project
}

/// Returns the app's old name if version 0.7, which ignored `COMPOSE_PROJECT_NAME`, deployed the app under a different
/// name. The app's volumes belong to that old name.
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
    let is_new = !has_kept_volumes(apps, name) && apps.apps.iter().all(|app| app.name != *name);
    let is_unclear = if let Some(old) = project(api, apps, &earlier).await? {
        let check = compose::read(None, &old).check;
        // Version 0.7 stored `.env`, but not a project name from the shell or from --env-file. If the name comes from
        // there, the old app may or may not be this project.
        let may_be_same = is_from_shell && !old.variables.contains_key(MARK);
        let is_same =
            check.name.as_ref() == Some(name) || (may_be_same && old.compose == loaded.project.compose);
        if is_same && is_new {
            return Ok(Some(earlier));
        }
        is_same || (may_be_same && is_new)
    } else {
        is_new && has_kept_volumes(apps, &earlier)
    };
    if is_unclear {
        return Err(Failure::usage(format!(
            "the volumes of app {earlier} may belong to this project; add --name {earlier} to use them, or else --name {name}"
        )));
    }
    Ok(None)
}

/// Tells the user whether the deployment creates or replaces an app, and which previously set variables will lose their
/// values.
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
    for file in old
        .overrides
        .iter()
        .filter(|file| !loaded.check.merged.contains(&file.name))
    {
        out.note(table::plain(&format!(
            "Warning: {} is no longer merged, so its settings no longer apply.",
            file.name
        )));
    }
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
