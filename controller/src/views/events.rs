//! Streams live data ([`crate::views::live`]) to the portal and the projector as server-sent events.
//!
//! A page reconnects if it receives nothing, not even a ping, for several seconds.

use std::{convert::Infallible, time::Duration};

use api::{ToMessage, message};
use axum::{
    Extension,
    extract::{Path, State},
    response::{
        IntoResponse, Response,
        sse::{Event, KeepAlive, Sse},
    },
};
use cluster::{
    access::permissions::Permission::{Teach, ViewNodes},
    views::Audience,
};
use futures_util::{StreamExt, future::select_all, stream};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use serde_json::json;
use tokio::time::sleep;

use super::{
    Views,
    live::{Listener, Live, Page},
    show::link::{check_show_code, until_revoked},
};
use crate::{
    access::{Visitor, auth::Auth},
    http::{Allow, ApiError, Route, SignedIn, Tag, V1Error, get},
    leader::{Bramble, Clock},
};

/// The interval between pings. If a page receives nothing for more than two intervals, it assumes that the Pi serving
/// it has lost power.
const PING_INTERVAL: Duration = Duration::from_millis(1500);

/// The interval between checks for a new leader.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A leader counts as working if it has sent a message within this period, which spans several heartbeats.
const MAX_LEADER_SILENCE: Duration = Duration::from_millis(500);

pub(super) fn routes() -> Vec<Route<Views>> {
    vec![
        // `ViewNodes` is enough although these streams include functions, because every role that can view nodes can
        // also view functions.
        get("/api/v1/events", ViewNodes, events)
            .doc(Tag::Nodes, "Stream live updates of nodes, functions and events")
            .describe(|op| op.returns_text("text/event-stream")),
        get("/api/v1/show", ViewNodes, show)
            .doc(Tag::Nodes, "Stream the projector view")
            .describe(|op| op.returns_text("text/event-stream")),
        get("/api/v1/lessons/{code}/show", Teach, show_class)
            .doc(Tag::Nodes, "Stream the projector view of one class")
            .describe(|op| op.returns_text("text/event-stream")),
        get("/api/v1/show/{code}", Allow::Public, show_to_guest)
            .doc(
                Tag::Nodes,
                "Stream the projector view with the code of the read-only link",
            )
            .describe(|op| op.returns_text("text/event-stream")),
    ]
}

/// Streams complete lists of nodes, functions and events whenever they change.
async fn events(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    State(live): State<Live>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
) -> Result<Response, V1Error> {
    for_user(&bramble, &auth, &live, Page::Portal, user, headers)
}

/// Streams the projector view. For a pupil, the view shows the pupil's own class.
async fn show(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    State(live): State<Live>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
) -> Result<Response, V1Error> {
    let page = Page::Projector(Audience::of_user(&bramble.state(), &user));
    for_user(&bramble, &auth, &live, page, user, headers)
}

/// Streams the projector view for one class. If the class does not exist, the view shows no class and no pupils.
async fn show_class(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    State(live): State<Live>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(code): Path<String>,
    headers: HeaderMap,
) -> Result<Response, V1Error> {
    let page = Page::Projector(Audience::Class(code));
    for_user(&bramble, &auth, &live, page, user, headers)
}

/// Streams the projector view to a visitor with the read-only link, until the link is revoked.
async fn show_to_guest(
    State(bramble): State<Bramble>,
    State(live): State<Live>,
    visitor: Option<Extension<Visitor>>,
    Path(code): Path<String>,
) -> Result<Response, V1Error> {
    let from = visitor.map_or_else(Visitor::unknown, |Extension(visitor)| visitor);
    let audience = check_show_code(&bramble, &live, from, &code).map_err(|status| {
        let message = match status {
            StatusCode::TOO_MANY_REQUESTS => message!(
                "views.too-many-codes",
                "too many incorrect codes were entered from your address: wait a minute"
            ),
            _ => message!(
                "views.link-invalid",
                "this link is invalid or has been revoked: ask for a new one"
            ),
        };
        ApiError::with_status(status, message)
    })?;
    let watched = bramble.clone();
    event_stream(
        &bramble,
        &live,
        Page::Guest(audience),
        String::new(),
        async move { until_revoked(&watched, &code).await },
    )
}

/// Returns a user's stream, which lasts until the session ends.
fn for_user(
    bramble: &Bramble,
    auth: &Auth,
    live: &Live,
    page: Page,
    user: String,
    headers: HeaderMap,
) -> Result<Response, V1Error> {
    let auth = auth.clone();
    event_stream(bramble, live, page, user, async move {
        auth.until_signed_out(&headers).await
    })
}

/// Returns a page's event stream, which ends when `access_ended` completes or another controller leads.
fn event_stream(
    bramble: &Bramble,
    live: &Live,
    page: Page,
    user: String,
    access_ended: impl Future<Output = ()> + Send + 'static,
) -> Result<Response, V1Error> {
    let listener = live.listen(page, user).ok_or_else(|| {
        let message = message!(
            "views.too-many-pages",
            "too many pages are open on this bramble: close some, or try again later"
        );
        ApiError::with_status(StatusCode::SERVICE_UNAVAILABLE, message)
    })?;
    let clock = bramble.clock;
    let events = stream::unfold(listener, move |mut listener| async move {
        let event = next_event(&mut listener, clock).await?;
        Some((Ok::<_, Infallible>(event), listener))
    });
    let bramble = bramble.clone();
    let ended = async move {
        tokio::select! {
            () = access_ended => {}
            () = until_other_node_leads(&bramble) => {}
        }
    };
    let ping = Event::default().event("ping").data("null");
    let mut response = Sse::new(events.take_until(ended))
        .keep_alive(KeepAlive::new().interval(PING_INTERVAL).event(ping))
        .into_response();
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

/// Waits until another controller is the leader and therefore has more current data. The page then reconnects and is
/// forwarded to that leader.
async fn until_other_node_leads(bramble: &Bramble) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let silence = bramble.standstill.leader_silence(bramble.clock.now());
        if !bramble.is_leader() && silence < MAX_LEADER_SILENCE {
            return;
        }
    }
}

/// Returns the next update for one open page, or `None` when this controller stops.
async fn next_event(listener: &mut Listener, clock: Clock) -> Option<Event> {
    loop {
        let Listener {
            kinds,
            standstill,
            closing,
            ..
        } = listener;
        let changes = kinds.iter_mut().map(|(_, receiver)| Box::pin(receiver.changed()));
        let index = tokio::select! {
            () = closing.cancelled() => return None,
            changed = standstill.changed() => {
                changed.ok()?;
                let noticed = standstill.borrow_and_update();
                let payload = noticed.as_ref().map(|noticed| {
                    let message = noticed.standstill.message();
                    json!({"words": message, "words_i18n": message.id(), "seconds": noticed.age(clock.now()).as_secs()})
                });
                return Some(Event::default().event("standstill").data(json!(payload).to_string()));
            }
            (changed, index, _) = select_all(changes) => changed.ok().map(|()| index)?,
        };
        // Move this kind of update to the back of the queue, so that even a slow page receives every kind in turn.
        kinds.rotate_left(index + 1);
        let (kind, receiver) = kinds.last_mut()?;
        let (kind, rendering) = (*kind, receiver.borrow_and_update().clone());
        if let Some(json) = rendering.and_then(|rendering| listener.update(kind, &rendering)) {
            return Some(Event::default().event(kind).data(json));
        }
    }
}
