//! Functions that serve web pages.

use super::entry::{Function, icon};
use super::example::{Expected, get};

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::server(
            "guestbook",
            [
                "Guestbook",
                "A guestbook that visitors can sign. All replicas share the entries, which are stored in the bramble.",
            ],
            icon!("guestbook"),
            get("").expect_response(
                "text/html; charset=utf-8",
                Expected::Contains("<h1>Guestbook</h1>"),
            ),
        ),
        Function::server(
            "load-page",
            [
                "Browser load test",
                "A page that repeatedly calls this or another function from your browser and counts the responses.",
            ],
            icon!("load-page"),
            get("").expect_response(
                "text/html; charset=utf-8",
                Expected::Contains("<h1>Load from this browser</h1>"),
            ),
        ),
    ]
}
