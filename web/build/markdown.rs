//! Renders the manual's Markdown as HTML for the portal.

use pulldown_cmark::{Alignment, Event, HeadingLevel, Options, Parser, Tag, TagEnd, html::push_html};

/// Where a link or picture leads in the portal.
pub(crate) enum Target {
    /// An address that the browser can open.
    Url(String),
    /// A path in the repository that the portal does not serve. The link is replaced by a mention of the path.
    Source(String),
}

/// A heading, and the plain text up to the next one.
#[derive(Default)]
pub(crate) struct Section {
    /// The heading's id. It is empty for the text before the first heading.
    pub(crate) anchor: String,
    pub(crate) heading: String,
    /// Whether this is a second-level heading, which appears in the page's outline.
    pub(crate) is_chapter: bool,
    pub(crate) text: String,
}

/// A rendered Markdown document.
pub(crate) struct Document {
    pub(crate) html: String,
    pub(crate) sections: Vec<Section>,
}

/// Splits a page into the title on its first line, and the rest.
pub(crate) fn split_title(markdown: &str) -> (&str, &str) {
    let (title, body) = markdown.split_once('\n').unwrap_or((markdown, ""));
    (title.trim_start_matches("# ").trim_end(), body)
}

/// Returns the text and destination of each link.
pub(crate) fn links(markdown: &str) -> Vec<(String, String)> {
    let mut events = Parser::new(markdown);
    let mut links = Vec::new();
    while let Some(event) = events.next() {
        if let Event::Start(Tag::Link { dest_url, .. }) = event {
            let label = events
                .by_ref()
                .take_while(|event| *event != Event::End(TagEnd::Link));
            let label = label.map(|event| plain_text(&event).to_owned());
            links.push((label.collect(), dest_url.into_string()));
        }
    }
    links
}

/// Renders `markdown`, and passes the destination of each link and picture through `resolve`.
pub(crate) fn render(markdown: &str, mut resolve: impl FnMut(&str) -> Target) -> Document {
    let parsed: Vec<_> = Parser::new_ext(markdown, Options::ENABLE_TABLES).collect();
    let sections = sections(&parsed);
    let mut anchors = sections.iter().skip(1).map(|section| section.anchor.as_str());
    let mut source = None;
    let mut events = Vec::new();
    for mut event in parsed {
        match &mut event {
            Event::Start(Tag::Heading { id, .. }) => *id = anchors.next().map(Into::into),
            Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => match resolve(dest_url)
            {
                Target::Url(url) => *dest_url = url.into(),
                Target::Source(path) => {
                    source = Some(path);
                    continue;
                }
            },
            Event::End(TagEnd::Link | TagEnd::Image) => {
                if let Some(path) = source.take() {
                    let text = |text: &'static str| Event::Text(text.into());
                    events.extend([text(" ("), Event::Code(path.into()), text(" in the source code)")]);
                    continue;
                }
            }
            // Remove column alignments, because they would be rendered as style attributes, which the content security
            // policy forbids.
            Event::Start(Tag::Table(alignments)) => alignments.fill(Alignment::None),
            Event::Html(html) | Event::InlineHtml(html) => event = Event::Text(html.clone()),
            _ => {}
        }
        events.push(event);
    }
    let mut html = String::new();
    push_html(&mut html, events.into_iter());
    // Keyboard users must be able to scroll wide tables and code.
    let html = html
        .replace("<pre>", r#"<pre tabindex="0">"#)
        .replace("<table>", r#"<div class="wide" tabindex="0"><table>"#)
        .replace("</table>", "</table></div>")
        .replace("<th></th>", "<td></td>");
    Document { html, sections }
}

fn sections(events: &[Event<'_>]) -> Vec<Section> {
    let mut sections = Vec::new();
    let mut section = Section::default();
    for event in events {
        match event {
            Event::Start(Tag::Heading { level, .. }) => {
                sections.push(std::mem::take(&mut section));
                section.is_chapter = *level == HeadingLevel::H2;
            }
            Event::End(TagEnd::Heading(_)) => {
                section.heading = std::mem::take(&mut section.text);
                section.anchor = anchor(&section.heading, &sections);
            }
            _ => section.text.push_str(plain_text(event)),
        }
    }
    sections.push(section);
    sections
}

/// Returns the plain text of a Markdown parser event, for the search index.
fn plain_text<'a>(event: &'a Event<'_>) -> &'a str {
    match event {
        Event::Text(text) | Event::Code(text) => text,
        Event::End(TagEnd::TableCell) => " · ",
        Event::SoftBreak | Event::HardBreak | Event::End(TagEnd::Paragraph | TagEnd::Item) => " ",
        _ => "",
    }
}

/// Returns the id that GitHub gives a heading, so that the same links work there and in the portal.
fn anchor(heading: &str, earlier: &[Section]) -> String {
    let mut name = heading.to_lowercase().replace(' ', "-");
    name.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    let mut anchor = name.clone();
    let mut repeats = 0;
    while earlier.iter().any(|section| section.anchor == anchor) {
        repeats += 1;
        anchor = format!("{name}-{repeats}");
    }
    anchor
}
