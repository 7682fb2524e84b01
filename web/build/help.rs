//! Builds the portal's help from the manual. Every page that `docs/README.md` lists above "Internals" becomes a guide.
//!
//! The tests in `src/help.rs` check that the links and anchors exist.

use std::{
    collections::BTreeSet,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

use crate::{
    files_below,
    markdown::{self, Document, Target},
    pack::Pack,
    read, relative_path,
};

/// The manual's table of contents.
const CONTENTS: &str = "docs/README.md";

/// The heading that starts the contributors' part of the table of contents.
const INTERNALS: &str = "\n## Internals";

/// The folder of the lesson plans. They contain answers, so the portal shows them on separate pages and not in the
/// public help.
const PLANS: &str = "docs/teaching/plans/";

/// The folder of translated guides. For example, `de/teaching/pupils.md` translates `docs/teaching/pupils.md`.
const TRANSLATIONS: &str = "web/guides";

/// The types of file that guides can show or offer for download.
const ATTACHMENTS: [&str; 3] = [".png", ".svg", ".json"];

/// The guides and the files that they use. All paths are relative to the repository.
struct Manual<'a> {
    repository: &'a Path,
    guides: BTreeSet<String>,
    attachments: BTreeSet<String>,
    /// One line per section, with its address, page title, heading, text and language separated by tabs.
    search_index: String,
}

/// The result of [`build`].
pub(crate) struct Help {
    /// The code that `src/help.rs` includes.
    pub(crate) rust: String,
    /// The files that were read.
    pub(crate) sources: Vec<PathBuf>,
}

/// Renders the guides, and adds their pictures and the search index to `pack`.
pub(crate) fn build(repository: &Path, pack: &mut Pack) -> Help {
    let contents = read(&repository.join(CONTENTS));
    let (for_users, _) = contents
        .split_once(INTERNALS)
        .expect("the manual has this heading");
    let mut manual = Manual {
        repository,
        guides: listed_guides(for_users).map(|(_, path)| path).collect(),
        attachments: BTreeSet::new(),
        search_index: String::new(),
    };
    let topics = for_users.split("\n## ").skip(1);
    let topics: String = topics.map(|topic| manual.topic(topic)).collect();

    pack.add("help/search-index.txt", &manual.search_index);
    for path in &manual.attachments {
        let content = fs::read(repository.join(path));
        let content = content.unwrap_or_else(|error| panic!("a guide links to {path}: {error}"));
        pack.add_for(None, path, content);
    }
    let sources = manual.guides.iter().chain(&manual.attachments);
    let sources = sources.map(String::as_str).chain([CONTENTS, TRANSLATIONS]);
    Help {
        rust: format!("&[\n{topics}]\n"),
        sources: sources.map(|path| repository.join(path)).collect(),
    }
}

impl Manual<'_> {
    /// Generates the Rust code for one topic in the table of contents.
    fn topic(&mut self, text: &str) -> String {
        let (title, list) = markdown::split_title(text);
        let html = self.render(CONTENTS, list).html;
        let guides: String = listed_guides(list)
            .map(|(label, path)| self.guide(&label, &path))
            .collect();
        format!("Topic {{ title: {title:?}, html: {html:?}, guides: &[\n{guides}] }},\n")
    }

    /// Generates the Rust code for one guide and its translations.
    fn guide(&mut self, label: &str, path: &str) -> String {
        let mut text = read(&self.repository.join(path));
        // A guide that is not Markdown is a commented settings file, so show it as a code block.
        if path.strip_suffix(".md").is_none() {
            text = format!("# {label}\n````\n{text}````");
        }
        let folder = self.repository.join(TRANSLATIONS);
        let mut translations = String::new();
        for file in files_below(&folder) {
            if let Some((language, page)) = relative_path(&folder, &file).split_once('/')
                && path.strip_prefix("docs/") == Some(page)
            {
                translations += &self.version(label, path, language, &read(&file), "");
            }
        }
        self.version(label, path, "en", &text, &translations)
    }

    /// Generates the Rust code for a guide in one language, and adds the guide to the search index.
    fn version(&mut self, label: &str, path: &str, language: &str, text: &str, translations: &str) -> String {
        let (title, body) = markdown::split_title(text);
        let Document { html, sections } = self.render(path, body);
        let address = address(path);
        for section in &sections {
            let plain_text = section.text.split_whitespace().collect::<Vec<_>>().join(" ");
            let (anchor, heading) = (&section.anchor, &section.heading);
            writeln!(
                self.search_index,
                "{address}#{anchor}\t{title}\t{heading}\t{plain_text}\t{language}"
            )
            .expect("writing to a String cannot fail");
        }
        let chapters = sections.iter().filter(|section| section.is_chapter);
        let outline: Vec<_> = chapters
            .map(|section| (&section.anchor, &section.heading))
            .collect();
        format!(
            "Guide {{ address: {address:?}, label: {label:?}, title: {title:?}, outline: &{outline:?}, html: {html:?}, \
             language: {language:?}, translations: &[{translations}] }},\n"
        )
    }

    fn render(&mut self, page: &str, text: &str) -> Document {
        markdown::render(text, |link| self.resolve(page, link))
    }

    /// Returns where a link on `page` leads in the portal.
    fn resolve(&mut self, page: &str, link: &str) -> Target {
        if link.starts_with('#') || link.contains(':') {
            return Target::Url(link.to_owned());
        }
        let (file, anchor) = link.split_at(link.find('#').unwrap_or(link.len()));
        let path = join(page, file);
        if path == CONTENTS {
            Target::Url("/ui/help".to_owned())
        } else if let Some(plan) = path.strip_prefix(PLANS) {
            Target::Url(format!("/ui/plans/{}", plan.trim_end_matches(".md")))
        } else if self.guides.contains(&path) {
            Target::Url(address(&path) + anchor)
        } else if ATTACHMENTS.iter().any(|extension| path.ends_with(extension)) {
            // Static URLs normally contain a hash of all files, but that hash is not known yet. With `current` in its
            // place, the file is still served, and browsers revalidate it before each use.
            let url = format!("/ui/static/current/{path}");
            self.attachments.insert(path);
            Target::Url(url)
        } else {
            Target::Source(path)
        }
    }
}

/// Returns the label and path of each guide in a part of the table of contents.
fn listed_guides(contents: &str) -> impl Iterator<Item = (String, String)> {
    let links = markdown::links(contents).into_iter();
    links
        .map(|(label, link)| (label, join(CONTENTS, &link)))
        .filter(|(_, path)| !path.starts_with(PLANS))
}

/// Returns the path of the file that a relative link on `page` points to.
fn join(page: &str, link: &str) -> String {
    let mut path: Vec<_> = page.split('/').collect();
    path.pop();
    for part in link.split('/') {
        match part {
            ".." => _ = path.pop(),
            "." | "" => {}
            _ => path.push(part),
        }
    }
    path.join("/")
}

/// Returns a guide's URL path. For example, `docs/operating/lights/README.md` becomes `/ui/help/operating/lights`.
fn address(path: &str) -> String {
    let name = path.trim_start_matches("docs/").trim_end_matches(".md");
    format!("/ui/help/{}", name.trim_end_matches("/README").to_lowercase())
}
