//! Requests from pupils who need the teacher's approval to join or to return.
//!
//! The requests are kept only in the leader's memory. A waiting browser repeats its request every few seconds, so a new
//! leader soon has the same list, with the same ids.

use std::{cmp::Reverse, collections::BTreeMap, net::IpAddr, time::Duration};

use api::{
    SessionId, Timestamp,
    v1::{self, JoinReason},
};

use crate::{state::State, time::Moment};

/// How long a request stays valid if it is not repeated. A hidden browser tab repeats its request only once a minute.
const EXPIRY: Duration = Duration::from_secs(75);

/// How long an approval stays valid if it is not used. The pupil may first have to choose pictures.
const APPROVAL_EXPIRY: Duration = Duration::from_mins(5);

/// The maximum number of requests per name. The number of namespaces is limited too, so the total number of requests
/// is bounded.
const MAX_PER_NAME: usize = 3;

/// The maximum number of requests with new names per class.
pub(super) const MAX_NEW_NAMES: usize = 40;

/// The pictures in the symbols that tell waiting devices apart.
const PICTURES: [char; 12] = [
    '🐸', '🐙', '🐝', '🐧', '🍎', '🍋', '🌵', '🌈', '🚀', '🚲', '🎈', '🎸',
];

/// Who a device wants to sign in as.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// The pupil with this namespace.
    Pupil(String),
    /// A new pupil with this name.
    NewName(String),
}

impl Claim {
    /// Returns a text that is equal for claims to the same name in the class `code`.
    fn key(&self, code: &str) -> String {
        match self {
            Self::Pupil(namespace) => namespace.clone(),
            Self::NewName(name) => format!("{code} {}", name.to_lowercase()),
        }
    }

    fn request_id(&self, code: &str, device: SessionId) -> String {
        SessionId::from_token(&format!("{} {device}", self.key(code))).to_string()
    }
}

/// A request for the teacher's approval.
#[derive(Clone, Debug)]
pub struct Request {
    /// The code of the class.
    pub code: String,
    /// Who the device wants to sign in as.
    pub claim: Claim,
    /// Why that needs approval.
    pub reason: JoinReason,
    /// The hash of the device's key.
    pub device: SessionId,
    /// The address that the request came from.
    pub address: IpAddr,
    /// The browser, such as "Safari on iPad".
    pub client: String,
    /// The time of the device's first request.
    pub since: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decision {
    Approved,
    Refused,
}

#[derive(Clone, Debug)]
struct Entry {
    request: Request,
    /// See [`Claim::key`].
    key: String,
    symbol: String,
    last_seen: Moment,
    decision: Option<Decision>,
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
    /// Adds or renews a request. If there are too many like it, another one is dropped.
    pub fn submit(&mut self, state: &State, request: Request, now: Moment) -> Reply {
        self.sweep(state, now);
        let id = request.claim.request_id(&request.code, request.device);
        if let Some(entry) = self.0.get_mut(&id) {
            (entry.last_seen, entry.request.reason) = (now, request.reason);
            if entry.decision != Some(Decision::Refused) {
                return Reply::Wait(entry.symbol.clone());
            }
            self.0.remove(&id);
            return Reply::Refused;
        }
        let key = request.claim.key(&request.code);
        let symbol = choose_symbol(&id, |picture| {
            let mut others = self.0.values();
            others.any(|other| other.key == key && other.symbol.starts_with(picture))
        });
        self.make_room(MAX_PER_NAME, |other| other.key == key);
        if request.reason == JoinReason::NewName {
            self.make_room(MAX_NEW_NAMES, |other| {
                other.request.reason == JoinReason::NewName && other.request.code == request.code
            });
        }
        self.0.insert(
            id,
            Entry {
                request,
                key,
                symbol: symbol.clone(),
                last_seen: now,
                decision: None,
            },
        );
        Reply::Wait(symbol)
    }

    /// If `limit` requests that have not been approved are in a group, drops the least recently renewed one from the
    /// address with the most. One computer therefore cannot crowd out the others.
    fn make_room(&mut self, limit: usize, is_in_group: impl Fn(&Entry) -> bool) {
        let group = self.0.iter();
        let group = Vec::from_iter(
            group.filter(|(_, entry)| is_in_group(entry) && entry.decision != Some(Decision::Approved)),
        );
        if group.len() < limit {
            return;
        }
        let count = |address| {
            let others = group.iter();
            others
                .filter(|(_, other)| other.request.address == address)
                .count()
        };
        let dropped = group
            .iter()
            .min_by_key(|(_, entry)| (Reverse(count(entry.request.address)), entry.last_seen));
        if let Some(id) = dropped.map(|(id, _)| (*id).clone()) {
            self.0.remove(&id);
        }
    }

