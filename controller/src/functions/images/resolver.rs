//! Resolves functions' image names before their replicas are placed.
//!
//! Each pass checks every function whose image is unresolved, instead of reacting to individual events. Images already
//! in the bramble are checked every second, because that is cheap. Registries are queried with backoff.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{
    FunctionName, FunctionSpec, Message,
    backoff::Backoff,
    functions::images::{ImageFacts, Reference},
    message,
};
use cluster::{
    Action, FunctionAction, State,
    functions::images::{
        self, Resolution, awaits_reports, check_origin, fact_updates, from_registries, resolve, resolve_name,
    },
};
use outbound::registry::{RegistryError, look_up};
use tokio::{task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::credentials;
use crate::leader::{Bramble, Vault};

/// The interval between passes while the state does not change.
const TICK: Duration = Duration::from_secs(1);

/// How long a new leader waits before it queries registries. This gives the nodes time to report their images,
/// including ones that they built locally.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// The maximum number of concurrent registry requests. More would only slow each other down on a school's connection.
const MAX_CONCURRENT_LOOKUPS: usize = 4;

/// The initial and maximum delay before a failed request is retried.
const RETRY_DELAYS: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(120));

/// The same if the request failed at another host. The registry has then counted it towards its download limit.
const OTHER_HOST_DELAYS: Backoff = Backoff::new(RETRY_DELAYS.first, Duration::from_mins(10));

/// The longest retry delay that is honoured when a registry reports a rate limit. Docker Hub's rate limit uses a
/// six-hour window.
const MAX_REQUESTED_PAUSE: Duration = Duration::from_secs(6 * 3600);

/// A function and its version.
type FunctionVersion = (FunctionName, u64);

/// The retry state of one image's registry look-up.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    /// Number of attempts.
    count: u32,
    /// Earliest time of the next attempt; `None` while one is in progress.
    next: Option<Instant>,
}

/// A registry's name and whether credentials are used. Authenticated requests have a separate rate limit.
type RateLimitKey = (String, bool);

/// The registries that are currently rate-limiting this bramble. Each value holds the registry's display name and the
/// time at which requests may resume.
#[derive(Default)]
struct Pauses(BTreeMap<RateLimitKey, (String, Instant)>);

impl Pauses {
    /// Returns a rate-limit error if the retry delay that the registry requested has not expired at `now`.
    fn rate_limit_error(&mut self, key: &RateLimitKey, now: Instant) -> Option<RegistryError> {
        self.0.retain(|_, (_, until)| *until > now);
        let (registry, until) = self.0.get(key)?;
        Some(RegistryError::RateLimited {
            registry: registry.clone(),
            pause: Some(*until - now),
        })
    }

    /// Pauses requests to the registry if `error` is a rate-limit error with a retry delay.
    fn record_response(&mut self, key: RateLimitKey, error: &RegistryError, now: Instant) {
        let RegistryError::RateLimited {
            registry,
            pause: Some(pause),
        } = error
        else {
            return;
        };
        let until = now + (*pause).min(MAX_REQUESTED_PAUSE);
        self.0.entry(key).or_insert_with(|| (registry.clone(), until));
    }
}

/// The result of a look-up.
struct LookupResult {
    target: FunctionVersion,
    limit_key: RateLimitKey,
    reference: Reference,
    fallback: Option<ImageFacts>,
    result: Result<ImageFacts, RegistryError>,
}

/// Resolves images while this controller is the leader, until `stop` is cancelled.
pub(crate) async fn run(bramble: &Bramble, vault: &Vault, stop: &CancellationToken) {
    let mut resolver = Resolver {
        bramble,
        vault,
        attempts: BTreeMap::new(),
        pauses: Pauses::default(),
        lookups: JoinSet::new(),
        leader_since: None,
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
            Some(lookup) = resolver.lookups.join_next() => {
                // Ignore look-ups that were aborted because another controller became the leader.
                if let Ok(lookup) = lookup {
                    resolver.finish_lookup(lookup).await;
                }
            }
        }
        let snapshot = state.borrow_and_update().clone();
        let actions = resolver.pass(&snapshot);
        // Release the state, because applying a command copies it if another `Arc` is still held.
        drop(snapshot);
        for action in actions {
            bramble.propose_and_log(action).await;
        }
    }
}

