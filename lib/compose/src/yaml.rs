//! YAML as a tree with line numbers. Aliases and merge keys are resolved, and scalars stay text.

use std::collections::BTreeMap;

use api::{Message, message};
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

use crate::messages::{expected, too_large};

/// The maximum size of a project in memory, in bytes, after expanding aliases, variables, `extends` and files that are
/// used repeatedly.
pub(crate) const BUDGET: usize = 3 << 20;

/// The maximum nesting depth of the YAML tree. This also limits the depth of all recursive code that walks the tree.
const MAX_DEPTH: usize = 24;

/// A value in the file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    /// The line of the value's key, or of the value if it has no key. 0 means the whole project.
    pub(crate) line: u32,
    /// The override file that has the line, counted from 1, or 0 for the Compose file itself.
    pub(crate) file: usize,
    pub(crate) tag: Option<Tag>,
    /// The key path, such as `services.db.image`. Set during interpolation.
    pub(crate) key: String,
    /// The scalar's text before interpolation. It contains no variable values, so it is safe to show in messages.
    pub(crate) written: String,
    pub(crate) value: Value,
}

/// A YAML tag that changes how a value is merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tag {
    Reset,
    Override,
}

#[derive(Clone, Debug, Default)]
pub(crate) enum Value {
    #[default]
    Null,
    /// A scalar that could not be interpolated. The error has already been reported.
    Unknown,
    Text(String),
    List(Vec<Node>),
    Map(Map),
}

pub(crate) type Map = BTreeMap<String, Node>;

impl Node {
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        match &self.value {
            Value::Map(map) => map.get(key),
            _ => None,
        }
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the entries of a map, and none for any other value.
    pub(crate) fn fields(&self) -> impl Iterator<Item = (&str, &Self)> {
        let map = match &self.value {
            Value::Map(map) => Some(map),
            _ => None,
        };
        map.into_iter().flatten().map(|(key, node)| (key.as_str(), node))
    }

    /// Returns the items of a list. A single value counts as a list of one.
    pub(crate) fn items(&self) -> &[Self] {
        match &self.value {
            Value::List(items) => items,
            _ => std::slice::from_ref(self),
        }
    }

    pub(crate) fn is_map(&self) -> bool {
        matches!(self.value, Value::Map(_))
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    fn children(&self) -> Box<dyn Iterator<Item = &Self> + '_> {
        match &self.value {
            Value::List(list) => Box::new(list.iter()),
            Value::Map(map) => Box::new(map.values()),
            _ => Box::new(std::iter::empty()),
        }
    }

    /// Estimates the memory, in bytes, that a clone of this YAML node needs.
    pub(crate) fn bytes(&self) -> usize {
        let own = match &self.value {
            Value::Text(text) => text.len(),
            Value::Map(map) => map.keys().map(String::len).sum(),
            _ => 0,
        };
        100 + own + self.key.len() + self.written.len() + self.children().map(Self::bytes).sum::<usize>()
    }

    fn depth(&self) -> usize {
        1 + self.children().map(Self::depth).max().unwrap_or(0)
    }
}

/// A line number and an error message.
type Problem = (u32, Message);

/// A list or mapping whose end has not been read yet.
struct OpenCollection {
    line: u32,
    tag: Option<Tag>,
    anchor: usize,
    items: Vec<Node>,
}

