//! Signing in and out.

use api::{Message, ToMessage};
use askama::Template;
use axum::{
    Form,
    extract::{Query, rejection::FormRejection},
    response::{IntoResponse, Redirect, Response},
};
use controller::{AuthError, SESSION_COOKIE, add_session_key, expired_device_cookie};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use serde::Deserialize;

use crate::visit::{Frame, Visit, render};

/// The default page after signing in.
pub(crate) const START: &str = "/ui/";

#[derive(Template)]
#[template(path = "sign_in.html")]
struct SignInPage {
    frame: Frame,
    problem: Option<Message>,
    /// The username from the last attempt.
    user: String,
    to: String,
}

#[derive(Template)]
#[template(path = "still_signed_in.html")]
struct StillSignedInPage {
    frame: Frame,
    problem: Message,
}

/// The fields of the sign-in form.
#[derive(Deserialize)]
pub(crate) struct SignInForm {
    user: String,
    password: String,
    #[serde(default)]
    to: String,
    #[serde(default)]
    session_key: String,
}

/// The fields of the sign-out form.
#[derive(Deserialize)]
pub(crate) struct SignOutForm {
    session_key: String,
    /// Whether the form is on a pupil's page. A session that has already ended cannot tell.
    #[serde(default)]
    pupil: bool,
}

/// The query string of the sign-in page.
#[derive(Deserialize)]
pub(crate) struct SignInQuery {
    #[serde(default)]
    to: String,
}

/// Renders the sign-in page, which redirects to `to` on success.
pub(crate) fn render_form(status: StatusCode, visit: &Visit, to: &str, problem: Option<Message>) -> Response {
    let page = SignInPage {
        frame: visit.frame(),
        problem,
        user: "admin".to_owned(),
        to: safe_redirect_target(to).to_owned(),
    };
    render(status, &page)
}

/// Returns `to` if it is a portal page, and the start page otherwise. This prevents open redirects.
fn safe_redirect_target(to: &str) -> &str {
    let plain = to.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
    if (to.starts_with(START) || to == "/docs") && plain && !to.contains("//") && !to.starts_with("/ui/sign-")
    {
        to
    } else {
        START
    }
}

/// Shows the sign-in page, even to a signed-in user. Redirects to the first-visit page while there are no users.
pub(crate) async fn sign_in_page(visit: Visit, Query(query): Query<SignInQuery>) -> Response {
    if visit.controller.awaits_first_visit() {
        return Redirect::to("/ui/first-visit").into_response();
    }
    render_form(StatusCode::OK, &visit, &query.to, visit.standstill())
}

/// Handles the sign-in form and opens a session.
pub(crate) async fn sign_in(mut visit: Visit, Form(form): Form<SignInForm>) -> Response {
    if is_cross_origin(&visit.headers) {
        return refuse_cross_origin();
    }
    add_session_key(&mut visit.headers, &form.session_key);
    open(&visit, form.user, form.password, &form.to).await
}

/// Checks the password, opens a session and redirects to `to`.
pub(crate) async fn open(visit: &Visit, user: String, password: String, to: &str) -> Response {
    let auth = visit.controller.auth();
    let frame = visit.frame();
    let (status, problem) = match auth.sign_in(user.clone(), password, &visit.headers).await {
        Ok(token) => return with_cookie(&token.cookie(), Redirect::to(safe_redirect_target(to))),
        Err(AuthError::Busy) => (StatusCode::TOO_MANY_REQUESTS, frame.t("door.busy")),
        Err(AuthError::NoLeader) => (StatusCode::SERVICE_UNAVAILABLE, frame.t("door.no_leader")),
        Err(_) => (StatusCode::UNAUTHORIZED, frame.t("door.wrong")),
    };
    let page = SignInPage {
        frame,
        problem: Some(problem.into()),
        user,
        to: safe_redirect_target(to).to_owned(),
    };
    render(status, &page)
}