struct Resolver<'a> {
    bramble: &'a Bramble,
    vault: &'a Vault,
    attempts: BTreeMap<FunctionVersion, Attempt>,
    pauses: Pauses,
    lookups: JoinSet<LookupResult>,
    leader_since: Option<Instant>,
    /// The state revision and the count of image list changes at the last call of `pinned_image_updates`. That check is
    /// skipped until one of them changes.
    learned_at: Option<(u64, u64)>,
    /// All functions with a version below this had a resolved image in the last pass, so they are skipped until the
    /// next tick.
    resolved_below: u64,
}

impl Resolver<'_> {
    /// Runs one pass over the whole state, and returns the actions to propose.
    fn pass(&mut self, state: &State) -> Vec<Action> {
        if !self.bramble.is_leader() {
            self.leader_since = None;
            self.attempts.clear();
            self.lookups.abort_all();
            return Vec::new();
        }
        let now = Instant::now();
        let settled = now.duration_since(*self.leader_since.get_or_insert(now)) >= SETTLE_TIME;
        let unresolved: BTreeMap<FunctionVersion, &FunctionSpec> = state
            .functions()
            .iter()
            .filter(|(_, function)| function.version >= self.resolved_below && function.lacks_image())
            .map(|(name, function)| ((name.clone(), function.version), &*function.spec))
            .collect();
        let oldest = unresolved.keys().map(|(_, version)| *version).min();
        self.resolved_below = oldest.unwrap_or(state.revision().0);
        self.attempts.retain(|target, _| unresolved.contains_key(target));
        let mut actions = self.pinned_image_updates(state);
        for (target, spec) in unresolved {
            let at = self.bramble.clock.wall();
            let found = resolve(state, &self.bramble.memory().reports, spec, at);
            match found {
                // A node that has not reported yet may have a newer build.
                Resolution::Found(_) if !settled && awaits_reports(state, &self.bramble.memory().reports) => {
                }
                Resolution::Found(facts) => actions.extend(pin(state, &target, facts)),
                Resolution::NotFound(problem) => {
                    actions.extend(pin(state, &target, ImageFacts::not_found(problem, at)));
                }
                Resolution::QueryRegistry { early: true, .. } if !settled => {}
                Resolution::QueryRegistry {
                    reference,
                    fallback: otherwise,
                    ..
                } => self.start_lookup(state, target, reference, otherwise, now),
            }
        }
        actions
    }

    /// Returns actions that store newly reported details about images that are already resolved.
    fn pinned_image_updates(&mut self, state: &State) -> Vec<Action> {
        let memory = self.bramble.memory();
        let at = (state.revision().0, memory.reports.holdings_changes());
        if self.learned_at.replace(at) == Some(at) {
            return Vec::new();
        }
        fact_updates(state, &memory.reports)
    }

    /// Starts a look-up if one is due.
    fn start_lookup(
        &mut self,
        state: &State,
        target: FunctionVersion,
        reference: Reference,
        fallback: Option<ImageFacts>,
        now: Instant,
    ) {
        let previous = self.attempts.get(&target).copied();
        let due = previous.is_none_or(|previous| previous.next.is_some_and(|next| now >= next));
        if !due || self.lookups.len() >= MAX_CONCURRENT_LOOKUPS {
            return;
        }
        let count = previous.map_or(1, |previous| previous.count.saturating_add(1));
        self.attempts
            .insert(target.clone(), Attempt { count, next: None });
        if count == 1 {
            info!(image = %reference, "looking up the image in its registry");
        }
        let known = from_registries(state);
        let credentials = credentials::for_function(self.vault, state, &target.0, &reference);
        let at = self.bramble.clock.wall();
        let limit_key = (reference.registry().to_owned(), credentials.is_some());
        let refusal = self.pauses.rate_limit_error(&limit_key, now);
        self.lookups.spawn(async move {
            let result = match refusal {
                Some(refusal) => Err(refusal),
                None => look_up(&reference, &known, credentials.as_ref(), at).await,
            };
            LookupResult {
                target,
                limit_key,
                reference,
                fallback,
                result,
            }
        });
    }

    async fn finish_lookup(&mut self, lookup: LookupResult) {
        let LookupResult {
            target,
            limit_key,
            reference,
            fallback,
            result,
        } = lookup;
        if let Err(error) = &result {
            self.pauses.record_response(limit_key, error, Instant::now());
        }
        if let Some(attempt) = self.attempts.get_mut(&target) {
            attempt.next = Some(Instant::now() + pause(attempt.count - 1, result.as_ref().err()));
        }
        let at = self.bramble.clock.wall();
        let state = self.bramble.state();
        let function = state.function(&target.0);
        let is_registry_only =
            function.is_some_and(|function| images::is_registry_only(&state, &function.spec));
        let found = match result {
            // The usual advice is to push the image, which a limited user cannot do.
            Err(error) if is_registry_only && fallback.is_none() => Err(message!(
                "images.registry-only",
                "{reference} cannot be pulled: {error}; check its name and the credentials in the secret {secret}, or ask an admin to deploy it in this namespace",
                reference,
                error,
                secret = credentials::SECRET
            )),
            Ok(facts) if is_registry_only => {
                let checked = check_origin(&state, &self.bramble.memory().reports, &reference, &facts);
                checked.and_then(|()| result_or_fallback(&reference, Ok(facts), None))
            }
            result => result_or_fallback(&reference, result, fallback),
        };
        let facts = found.unwrap_or_else(|problem| ImageFacts::not_found(problem, at));
        if let Some(action) = pin(&state, &target, facts) {
            self.bramble.propose_and_log(action).await;
        }
    }
}

