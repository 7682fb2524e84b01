//! Resolves the images of functions before their replicas are placed.
//!
//! The loop is level-triggered, so each pass covers every function with an unresolved image. Images known to the bramble are
//! checked every second, because that is cheap. Registries are queried with backoff.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{
    FunctionName, Message,
    functions::images::{ImageFacts, Reference},
    message,
};
use cluster::{
    Action, FunctionAction, State,
    functions::images::{Meaning, from_registries, learned, meaning},
};
use tokio::{task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::credentials;
use crate::{
    functions::registry::{RegistryError, look_up},
    leader::{Bramble, Vault},
};

/// The interval between passes while the state does not change.
const TICK: Duration = Duration::from_secs(1);

/// How long a new leader waits for nodes to report their images before it asks a registry for an image that one of
/// them may have built.
const PATIENCE: Duration = Duration::from_secs(5);

/// The maximum number of concurrent registry requests. More would only slow each other down on a school's connection.
const AT_ONCE: usize = 4;

/// The initial and maximum delay before a failed request is retried.
const RETRY: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(120));

/// The longest pause that a registry may request. Docker Hub's rate limit uses a six-hour window.
const LONGEST_REQUESTED_PAUSE: Duration = Duration::from_secs(6 * 3600);

/// A function and its version.
type Wanted = (FunctionName, u64);

/// The state of the look-up of one image.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    /// Number of attempts.
    times: u32,
    /// Earliest time of the next attempt; `None` while one is in progress.
    next: Option<Instant>,
}

/// A registry's name and whether credentials are used. Authenticated requests have a separate rate limit.
type Asked = (String, bool);

/// The registries that have asked for a pause, with their display name and the end of the pause.
#[derive(Default)]
struct Pauses(BTreeMap<Asked, (String, Instant)>);

impl Pauses {
    /// Returns the error that the registry would give at `now`, if its pause has not ended.
    fn refusal(&mut self, asked: &Asked, now: Instant) -> Option<RegistryError> {
        self.0.retain(|_, (_, until)| *until > now);
        let (registry, until) = self.0.get(asked)?;
        Some(RegistryError::TooMany {
            registry: registry.clone(),
            pause: Some(*until - now),
        })
    }

    /// Starts a pause if the registry's response at `now` requested one.
    fn record_response(&mut self, asked: Asked, error: &RegistryError, now: Instant) {
        let RegistryError::TooMany {
            registry,
            pause: Some(pause),
        } = error
        else {
            return;
        };
        let until = now + (*pause).min(LONGEST_REQUESTED_PAUSE);
        self.0.entry(asked).or_insert_with(|| (registry.clone(), until));
    }
}

/// The result of a look-up.
struct LookupResult {
    wanted: Wanted,
    asked: Asked,
    reference: Reference,
    otherwise: Option<ImageFacts>,
    result: Result<ImageFacts, RegistryError>,
}

/// Resolves images while this controller is the leader, until `stop` is cancelled.
pub(crate) async fn run(bramble: &Bramble, vault: &Vault, stop: &CancellationToken) {
    let mut resolver = Resolver {
        bramble,
        vault,
        attempts: BTreeMap::new(),
        pauses: Pauses::default(),
        asking: JoinSet::new(),
        leads_since: None,
        learned_at: None,
        resolved_below: 0,
    };
    let mut state = bramble.raft.watch();
    let mut tick = tick::every(TICK);
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            _ = tick.tick() => resolver.resolved_below = 0,
            changed = state.changed() => if changed.is_err() { return },
            Some(answer) = resolver.asking.join_next() => {
                // The task is aborted if another controller has become the leader.
                if let Ok(answer) = answer {
                    resolver.take(answer).await;
                }
            }
        }
        let seen = state.borrow_and_update().clone();
        let actions = resolver.look(&seen);
        // Release the state, because applying a command copies it if another `Arc` is still held.
        drop(seen);
        for action in actions {
            bramble.propose_and_log(action).await;
        }
    }
}

