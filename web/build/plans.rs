//! Renders the lesson plans from Markdown. The English ones are pages of the manual.

use std::{fmt::Write as _, path::Path};

use crate::{
    below, files_below,
    markdown::{self, Target},
    read,
};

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
            let (title, body) = markdown::split_title(&text);
            let html = markdown::render(body, |link| Target::Url(portal_page(link).to_owned())).html;
            writeln!(
                rust,
                "Plan {{ name: {name:?}, language: {language:?}, title: {title:?}, html: {html:?} }},"
            )
            .expect("writing to a String cannot fail");
        }
    }
    rust + "]\n"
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
