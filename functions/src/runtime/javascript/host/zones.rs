//! Time zones and locales.

use std::cell::RefCell;
use std::sync::Once;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use rquickjs::convert::List;
use rquickjs::function::Func;
use rquickjs::{Error, Object};

use crate::zone;

const LOCALES: &str = include_str!("../intl/locales.jsonl");

pub(super) fn add_to(host: &Object<'_>) -> Result<(), Error> {
    // Warn once about an unknown time zone, because the engine would silently use UTC.
    static WARNING: Once = Once::new();
    WARNING.call_once(|| _ = zone::local().inspect_err(|warning| eprintln!("Warning: {warning}")));
    let locale = |start: String| {
        let start = format!(r#"{{"tag":"{start}"#);
        LOCALES.lines().find(|line| line.starts_with(&start))
    };
    host.set("locale", Func::from(locale))?;
    // Cache the last zone, to avoid reading its file for each date.
    let last: RefCell<Option<(String, TimeZone)>> = RefCell::default();
    let offset = move |name: String, second: i64| {
        let mut last = last.borrow_mut();
        if last.as_ref().is_none_or(|(known, _)| *known != name) {
            let found = zone::from_tz_variable(&name)?;
            *last = Some((name, found));
        }
        let second = second.clamp(Timestamp::MIN.as_second(), Timestamp::MAX.as_second());
        let info = last
            .as_ref()?
            .1
            .to_offset_info(Timestamp::from_second(second).ok()?);
        Some(List((info.offset().seconds(), info.abbreviation().to_owned())))
    };
    host.set("zoneOffset", Func::from(offset))
}