struct Resolver<'a> {
    bramble: &'a Bramble,
    vault: &'a Vault,
    attempts: BTreeMap<Wanted, Attempt>,
    pauses: Pauses,
    asking: JoinSet<LookupResult>,
    leads_since: Option<Instant>,
    /// The state revision and the number of image reports when pinned images were last checked for new details.
    learned_at: Option<(u64, u64)>,
    /// Functions with a lower version had their images at the last pass, and are skipped until the next tick.
    resolved_below: u64,
}

impl Resolver<'_> {
    /// Runs one pass over the whole state, and returns the actions to propose.
    fn look(&mut self, state: &State) -> Vec<Action> {
        if !self.bramble.is_leader() {
            self.leads_since = None;
            self.attempts.clear();
            self.asking.abort_all();
            return Vec::new();
        }
        let now = Instant::now();
        let settled = now.duration_since(*self.leads_since.get_or_insert(now)) >= PATIENCE;
        let lacking: BTreeMap<Wanted, &str> = state
            .functions()
            .iter()
            .filter(|(_, function)| function.version >= self.resolved_below && function.lacks_image())
            .map(|(name, function)| ((name.clone(), function.version), function.spec.image.as_str()))
            .collect();
        let oldest = lacking.keys().map(|(_, version)| *version).min();
        self.resolved_below = oldest.unwrap_or(state.revision().0);
        self.attempts.retain(|wanted, _| lacking.contains_key(wanted));
        let mut actions = self.news(state);
        for (wanted, image) in lacking {
            let at = self.bramble.clock.wall();
            let found = meaning(state, &self.bramble.memory().reports, image, at);
            match found {
                Meaning::Found(facts) => actions.extend(pin(state, &wanted, facts)),
                Meaning::Nothing(problem) => {
                    actions.extend(pin(state, &wanted, ImageFacts::nowhere(problem, at)));
                }
                Meaning::Ask { early: true, .. } if !settled => {}
                Meaning::Ask {
                    reference, otherwise, ..
                } => self.ask(state, wanted, reference, otherwise, now),
            }
        }
        actions
    }

    /// Returns new details that nodes have reported about images that are already pinned.
    fn news(&mut self, state: &State) -> Vec<Action> {
        let memory = self.bramble.memory();
        let at = (state.revision().0, memory.reports.holdings_heard());
        if self.learned_at.replace(at) == Some(at) {
            return Vec::new();
        }
        learned(state, &memory.reports)
    }

    /// Starts a look-up if one is due.
    fn ask(
        &mut self,
        state: &State,
        wanted: Wanted,
        reference: Reference,
        otherwise: Option<ImageFacts>,
        now: Instant,
    ) {
        let before = self.attempts.get(&wanted).copied();
        let due = before.is_none_or(|before| before.next.is_some_and(|next| now >= next));
        if !due || self.asking.len() >= AT_ONCE {
            return;
        }
        let times = before.map_or(1, |before| before.times.saturating_add(1));
        self.attempts
            .insert(wanted.clone(), Attempt { times, next: None });
        if times == 1 {
            info!(image = %reference, "looking up the image in its registry");
        }
        let known = from_registries(state);
        let credentials = credentials::of(self.vault, state, &wanted.0, &reference);
        let at = self.bramble.clock.wall();
        let asked = (reference.registry().to_owned(), credentials.is_some());
        let refusal = self.pauses.refusal(&asked, now);
        self.asking.spawn(async move {
            let result = match refusal {
                Some(refusal) => Err(refusal),
                None => look_up(&reference, &known, credentials.as_ref(), at).await,
            };
            LookupResult {
                wanted,
                asked,
                reference,
                otherwise,
                result,
            }
        });
    }

    async fn take(&mut self, answer: LookupResult) {
        let LookupResult {
            wanted,
            asked,
            reference,
            otherwise,
            result,
        } = answer;
        if let Err(error) = &result {
            self.pauses.record_response(asked, error, Instant::now());
        }
        if let Some(attempt) = self.attempts.get_mut(&wanted) {
            attempt.next = Some(Instant::now() + pause(attempt.times - 1, result.as_ref().err()));
        }
        let at = self.bramble.clock.wall();
        let facts = conclude(&reference, result, otherwise)
            .unwrap_or_else(|problem| ImageFacts::nowhere(problem, at));
        let state = self.bramble.state();
        if let Some(action) = pin(&state, &wanted, facts) {
            self.bramble.propose_and_log(action).await;
        }
    }
}

