//! Shows and changes the settings that are a single value: the portal's name and the time zone.

use api::{
    message,
    settings::general::{MAX_NAME, PortalName, TimeZone},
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
        get("/api/v1/name", ViewNodes, show_name).doc(Tag::Settings, "Get the portal's name"),
        put("/api/v1/name", ChangeNodes, change_name)
            .doc(Tag::Settings, "Set the portal's name")
            .describe(|op| op.json_body::<PortalName>()),
        get("/api/v1/time-zone", ViewNodes, show_time_zone).doc(
            Tag::Settings,
            "Get the local time and the time zone for schedules and quiet hours",
        ),
        put("/api/v1/time-zone", ChangeNodes, change_time_zone)
            .doc(Tag::Settings, "Set the time zone")
            .describe(|op| op.json_body::<TimeZone>()),
    ]
}

async fn show_name(State(bramble): State<Bramble>) -> Json<PortalName> {
    let state = bramble.state();
    Json(PortalName {
        name: state.portal_name().map(str::to_owned),
        usual: state.default_portal_name().to_owned(),
    })
}

async fn change_name(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let PortalName { name, .. } = read_json(&body)?;
    let name = normalise_name(name.as_deref().unwrap_or_default())?;
    bramble
        .change(&user, SettingsAction::SetPortalName { name })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Normalises a name to one line, or returns `None` if nothing is left.
fn normalise_name(typed: &str) -> Result<Option<String>, ApiError> {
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

async fn show_time_zone(State(bramble): State<Bramble>) -> Json<TimeZone> {
    let state = bramble.state();
    Json(TimeZone {
        zone: state.time_zone().map(str::to_owned),
        usual: bramble.clock.own_zone(),
        now: bramble.clock.local(&state).strftime("%Y-%m-%d %H:%M").to_string(),
    })
}

async fn change_time_zone(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let TimeZone { zone, .. } = read_json(&body)?;
    let zone = zone.as_deref().map(known_zone).transpose()?;
    bramble
        .change(&user, SettingsAction::SetTimeZone { zone })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Validates a time zone name, and returns its canonical spelling.
fn known_zone(typed: &str) -> Result<String, ApiError> {
    let zone = jiff::tz::TimeZone::get(typed.trim()).ok();
    let name = zone.and_then(|zone| zone.iana_name().map(str::to_owned));
    name.ok_or_else(|| {
        ApiError::bad_request(message!(
            "settings.unknown-time-zone",
            "unknown time zone {zone}; use a name such as Europe/Berlin",
            zone = format!("{typed:.64}")
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn portal_name_is_limited_to_one_short_line() {
        let normalise = |typed: &str| normalise_name(typed).ok();
        assert_eq!(
            normalise(" Klasse\n4b\u{1b}  🍇 "),
            Some(Some("Klasse 4b 🍇".to_owned()))
        );
        assert_eq!(normalise(" \t"), Some(None));
        assert!(normalise(&"ü".repeat(MAX_NAME)).is_some());
        assert_eq!(normalise(&"a".repeat(MAX_NAME + 1)), None);
    }

    #[test]
    fn only_known_time_zones_are_accepted() {
        assert_eq!(
            known_zone(" europe/berlin").ok().as_deref(),
            Some("Europe/Berlin")
        );
        for wrong in ["", "Berlin", "../../etc/passwd", "Etc/Unknown"] {
            assert!(known_zone(wrong).is_err(), "{wrong}");
        }
    }
}
