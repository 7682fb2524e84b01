//! Renders live data once for all open pages: nodes, functions, activity, lessons, waiting nodes and the projector's
//! scene.
//!
//! Each kind of data is always sent in full, never as a diff, so slow and new listeners see the same data. Nothing is
//! rendered while there are no listeners. Each user gets only what they may see.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use api::{FunctionName, NodeId, Revision};
use cluster::views::{Audience, restricted};
use serde::Serialize;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use super::{rendering::Rendering, show::Screens};
use crate::{
    access::CodeRateLimiter,
    leader::{Bramble, DetectedStandstill},
    nodes::WaitingNodes,
};

/// The usual time between renderings. People cannot follow more than two updates per second.
const PAUSE: Duration = Duration::from_millis(500);

/// How many times to check for unresponsive nodes during each `PAUSE`. A newly unresponsive node ends the pause early.
const CHECKS_PER_PAUSE: u32 = 5;

/// Nodes are rendered at this interval even if the state is unchanged, because their load and memory use keep changing.
const VITALS_INTERVAL: Duration = Duration::from_secs(2);

/// The number of recent events that are sent to a page.
const EVENTS_SHOWN: usize = 50;

/// The maximum number of open pages, enough for a class with two tabs per pupil.
const MAX_LISTENERS: usize = 128;

/// The maximum number of pages that use the projector's read-only link. The limit stops anonymous viewers from taking
/// all connections away from signed-in users.
const MAX_GUESTS: usize = 64;

/// The kinds of data that a page treats as empty until it receives an update.
const INITIALLY_EMPTY: [&str; 3] = ["lessons", "waiting", "problems"];

/// The latest rendering, or `None` before the first.
pub(super) type LatestRendering = Option<Arc<Rendering>>;

/// The renderings and their listeners. Clones share everything.
#[derive(Clone, Debug)]
pub(crate) struct Live {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    bramble: Bramble,
    nodes: watch::Sender<LatestRendering>,
    functions: watch::Sender<LatestRendering>,
    activity: watch::Sender<LatestRendering>,
    lessons: watch::Sender<LatestRendering>,
    waiting: watch::Sender<LatestRendering>,
    problems: watch::Sender<LatestRendering>,
    screens: Screens,
    waiting_nodes: WaitingNodes,
    guests: Arc<Semaphore>,
    /// Limits attempts at projector link codes. It is separate from the limiter for other codes, so that pages that
    /// retry a revoked link cannot stop a class from joining.
    guest_limiter: CodeRateLimiter,
    listeners: AtomicUsize,
    rendering: AtomicBool,
}

/// The kind of page that is listening.
#[derive(Debug)]
pub(crate) enum Page {
    /// A page with the portal's menu.
    Portal,
    /// The projector, opened by a signed-in user.
    Projector(Audience),
    /// The projector, opened with its read-only link.
    Guest(Audience),
}

