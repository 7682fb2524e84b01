//! `/api/v1/name` and `/api/v1/time-zone`: the portal's name, and the bramble's time zone.

pub(crate) mod gateway;
pub(crate) mod https;

use api::portal::{MAX_NAME, PortalName, TimeZone};
use axum::{Extension, Json, body::Bytes, extract::State};
use cluster::SettingsAction;
use http::StatusCode;

use crate::{
    Controller,
    access::auth::SignedIn,
    http::{ApiError, V1Error, read},
};

/// GET `/api/v1/name`: the portal's name.
pub(crate) async fn name(State(controller): State<Controller>) -> Json<PortalName> {
    let state = controller.state();
    Json(PortalName {
        name: state.portal_name().map(str::to_owned),
        usual: state.usual_name().to_owned(),
    })
}

/// PUT `/api/v1/name`: changes it.
pub(crate) async fn set_name(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let PortalName { name, .. } = read(&body)?;
    let name = tidy_name(name.as_deref().unwrap_or_default())?;
    controller
        .change(&user, SettingsAction::SetPortalName { name })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// A name as one line; `None` where nothing is left of it.
fn tidy_name(typed: &str) -> Result<Option<String>, ApiError> {
    let words = typed.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let name = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" ");
    match name.chars().count() {
        0 => Ok(None),
        1..=MAX_NAME => Ok(Some(name)),
        _ => Err(ApiError::bad_request(format!(
            "the name may have {MAX_NAME} characters: choose a shorter one"
        ))),
    }
}

/// GET `/api/v1/time-zone`: the time zone, and the time there.
pub(crate) async fn time_zone(State(controller): State<Controller>) -> Json<TimeZone> {
    let state = controller.state();
    Json(TimeZone {
        zone: state.time_zone().map(str::to_owned),
        usual: controller.clock.own_zone(),
        now: controller
            .clock
            .local(&state)
            .strftime("%Y-%m-%d %H:%M")
            .to_string(),
    })
}

/// PUT `/api/v1/time-zone`: changes it.
pub(crate) async fn set_time_zone(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let TimeZone { zone, .. } = read(&body)?;
    let zone = zone.as_deref().map(known_zone).transpose()?;
    controller
        .change(&user, SettingsAction::SetTimeZone { zone })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The name of a time zone, as the system's list spells it.
fn known_zone(typed: &str) -> Result<String, ApiError> {
    let zone = jiff::tz::TimeZone::get(typed.trim()).ok();
    let name = zone.and_then(|zone| zone.iana_name().map(str::to_owned));
    name.ok_or_else(|| {
        ApiError::bad_request(format!(
            "the time zone {typed:.64} is not known: write it like Europe/Berlin"
        ))
    })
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

    #[test]
    fn only_a_zone_of_the_list_is_taken() {
        assert_eq!(
            known_zone(" europe/berlin").ok().as_deref(),
            Some("Europe/Berlin")
        );
        for wrong in ["", "Berlin", "../../etc/passwd", "Etc/Unknown"] {
            assert!(known_zone(wrong).is_err(), "{wrong}");
        }
    }
}