/// Resolves an app's image once.
pub(crate) async fn find_image(
    bramble: &Bramble,
    vault: &Vault,
    image: &str,
) -> Result<Arc<ImageFacts>, Message> {
    let (at, state) = (bramble.clock.wall(), bramble.state());
    let found = meaning(&state, &bramble.memory().reports, image, at);
    let known = from_registries(&state);
    drop(state);
    let facts = match found {
        Meaning::Found(facts) => facts,
        Meaning::Nothing(problem) => return Err(problem),
        Meaning::Ask {
            reference, otherwise, ..
        } => {
            let credentials = credentials::for_apps(vault, &bramble.state(), &reference);
            match look_up(&reference, &known, credentials.as_ref(), at).await {
                // The usual advice promises a retry, but an app's deployment is refused.
                Err(error @ RegistryError::TooMany { .. }) if otherwise.is_none() => {
                    return Err(message!(
                        "images.rate-limited",
                        "no node has {reference}, and {error}; try again later, or store credentials in a secret named {secret}",
                        reference,
                        error,
                        secret = credentials::SECRET
                    ));
                }
                result => conclude(&reference, result, otherwise)?,
            }
        }
    };
    Ok(Arc::new(facts))
}

/// Returns the registry's `result`, or `fallback` if the look-up failed.
fn conclude(
    reference: &Reference,
    result: Result<ImageFacts, RegistryError>,
    otherwise: Option<ImageFacts>,
) -> Result<ImageFacts, Message> {
    match (result, otherwise) {
        (Ok(facts), _) if facts.variants.is_empty() => Err(message!(
            "images.no-platform",
            "{reference} does not specify a platform",
            reference
        )),
        (Ok(facts), _) => Ok(facts),
        (Err(error), Some(known)) => {
            info!(image = %reference, %error, "using the image that a node has already pulled");
            Ok(known)
        }
        (Err(error), None) => Err(problem(reference, &error)),
    }
}

/// Returns the delay before the next attempt, given the number of earlier attempts and the last `error`.
fn pause(before: u32, error: Option<&RegistryError>) -> Duration {
    let requested = match error {
        Some(RegistryError::TooMany { pause, .. }) => pause.unwrap_or_default().min(LONGEST_REQUESTED_PAUSE),
        _ => Duration::ZERO,
    };
    RETRY
        .0
        .saturating_mul(1 << before.min(16))
        .min(RETRY.1)
        .max(requested)
}

/// Returns the message for a failed look-up, with a suggested fix.
fn problem(reference: &Reference, error: &RegistryError) -> Message {
    let remedy = match error {
        RegistryError::Unreachable { .. } => {
            message!(
                "images.advice-push",
                "upload it from your computer with `bramble image push {reference}`",
                reference
            )
        }
        RegistryError::NotFound { .. } => {
            message!(
                "images.advice-check-name",
                "check its name and tag, or upload it with `bramble image push {reference}`",
                reference
            )
        }
        RegistryError::Denied { .. } => message!(
            "images.advice-credentials",
            "check its name, or store credentials for {registry} in a secret named {secret}",
            registry = reference.registry(),
            secret = credentials::SECRET
        ),
        RegistryError::TooMany { .. } => message!(
            "images.advice-wait",
            "Bramble will try again as soon as the registry allows it, or you can upload the image with `bramble image push {reference}`",
            reference
        ),
        RegistryError::Strange { .. } => message!(
            "images.advice-try-push",
            "try `bramble image push {reference}`",
            reference
        ),
    };
    message!(
        "images.lookup-failed",
        "no node has {reference}, and {error}; {remedy}",
        reference,
        error,
        remedy
    )
}