/// Resolves an app's image, without retrying on failure.
pub(crate) async fn find_image(
    bramble: &Bramble,
    vault: &Vault,
    image: &str,
) -> Result<Arc<ImageFacts>, Message> {
    let (at, state) = (bramble.clock.wall(), bramble.state());
    let found = resolve_name(&state, &bramble.memory().reports, image, at);
    let known = from_registries(&state);
    drop(state);
    let facts = match found {
        Resolution::Found(facts) => facts,
        Resolution::NotFound(problem) => return Err(problem),
        Resolution::QueryRegistry {
            reference,
            fallback: otherwise,
            ..
        } => {
            let credentials = credentials::for_apps(vault, &bramble.state(), &reference);
            match look_up(&reference, &known, credentials.as_ref(), at).await {
                // The standard rate-limit message promises an automatic retry. App deployments are not retried, so they
                // need a different message.
                Err(error @ RegistryError::RateLimited { .. }) if otherwise.is_none() => {
                    return Err(message!(
                        "images.rate-limited",
                        "no node has {reference}, and {error}; try again later, or store credentials in a secret named {secret}",
                        reference,
                        error,
                        secret = credentials::SECRET
                    ));
                }
                result => result_or_fallback(&reference, result, otherwise)?,
            }
        }
    };
    Ok(Arc::new(facts))
}

