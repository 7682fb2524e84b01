//! Renders the lesson plans from Markdown. The English ones are pages of the manual.

use std::{fmt::Write as _, path::Path};

use pulldown_cmark::{Event, Options, Parser, Tag, html::push_html};

use crate::{below, files_below, read};

/// The plans, in teaching order.
const NAMES: [&str; 3] = ["faster-together", "surviving-a-failure", "scaling-with-demand"];

/// Returns the code that `src/plans.rs` includes. `translations` has one folder per language.
pub(crate) fn to_rust(english: &Path, translations: &Path) -> String {
    let mut rust = String::from("&[\n");
    for name in NAMES {
        let file = format!("{name}.md");
        let translated = files_below(translations)
            .into_iter()
            .filter(|path| path.ends_with(&file));
        let translated = translated.filter_map(|path| Some((below(translations, path.parent()?), path)));
        for (language, path) in translated.chain([("en".to_owned(), english.join(&file))]) {
            let text = read(&path);
            let (title, body) = text.split_once('\n').expect("a plan starts with its title");
            let (title, html) = (title.trim_start_matches("# "), render(body));
            writeln!(
                rust,
                "Plan {{ name: {name:?}, language: {language:?}, title: {title:?}, html: {html:?} }},"
            )
            .expect("writing to a String cannot fail");
        }
    }
    rust + "]\n"
}

fn render(markdown: &str) -> String {
    let events = Parser::new_ext(markdown, Options::ENABLE_TABLES).map(|mut event| {
        if let Event::Start(Tag::Link { dest_url, .. }) = &mut event {
            *dest_url = portal_page(dest_url).into();
        }
        event
    });
    let mut html = String::new();
    push_html(&mut html, events);
    html
}

/// Returns the page of the portal that a page of the manual describes.
fn portal_page(link: &str) -> &'static str {
    match link.rsplit('/').next() {
        Some("lessons.md") => "/ui/lessons",
        Some("projector.md") => "/ui/show",
        Some("race.md") => "/ui/race",
        _ => panic!("a lesson plan links to {link}, which has no page in the portal"),
    }
}
