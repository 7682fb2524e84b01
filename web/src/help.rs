//! The manual in the portal, `/ui/help`. `build/help.rs` renders it from `docs/`.
//!
//! The guides are the same for every bramble and contain none of its data. They need neither a session nor a controller, because
//! users need the troubleshooting guide most when they cannot sign in.

use askama::Template;
use axum::response::Response;
use http::{StatusCode, Uri};

use crate::{
    guides::HOME,
    visit::{Frame, Visit, render},
};

/// The glossary page. A script fills in the terms.
const GLOSSARY: &str = "/ui/help/glossary";

/// One part of the manual, such as "Teaching".
struct Topic {
    title: &'static str,
    /// The topic's guides and their descriptions, as an HTML list.
    html: &'static str,
    guides: &'static [Guide],
}

/// One page of the manual.
struct Guide {
    address: &'static str,
    /// The guide's name in the table of contents.
    label: &'static str,
    title: &'static str,
    /// The anchor and text of each second-level heading.
    outline: &'static [(&'static str, &'static str)],
    html: &'static str,
    language: &'static str,
    translations: &'static [Guide],
}

impl Guide {
    /// Returns the translation into `language`, or the English original.
    fn in_language(&self, language: &str) -> &Self {
        let mut translations = self.translations.iter();
        translations
            .find(|guide| guide.language == language)
            .unwrap_or(self)
    }
}

static TOPICS: &[Topic] = include!(concat!(env!("OUT_DIR"), "/help.rs"));

fn guides() -> impl Iterator<Item = &'static Guide> {
    TOPICS.iter().flat_map(|topic| topic.guides)
}

#[derive(Template)]
#[template(path = "help/page.html")]
struct HelpPage<'a> {
    frame: Frame,
    address: &'a str,
    guide: Option<&'static Guide>,
}

impl HelpPage<'_> {
    fn exists(&self) -> bool {
        self.guide.is_some() || [HOME, GLOSSARY].contains(&self.address)
    }

    fn is_in(&self, topic: &Topic) -> bool {
        topic.guides.iter().any(|guide| guide.address == self.address)
    }
}

/// Serves any page of the help.
pub(crate) async fn page(uri: Uri, visit: Visit) -> Response {
    show(visit.public_frame().await, uri.path())
}

/// Renders the page at `path`, or the table of contents with status 404 if there is none.
pub(crate) fn show(frame: Frame, path: &str) -> Response {
    let address = path.trim_end_matches('/').trim_end_matches(".md");
    let guide = guides().find(|guide| guide.address == address);
    let guide = guide.map(|guide| guide.in_language(frame.language.code()));
    let page = HelpPage {
        frame: Frame {
            here: "help",
            module: "help",
            ..frame
        },
        address,
        guide,
    };
    let status = if page.exists() {
        StatusCode::OK
    } else {
        StatusCode::NOT_FOUND
    };
    render(status, &page)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use regex_lite::Regex;

    use super::*;
    use crate::guides::{FOR_PUPILS, guide_for};
    use crate::texts::complete::{scripts, templates};

    fn exists(link: &str) -> bool {
        let (address, anchor) = link.split_once('#').unwrap_or((link, ""));
        match guides().find(|guide| guide.address == address) {
            Some(guide) => anchor.is_empty() || guide.html.contains(&format!(" id=\"{anchor}\"")),
            None => [HOME, GLOSSARY].contains(&address),
        }
    }

    #[test]
    fn links_to_guides_are_not_broken() {
        let link = Regex::new(r#""(/ui/help[^"]*)""#).unwrap();
        let (code, _) = include_str!("help.rs").split_once("#[cfg(test)]").unwrap();
        let mut files = [scripts(), templates(), vec![("help.rs".into(), code.into())]].concat();
        files.extend(
            guides()
                .flat_map(|guide| guide.translations)
                .chain(guides())
                .map(|guide| {
                    let html = guide
                        .html
                        .replace("href=\"#", &format!("href=\"{}#", guide.address));
                    (guide.address.to_owned(), html)
                }),
        );
        let mut broken = Vec::new();
        for (name, text) in &files {
            let links = link.captures_iter(text).map(|found| found[1].to_owned());
            broken.extend(links.filter(|link| !exists(link)).map(|link| (name, link)));
        }
        assert!(broken.is_empty(), "{broken:#?}");
    }

    #[test]
    fn source_files_mentioned_in_guides_exist() {
        let mention = Regex::new(r"\(<code>([^<]+)</code> in the source code\)").unwrap();
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for found in guides().flat_map(|guide| mention.captures_iter(guide.html)) {
            let path = &found[1];
            assert!(repository.join(path).exists(), "{path} does not exist");
            let folder = path.strip_prefix("docs/").and_then(|rest| rest.split('/').next());
            let is_for_users = folder.is_some_and(|folder| !["internals", "pictures"].contains(&folder));
            assert!(!is_for_users, "{path} is missing from the table of contents");
        }
    }

    #[test]
    fn pupil_guide_has_the_same_sections_in_german_and_english() {
        let english = guides().find(|guide| guide.address == FOR_PUPILS).unwrap();
        let german = english.in_language("de");
        assert_eq!(
            (german.language, german.outline.len()),
            ("de", english.outline.len())
        );
    }

    #[test]
    fn lesson_plans_are_excluded_from_the_public_help() {
        assert!(guides().all(|guide| !guide.address.contains("/plans/")));
    }

    #[test]
    fn every_page_has_a_guide() {
        let module = Regex::new(r#"(?m)^    (\w+),\s+\w+Page,|\.show\("\w+", "(\w+)""#).unwrap();
        let code = [
            include_str!("pages.rs"),
            include_str!("apps.rs"),
            include_str!("plans.rs"),
        ]
        .concat();
        let modules: Vec<_> = module.captures_iter(&code).collect();
        assert!(modules.len() > 10);
        for found in modules {
            let name = found.get(1).or(found.get(2)).unwrap().as_str();
            assert_ne!(guide_for(name), HOME, "{name}");
        }
    }

    #[test]
    fn help_contains_no_external_pictures_or_internals_pages() {
        let source = Regex::new(r#"<[^>]* src="([^"]*)""#).unwrap();
        for guide in guides() {
            assert!(!guide.address.contains("internals"), "{}", guide.address);
            for found in source.captures_iter(guide.html) {
                assert!(found[1].starts_with("/ui/static/"), "{}", &found[0]);
            }
        }
    }

    #[test]
    fn heading_ids_do_not_clash_with_layout_ids() {
        let id = Regex::new(r#" id="[\w-]+""#).unwrap();
        let layouts = [
            include_str!("../templates/base.html"),
            include_str!("../templates/frame.html"),
            include_str!("../templates/help/page.html"),
        ];
        for found in id.find_iter(&layouts.concat()) {
            let clash = guides().find(|guide| guide.html.contains(found.as_str()));
            assert_eq!(clash.map(|guide| guide.address), None, "{}", found.as_str());
        }
    }
}
