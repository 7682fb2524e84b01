//! Loads time zones from the zoneinfo files, which are copied from the node into the runtime images.

use std::{env, fs};

use jiff::tz::TimeZone;

const FOLDER: &str = "/usr/share/zoneinfo";

/// Looks up a time zone by a name such as `Europe/Berlin`.
pub(crate) fn named(name: &str) -> Option<TimeZone> {
    if name == "UTC" {
        return Some(TimeZone::UTC);
    }
    if name.contains('.') {
        return None;
    }
    TimeZone::tzif(name, &fs::read(format!("{FOLDER}/{name}")).ok()?).ok()
}

/// Returns the zone for a value of `TZ`: a name, or a rule such as `CET-1CEST,M3.5.0,M10.5.0/3`.
pub(crate) fn from_tz_variable(value: &str) -> Option<TimeZone> {
    named(value.trim_start_matches(':')).or_else(|| TimeZone::posix(value).ok())
}

/// Returns the time zone that `TZ` selects, or UTC if `TZ` is not set.
///
/// # Errors
/// When the zone is unknown.
pub(crate) fn local() -> Result<TimeZone, String> {
    match env::var("TZ").unwrap_or_default().as_str() {
        "" => Ok(TimeZone::UTC),
        value => from_tz_variable(value).ok_or_else(|| {
            format!(
                "unknown time zone \"{value}\" in TZ, using UTC instead: use a name such as Europe/Berlin"
            )
        }),
    }
}
