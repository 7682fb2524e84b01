//! Shows and changes the name that the portal displays.

use api::{
    message,
    portal::{MAX_NAME, PortalName},
};
use axum::{Extension, Json, body::Bytes, extract::State};
use cluster::{
    SettingsAction,
    access::permissions::Permission::{ChangeNodes, ViewNodes},
};
use http::StatusCode;

use super::Settings;
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, put, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Settings>> {
    vec![
        get("/api/v1/name", ViewNodes, show).doc(Tag::Settings, "Get the portal's name"),
        put("/api/v1/name", ChangeNodes, change)
            .doc(Tag::Settings, "Set the portal's name")
            .describe(|op| op.json_body::<PortalName>()),
    ]
}

async fn show(State(bramble): State<Bramble>) -> Json<PortalName> {
    let state = bramble.state();
    Json(PortalName {
        name: state.portal_name().map(str::to_owned),
        usual: state.usual_name().to_owned(),
    })
}

async fn change(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let PortalName { name, .. } = read_json(&body)?;
    let name = tidy_name(name.as_deref().unwrap_or_default())?;
    bramble
        .change(&user, SettingsAction::SetPortalName { name })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Normalises a name to one line, or returns `None` if nothing is left.
fn tidy_name(typed: &str) -> Result<Option<String>, ApiError> {
    let words = typed.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let name = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" ");
    match name.chars().count() {
        0 => Ok(None),
        1..=MAX_NAME => Ok(Some(name)),
        _ => Err(ApiError::bad_request(message!(
            "settings.name-too-long",
            "the name is longer than {max} characters; choose a shorter one",
            max = MAX_NAME
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_one_short_line_in_any_script() {
        let tidy = |typed: &str| tidy_name(typed).ok();
        assert_eq!(
            tidy(" Klasse\n4b\u{1b}  🍇 "),
            Some(Some("Klasse 4b 🍇".to_owned()))
        );
        assert_eq!(tidy(" \t"), Some(None));
        assert!(tidy(&"ü".repeat(MAX_NAME)).is_some());
        assert_eq!(tidy(&"a".repeat(MAX_NAME + 1)), None);
    }
}
