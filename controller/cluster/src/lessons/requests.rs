//! Requests from pupils to rejoin a private class on a new device.
//!
//! The requests are kept only in the leader's memory. A waiting browser repeats its request every few seconds, so a new
//! leader soon has the same list, with the same ids.

use std::{collections::BTreeMap, time::Duration};

use api::{SessionId, Timestamp, v1};

use crate::{state::State, time::Moment};

/// How long a request stays valid if it is not repeated. A hidden browser tab repeats its request only once a minute.
const EXPIRY: Duration = Duration::from_secs(75);

/// The maximum number of requests per pupil. The number of namespaces is limited too, so the total number of requests
/// is bounded.
const MAX_PER_PUPIL: usize = 3;

/// The pictures in the symbols that tell waiting devices apart.
const PICTURES: [char; 12] = [
    '🐸', '🐙', '🐝', '🐧', '🍎', '🍋', '🌵', '🌈', '🚀', '🚲', '🎈', '🎸',
];

/// A pupil's request to rejoin a class on a new device.
#[derive(Clone, Debug)]
pub struct Request {
    /// The code of the class.
    pub code: String,
    /// The pupil's namespace.
    pub namespace: String,
    /// The hash of the device's key.
    pub device: SessionId,
    /// The browser, such as "Safari on iPad".
    pub client: String,
    /// The time of the device's first request.
    pub since: Timestamp,
}

#[derive(Clone, Debug)]
struct Entry {
    request: Request,
    symbol: String,
    last_seen: Moment,
    is_refused: bool,
}

/// The response to a device that has not been approved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The teacher has not decided yet. The device shows this symbol.
    Wait(String),
    /// The teacher has refused the request. The device may send a new one.
    Refused,
}

/// The requests, by id.
#[derive(Clone, Debug, Default)]
pub struct Requests(BTreeMap<String, Entry>);

impl Requests {
    /// Adds or renews a request. If the pupil has too many, the least recently renewed one is dropped.
    pub fn submit(&mut self, state: &State, request: Request, now: Moment) -> Reply {
        self.sweep(state, now);
        let id = SessionId::from_token(&format!("{} {}", request.namespace, request.device)).to_string();
        if let Some(entry) = self.0.get_mut(&id) {
            entry.last_seen = now;
            if !entry.is_refused {
                return Reply::Wait(entry.symbol.clone());
            }
            self.0.remove(&id);
            return Reply::Refused;
        }
        let others = self
            .0
            .iter()
            .filter(|(_, other)| other.request.namespace == request.namespace);
        let symbol = choose_symbol(&id, |picture| {
            others.clone().any(|(_, other)| other.symbol.starts_with(picture))
        });
        if others.clone().count() >= MAX_PER_PUPIL
            && let Some((oldest, _)) = others.min_by_key(|(_, other)| other.last_seen)
        {
            let oldest = oldest.clone();
            self.0.remove(&oldest);
        }
        self.0.insert(
            id,
            Entry {
                request,
                symbol: symbol.clone(),
                last_seen: now,
                is_refused: false,
            },
        );
        Reply::Wait(symbol)
    }

    /// Lists the undecided requests in the class `code`, oldest first.
    pub fn list(&mut self, state: &State, code: &str, now: Moment) -> Vec<v1::JoinRequest> {
        self.sweep(state, now);
        let mut open: Vec<_> = self.undecided(code).collect();
        open.sort_by_key(|(_, entry)| entry.request.since);
        let view = open
            .into_iter()
            .filter_map(|(id, Entry { request, symbol, .. })| {
                Some(v1::JoinRequest {
                    id: id.clone(),
                    namespace: request.namespace.clone(),
                    name: state.pupil(&request.namespace)?.name.clone(),
                    device: request.client.clone(),
                    symbol: symbol.clone(),
                    disputed: self.is_disputed(request),
                    since: request.since.to_rfc3339(),
                })
            });
        view.collect()
    }

    /// Returns the namespace and the device of each undecided request among `ids`. A disputed request counts only if
    /// the teacher has picked it: it is the only id, and `skip_disputed` is not set.
    pub fn devices(
        &mut self,
        state: &State,
        code: &str,
        ids: &[String],
        skip_disputed: bool,
        now: Moment,
    ) -> Vec<(String, SessionId)> {
        self.sweep(state, now);
        let chosen = self.undecided(code).filter(|(id, _)| ids.contains(id));
        let is_picked = ids.len() == 1 && !skip_disputed;
        chosen
            .filter(|(_, entry)| is_picked || !self.is_disputed(&entry.request))
            .map(|(_, entry)| (entry.request.namespace.clone(), entry.request.device))
            .collect()
    }

    /// Refuses the requests with these ids in the class `code`.
    pub fn refuse(&mut self, code: &str, ids: &[String]) {
        for (id, entry) in &mut self.0 {
            entry.is_refused |= entry.request.code == code && ids.contains(id);
        }
    }

    /// Refuses the other devices that claim the names of the `approved` ones. Otherwise they would no longer look
    /// disputed, and the next *Approve all* would admit them.
    pub fn refuse_rivals(&mut self, approved: &[(String, SessionId)]) {
        for Entry {
            request, is_refused, ..
        } in self.0.values_mut()
        {
            *is_refused |= approved
                .iter()
                .any(|(namespace, device)| request.namespace == *namespace && request.device != *device);
        }
    }

    fn is_disputed(&self, request: &Request) -> bool {
        self.undecided(&request.code).any(|(_, other)| {
            other.request.namespace == request.namespace && other.request.device != request.device
        })
    }

    fn undecided(&self, code: &str) -> impl Iterator<Item = (&String, &Entry)> {
        self.0
            .iter()
            .filter(move |(_, entry)| entry.request.code == code && !entry.is_refused)
    }

    /// Drops the requests that have expired, have been approved, or no longer need a decision.
    fn sweep(&mut self, state: &State, now: Moment) {
        self.0.retain(
            |_,
             Entry {
                 request,
                 last_seen: heard,
                 ..
             }| {
                let pupil = state
                    .pupil(&request.namespace)
                    .filter(|pupil| pupil.lesson == request.code);
                let class = state.lessons().get(&request.code);
                now.since(*heard) < EXPIRY
                    && pupil.is_some_and(|pupil| !pupil.devices.contains(&request.device))
                    && class.is_some_and(|class| class.is_private && !class.is_closed)
            },
        );
    }
}

/// Returns a free picture, and a number for devices that cannot draw it. Both are derived from the request's `id`, so
/// a new leader usually chooses the same.
fn choose_symbol(id: &str, is_taken: impl Fn(char) -> bool) -> String {
    let sum: usize = id.bytes().map(usize::from).sum();
    let mut indexes = (sum..sum + PICTURES.len()).map(|index| index % PICTURES.len());
    let index = indexes
        .find(|index| !is_taken(PICTURES[*index]))
        .unwrap_or_default();
    format!("{} {}", PICTURES[index], index + 1)
}