    /// Lists the undecided requests in the class `code`, oldest first.
    pub fn list(&mut self, state: &State, code: &str, now: Moment) -> Vec<v1::JoinRequest> {
        self.sweep(state, now);
        let mut open: Vec<_> = self.undecided(code).collect();
        open.sort_by_key(|(_, entry)| entry.request.since);
        let view = open.into_iter().filter_map(|(id, entry)| {
            let request = &entry.request;
            let (namespace, name) = match &request.claim {
                Claim::Pupil(namespace) => (namespace.clone(), &state.pupil(namespace)?.name),
                Claim::NewName(name) => (String::new(), name),
            };
            Some(v1::JoinRequest {
                id: id.clone(),
                namespace,
                name: name.clone(),
                reason: request.reason,
                device: request.client.clone(),
                symbol: entry.symbol.clone(),
                disputed: self.is_disputed(entry),
                since: request.since.to_rfc3339(),
            })
        });
        view.collect()
    }

    /// Approves the undecided requests among `ids`, and returns the namespace and device of each that comes from a new
    /// device. A request that is disputed, or would skip a pupil's pictures, counts only if the teacher has picked it:
    /// it is the only id, and `skip_disputed` is not set.
    pub fn approve(
        &mut self,
        state: &State,
        code: &str,
        ids: &[String],
        skip_disputed: bool,
        now: Moment,
    ) -> Vec<(String, SessionId)> {
        self.sweep(state, now);
        let is_picked = ids.len() == 1 && !skip_disputed;
        let is_routine =
            |entry: &Entry| entry.request.reason != JoinReason::NoPictures && !self.is_disputed(entry);
        let chosen: BTreeMap<_, _> = self
            .undecided(code)
            .filter(|(id, entry)| ids.contains(id) && (is_picked || is_routine(entry)))
            .map(|(id, entry)| (entry.key.clone(), id.clone()))
            .collect();
        let mut devices = Vec::new();
        for (id, entry) in &mut self.0 {
            match chosen.get(&entry.key) {
                Some(approved) if approved == id => {
                    (entry.decision, entry.last_seen) = (Some(Decision::Approved), now);
                    if let Claim::Pupil(namespace) = &entry.request.claim
                        && !knows_device(state, &entry.request)
                    {
                        devices.push((namespace.clone(), entry.request.device));
                    }
                }
                // A rival would otherwise no longer look disputed, and the next *Approve all* would admit it.
                Some(_) => entry.decision = Some(Decision::Refused),
                None => {}
            }
        }
        // The approval of a device is stored in the state instead.
        self.0.retain(|_, entry| {
            entry.decision != Some(Decision::Approved) || entry.request.reason != JoinReason::NewDevice
        });
        devices
    }

    /// Refuses the requests with these ids in the class `code`.
    pub fn refuse(&mut self, code: &str, ids: &[String]) {
        for (id, entry) in &mut self.0 {
            if entry.request.code == code && ids.contains(id) {
                entry.decision.get_or_insert(Decision::Refused);
            }
        }
    }

    /// Whether the teacher has approved this claim from `device`, and the approval has not been used.
    pub fn is_approved(
        &mut self,
        state: &State,
        code: &str,
        claim: &Claim,
        device: SessionId,
        now: Moment,
    ) -> bool {
        self.sweep(state, now);
        let entry = self.0.get(&claim.request_id(code, device));
        entry.is_some_and(|entry| entry.decision == Some(Decision::Approved))
    }

    /// Drops the requests and approvals of a device on which a pupil has signed in, so that the next cannot use them.
    pub fn forget_device(&mut self, device: SessionId) {
        self.0.retain(|_, entry| entry.request.device != device);
    }

    /// Drops the requests and approvals of the pupil who owns `namespace`.
    pub fn forget_pupil(&mut self, namespace: &str) {
        self.0.retain(|_, entry| entry.key != namespace);
    }

    fn is_disputed(&self, entry: &Entry) -> bool {
        self.undecided(&entry.request.code)
            .any(|(_, other)| other.key == entry.key && other.request.device != entry.request.device)
    }

    fn undecided(&self, code: &str) -> impl Iterator<Item = (&String, &Entry)> {
        self.0
            .iter()
            .filter(move |(_, entry)| entry.request.code == code && entry.decision.is_none())
    }

    /// Drops the requests that have expired, or no longer need a decision.
    fn sweep(&mut self, state: &State, now: Moment) {
        self.0.retain(|_, entry| {
            let Request { code, claim, .. } = &entry.request;
            let expiry = match entry.decision {
                Some(Decision::Approved) => APPROVAL_EXPIRY,
                _ => EXPIRY,
            };
            let class = state.lessons().get(code).filter(|class| !class.is_closed);
            now.since(entry.last_seen) < expiry
                && !(entry.request.reason == JoinReason::NewDevice && knows_device(state, &entry.request))
                && class.is_some_and(|class| match claim {
                    Claim::Pupil(namespace) => !class.is_shared && state.is_pupil_of(code, namespace),
                    Claim::NewName(_) => !class.is_joining_closed,
                })
        });
    }
}

/// Whether the pupil whom `request` claims to be may already use its device.
fn knows_device(state: &State, request: &Request) -> bool {
    let Claim::Pupil(namespace) = &request.claim else {
        return false;
    };
    let pupil = state.pupil(namespace);
    pupil.is_some_and(|pupil| pupil.devices.contains(&request.device))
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
