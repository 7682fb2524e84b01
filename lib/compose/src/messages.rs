//! The findings that several modules report.

use api::{Message, message};

pub(crate) fn undefined(section: &str) -> Message {
    match section {
        "services" => message!(
            "compose.undefined-service",
            "no service has this name, or its profile is not active"
        ),
        _ => message!(
            "compose.undefined",
            "this name is not defined; add it under the top-level key `{section}`",
            section
        ),
    }
}

pub(crate) fn cycle() -> Message {
    message!(
        "compose.cycle",
        "services refer to each other in a circle; remove one of the references"
    )
}

pub(crate) fn too_large() -> Message {
    message!(
        "compose.too-complex",
        "the file is nested too deeply, or becomes too large when its aliases, variables and files are expanded; simplify it"
    )
}

pub(crate) fn expected(example: &str) -> Message {
    message!(
        "compose.invalid-value",
        "invalid value; use a form such as `{example}`",
        example
    )
}

pub(crate) fn tunnel() -> Message {
    message!(
        "compose.needs-tunnel",
        "this needs the Tunnel right, so the app does not start until an admin grants that on its page, or with `bramble app grant`"
    )
}
