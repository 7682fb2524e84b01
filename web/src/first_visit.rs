//! The first visit: a user enters the first-visit code, chooses the admin password and is signed in.

use api::Message;
use askama::Template;
use axum::{
    Extension, Form,
    response::{IntoResponse, Redirect, Response},
};
use controller::{Visitor, add_session_key};
use http::StatusCode;
use serde::Deserialize;

use crate::{
    session::{self, START},
    visit::{Frame, Visit, render},
};

/// Sample first-visit codes in the two generated formats. The setup page that prints the class card generates the first
/// format. A bramble generates the second if its SD cards have no code.
const EXAMPLES: [&str; 2] = ["k7q2m-9fdx3", "k7q2-m9fd"];

#[derive(Template)]
#[template(path = "first_visit.html")]
struct FirstVisitPage {
    frame: Frame,
    problem: Option<Message>,
    code: String,
    example: &'static str,
    /// Whether the error concerns the password. If so, the password field gets the focus.
    at_password: bool,
}

/// The fields of the form.
#[derive(Deserialize)]
pub(crate) struct FirstVisitForm {
    code: String,
    password: String,
    again: String,
    #[serde(default)]
    session_key: String,
}

/// Returns a sample code in the same format as `code`. Returns an empty string for a custom code, whose format must not
/// be revealed.
fn sample_code(code: &str) -> &'static str {
    let has_same_format = |example: &&str| example.split('-').map(str::len).eq(code.split('-').map(str::len));
    EXAMPLES.into_iter().find(has_same_format).unwrap_or_default()
}

/// Renders the form for choosing the admin password.
pub(crate) fn render_form(
    status: StatusCode,
    visit: &Visit,
    code: String,
    problem: Option<Message>,
) -> Response {
    let page = FirstVisitPage {
        frame: Frame {
            module: "first_visit",
            ..visit.frame()
        },
        problem,
        code,
        example: visit
            .controller
            .state()
            .first_visit_code()
            .map_or("", sample_code),
        at_password: status == StatusCode::BAD_REQUEST,
    };
    render(status, &page)
}

/// Shows the form, or redirects to the start page if a password is already set.
pub(crate) async fn page(visit: Visit) -> Response {
    if visit.controller.awaits_first_visit() {
        render_form(StatusCode::OK, &visit, String::new(), None)
    } else {
        Redirect::to(START).into_response()
    }
}

/// Sets the admin password and signs the user in.
pub(crate) async fn submit(
    mut visit: Visit,
    visitor: Option<Extension<Visitor>>,
    Form(form): Form<FirstVisitForm>,
) -> Response {
    if session::is_cross_origin(&visit.headers) {
        return session::refuse_cross_origin();
    }
    if form.password != form.again {
        let problem = visit.frame().t("welcome.differ").into();
        return render_form(StatusCode::BAD_REQUEST, &visit, form.code, Some(problem));
    }
    add_session_key(&mut visit.headers, &form.session_key);
    let from = visitor.map_or_else(Visitor::unknown, |Extension(visitor)| visitor);
    let (status, problem) = match visit
        .controller
        .first_visit(from, &form.code, &form.password)
        .await
    {
        Ok(()) => return session::open(&visit, "admin".to_owned(), form.password, START).await,
        Err((status @ StatusCode::FORBIDDEN, _)) => (status, visit.frame().t("welcome.wrong_code").into()),
        Err((status, error)) => (status, error.sentence()),
    };
    render_form(status, &visit, form.code, Some(problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_code_is_shown_only_for_generated_formats() {
        assert_eq!(sample_code("abcde-fghjk"), "k7q2m-9fdx3");
        assert_eq!(sample_code("0123-wxyz"), "k7q2-m9fd");
        assert_eq!(sample_code("tall-lamp-42"), "");
    }
}
