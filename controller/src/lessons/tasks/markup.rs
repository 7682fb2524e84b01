//! Turns a task's Markdown instructions into a tree of plain elements, because the portal never inserts raw HTML. Does
//! no I/O.

use api::v1::{Markup, MarkupElement, TaskPicture};
use cluster::tasks::pictures::MARKDOWN;
use pulldown_cmark::{Event, HeadingLevel, Parser, Tag};

/// The maximum nesting depth, which bounds recursion. Deeper elements lose their formatting.
const MAX_DEPTH: usize = 12;

/// The maximum length of a title, in characters.
const MAX_TITLE: usize = 100;

/// A task's instructions.
#[derive(Debug)]
pub(super) struct Instructions {
    /// The text of the first heading.
    pub(super) title: Option<String>,
    /// The instructions without the title.
    pub(super) body: Vec<Markup>,
    /// The addresses of the images for which there is no picture.
    pub(super) missing: Vec<String>,
}

/// Parses Markdown. Raw HTML is treated as text, an image is its alt text with the picture that `find` returns, and only
/// links to web pages are kept. Line breaks are kept too, because teachers paste text that was not written as Markdown.
pub(super) fn read(markdown: &str, find: impl Fn(&str) -> Option<TaskPicture>) -> Instructions {
    let (mut tree, mut missing) = (Tree::default(), Vec::new());
    for (event, place) in Parser::new_ext(markdown, MARKDOWN).into_offset_iter() {
        match event {
            Event::Start(tag) => {
                let mut element = tree.element(&tag);
                if let Tag::Image { dest_url, .. } = &tag {
                    element.picture = find(dest_url);
                    missing.extend(element.picture.is_none().then(|| dest_url.to_string()));
                }
                tree.open(element);
            }
            Event::End(_) => tree.close(),
            Event::Code(text) => {
                tree.open(new_element("code"));
                tree.add_text(&text);
                tree.close();
            }
            Event::Text(text) | Event::Html(text) | Event::InlineHtml(text) => tree.add_text(&text),
            Event::SoftBreak if is_wrapped(markdown, place.start) => tree.add_text(" "),
            Event::SoftBreak | Event::HardBreak => tree.children().push(Markup::Element(new_element("br"))),
            Event::Rule => tree.children().push(Markup::Element(new_element("hr"))),
            _ => {}
        }
    }
    let mut body = tree.top;
    let heading = body.iter().position(
        |part| matches!(part, Markup::Element(element) if ["h3", "h4"].contains(&element.tag.as_str())),
    );
    let title = heading.map(|index| {
        // The title is plain text, so the pictures in its heading stay in the body.
        let parts = match body.remove(index) {
            Markup::Element(heading) => heading.children,
            text @ Markup::Text(_) => vec![text],
        };
        let is_picture =
            |part: &Markup| matches!(part, Markup::Element(element) if element.picture.is_some());
        let (pictures, words): (Vec<_>, Vec<_>) = parts.into_iter().partition(is_picture);
        body.splice(index..index, pictures);
        let title: String = words.iter().map(text_of).collect();
        title.trim().chars().take(MAX_TITLE).collect()
    });
    Instructions {
        title: title.filter(|title: &String| !title.is_empty()),
        body,
        missing,
    }
}

/// Whether the line break at `offset` only wraps a sentence at about 120 columns, as in hard-wrapped Markdown.
fn is_wrapped(markdown: &str, offset: usize) -> bool {
    let (before, after) = markdown.split_at(offset);
    let line = before.rsplit('\n').next().unwrap_or_default().trim_end();
    (105..=125).contains(&line.chars().count())
        && !line.ends_with(['.', '!', '?', ':'])
        && after
            .trim_start()
            .starts_with(|first: char| first.is_alphabetic() || "`*".contains(first))
}

#[derive(Default)]
struct Tree {
    top: Vec<Markup>,
    /// The unfinished elements, outermost first.
    open: Vec<MarkupElement>,
    /// The number of open elements beyond [`MAX_DEPTH`].
    skipped: usize,
    /// Whether the current table row is the header row.
    is_in_head: bool,
}