/// An open page's subscription, which ends when dropped.
#[derive(Debug)]
pub(crate) struct Listener {
    /// The data to send, by event name.
    pub(crate) kinds: Vec<(&'static str, watch::Receiver<LatestRendering>)>,
    /// The current loss of quorum, if any. The initial value is always sent, even if it is `None`.
    pub(crate) standstill: watch::Receiver<Option<DetectedStandstill>>,
    /// Cancelled when this controller stops.
    pub(crate) closing: CancellationToken,
    /// The signed-in user, or empty for a visitor who uses the projector's read-only link.
    user: String,
    /// The hash of the last update of each kind.
    sent: BTreeMap<&'static str, Option<u64>>,
    _guest: Option<OwnedSemaphorePermit>,
    inner: Arc<Inner>,
}

impl Listener {
    /// Returns the part of `rendering` that this page's user may see, or `None` if the page is up to date.
    pub(crate) fn update(&mut self, kind: &'static str, rendering: &Rendering) -> Option<String> {
        let sent = self.sent.entry(kind).or_default();
        let is_assumed = sent.is_none() && INITIALLY_EMPTY.contains(&kind);
        let json = rendering.update_for(&self.inner.bramble.state(), &self.user, sent)?;
        (!is_assumed || json != "[]").then_some(json)
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.inner.listeners.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Live {
    pub(crate) fn new(bramble: Bramble, waiting_nodes: WaitingNodes) -> Self {
        Self {
            inner: Arc::new(Inner {
                bramble,
                nodes: watch::Sender::new(None),
                functions: watch::Sender::new(None),
                activity: watch::Sender::new(None),
                lessons: watch::Sender::new(None),
                waiting: watch::Sender::new(None),
                problems: watch::Sender::new(None),
                screens: Screens::default(),
                waiting_nodes,
                guests: Arc::new(Semaphore::new(MAX_GUESTS)),
                guest_limiter: CodeRateLimiter::default(),
                listeners: AtomicUsize::new(0),
                rendering: AtomicBool::new(false),
            }),
        }
    }

    /// Adds a listener; `None` if there are too many.
    pub(crate) fn listen(&self, page: Page, user: String) -> Option<Listener> {
        let inner = Arc::clone(&self.inner);
        let guest = matches!(page, Page::Guest(_)).then(|| Arc::clone(&inner.guests).try_acquire_owned());
        let guest = guest.transpose().ok()?;
        if inner.listeners.fetch_add(1, Ordering::AcqRel) >= MAX_LISTENERS {
            inner.listeners.fetch_sub(1, Ordering::AcqRel);
            return None;
        }
        // A new listener needs the current content.
        let follow = |kind, channel: &watch::Sender<LatestRendering>| {
            let mut channel = channel.subscribe();
            channel.mark_changed();
            (kind, channel)
        };
        let kinds = match page {
            Page::Portal => vec![
                follow("nodes", &inner.nodes),
                follow("functions", &inner.functions),
                follow("activity", &inner.activity),
                follow("lessons", &inner.lessons),
                follow("waiting", &inner.waiting),
                follow("problems", &inner.problems),
            ],
            Page::Projector(audience) | Page::Guest(audience) => {
                vec![("scene", inner.screens.watch(audience))]
            }
        };
        let mut listener = Listener {
            kinds,
            standstill: inner.bramble.standstill.watch(),
            closing: inner.bramble.closing.clone(),
            user,
            sent: BTreeMap::new(),
            _guest: guest,
            inner,
        };
        listener.standstill.mark_changed();
        if !self.inner.rendering.swap(true, Ordering::AcqRel) {
            tokio::spawn(render_while_watched(Arc::clone(&self.inner)));
        }
        Some(listener)
    }

    /// Returns the rate limiter for the code of the projector's read-only link.
    pub(crate) fn guest_limiter(&self) -> &CodeRateLimiter {
        &self.inner.guest_limiter
    }
}

/// Renders changes until there are no listeners left.
async fn render_while_watched(inner: Arc<Inner>) {
    let mut state = inner.bramble.raft.watch();
    let mut vitals_shown: Option<Instant> = None;
    // The inputs of the last rendering: the revision, the silent nodes, and whether there was a leader.
    let mut rendered: Option<(Revision, BTreeSet<NodeId>, bool)> = None;
    loop {
        if inner.listeners.load(Ordering::Acquire) == 0 || inner.bramble.closing.is_cancelled() {
            // The next listener must not see stale data.
            for shown in [
                &inner.nodes,
                &inner.functions,
                &inner.activity,
                &inner.lessons,
                &inner.waiting,
                &inner.problems,
            ] {
                shown.send_replace(None);
            }
            inner.rendering.store(false, Ordering::Release);
            // Check again, because a listener may have arrived just before the `rendering` flag was cleared.
            let is_idle =
                inner.listeners.load(Ordering::Acquire) == 0 || inner.bramble.closing.is_cancelled();
            if is_idle || inner.rendering.swap(true, Ordering::AcqRel) {
                return;
            }
            vitals_shown = None;
            rendered = None;
        }
        let (seen, now) = {
            let latest = state.borrow_and_update().clone();
            let has_leader = !inner.bramble.standstill.is_active();
            // Show a silent node as down immediately, without waiting for the leader to mark it as down.
            let silent = inner.bramble.silent_nodes(&latest);
            let seen = latest.for_display(&silent, has_leader);
            (seen, Some((latest.revision(), silent, has_leader)))
        };
        let changed = rendered != now;
        rendered = now;
        let vitals_due = vitals_shown.is_none_or(|at| at.elapsed() >= VITALS_INTERVAL);
        {
            let memory = inner.bramble.memory();
            if changed || vitals_due {
                publish(
                    &inner.nodes,
                    Rendering::list(restricted::nodes(&seen, &memory), usize::MAX),
                );
                vitals_shown = Some(Instant::now());
            }
            publish_to_all(&inner.problems, &memory.problems);
            // Skip closed classes, which can hold thousands of functions that are not running.
            let is_open = |name: &FunctionName| !seen.is_in_closed_class(name.namespace());
            let functions = restricted::functions(&seen, &memory, is_open);
            publish(&inner.functions, Rendering::list(functions, usize::MAX));
            inner.screens.render(&seen, &memory, inner.bramble.clock.now());
        }
        publish_to_all(&inner.waiting, &inner.waiting_nodes.list(&seen));
        if changed {
            publish(
                &inner.activity,
                Rendering::list(restricted::events(&seen), EVENTS_SHOWN),
            );
            publish(
                &inner.lessons,
                Rendering::list(restricted::classes(&seen), usize::MAX),
            );
        }
        // Drop the state before sleeping, because applying a command has to copy the state while another `Arc` is held.
        drop(seen);
        for _ in 0..CHECKS_PER_PAUSE {
            sleep(PAUSE / CHECKS_PER_PAUSE).await;
            let latest = Arc::clone(&state.borrow());
            let silent = inner.bramble.silent_nodes(&latest);
            if rendered.as_ref().is_some_and(|(_, shown, _)| *shown != silent) {
                break;
            }
        }
    }
}

/// Publishes data that is the same for every listener.
pub(super) fn publish_to_all(sender: &watch::Sender<LatestRendering>, data: &impl Serialize) {
    publish(sender, Rendering::whole(data));
}

/// Publishes a rendering if it has changed.
fn publish(sender: &watch::Sender<LatestRendering>, rendering: Rendering) {
    sender.send_if_modified(|last| {
        let is_new = last.as_deref() != Some(&rendering);
        if is_new {
            *last = Some(Arc::new(rendering));
        }
        is_new
    });
}
