//! Applies a function call's deadline to the nested calls and jobs that the function starts on this node.

use std::{collections::BTreeMap, fs, sync::Arc, time::Duration};

use api::{FunctionName, Message, leader::sync::Routes};
use cluster::helpers::deadline::{DEADLINE, Stamp};
use http::HeaderMap;
use parking_lot::Mutex;

/// Records when each function last started a job on this node. All clones share the same map.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deadlines(Arc<Mutex<BTreeMap<FunctionName, u64>>>);

impl Deadlines {
    pub(crate) fn record_job(&self, caller: &FunctionName, routes: &Routes) {
        let mut jobs = self.0.lock();
        jobs.retain(|function, _| routes.functions.contains_key(function));
        jobs.extend(uptime_ms().map(|now| (caller.clone(), now)));
    }

    /// Returns the milliseconds left until the deadline of a request from a helper such as `bramble.call`, or `None`
    /// for console runs and background work, which have no deadline.
    pub(crate) fn left(&self, caller: &FunctionName, headers: &HeaderMap) -> Result<Option<u64>, Message> {
        let stamp = headers
            .get(DEADLINE)
            .and_then(|stamp| Stamp::parse(stamp.to_str().ok()?));
        let last_job = self.0.lock().get(caller).copied();
        stamp
            .and_then(|stamp| Some(stamp.remaining_ms(uptime_ms()?, last_job)))
            .transpose()
    }
}

/// Returns the system uptime in milliseconds, which is the clock that the function's watchdog also uses.
fn uptime_ms() -> Option<u64> {
    let text = fs::read_to_string("/proc/uptime").ok()?;
    let uptime = Duration::try_from_secs_f64(text.split(' ').next()?.parse().ok()?).ok()?;
    uptime.as_micros().div_ceil(1000).try_into().ok()
}