/// Returns the documents in `text`, which is the project's `file`. Empty ones are left out.
pub(crate) fn parse(text: &str, file: usize) -> Result<Vec<Node>, Problem> {
    let number = |line: usize| u32::try_from(line).unwrap_or(u32::MAX);
    let (mut open, mut anchors) = (Vec::<OpenCollection>::new(), BTreeMap::<usize, Node>::new());
    let (mut documents, mut bytes) = (Vec::new(), 0);
    for event in Parser::new_from_str(text.trim_start_matches('\u{feff}')) {
        let (event, span) = event.map_err(|error| {
            let problem = message!(
                "compose.invalid-yaml",
                "invalid YAML: {problem}",
                problem = error.info()
            );
            (number(error.marker().line()), problem)
        })?;
        let line = number(span.start.line());
        let tag = event.tag().filter(|tag| !tag.is_yaml_core_schema());
        let tag = match tag.map(ToString::to_string).as_deref() {
            None => None,
            Some("!reset") => Some(Tag::Reset),
            Some("!override") => Some(Tag::Override),
            Some(_) => {
                let problem = message!(
                    "compose.unknown-tag",
                    "the only YAML tags are !reset and !override; put text that starts with ! in quotes"
                );
                return Err((line, problem));
            }
        };
        let at = |line, tag, value| Node {
            line,
            file,
            tag,
            value,
            ..Node::default()
        };
        let (node, anchor) = match event {
            Event::Scalar {
                value: text,
                style,
                anchor_id,
                ..
            } => {
                let value = match (style, &*text) {
                    (ScalarStyle::Plain { .. }, "" | "~" | "null" | "Null" | "NULL") => Value::Null,
                    (ScalarStyle::Plain { .. }, "True" | "TRUE" | "False" | "FALSE") => {
                        Value::Text(text.to_ascii_lowercase())
                    }
                    _ => Value::Text(text.into_owned()),
                };
                (at(line, tag, value), anchor_id)
            }
            Event::Alias { anchor_id, .. } => {
                let node = anchors
                    .get(&anchor_id)
                    .filter(|node| open.len() + node.depth() <= MAX_DEPTH);
                (node.ok_or_else(|| (line, too_large()))?.clone(), 0)
            }
            Event::SequenceStart { anchor_id, .. } | Event::MappingStart { anchor_id, .. } => {
                if open.len() == MAX_DEPTH {
                    return Err((line, too_large()));
                }
                open.push(OpenCollection {
                    line,
                    tag,
                    anchor: anchor_id,
                    items: Vec::new(),
                });
                continue;
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                let Some(OpenCollection {
                    line,
                    tag,
                    anchor,
                    items,
                }) = open.pop()
                else {
                    continue;
                };
                let is_list = matches!(event, Event::SequenceEnd { .. });
                (
                    at(
                        line,
                        tag,
                        if is_list {
                            Value::List(items)
                        } else {
                            Value::Map(mapping(items)?)
                        },
                    ),
                    anchor,
                )
            }
            _ => continue,
        };
        // Nested content is counted again at every enclosing level. This overestimate also covers the copies that are
        // stored for YAML anchors.
        bytes += node.bytes();
        if bytes > 2 * BUDGET {
            return Err((line, too_large()));
        }
        if anchor != 0 {
            anchors.insert(anchor, node.clone());
        }
        match open.last_mut() {
            Some(parent) => parent.items.push(node),
            None if node.is_null() => {}
            None => documents.push(node),
        }
    }
    Ok(documents)
}

/// Builds a mapping from alternating keys and values.
fn mapping(items: Vec<Node>) -> Result<Map, Problem> {
    let (mut map, mut merged, mut items) = (Map::new(), Vec::new(), items.into_iter());
    while let (Some(key), Some(node)) = (items.next(), items.next()) {
        let line = key.line;
        let name = key
            .as_str()
            .filter(|name| name.len() <= 255 && !name.contains(char::is_control));
        let name = name.ok_or_else(|| {
            (
                line,
                message!(
                    "compose.invalid-key",
                    "a key must be one line of text, of at most 255 characters"
                ),
            )
        })?;
        match node.value {
            Value::List(list) if name == "<<" => merged.extend(list),
            _ if name == "<<" => merged.push(node),
            _ if map.contains_key(name) => {
                return Err((
                    line,
                    message!(
                        "compose.duplicate-key",
                        "the key {name} appears twice; remove one",
                        name
                    ),
                ));
            }
            _ => _ = map.insert(name.to_owned(), Node { line, ..node }),
        }
    }
    for node in merged {
        let Value::Map(defaults) = node.value else {
            return Err((node.line, expected("<<: *anchor")));
        };
        for (name, node) in defaults {
            map.entry(name).or_insert(node);
        }
    }
    Ok(map)
}

/// Returns the number of the first line with an artefact of pasting from a web page or a chat, such as a code fence or
/// a non-breaking space.
pub(crate) fn paste_damage(text: &str) -> Option<u32> {
    let is_damaged = |line: &str| {
        line.starts_with("```")
            || line.contains(":\u{a0}")
            || line.trim_start_matches(' ').starts_with(['\t', '\u{a0}'])
    };
    text.lines()
        .zip(1..)
        .find(|(line, _)| is_damaged(line))
        .map(|(_, number)| number)
}
