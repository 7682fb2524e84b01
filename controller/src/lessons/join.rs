//! Lets a pupil join with the class's code and a first name. One command creates the namespace, the user and the session, so that
//! a class can join within a minute on slow cards.

use std::sync::Arc;

use api::{
    SessionId, ToMessage, message,
    v1::{self, JoinReason},
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{RawQuery, State},
    response::{AppendHeaders, IntoResponse, Redirect, Response},
};
use cluster::{
    AccessAction, Action, LessonAction, Refusal,
    access::users::User,
    lessons::{
        Lesson, Pupil,
        drafts::last_edited,
        entry::{Attempt, PictureSecret, Step, use_device},
        requests::{Claim, Reply, Request},
    },
};
use http::{HeaderMap, StatusCode, header};
use tokio::time::Instant;

use super::{
    Lessons, codes,
    devices::DeviceKey,
    names::{read_name, similar},
    seats::Seat,
    tasks::wait_for_current_task,
};
use crate::{
    access::{
        Visitor,
        auth::{AuthError, client_name, is_same_origin, new_token},
    },
    http::{Allow, ApiError, Route, Tag, V1Error, get, post, read_json},
};

pub(super) fn routes() -> Vec<Route<Lessons>> {
    vec![
        post("/api/v1/join", Allow::Public, join)
            .doc(Tag::Lessons, "Join a lesson with its code and a first name")
            .describe(|op| op.json_body::<v1::Join>().returns::<v1::Joined>()),
        post("/api/v1/join/class", Allow::Public, find_class)
            .doc(
                Tag::Lessons,
                "Get the title of the class with a code, and whether it is open",
            )
            .describe(|op| op.json_body::<v1::FindClass>()),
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

async fn find_class(
    State(lessons): State<Lessons>,
    visitor: Option<Extension<Visitor>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<v1::ClassToJoin>, V1Error> {
    check_origin(&headers)?;
    let v1::FindClass { code } = read_json(&body)?;
    let (_, class) = lessons.class_by_code(&code, sender(visitor))?;
    Ok(Json(v1::ClassToJoin {
        title: class.title.clone(),
        closed: class.is_closed,
        joining_closed: class.is_joining_closed,
    }))
}

/// Opens a session for a new or returning pupil. Responds with 409 if the name is taken, unless the request marks the
/// pupil as returning. Responds with 202 while the pupil has to wait for the teacher's approval, or to select pictures.
async fn join(
    State(lessons): State<Lessons>,
    visitor: Option<Extension<Visitor>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, V1Error> {
    check_origin(&headers)?;
    let request: v1::Join = read_json(&body)?;
    let from = sender(visitor);
    let (code, class) = lessons.class_by_code(&request.code, from)?;
    if class.is_closed {
        return Err(Refusal::ClassClosed(class.title.clone()).into());
    }
    let name = read_name(&request.name).map_err(ApiError::bad_request)?;
    let key = DeviceKey::from_headers(&headers);
    let request = v1::Join {
        code,
        name,
        ..request
    };
    let response = lessons.admit(request, &class, key.hash(), from, &headers).await;
    // Set the cookie on error responses too, because the device may have been registered even if the commit was not
    // confirmed.
    let cookie = AppendHeaders([(header::SET_COOKIE, key.cookie())]);
    Ok((cookie, response).into_response())
}

fn sender(visitor: Option<Extension<Visitor>>) -> Visitor {
    visitor.map_or_else(Visitor::unknown, |Extension(visitor)| visitor)
}

fn check_origin(headers: &HeaderMap) -> Result<(), ApiError> {
    // Allow requests without `Origin`. Browsers send that header with every POST, but other clients do not.
    if headers.contains_key(header::ORIGIN) && !is_same_origin(headers) {
        return Err(AuthError::CrossOrigin.for_request(headers));
    }
    Ok(())
}

impl Lessons {
    /// Looks up the class whose code matches `typed`. Returns the stored spelling of the code, and the class.
    fn class_by_code(&self, typed: &str, from: Visitor) -> Result<(String, Arc<Lesson>), ApiError> {
        // During an election, this controller may not know yet that the class exists or has reopened.
        if !self.bramble.is_leader() {
            return Err(ApiError::unavailable(AuthError::NoLeader.message()));
        }
        let (state, typed) = (self.bramble.state(), codes::normalise(typed));
        let found = state
            .lessons()
            .iter()
            .find(|(code, _)| codes::normalise(code) == typed);
        if !self
            .limiter
            .allow_lesson_attempt(from, Instant::now(), found.is_some())
        {
            return Err(ApiError::with_status(
                StatusCode::TOO_MANY_REQUESTS,
                message!(
                    "lessons.too-many-codes",
                    "too many wrong codes from your address; wait a minute and try again"
                ),
            ));
        }
        let (code, class) = found.ok_or_else(|| {
            ApiError::not_found(message!(
                "lessons.wrong-code",
                "no class has this code; type the two words that your teacher is showing"
            ))
        })?;
        Ok((code.clone(), Arc::clone(class)))
    }

    /// Finds or assigns the pupil's namespace, and signs the pupil in if they are allowed to join.
    async fn admit(
        &self,
        request: v1::Join,
        class: &Lesson,
        device: SessionId,
        from: Visitor,
        headers: &HeaderMap,
    ) -> Result<Response, V1Error> {
        let can_store = self.bramble.controllers_are_current();
        check_pictures(request.pictures, class, can_store)?;
        let (state, clock) = (self.bramble.state(), self.bramble.clock);
        // Hold the reservation until this controller has applied the command.
        let (seat, _reservation) = self.joins.seat(&state, &request.code, &request.name);
        let claim = match &seat {
            Seat::Taken { namespace, .. } => Claim::Pupil(namespace.clone()),
            Seat::Free { .. } => Claim::NewName(request.name.clone()),
        };
        let is_new = matches!(seat, Seat::Free { .. });
        let attempt = Attempt {
            device,
            pictures: request.pictures,
            can_prompt: request.prompt && can_store && !class.is_shared,
            has_forgotten: request.forgotten,
            is_approved: self.waiting.requests().is_approved(
                &state,
                &request.code,
                &claim,
                device,
                clock.now(),
            ),
        };
        let (namespace, pupil, step) = match seat {
            Seat::Taken { pupil, .. } if !request.again => {
                let reason = message!(
                    "lessons.name-in-use",
                    "{name} has already joined; if that is not you, choose another name",
                    name = pupil.name
                );
                return Err(ApiError::conflict(reason).into());
            }
            Seat::Taken { namespace, pupil } => {
                check_no_password(&state, &namespace, &pupil)?;
                let step = if class.is_shared {
                    Step::Enter
                } else {
                    attempt.resume(&state, &namespace, &pupil)
                };
                // The namespace already stores the other fields, so they need not be written to the log again.
                let pupil = Pupil {
                    lesson: pupil.lesson,
                    name: pupil.name,
                    colour: pupil.colour,
                    ..Pupil::default()
                };
                (namespace, pupil, step)
            }
            Seat::Free { namespace, mut pupil } => {
                let names = state.pupils(&request.code).map(|(_, pupil)| pupil.name.as_str());
                let similar = similar(&request.name, names.filter(|_| request.suggest));
                if !similar.is_empty() {
                    return Ok(suggestions(similar));
                }
                if class.is_joining_closed {
                    return Err(Refusal::JoiningClosed(class.title.clone()).into());
                }
                pupil.devices.extend(class.is_private.then_some(device));
                let step = if attempt.is_approved || class.is_first_day(clock.started, clock.wall()) {
                    attempt.choose()
                } else {
                    Step::Wait(JoinReason::NewName)
                };
                (namespace, pupil, step)
            }
        };
        let is_user = state.users().contains_key(&namespace);
        drop(state);
        let mut pictures = match step {
            Step::Enter => None,
            Step::Choose(chosen) => Some(PictureSecret::new(chosen, SessionId::from_token(&new_token()))),
            Step::Check(guess) => Some(self.check_guess(&namespace, guess).await?),
            Step::Prompt(prompt) => {
                return Ok((StatusCode::ACCEPTED, Json(v1::PicturesNeeded { prompt })).into_response());
            }
            Step::Wait(reason) => {
                let request = Request {
                    code: request.code,
                    claim,
                    reason,
                    device,
                    address: from.address(),
                    client: client_name(headers),
                    since: clock.wall(),
                };
                return self.request_approval(request, &pupil.name);
            }
        };
        // A new pupil's pictures are stored with their namespace.
        let pupil = Pupil {
            pictures: pictures.take_if(|_| is_new),
            ..pupil
        };
        let action = use_device(&self.bramble.state(), &namespace, device, pictures);
        if let Some(action) = action.filter(|_| can_store) {
            self.bramble.propose(action).await.map_err(ApiError::from)?;
        }
        let cookie = self.sign_in(&namespace, pupil, is_user, headers).await?;
        self.waiting.requests().forget_device(device);
        if !is_user {
            wait_for_current_task(&self.bramble, &namespace).await;
        }
        let joined = v1::Joined {
            function: last_edited(&self.bramble.state(), &namespace),
            title: class.title.clone(),
            namespace,
        };
        Ok(([(header::SET_COOKIE, cookie)], Json(joined)).into_response())
    }

    /// Checks a guess at a pupil's pictures. It is counted first, so that neither simultaneous nor abandoned requests
    /// get extra guesses.
    async fn check_guess(&self, namespace: &str, guess: v1::Pictures) -> Result<PictureSecret, ApiError> {
        let secret = || self.bramble.state().pupil(namespace)?.pictures;
        let wrong = || {
            ApiError::forbidden(message!(
                "lessons.wrong-pictures",
                "those are not the right pictures; try again, or ask your teacher"
            ))
        };
        let _one_at_a_time = self.guesses.lock().await;
        secret()
            .filter(|secret| secret.has_guesses_left())
            .ok_or_else(wrong)?;
        let namespace = namespace.to_owned();
        self.bramble
            .propose(LessonAction::CountGuess { namespace })
            .await?;
        secret().and_then(|secret| secret.check(guess)).ok_or_else(wrong)
    }

    /// Puts a request on the teacher's list, or reports that the teacher has refused it.
    fn request_approval(&self, request: Request, name: &str) -> Result<Response, V1Error> {
        let state = self.bramble.state();
        match self
            .waiting
            .requests()
            .submit(&state, request, self.bramble.clock.now())
        {
            Reply::Wait(symbol) => Ok((
                StatusCode::ACCEPTED,
                Json(v1::WaitingToJoin {
                    waiting: true,
                    symbol,
                }),
            )
                .into_response()),
            Reply::Refused => Err(ApiError::forbidden(message!(
                "lessons.device-refused",
                "your teacher did not approve this device for {name}; check the name, or ask your teacher",
                name
            ))
            .into()),
        }
    }

    /// Opens a session, and creates the pupil's user unless it exists. Returns the session's cookie.
    async fn sign_in(
        &self,
        namespace: &str,
        pupil: Pupil,
        is_user: bool,
        headers: &HeaderMap,
    ) -> Result<String, ApiError> {
        // Hold the lock in case the pupil is being given a password. The password change then either comes later and
        // ends this session, or comes first and prevents it from opening.
        let _no_change = if is_user {
            Some(self.auth.user_lock.lock().await)
        } else {
            None
        };
        check_no_password(&self.bramble.state(), namespace, &pupil)?;
        let user = namespace.to_owned();
        let opened = self.auth.open_session_with(headers, |id, client| {
            if is_user {
                return Action::Access(AccessAction::OpenSession { id, user, client });
            }
            Action::Lesson(LessonAction::JoinLesson {
                code: pupil.lesson.clone(),
                namespace: user,
                pupil,
                session: Some(id),
                client,
            })
        });
        let token = opened.await?.map_err(|refusal| match refusal {
            // Respond with 403, because on this route 409 means that the name is taken.
            Refusal::TooMany { .. } => ApiError::forbidden(refusal.message()),
            refusal => refusal.into(),
        })?;
        Ok(token.cookie())
    }
}

/// Refuses pictures that cannot be used.
fn check_pictures(pictures: Option<v1::Pictures>, class: &Lesson, can_store: bool) -> Result<(), ApiError> {
    match pictures {
        Some(_) if class.is_shared => Err(ApiError::bad_request(message!(
            "lessons.pictures-not-used",
            "this class is not private, so it does not use pictures; join without them"
        ))),
        Some(pictures) if !pictures.are_different() => Err(ApiError::bad_request(message!(
            "lessons.pictures-repeated",
            "a picture is repeated; select three different pictures"
        ))),
        Some(_) if !can_store => Err(ApiError::unavailable(message!(
            "lessons.pictures-need-update",
            "pictures cannot be used until all controllers have been updated; join without them"
        ))),
        _ => Ok(()),
    }
}

fn check_no_password(state: &cluster::State, namespace: &str, pupil: &Pupil) -> Result<(), ApiError> {
    if state.users().get(namespace).is_none_or(User::is_pupil) {
        return Ok(());
    }
    Err(ApiError::forbidden(message!(
        "lessons.pupil-has-password",
        "{name} now has a password; sign in as {user}, or choose another name",
        name = pupil.name,
        user = namespace
    )))
}

fn suggestions(similar: Vec<String>) -> Response {
    let reason = message!(
        "lessons.similar-names",
        "this class already has a similar name; did you mean {names}?",
        names = similar.join(", ")
    );
    let error = reason.into();
    (StatusCode::CONFLICT, Json(v1::SimilarNames { error, similar })).into_response()
}
