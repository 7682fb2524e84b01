//! `markdown`: converts Markdown to HTML. Embedded HTML is escaped, and links are limited to safe URL schemes.

use pulldown_cmark::{CowStr, Event, Options, Parser, Tag, html};

use crate::builtin::call::{Call, CallResponse, Reply};

pub(crate) fn handle(call: &Call) -> Reply {
    let text = call.text("Markdown")?;
    let extras = Options::ENABLE_TABLES | Options::ENABLE_STRIKETHROUGH | Options::ENABLE_TASKLISTS;
    let mut page = String::new();
    html::push_html(&mut page, Parser::new_ext(text, extras).map(sanitise));
    Ok(CallResponse::html(page))
}

fn sanitise(event: Event<'_>) -> Event<'_> {
    match event {
        Event::Html(text) | Event::InlineHtml(text) => Event::Text(text),
        Event::Start(Tag::Link {
            link_type,
            dest_url,
            title,
            id,
        }) => Event::Start(Tag::Link {
            link_type,
            dest_url: sanitise_url(dest_url),
            title,
            id,
        }),
        Event::Start(Tag::Image {
            link_type,
            dest_url,
            title,
            id,
        }) => Event::Start(Tag::Image {
            link_type,
            dest_url: sanitise_url(dest_url),
            title,
            id,
        }),
        other => other,
    }
}

/// Replaces a URL with `#` unless it is relative or has a safe scheme.
fn sanitise_url(address: CowStr<'_>) -> CowStr<'_> {
    let kind = address.split(['/', '?', '#']).next().unwrap_or_default();
    match kind.split_once(':') {
        None => address,
        Some((scheme, _)) if ["http", "https", "mailto"].contains(&scheme.to_ascii_lowercase().as_str()) => {
            address
        }
        Some(_) => CowStr::Borrowed("#"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn html_of(markdown: &str) -> String {
        String::from_utf8(handle(&Call::post(markdown.as_bytes(), "")).unwrap().body).unwrap()
    }

    #[test]
    fn html_is_escaped() {
        let html = html_of("<script>alert(1)</script>\n\nand <b onclick=x>inline</b>");
        assert!(!html.contains("<script") && !html.contains("<b "), "{html}");
        assert!(html.contains("&lt;script&gt;"), "{html}");
    }

    #[test]
    fn unsafe_link_schemes_are_replaced() {
        assert!(html_of("[a](javascript:alert(1))").contains("href=\"#\""));
        assert!(html_of("[a](JAVASCRIPT:x)").contains("href=\"#\""));
        assert!(html_of("![a](data:text/html,x)").contains("src=\"#\""));
        assert!(html_of("[a](https://x.org/a:b)").contains("href=\"https://x.org/a:b\""));
        assert!(html_of("[a](page?a:b)").contains("href=\"page?a:b\""));
    }
}
