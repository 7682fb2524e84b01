//! Recognises pupils' devices in private classes, locks them when pupils sign out, and lets the teacher approve those
//! that are waiting.
//!
//! A device holds a random key in a cookie. The key's hash is stored for each pupil who may use the device.

use std::sync::Arc;

use api::{SessionId, access::tokens, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, Query, State},
};
use cluster::{
    LessonAction,
    access::permissions::Permission::Teach,
    lessons::{entry::lock_devices, requests::Requests},
};
use http::{HeaderMap, StatusCode};
use parking_lot::{Mutex, MutexGuard};
use raft::ProposeError;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{Lessons, http::no_such_lesson};
use crate::{
    access::auth::{cookies, new_token},
    http::{Route, SignedIn, Tag, V1Error, delete, get, post, read_json},
    leader::Bramble,
};

/// The name of the device cookie. It starts with the session cookie's name, so the same rules apply: functions cannot
/// set the cookie, and HTTPS uses a separate cookie.
const COOKIE: &str = "bramble_session_device";

/// The cookie's lifetime in seconds, which is the most that browsers allow. The cookie is renewed whenever a pupil
/// joins.
const LIFETIME_S: u32 = 400 * 24 * 3600;

/// The random key that identifies a browser.
pub(super) struct DeviceKey(String);

impl DeviceKey {
    /// Returns the device key from a request's cookies, or generates a new key.
    pub(super) fn from_headers(headers: &HeaderMap) -> Self {
        let mut keys = cookies(headers).filter_map(|cookie| cookie.strip_prefix(COOKIE)?.strip_prefix('='));
        let key = keys.find(|key| tokens::is_token(key) && key.bytes().all(|byte| byte.is_ascii_graphic()));
        Self(key.map_or_else(new_token, str::to_owned))
    }

    pub(super) fn hash(&self) -> SessionId {
        SessionId::from_token(&self.0)
    }

    /// Returns the `Set-Cookie` header. The cookie's `Path` stops browsers from sending the key to functions.
    pub(super) fn cookie(&self) -> String {
        cookie(&self.0, LIFETIME_S)
    }
}

fn cookie(key: &str, lifetime_s: u32) -> String {
    format!("{COOKIE}={key}; Path=/api/v1/join; Max-Age={lifetime_s}; HttpOnly; SameSite=Strict")
}

/// Returns the `Set-Cookie` header that deletes a browser's device key, so that every pupil needs approval there.
pub fn expired_device_cookie() -> String {
    cookie("", 0)
}

impl Bramble {
    /// Locks the devices of a `user` who is signing out, if they are a pupil. Returns `false` if a controller is too
    /// old for that.
    pub(crate) async fn lock_devices(&self, user: &str) -> Result<bool, ProposeError> {
        let Some(action) = lock_devices(&self.state(), user) else {
            return Ok(true);
        };
        if !self.controllers_are_current() {
            return Ok(false);
        }
        tokio::select! {
            biased;
            () = self.standstill.wait_until_active() => Err(ProposeError::NoLeader),
            outcome = self.propose(action) => outcome.map(|_| true),
        }
    }
}

/// The devices that are waiting for approval. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct WaitingDevices(Arc<Mutex<Requests>>);

impl WaitingDevices {
    pub(super) fn requests(&self) -> MutexGuard<'_, Requests> {
        self.0.lock()
    }
}

pub(super) fn routes() -> Vec<Route<Lessons>> {
    vec![
        get("/api/v1/lessons/{code}/requests", Teach, list)
            .doc(Tag::Lessons, "List the pupils who are waiting for approval"),
        post("/api/v1/lessons/{code}/requests/approve", Teach, approve)
            .doc(Tag::Lessons, "Let waiting pupils in, and remember their devices")
            .describe(|op| op.json_body::<v1::JoinRequestIds>()),
        post("/api/v1/lessons/{code}/requests/refuse", Teach, refuse)
            .doc(Tag::Lessons, "Refuse the requests of waiting pupils")
            .describe(|op| op.json_body::<v1::JoinRequestIds>()),
        delete("/api/v1/lessons/{code}/pupils/{pupil}/devices", Teach, forget).doc(
            Tag::Lessons,
            "Forget a pupil's devices and pictures, and sign the pupil out",
        ),
    ]
}

async fn list(
    State(bramble): State<Bramble>,
    State(waiting): State<WaitingDevices>,
    Path(code): Path<String>,
) -> Result<Json<Vec<v1::JoinRequest>>, V1Error> {
    let state = bramble.state();
    state.lessons().get(&code).ok_or_else(no_such_lesson)?;
    Ok(Json(waiting.requests().list(&state, &code, bramble.clock.now())))
}

/// The query parameters of POST `/api/v1/lessons/{code}/requests/approve`.
#[derive(Debug, Deserialize, JsonSchema)]
struct Approval {
    /// Skips a request that is disputed or has the reason `no_pictures`, even if it is the only one listed. Use it to
    /// approve everyone.
    #[serde(default)]
    skip_disputed: bool,
}

async fn approve(
    State(bramble): State<Bramble>,
    State(waiting): State<WaitingDevices>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(code): Path<String>,
    Query(Approval { skip_disputed }): Query<Approval>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::JoinRequestIds { ids } = read_json(&body)?;
    let state = bramble.state();
    state.lessons().get(&code).ok_or_else(no_such_lesson)?;
    let devices = waiting
        .requests()
        .approve(&state, &code, &ids, skip_disputed, bramble.clock.now());
    drop(state);
    if !devices.is_empty() {
        bramble
            .change(&user, LessonAction::ApproveDevices { code, devices })
            .await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

async fn refuse(
    State(bramble): State<Bramble>,
    State(waiting): State<WaitingDevices>,
    Path(code): Path<String>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::JoinRequestIds { ids } = read_json(&body)?;
    bramble.state().lessons().get(&code).ok_or_else(no_such_lesson)?;
    waiting.requests().refuse(&code, &ids);
    Ok(StatusCode::NO_CONTENT)
}

async fn forget(
    State(bramble): State<Bramble>,
    State(waiting): State<WaitingDevices>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((code, namespace)): Path<(String, String)>,
) -> Result<StatusCode, V1Error> {
    bramble.state().check_pupil(&code, &namespace)?;
    bramble.flush_last_keystrokes().await;
    waiting.requests().forget_pupil(&namespace);
    bramble
        .change(&user, LessonAction::ForgetDevices { code, namespace })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