/// Returns the registry's `result`, or `fallback` if the look-up failed.
fn result_or_fallback(
    reference: &Reference,
    result: Result<ImageFacts, RegistryError>,
    fallback: Option<ImageFacts>,
) -> Result<ImageFacts, Message> {
    match (result, fallback) {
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
fn pause(earlier_attempts: u32, error: Option<&RegistryError>) -> Duration {
    let requested = match error {
        Some(RegistryError::RateLimited { pause, .. }) => pause.unwrap_or_default().min(MAX_REQUESTED_PAUSE),
        Some(RegistryError::OtherHost { .. }) => OTHER_HOST_DELAYS.nth(earlier_attempts),
        _ => Duration::ZERO,
    };
    RETRY_DELAYS.nth(earlier_attempts).max(requested)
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
        RegistryError::OtherHost { host, .. } => message!(
            "images.advice-allow-host",
            "ask the network's administrator to allow {host}, or upload the image with `bramble image push {reference}`",
            host,
            reference
        ),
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
        RegistryError::RateLimited { .. } => message!(
            "images.advice-wait",
            "Bramble will try again as soon as the registry allows it, or you can upload the image with `bramble image push {reference}`",
            reference
        ),
        RegistryError::InvalidResponse { .. } => message!(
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

/// Returns the action that stores `facts` as the function's resolved image. Returns `None` if the function has changed
/// since the look-up began, or if the same look-up error is already stored.
fn pin(state: &State, target: &FunctionVersion, facts: ImageFacts) -> Option<Action> {
    let (name, version) = target;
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
        let seconds: Vec<u64> = (0..8).map(|attempts| pause(attempts, None).as_secs()).collect();
        assert_eq!(seconds, [2, 4, 8, 16, 32, 64, 120, 120]);
        assert_eq!(pause(u32::MAX, None), RETRY_DELAYS.max);
    }

    #[test]
    fn retry_delay_reaches_ten_minutes_if_another_host_is_blocked() {
        let error = RegistryError::OtherHost {
            registry: "Docker Hub".to_owned(),
            host: "layers.example".to_owned(),
            reason: "no response".into(),
        };
        assert_eq!(pause(0, Some(&error)), RETRY_DELAYS.first);
        assert_eq!(pause(u32::MAX, Some(&error)), Duration::from_mins(10));
    }

    #[test]
    fn retry_delay_requested_by_a_registry_is_honoured() {
        let delay_secs = |attempts, seconds: Option<u64>| {
            let error = RegistryError::RateLimited {
                registry: "Docker Hub".to_owned(),
                pause: seconds.map(Duration::from_secs),
            };
            pause(attempts, Some(&error)).as_secs()
        };
        assert_eq!(delay_secs(0, Some(900)), 900);
        assert_eq!(delay_secs(7, Some(5)), 120);
        assert_eq!(delay_secs(0, None), 2);
        assert_eq!(delay_secs(0, Some(u64::MAX)), 6 * 3600);
    }

    #[test]
    fn rate_limit_pauses_lookups_for_the_whole_registry() {
        let (now, second) = (Instant::now(), Duration::from_secs(1));
        let docker_hub = |with_credentials| ("docker.io".to_owned(), with_credentials);
        let rate_limited = |seconds| RegistryError::RateLimited {
            registry: "Docker Hub".to_owned(),
            pause: Some(second * seconds),
        };
        let remaining =
            |pauses: &mut Pauses, key: (String, bool), now| match pauses.rate_limit_error(&key, now) {
                Some(RegistryError::RateLimited { pause, .. }) => pause,
                _ => None,
            };
        let mut pauses = Pauses::default();
        pauses.record_response(docker_hub(false), &rate_limited(60), now);
        let later = now + 20 * second;
        assert_eq!(
            remaining(&mut pauses, docker_hub(false), later),
            Some(40 * second)
        );
        for other in [docker_hub(true), ("ghcr.io".to_owned(), false)] {
            assert_eq!(remaining(&mut pauses, other, later), None);
        }
        // Further rate-limit errors during the pause do not extend it.
        pauses.record_response(docker_hub(false), &rate_limited(60), later);
        assert_eq!(remaining(&mut pauses, docker_hub(false), now + 60 * second), None);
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
