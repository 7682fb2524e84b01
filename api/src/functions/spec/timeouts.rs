//! Combines the timeouts of a deployment with those of its image (docs/reference/openfaas.md, "Timeouts").

use std::{collections::BTreeMap, time::Duration};

use text::duration;

use super::FunctionSpec;
use crate::gateway::MAX_TIMEOUT;

/// The default for each of the watchdog's timeouts.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The least value to which the read and write timeouts are raised.
const MIN_IO_TIMEOUT: Duration = Duration::from_secs(600);

/// The time by which the read and write timeouts must exceed `exec_timeout`, so that the watchdog can report it.
const MARGIN: Duration = Duration::from_secs(5);

/// Environment variables, by name.
pub type Variables = BTreeMap<String, String>;

static NO_VARIABLES: Variables = Variables::new();

/// The timeouts of a function's watchdog.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts<'a> {
    spec: &'a FunctionSpec,
    image: &'a Variables,
}

fn read(variables: &Variables, name: &str) -> Option<Duration> {
    duration::parse(variables.get(name)?)
}

/// Reads a limit, which is at most one day. A value of 0 means no limit, and also gives one day.
fn read_limit(variables: &Variables, name: &str) -> Option<Duration> {
    let limit = read(variables, name)?;
    Some(if limit.is_zero() {
        MAX_TIMEOUT
    } else {
        limit.min(MAX_TIMEOUT)
    })
}

impl FunctionSpec {
    /// Returns the deployment's `exec_timeout`, if set. It is at most one day.
    pub fn exec_timeout(&self) -> Option<Duration> {
        read_limit(&self.env, "exec_timeout")
    }

    /// Returns the longest that a call can take by the deployment's `exec_timeout` and `write_timeout`, if it sets either.
    pub fn own_time_limit(&self) -> Option<Duration> {
        let write = read_limit(&self.env, "write_timeout");
        self.exec_timeout().into_iter().chain(write).min()
    }

    /// Returns the timeouts for an image that sets none.
    pub fn timeouts(&self) -> Timeouts<'_> {
        self.timeouts_in(&NO_VARIABLES)
    }

    /// Returns the timeouts for an image with these variables.
    pub fn timeouts_in<'a>(&'a self, image: &'a Variables) -> Timeouts<'a> {
        Timeouts { spec: self, image }
    }
}

