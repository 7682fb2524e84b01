//! Lets a pupil join with the lesson code and a first name. One command creates the namespace, the user and the session, so that
//! a class can join within a minute on slow cards.

use api::{ToMessage, message, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{RawQuery, State},
    response::{IntoResponse, Redirect, Response},
};
use cluster::{AccessAction, Action, LessonAction, Refusal, access::users::User};
use http::{HeaderMap, StatusCode, header};
use tokio::time::Instant;

use super::{
    Lessons, codes,
    seats::{Joins, Seat, read_name},
};
use crate::{
    access::{
        CodeRateLimiter, Visitor,
        auth::{Auth, AuthError, is_same_origin},
    },
    http::{Allow, ApiError, Route, Tag, V1Error, get, post, read_json},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Lessons>> {
    vec![
        post("/api/v1/join", Allow::Public, join)
            .doc(Tag::Lessons, "Join a lesson with its code and a first name")
            .describe(|op| op.json_body::<v1::Join>().returns::<v1::Joined>()),
        get("/join", Allow::Public, page),
    ]
}

/// Redirects a short, easily typed address to the pupils' page.
async fn page(RawQuery(query): RawQuery) -> Redirect {
    let query = query.unwrap_or_default();
    // Other characters are not allowed in a header.
    let query: String = query.chars().filter(char::is_ascii_graphic).collect();
    Redirect::temporary(&format!("/ui/join?{query}"))
}

/// Opens a session for a new or returning pupil. Responds with 409 if the name is taken and the request does not claim to be that
/// pupil.
async fn join(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    State(limiter): State<CodeRateLimiter>,
    State(joins): State<Joins>,
    visitor: Option<Extension<Visitor>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, V1Error> {
    // Browsers send this header with every POST, but programs do not.
    if headers.contains_key(header::ORIGIN) && !is_same_origin(&headers) {
        return Err(AuthError::CrossOrigin.for_request(&headers).into());
    }
    let v1::Join { code, name, again } = read_json(&body)?;
    let state = bramble.state();
    let typed = codes::plain(&code);
    let mut known = state.lessons().keys();
    let code = known.find(|code| codes::plain(code) == typed).cloned();
    let from = visitor.map_or_else(Visitor::unknown, |Extension(visitor)| visitor);
    if !limiter.lets_enter(from, Instant::now(), code.is_some()) {
        return Err(ApiError::with_status(
            StatusCode::TOO_MANY_REQUESTS,
            message!(
                "lessons.too-many-codes",
                "too many wrong codes from your address; wait a minute and try again"
            ),
        )
        .into());
    }
    let code = code.ok_or_else(|| {
        ApiError::not_found(message!(
            "lessons.wrong-code",
            "no lesson has this code; type the two words that your teacher is showing"
        ))
    })?;
    let name = read_name(&name).map_err(ApiError::bad_request)?;
    // Kept until this controller has applied the command.
    let (seat, _kept) = joins.seat(&state, &code, &name);
    let (namespace, pupil) = match seat {
        Seat::Taken { pupil, .. } if !again => {
            let reason = message!(
                "lessons.name-in-use",
                "{name} has already joined; if that is not you, choose another name",
                name = pupil.name
            );
            return Err(ApiError::conflict(reason).into());
        }
        Seat::Taken { namespace, pupil } | Seat::Free { namespace, pupil } => (namespace, pupil),
    };
    let is_user = state.users().contains_key(&namespace);
    drop(state);
    // If the pupil is given a password at this moment, that either ends the session or prevents it from opening.
    let _no_change = match is_user {
        true => Some(auth.changing.lock().await),
        false => None,
    };
    let has_password = |user: &User| !user.is_pupil();
    if bramble.state().users().get(&namespace).is_some_and(has_password) {
        return Err(ApiError::forbidden(message!(
            "lessons.pupil-has-password",
            "{name} now has a password; sign in as {user}, or choose another name",
            name = pupil.name,
            user = namespace
        ))
        .into());
    }
    let user = namespace.clone();
    let opened = auth.open_session_by(&headers, |id, client| match is_user {
        true => Action::Access(AccessAction::OpenSession { id, user, client }),
        false => Action::Lesson(LessonAction::JoinLesson {
            code,
            namespace: user,
            pupil,
            session: Some(id),
            client,
        }),
    });
    let token = opened.await?.map_err(|refusal| match refusal {
        // Other refusals mean that the name is taken.
        Refusal::TooMany { .. } => ApiError::forbidden(refusal.message()),
        refusal => refusal.into(),
    })?;
    let function = last_written(&bramble.state(), &namespace);
    let joined = v1::Joined { namespace, function };
    Ok(([(header::SET_COOKIE, token.cookie())], Json(joined)).into_response())
}

/// The function of `namespace` whose source code was changed last.
fn last_written(state: &cluster::State, namespace: &str) -> Option<String> {
    let functions = state.functions().iter();
    let written = functions.filter(|(name, _)| name.namespace() == namespace);
    let written = written.filter_map(|(name, function)| Some((function.source.as_ref()?.version, name)));
    let (_, last) = written.max()?;
    Some(last.name().to_owned())
}