/// Ends the session. Redirects pupils to the join page, and everyone else to the sign-in page.
pub(crate) async fn sign_out(mut visit: Visit, form: Result<Form<SignOutForm>, FormRejection>) -> Response {
    if is_cross_origin(&visit.headers) {
        return refuse_cross_origin();
    }
    let mut is_pupil = visit.is_from_pupil().await;
    if let Ok(Form(form)) = form {
        is_pupil |= form.pupil;
        add_session_key(&mut visit.headers, &form.session_key);
    }
    let expired = format!("{SESSION_COOKIE}=; Path=/; HttpOnly; SameSite=Strict; Max-Age=0");
    match visit.controller.auth().sign_out(&visit.headers).await {
        Ok(true) if is_pupil => with_cookie(&expired, Redirect::to("/ui/join")),
        // The device has not been locked, so the next pupil could otherwise return under this one's name.
        Ok(false) | Err(AuthError::NoSessionKey) if is_pupil => with_cookie(
            &expired_device_cookie(),
            with_cookie(&expired, Redirect::to("/ui/join")),
        ),
        Ok(_) => with_cookie(&expired, Redirect::to(START)),
        // A browser that has lost its session key must still be able to discard its session cookie.
        Err(AuthError::NoSessionKey) => with_cookie(
            &expired,
            render_form(StatusCode::UNAUTHORIZED, &visit, START, None),
        ),
        Err(error) => {
            let mut frame = visit.frame();
            let problem = frame.standstill.take();
            let problem = problem.unwrap_or_else(|| error.message().sentence());
            let page = StillSignedInPage { frame, problem };
            render(StatusCode::SERVICE_UNAVAILABLE, &page)
        }
    }
}

/// Whether `Sec-Fetch-Site` or `Origin` indicates a cross-origin request. Non-browser clients send neither header.
/// Accepting them is safe, because a web page cannot make them send requests.
pub(crate) fn is_cross_origin(headers: &HeaderMap) -> bool {
    const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
    let text = |name: &HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or("null"));
    if let Some(site) = text(&SEC_FETCH_SITE) {
        // `none` means that the user started the request, for example by reloading a page.
        return !matches!(site, "same-origin" | "none");
    }
    match text(&header::ORIGIN) {
        Some(origin) => origin.split_once("://").map(|(_, host)| host) != text(&header::HOST),
        None => false,
    }
}

pub(crate) fn refuse_cross_origin() -> Response {
    let message =
        "This form was submitted from another page, not the portal. Open the portal and sign in there.\n";
    (StatusCode::FORBIDDEN, message).into_response()
}

fn with_cookie(cookie: &str, response: impl IntoResponse) -> Response {
    let mut response = response.into_response();
    if let Ok(value) = HeaderValue::from_str(cookie) {
        response.headers_mut().append(header::SET_COOKIE, value);
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sign_in_redirects_only_to_portal_pages() {
        for good in [
            "/ui/",
            "/ui/store?search=cow",
            "/ui/functions/openfaas-fn/env#logs",
            "/docs",
        ] {
            assert_eq!(safe_redirect_target(good), good);
        }
        for bad in [
            "",
            "https://evil.example/",
            "//evil.example/ui/",
            "/ui/\\evil.example",
            "/ui//evil.example",
            "/function/evil",
            "/docs.evil.example",
            "/ui/\r\nset-cookie: a=b",
            "/ui/sign-out",
        ] {
            assert_eq!(safe_redirect_target(bad), START, "{bad}");
        }
    }

    #[test]
    fn cross_origin_forms_are_detected() {
        let headers = |pairs: &[(&'static str, &str)]| -> HeaderMap {
            let pair = |(name, value): &(&'static str, &str)| {
                (HeaderName::from_static(name), value.parse().unwrap())
            };
            pairs.iter().map(pair).collect()
        };
        let host = ("host", "bramble.local");
        for own in [
            vec![host],
            vec![host, ("origin", "http://bramble.local")],
            vec![host, ("sec-fetch-site", "same-origin")],
            vec![host, ("sec-fetch-site", "none")],
        ] {
            assert!(!is_cross_origin(&headers(&own)), "{own:?}");
        }
        for other in [
            ("origin", "null"),
            ("origin", "http://evil.example"),
            ("sec-fetch-site", "cross-site"),
            ("sec-fetch-site", "same-site"),
        ] {
            assert!(is_cross_origin(&headers(&[host, other])), "{other:?}");
        }
    }
}
