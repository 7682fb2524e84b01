//! Records what has been deployed and killed, and judges each call against that.
//!
//! A successful response must be exactly that of a deployed version that works. It must not be older than the last version
//! that a command had reported as ready when the call began. Only these failures are excused:
//!
//! - The call entered through a killed node, before that node had served a call again, and received no response or a server
//!   error that does not come from the function.
//! - The call entered through another node before the killed one was plugged in again, and its connection broke. The response
//!   does not say where the call was sent, so each kill excuses only as many calls as can have had a connection to that node.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use tests::demo::TestResponse;

use super::{CALLERS_PER_NODE, NODES, plan::Change};

/// For each caller on a surviving node, one call in flight and one on a connection that was idle.
const MAX_CUT_OFF: usize = 2 * CALLERS_PER_NODE * (NODES as usize - 1);

/// A finished call.
#[derive(Debug)]
pub(super) struct Call<'a> {
    /// The node through which it entered.
    pub(super) node: &'a str,
    pub(super) started: Instant,
    /// The value of [`Ledger::oldest_allowed`] when it began.
    pub(super) oldest_allowed: usize,
    pub(super) response: Option<TestResponse>,
}

/// The time from just before a node is killed until it serves calls again.
#[derive(Debug)]
struct Outage {
    node: String,
    plugged_in: Option<Instant>,
    ended: Option<Instant>,
    cut_off: usize,
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// For the response of each version that works, the last change that deployed it.
    working: BTreeMap<String, usize>,
    outages: Vec<Outage>,
    /// The last change that a command has reported as ready.
    pub(super) oldest_allowed: usize,
    /// The changes whose versions have responded.
    pub(super) seen: BTreeSet<usize>,
    /// The number of correct responses through each node.
    pub(super) served: BTreeMap<String, usize>,
    pub(super) excused: usize,
}

impl Ledger {
    /// Records a change that is about to be sent.
    pub(super) fn announce(&mut self, change: &Change) {
        if let Some(response) = change.version.response() {
            self.working.insert(response, change.number);
        }
    }

    /// Records that `node` is about to be killed.
    pub(super) fn begin_outage(&mut self, node: &str) {
        self.outages.push(Outage {
            node: node.to_owned(),
            plugged_in: None,
            ended: None,
            cut_off: 0,
        });
    }

    /// Records that the killed node is about to start again.
    pub(super) fn plug_in(&mut self, now: Instant) {
        self.outages.last_mut().unwrap().plugged_in = Some(now);
    }

    /// Returns the number of killed nodes that have served calls again.
    pub(super) fn ended_outages(&self) -> usize {
        self.outages
            .iter()
            .filter(|outage| outage.ended.is_some())
            .count()
    }

    /// Counts a call that ended before `now`, or returns the rule that it breaks.
    pub(super) fn judge(&mut self, call: &Call<'_>, now: Instant) -> Result<(), String> {
        let Some(response) = call.response.as_ref().filter(|response| response.status == 200) else {
            if !self.excuse(call) {
                return Err(format!(
                    "no kill explains this failure: {:?}",
                    self.outages.last()
                ));
            }
            self.excused += 1;
            return Ok(());
        };
        let Some(&number) = self.working.get(response.text().trim_end()) else {
            return Err("this is not the response of any deployed version that works".to_owned());
        };
        if number < call.oldest_allowed {
            return Err(format!("change {number} responded after a later one was ready"));
        }
        self.seen.insert(number);
        *self.served.entry(call.node.to_owned()).or_default() += 1;
        if let Some(outage) = self.outages.last_mut()
            && outage.node == call.node
            && outage.plugged_in.is_some_and(|time| time < call.started)
        {
            outage.ended.get_or_insert(now);
        }
        Ok(())
    }

    fn excuse(&mut self, call: &Call<'_>) -> bool {
        let response = call.response.as_ref();
        let says = |response: &TestResponse, id: &str| response.header("x-bramble-i18n").contains(id);
        let began_before = |time: Option<Instant>| time.is_none_or(|time| call.started < time);
        self.outages.iter_mut().any(|outage| {
            if outage.node == call.node {
                // Callers are anonymous, so a function's own errors are hidden from them.
                let is_from_node = |response: &TestResponse| {
                    response.status.is_server_error() && !says(response, "gateway.hidden-error")
                };
                return began_before(outage.ended) && response.is_none_or(is_from_node);
            }
            // A node that names itself in the response has lost the connection to a replica of its own.
            let is_broken = |response: &TestResponse| {
                says(response, "gateway.connection-closed")
                    && ["", outage.node.as_str()].contains(&response.header("x-bramble-node"))
            };
            let is_cut_off = began_before(outage.plugged_in) && response.is_none_or(is_broken);
            outage.cut_off += usize::from(is_cut_off);
            is_cut_off && outage.cut_off <= MAX_CUT_OFF
        })
    }
}