impl Tree {
    fn element(&mut self, tag: &Tag<'_>) -> MarkupElement {
        new_element(match tag {
            Tag::Link { dest_url, .. } if is_web_page(dest_url) => {
                let href = Some(dest_url.to_string());
                return MarkupElement {
                    href,
                    ..new_element("a")
                };
            }
            Tag::List(start @ Some(_)) => {
                return MarkupElement {
                    start: *start,
                    ..new_element("ol")
                };
            }
            Tag::List(None) => "ul",
            Tag::Item => "li",
            Tag::Paragraph => "p",
            // The surrounding page already uses `h1` and `h2`.
            Tag::Heading { level, .. } if *level <= HeadingLevel::H2 => "h3",
            Tag::Heading { .. } => "h4",
            Tag::BlockQuote(_) => "blockquote",
            Tag::CodeBlock(_) | Tag::HtmlBlock => "pre",
            Tag::Emphasis => "em",
            Tag::Strong => "strong",
            Tag::Strikethrough => "del",
            Tag::Table(_) => "table",
            Tag::TableHead | Tag::TableRow => {
                self.is_in_head = *tag == Tag::TableHead;
                "tr"
            }
            Tag::TableCell if self.is_in_head => "th",
            Tag::TableCell => "td",
            _ => "span",
        })
    }

    fn children(&mut self) -> &mut Vec<Markup> {
        self.open
            .last_mut()
            .map_or(&mut self.top, |element| &mut element.children)
    }

    fn open(&mut self, element: MarkupElement) {
        if self.open.len() < MAX_DEPTH {
            self.open.push(element);
        } else {
            self.skipped += 1;
        }
    }

    fn close(&mut self) {
        if self.skipped > 0 {
            self.skipped -= 1;
        } else if let Some(element) = self.open.pop() {
            self.children().push(Markup::Element(element));
        }
    }

    fn add_text(&mut self, text: &str) {
        let children = self.children();
        match children.last_mut() {
            Some(Markup::Text(before)) => before.push_str(text),
            _ => children.push(Markup::Text(text.to_owned())),
        }
    }
}

fn new_element(tag: &str) -> MarkupElement {
    MarkupElement {
        tag: tag.to_owned(),
        ..MarkupElement::default()
    }
}

fn is_web_page(address: &str) -> bool {
    ["https://", "http://", "/"]
        .iter()
        .any(|start| address.starts_with(start))
}

fn text_of(part: &Markup) -> String {
    match part {
        Markup::Text(text) => text.clone(),
        Markup::Element(element) if element.tag == "br" => " ".to_owned(),
        Markup::Element(element) => element.children.iter().map(text_of).collect(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(markdown: &str) -> Instructions {
        super::read(markdown, |address| {
            (address == "led.png").then(|| TaskPicture {
                file: address.to_owned(),
                media_type: "image/png".to_owned(),
                sha256: String::new(),
            })
        })
    }

    #[test]
    fn a_picture_in_the_title_stays_in_the_body() {
        let instructions = read("# Blink ![An LED](led.png)\n\n![A wire](wire.png)");
        assert_eq!(instructions.title.as_deref(), Some("Blink"));
        assert_eq!(json!(instructions.body)[0]["picture"]["file"], "led.png");
        assert_eq!(instructions.missing, ["wire.png"]);
    }

    #[test]
    fn the_first_heading_is_the_title() {
        let instructions = read("# Say `hello`\r\n\r\n3. Use **print**\r\n\r\n## Hint\r\n");
        assert_eq!(instructions.title.as_deref(), Some("Say hello"));
        let item = json!({"tag": "li", "children": ["Use ", {"tag": "strong", "children": ["print"]}]});
        assert_eq!(
            json!(instructions.body),
            json!([{"tag": "ol", "start": 3, "children": [item]}, {"tag": "h3", "children": ["Hint"]}])
        );
        assert_eq!(read("No heading").title, None);
    }

    #[test]
    fn html_images_and_unsafe_links_become_plain_text() {
        let body = read("Use <b>x</b> [a](javascript:x)![b](http://c/d.png)[c](/ui/help)").body;
        let children = json!([
            "Use <b>x</b> ",
            {"tag": "span", "children": ["a"]},
            {"tag": "span", "children": ["b"]},
            {"tag": "a", "href": "/ui/help", "children": ["c"]},
        ]);
        assert_eq!(json!(body), json!([{"tag": "p", "children": children}]));
    }

    #[test]
    fn pasted_lines_stay_separate() {
        let children = json!(["• Ask", {"tag": "br", "children": []}, "• Print"]);
        assert_eq!(json!(read("• Ask\r\n• Print").body)[0]["children"], children);
        let wrapped = read(&format!("{}and\non", "word ".repeat(22))).body;
        assert!(!json!(wrapped).to_string().contains("br"));
    }

    #[test]
    fn deep_nesting_is_flattened() {
        let body = read(&format!("{} deep", ">".repeat(50_000))).body;
        assert_eq!(text_of(&body[0]), "deep");
        assert_eq!(json!(body).to_string().matches("blockquote").count(), MAX_DEPTH);
    }
}
