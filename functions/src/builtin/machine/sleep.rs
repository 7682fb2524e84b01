//! The `sleep` function waits and reports the duration, in the same format as `sleep` in the OpenFaaS store.
//!
//! The duration comes from the first of these that is set, and defaults to two seconds:
//!
//! 1. The query parameter `sleep`.
//! 2. The headers `X-Min-Sleep` and `X-Max-Sleep`, which select a random value between them.
//! 3. The header `X-Sleep`.
//! 4. The environment variable `sleep_duration`.
//!
//! The query and headers arrive as environment variables, because the watchdog runs this program once per request.

use std::env;
use std::io::{self, Write};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::failure::Failure;

const DEFAULT: Duration = Duration::from_secs(2);

/// Sleeps and prints the duration.
///
/// # Errors
/// If a duration is invalid. The error names the offending header or variable. Under a watchdog, the error is printed
/// as the response instead, because the caller would otherwise see only the exit status.
pub(crate) fn run() -> Result<u8, Failure> {
    let variable = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
    let duration = match sleep_duration(&variable, fraction_of_now()) {
        Err(error) if variable("Http_Method").is_some() => {
            writeln!(io::stdout(), "Did not sleep: {error}.")?;
            return Ok(0);
        }
        duration => duration?,
    };
    std::thread::sleep(duration);
    write!(io::stdout(), "Slept for: {:.6}s", duration.as_secs_f64())?;
    Ok(0)
}

/// Returns how long to sleep. `position`, from 0 to 1, interpolates between the minimum and the maximum.
fn sleep_duration(variable: &dyn Fn(&str) -> Option<String>, position: f64) -> Result<Duration, Failure> {
    let query = variable("Http_Query").unwrap_or_default();
    if let Some((_, text)) = form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "sleep") {
        return read(&text, "sleep");
    }
    let header = |header: &str| {
        variable(&format!("Http_{}", header.replace('-', "_")))
            .map(|text| read(&text, header))
            .transpose()
    };
    if let (Some(min), Some(max)) = (header("X-Min-Sleep")?, header("X-Max-Sleep")?) {
        return Ok(min + max.saturating_sub(min).mul_f64(position));
    }
    if let Some(duration) = header("X-Sleep")? {
        return Ok(duration);
    }
    Ok(variable("sleep_duration")
        .map(|text| read(&text, "sleep_duration"))
        .transpose()?
        .unwrap_or(DEFAULT))
}

fn read(text: &str, from: &str) -> Result<Duration, Failure> {
    text::duration::parse(text).ok_or_else(|| {
        Failure::Usage(format!(
            "{from} is `{text}`, which is not a duration such as 2s, 1m30s or 250ms"
        ))
    })
}

/// Returns a number from 0 to 1 based on the clock, which is random enough to vary sleep times.
fn fraction_of_now() -> f64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    f64::from(now.subsec_nanos() % 1_000_000) / 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    fn duration_with(variables: &[(&str, &str)]) -> Result<Duration, Failure> {
        let find = |name: &str| {
            variables
                .iter()
                .find(|(known, _)| *known == name)
                .map(|(_, value)| (*value).into())
        };
        sleep_duration(&find, 0.5)
    }

    #[test]
    fn duration_headers_override_the_environment_variable() {
        assert_eq!(duration_with(&[]).unwrap(), Duration::from_secs(2));
        assert_eq!(
            duration_with(&[("sleep_duration", "3")]).unwrap(),
            Duration::from_secs(3)
        );
        assert_eq!(
            duration_with(&[("sleep_duration", "3s"), ("Http_X_Sleep", "1m0.5s")]).unwrap(),
            Duration::from_millis(60_500)
        );
        assert_eq!(
            duration_with(&[
                ("Http_X_Sleep", "1s"),
                ("Http_X_Min_Sleep", "100ms"),
                ("Http_X_Max_Sleep", "300ms")
            ])
            .unwrap(),
            Duration::from_millis(200)
        );
    }

    #[test]
    fn invalid_duration_error_names_the_header() {
        for text in ["soon", "5x", "s", "-1s", "1.2.3s"] {
            let message = duration_with(&[("Http_X_Sleep", text)]).unwrap_err().to_string();
            assert!(message.contains("X-Sleep") && message.contains(text), "{message}");
        }
    }
}
