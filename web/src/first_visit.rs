//! The first visit: a user with the code that each Pi shows chooses the admin password, and is signed in with it.

use api::Message;
use askama::Template;
use axum::{
    Extension, Form,
    response::{IntoResponse, Redirect, Response},
};
use controller::Visitor;
use http::StatusCode;
use serde::Deserialize;

use crate::{
    pages::{Frame, Visit, render},
    session::{self, START},
};

/// Codes in the forms that are generated: for a class card, and by a bramble whose cards have none.
const EXAMPLES: [&str; 2] = ["k7q2m-9fdx3", "k7q2-m9fd"];

#[derive(Template)]
#[template(path = "first_visit.html")]
struct FirstVisitPage {
    frame: Frame,
    problem: Option<Message>,
    code: String,
    example: &'static str,
    /// Whether the mistake was in the password, so that the cursor belongs there.
    at_password: bool,
}

/// The fields of the form.
#[derive(Deserialize)]
pub(crate) struct FirstVisitForm {
    code: String,
    password: String,
    again: String,
}

/// An example in the form of `code`; none for a code that somebody made up, of which it would tell too much.
fn example_of(code: &str) -> &'static str {
    let has_its_form = |example: &&str| example.split('-').map(str::len).eq(code.split('-').map(str::len));
    EXAMPLES.into_iter().find(has_its_form).unwrap_or_default()
}

/// The page where the admin password is chosen.
pub(crate) fn ask(status: StatusCode, visit: &Visit, code: String, problem: Option<Message>) -> Response {
    let page = FirstVisitPage {
        frame: Frame {
            module: "first_visit",
            ..visit.frame()
        },
        problem,
        code,
        example: visit.controller.state().first_visit_code().map_or("", example_of),
        at_password: status == StatusCode::BAD_REQUEST,
    };
    render(status, &page)
}

/// Asks for code and password; once a password is set, redirects to the portal's start page.
pub(crate) async fn page(visit: Visit) -> Response {
    match visit.controller.awaits_first_visit() {
        true => ask(StatusCode::OK, &visit, String::new(), None),
        false => Redirect::to(START).into_response(),
    }
}

/// Chooses the admin password.
pub(crate) async fn choose(
    visit: Visit,
    visitor: Option<Extension<Visitor>>,
    Form(form): Form<FirstVisitForm>,
) -> Response {
    if session::is_from_elsewhere(&visit.headers) {
        return session::from_elsewhere();
    }
    if form.password != form.again {
        let problem = visit.frame().t("welcome.differ").into();
        return ask(StatusCode::BAD_REQUEST, &visit, form.code, Some(problem));
    }
    let from = visitor.map_or_else(Visitor::unknown, |Extension(visitor)| visitor);
    let (status, problem) = match visit
        .controller
        .first_visit(from, &form.code, &form.password)
        .await
    {
        Ok(()) => return session::open(&visit, "admin".to_owned(), form.password, START).await,
        Err((status @ StatusCode::FORBIDDEN, _)) => (status, visit.frame().t("welcome.wrong_code").into()),
        Err((status, error)) => (status, Message::from(error).sentence()),
    };
    ask(status, &visit, form.code, Some(problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_has_the_form_of_a_generated_code_and_tells_nothing_of_any_other() {
        assert_eq!(example_of("abcde-fghjk"), "k7q2m-9fdx3");
        assert_eq!(example_of("0123-wxyz"), "k7q2-m9fd");
        assert_eq!(example_of("tall-lamp-42"), "");
    }
}
