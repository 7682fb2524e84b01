//! Shows and changes the time zone for schedules and quiet hours.

use api::{message, portal::TimeZone};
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
        get("/api/v1/time-zone", ViewNodes, show).doc(
            Tag::Settings,
            "Get the local time and the time zone for schedules and quiet hours",
        ),
        put("/api/v1/time-zone", ChangeNodes, change)
            .doc(Tag::Settings, "Set the time zone")
            .describe(|op| op.json_body::<TimeZone>()),
    ]
}

async fn show(State(bramble): State<Bramble>) -> Json<TimeZone> {
    let state = bramble.state();
    Json(TimeZone {
        zone: state.time_zone().map(str::to_owned),
        usual: bramble.clock.own_zone(),
        now: bramble.clock.local(&state).strftime("%Y-%m-%d %H:%M").to_string(),
    })
}

async fn change(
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

/// The name of a time zone, as the system's list spells it.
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
