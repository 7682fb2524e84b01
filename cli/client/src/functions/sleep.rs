//! `bramble sleep`: shows or sets the idle time after which functions sleep.

use std::time::Duration;

use api::{text::duration, v1::Sleep};
use clap::Args;
use http::Method;

use crate::{
    connection::connect::Target,
    failure::Failure,
    output::{human, out::Out},
};

/// Arguments of `sleep`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble sleep                show the current setting
  bramble sleep 30m            idle functions sleep after 30 minutes; the next call wakes them
  bramble sleep off

A function's com.openfaas.scale.zero label takes precedence. Set it to `false` to keep the function
awake.")]
pub(crate) struct SleepArgs {
    /// Idle time after which functions without the label sleep, such as 30m; `off` keeps them awake
    #[arg(value_name = "DURATION", value_parser = limit)]
    after: Option<Sleep>,

    #[command(flatten)]
    target: Target,
}

fn limit(text: &str) -> Result<Sleep, String> {
    if text == "off" {
        return Ok(Sleep::default());
    }
    let seconds = duration::parse(text).and_then(|limit| u32::try_from(limit.as_secs()).ok());
    match seconds.filter(|seconds| *seconds > 0) {
        Some(seconds) => Ok(Sleep {
            after_seconds: Some(seconds),
        }),
        None => Err("use a duration of at least one second, such as 30m or 2h, or `off`".to_owned()),
    }
}

/// Shows or sets the idle time for functions without a scale-to-zero label.
pub(crate) async fn sleep(args: SleepArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let setting = match args.after {
        Some(setting) => {
            api.send_json(Method::PUT, "/api/v1/sleep", &setting).await?;
            setting
        }
        None => api.get("/api/v1/sleep").await?,
    };
    out.line(match setting.after_seconds {
        Some(seconds) => {
            let after = human::duration(Duration::from_secs(seconds.into()));
            format!("Functions without a scale-to-zero label sleep after {after} without a call.")
        }
        None => "Only functions with a scale-to-zero label sleep.".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_must_be_off_or_at_least_one_second() {
        let seconds = |text| limit(text).map(|setting| setting.after_seconds);
        assert_eq!(seconds("30m"), Ok(Some(1800)));
        assert_eq!(seconds("off"), Ok(None));
        for text in ["0", "500ms", "soon"] {
            assert!(seconds(text).is_err(), "{text}");
        }
    }
}