/// Returns the action that stores `facts`, or `None` if the function has changed or already has the same problem
/// recorded.
fn pin(state: &State, wanted: &Wanted, facts: ImageFacts) -> Option<Action> {
    let (name, version) = wanted;
    let function = state
        .function(name)
        .filter(|function| function.version == *version)?;
    let known = function.image.as_ref().map(|facts| &facts.problem);
    if facts.problem.is_some() && known == Some(&facts.problem) {
        return None;
    }
    Some(Action::Function(FunctionAction::PinImage {
        function: name.clone(),
        version: *version,
        facts: Arc::new(facts),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_delay_doubles_up_to_two_minutes() {
        let seconds: Vec<u64> = (0..8).map(|before| pause(before, None).as_secs()).collect();
        assert_eq!(seconds, [2, 4, 8, 16, 32, 64, 120, 120]);
        assert_eq!(pause(u32::MAX, None), RETRY.1);
    }

    #[test]
    fn a_registrys_requested_pause_is_honoured() {
        let after = |before, seconds: Option<u64>| {
            let error = RegistryError::TooMany {
                registry: "Docker Hub".to_owned(),
                pause: seconds.map(Duration::from_secs),
            };
            pause(before, Some(&error)).as_secs()
        };
        assert_eq!(after(0, Some(900)), 900);
        assert_eq!(after(7, Some(5)), 120);
        assert_eq!(after(0, None), 2);
        assert_eq!(after(0, Some(u64::MAX)), 6 * 3600);
    }

    #[test]
    fn a_registrys_pause_applies_to_all_its_images() {
        let (now, second) = (Instant::now(), Duration::from_secs(1));
        let docker_hub = |with_credentials| ("docker.io".to_owned(), with_credentials);
        let wants = |seconds| RegistryError::TooMany {
            registry: "Docker Hub".to_owned(),
            pause: Some(second * seconds),
        };
        let left = |pauses: &mut Pauses, asked: (String, bool), now| match pauses.refusal(&asked, now) {
            Some(RegistryError::TooMany { pause, .. }) => pause,
            _ => None,
        };
        let mut pauses = Pauses::default();
        pauses.record_response(docker_hub(false), &wants(60), now);
        let later = now + 20 * second;
        assert_eq!(left(&mut pauses, docker_hub(false), later), Some(40 * second));
        for other in [docker_hub(true), ("ghcr.io".to_owned(), false)] {
            assert_eq!(left(&mut pauses, other, later), None);
        }
        // Other images that were requested at the same time do not extend the pause.
        pauses.record_response(docker_hub(false), &wants(60), later);
        assert_eq!(left(&mut pauses, docker_hub(false), now + 60 * second), None);
    }

    #[test]
    fn lookup_error_suggests_a_fix() {
        let reference: Reference = "ghcr.io/x/y:1".parse().unwrap();
        let error = RegistryError::Unreachable {
            registry: "ghcr.io".to_owned(),
            reason: "no response".into(),
        };
        assert_eq!(
            problem(&reference, &error),
            "no node has ghcr.io/x/y:1, and ghcr.io cannot be reached (no response); upload it from your computer with \
             `bramble image push ghcr.io/x/y:1`"
        );
        let id = serde_json::to_value(problem(&reference, &error).id()).unwrap();
        assert_eq!(id["args"]["error"]["id"], "images.registry-unreachable");
        assert_eq!(id["args"]["remedy"]["id"], "images.advice-push");
    }
}
