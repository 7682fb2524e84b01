//! Functions that serve web pages.
//!
//! The gateway serves these pages in a sandbox with a separate origin. Scripts and forms work, but every fetched
//! resource needs `Access-Control-Allow-Origin`, and browser storage is unavailable.

pub(super) mod guestbook;
pub(super) mod load;
mod shared_value;

/// Returns the replica's host name. Inside a container, this is the container's host name.
fn replica() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Escapes text for HTML content or a quoted attribute.
fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            '\'' => escaped += "&#39;",
            c => escaped.push(c),
        }
    }
    escaped
}

/// Replaces each `{{name}}` in `page` with its text.
fn fill(page: &str, texts: &[(&str, &str)]) -> String {
    let mut filled = String::with_capacity(page.len() + 256);
    let mut rest = page;
    while let Some((before, after)) = rest.split_once("{{") {
        filled += before;
        let Some((name, after)) = after.split_once("}}") else {
            rest = after;
            break;
        };
        if let Some((_, text)) = texts.iter().find(|(known, _)| *known == name) {
            filled += text;
        }
        rest = after;
    }
    filled + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_not_expanded_recursively() {
        assert_eq!(
            fill("a {{x}} b {{y}}{{z}}", &[("x", "{{y}}"), ("y", "1")]),
            "a {{y}} b 1"
        );
        assert_eq!(
            escaped("<a href='x'>\"&"),
            "&lt;a href=&#39;x&#39;&gt;&quot;&amp;"
        );
    }
}
