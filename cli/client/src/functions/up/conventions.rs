//! Sets the `handler_template` variable from a function's `lang`, and tells the user if the deployed function has a
//! different value.

use std::fs;

use api::functions::{
    openfaas::{FunctionDeployment, FunctionStatus},
    source::Runtime,
    templates::{self, HANDLER_TEMPLATE, OWN_CONVENTIONS},
};

use crate::{
    connection::connect::{self, Api},
    failure::Failure,
    functions::stack,
    output::out::Out,
};

/// Returns the runtime that an image built from the template `lang` is based on. Returns `None` if there is none, for
/// example because a template in the working directory uses another base image.
pub(super) fn runtime_of_image(lang: &str) -> Option<Runtime> {
    let runtime = templates::nearest(lang)?.runtime?;
    let Some((folder, _)) = stack::source::template(lang) else {
        return Some(runtime);
    };
    let dockerfile = fs::read_to_string(folder.join("Dockerfile")).ok()?;
    dockerfile
        .contains(&format!("FROM {}", runtime.image()))
        .then_some(runtime)
}

/// Sets `handler_template` to the handler conventions of `lang`, unless the user has set that variable. Returns whether
/// the user left it unset.
///
/// # Errors
/// A usage error if the user's value is not valid for `runtime`.
pub(super) fn select(
    deployment: &mut FunctionDeployment,
    runtime: Runtime,
    lang: Option<&str>,
) -> Result<bool, Failure> {
    let variables = deployment.env_vars.get_or_insert_default();
    if let Some(value) = variables.get(HANDLER_TEMPLATE) {
        templates::check_conventions(runtime, value)
            .map_err(|error| Failure::usage(format!("{}: {error}", deployment.service)))?;
        return Ok(false);
    }
    if let Some(value) = lang.and_then(templates::conventions_of) {
        variables.insert(HANDLER_TEMPLATE.to_owned(), value.to_owned());
    }
    Ok(true)
}

/// Prints a notice if the function is already deployed with a different `handler_template`.
pub(super) async fn report_change(api: &Api, deployment: &FunctionDeployment, out: &Out) {
    let Ok(name) = connect::function(&deployment.service, Some(&deployment.namespace)) else {
        return;
    };
    let path = format!("/system/function/{}?namespace={}", name.name(), name.namespace());
    // Ignore errors, because the function may not exist yet. The deployment request reports any other problem.
    let Ok(deployed) = api.get::<FunctionStatus>(&path).await else {
        return;
    };
    let old = deployed.env_vars.get(HANDLER_TEMPLATE);
    let new = deployment
        .env_vars
        .as_ref()
        .and_then(|variables| variables.get(HANDLER_TEMPLATE));
    if let Some(notice) = notice(old.map_or("", String::as_str), new.map_or("", String::as_str)) {
        out.note(format!("{}: {notice}", deployment.service));
    }
}

fn notice(old: &str, new: &str) -> Option<String> {
    let [old, new] = [old, new].map(|value| if value.is_empty() { OWN_CONVENTIONS } else { value });
    (old != new).then(|| {
        format!(
            "this deployment follows the conventions of the template {new}, so some responses may change. To keep \
             the previous behaviour, add `--env {HANDLER_TEMPLATE}={old}`, or set that variable in the stack file."
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn template_change_notice_explains_how_to_revert() {
        for (old, new) in [("node", "node"), ("", "bramble"), ("bramble", "")] {
            assert_eq!(notice(old, new), None);
        }
        let selected = notice("", "python3").unwrap();
        assert!(
            selected.contains("template python3") && selected.contains("`--env handler_template=bramble`"),
            "{selected}"
        );
        let removed = notice("node", "").unwrap();
        assert!(removed.contains("`--env handler_template=node`"), "{removed}");
    }
}