impl Timeouts<'_> {
    /// Returns the time limit of a call, if the deployment has no `exec_timeout` but other variables set one. Images
    /// with the classic watchdog often set only `write_timeout`.
    pub fn implied_limit(self) -> Option<Duration> {
        if self.spec.exec_timeout().is_some() {
            return None;
        }
        let write = read(&self.spec.env, "write_timeout").or_else(|| read(self.image, "write_timeout"));
        let mut limits = read(self.image, "exec_timeout").into_iter().chain(write);
        limits
            .find(|limit| !limit.is_zero())
            .map(|limit| limit.min(MAX_TIMEOUT))
    }

    /// Returns the `exec_timeout` that the other timeouts must make room for.
    fn exec(self) -> Option<Duration> {
        let of_image = read(self.image, "exec_timeout").filter(|limit| *limit > DEFAULT_TIMEOUT);
        self.spec
            .exec_timeout()
            .or(of_image.map(|limit| limit.min(MAX_TIMEOUT)))
    }

    /// Returns default variables for the watchdog. They override the image's, and the user's override them.
    ///
    /// A replica receives no more calls once it is asked to stop, so the watchdog need not wait for traffic to drain.
    /// The read and write timeouts are raised so that they do not cut calls short.
    pub fn watchdog_env(self) -> impl Iterator<Item = (&'static str, String)> {
        let raise = move |name| {
            let exec = self.exec()?;
            let current = read_limit(self.image, name).unwrap_or(DEFAULT_TIMEOUT);
            let raised = (exec + MARGIN).max(MIN_IO_TIMEOUT);
            let is_needed = exec > DEFAULT_TIMEOUT || current < exec + MARGIN;
            (is_needed && current < raised).then(|| (name, format!("{}s", raised.as_secs())))
        };
        [("healthcheck_interval", "1s".to_owned())]
            .into_iter()
            .chain(["read_timeout", "write_timeout"].into_iter().filter_map(raise))
    }

    /// Returns the grace period for stopping a replica. This is the watchdog's `healthcheck_interval` plus
    /// `write_timeout`, which both default to 30 s in OpenFaaS. The sum is capped at ten minutes or the call timeout,
    /// whichever is longer.
    pub fn stop_grace(self) -> Duration {
        let max = Duration::from_secs(600);
        // Limit the wait for a call without a timeout. The call may never end, and its replica would hold memory that
        // the function's next version needs.
        let call = self.spec.exec_timeout().or(self.implied_limit());
        let call = call.map_or(Duration::ZERO, |call| if call < MAX_TIMEOUT { call } else { max });
        let write = read(&self.spec.env, "write_timeout").unwrap_or(DEFAULT_TIMEOUT.max(call));
        let drain = read(&self.spec.env, "healthcheck_interval").unwrap_or(write);
        (write + drain).min(max.max(call))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::tests::check, *};

    const NODE_TEMPLATE: &str = "exec_timeout=10s read_timeout=15s write_timeout=15s";

    fn variables(text: &str) -> Variables {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.into(), value.into())).collect()
    }

    /// Returns the raised timeouts, the implied limit in seconds, and the grace period in seconds.
    fn timeouts(deployment: &str, image: &str) -> (String, Option<u64>, u64) {
        let json = serde_json::json!(variables(deployment));
        let (spec, image) = (check(&format!(r#","envVars":{json}"#)).unwrap(), variables(image));
        let timeouts = spec.timeouts_in(&image);
        let raised = timeouts.watchdog_env().skip(1);
        let raised: Vec<_> = raised.map(|(name, value)| format!("{name}={value}")).collect();
        let limit = timeouts.implied_limit().map(|limit| limit.as_secs());
        (raised.join(" "), limit, timeouts.stop_grace().as_secs())
    }

    fn both(seconds: u64) -> String {
        format!("read_timeout={seconds}s write_timeout={seconds}s")
    }

    #[test]
    fn watchdog_timeouts_determine_the_grace_period() {
        assert_eq!(timeouts("", ""), (String::new(), None, 60));
        assert_eq!(timeouts("write_timeout=5s healthcheck_interval=1", "").2, 6);
    }

    #[test]
    fn long_exec_timeout_extends_io_timeouts_and_the_grace_period() {
        assert_eq!(timeouts("exec_timeout=20s", ""), (String::new(), None, 60));
        assert_eq!(timeouts("exec_timeout=30s", ""), (both(600), None, 60));
        assert_eq!(timeouts("exec_timeout=1m", ""), (both(600), None, 120));
        assert_eq!(timeouts("exec_timeout=10m", ""), (both(605), None, 600));
        assert_eq!(timeouts("exec_timeout=2h", ""), (both(7205), None, 7200));
        assert_eq!(timeouts("exec_timeout=0", ""), (both(86_405), None, 600));
    }

    #[test]
    fn exec_timeout_overrides_the_timeouts_of_the_image() {
        assert_eq!(timeouts("exec_timeout=25s", NODE_TEMPLATE), (both(600), None, 60));
        assert_eq!(timeouts("exec_timeout=5s", NODE_TEMPLATE).0, "");
        let generous = "read_timeout=0 write_timeout=1h";
        assert_eq!(timeouts("exec_timeout=2m", generous).0, "", "none is lowered");
    }

    #[test]
    fn image_sets_the_limit_if_the_deployment_does_not() {
        assert_eq!(timeouts("", NODE_TEMPLATE), (String::new(), Some(10), 60));
        assert_eq!(timeouts("", "exec_timeout=5m"), (both(600), Some(300), 600));
        for classic in ["write_timeout=2m", "exec_timeout=0 write_timeout=120"] {
            assert_eq!(timeouts("", classic), (String::new(), Some(120), 240));
        }
        assert_eq!(timeouts("write_timeout=3m", "write_timeout=2m").1, Some(180));
    }
}
