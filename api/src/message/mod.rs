//! User-facing messages: English text, plus an id and arguments that let the portal translate it.
//!
//! Create one with [`message!`](crate::message!). In JSON, the [`i18n`] adapter keeps the English text in one field, such as
//! `reason`, and the [`MessageId`] in an optional field beside it, `reason_i18n`. Translations are in
//! `web/texts/<language>/messages/`.

pub mod i18n;

use std::{
    borrow::{Borrow, Cow},
    collections::BTreeMap,
    fmt::{self, Write as _},
    hash::{Hash, Hasher},
    ops::Deref,
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The response header that carries the [`MessageId`] of a plain-text body.
pub const HEADER: &str = "x-bramble-i18n";

/// The maximum length of [`HEADER`]'s value. Proxies reject responses with large headers.
const MAX_HEADER_BYTES: usize = 2048;

/// Creates a [`Message`] from an id, English text with placeholders, and one argument for each placeholder.
///
/// An argument that implements [`ToMessage`] is translated too; any other is displayed as it is. Two texts in brackets are the singular
/// and the plural, selected by the argument `count`.
///
/// ```
/// let name = "figlet";
/// let missing = api::message!("example.missing", "function {name} not found", name);
/// assert_eq!(missing, "function figlet not found");
///
/// let ready = api::message!("example.ready", ["One replica is ready.", "{count} replicas are ready."], count = 2);
/// assert_eq!(ready, "2 replicas are ready.");
/// ```
#[macro_export]
macro_rules! message {
    (@argument $name:ident) => { $crate::message!(@argument $name = $name) };
    (@argument $name:ident = $value:expr) => {{
        #[allow(unused_imports)]
        use $crate::message::DisplayedArgument as _;
        $crate::message::MacroArgument(&$value).argument()
    }};
    ($id:literal, [$one:literal, $other:literal] $(, $name:ident $(= $value:expr)?)+ $(,)?) => {{
        let ($($name,)+) = ($($crate::message!(@argument $name $(= $value)?),)+);
        // `{count:.0}` prints nothing. It makes the `count` argument mandatory, and avoids an unused-argument error if
        // the text has no `{count}`.
        let one = format!(concat!($one, "{count:.0}") $(, $name = $name)+);
        let other = format!(concat!($other, "{count:.0}") $(, $name = $name)+);
        $crate::Message::plural($id, one, other, vec![$((stringify!($name), $name)),+])
    }};
    ($id:literal, $text:literal $(,)?) => {
        $crate::Message::new($id, format!(concat!($text)), Vec::new())
    };
    ($id:literal, $text:literal $(, $name:ident $(= $value:expr)?)+ $(,)?) => {{
        let ($($name,)+) = ($($crate::message!(@argument $name $(= $value)?),)+);
        // `concat!` stops `format!` from capturing a variable that is not listed as an argument.
        let text = format!(concat!($text) $(, $name = $name)+);
        $crate::Message::new($id, text, vec![$((stringify!($name), $name)),+])
    }};
}

/// English text for users, with an optional translation id. External text, such as an error from Docker, has no id.
///
/// Comparisons ignore the id. Serialisation omits the id too, unless the field has an [`i18n`] adapter.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Message {
    text: String,
    #[serde(skip)]
    id: Option<MessageId>,
}

/// Identifies a message for translation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
pub struct MessageId {
    /// The id, such as `functions.not-found`. It stays the same when the wording changes.
    pub id: Cow<'static, str>,
    /// The values of the placeholders, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub args: BTreeMap<Cow<'static, str>, Argument>,
}

impl MessageId {
    /// Returns the value for [`HEADER`]: JSON in printable ASCII. Returns `None` if it would be longer than 2 KiB.
    pub fn to_header(&self) -> Option<String> {
        let mut value = String::new();
        for unit in serde_json::to_string(self).ok()?.encode_utf16() {
            match u8::try_from(unit) {
                Ok(byte @ b' '..=b'~') => value.push(byte.into()),
                _ => write!(value, "\\u{unit:04x}").ok()?,
            }
        }
        (value.len() <= MAX_HEADER_BYTES).then_some(value)
    }

    /// Parses the value of [`HEADER`].
    pub fn from_header(value: &[u8]) -> Option<Self> {
        serde_json::from_slice(value).ok()
    }
}

/// The value of a placeholder.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Argument {
    /// Text that is shown as it is, such as a name or a number.
    Text(String),
    /// The parts of a joined message, whose id is `list`.
    List(Vec<Argument>),
    /// Another message.
    Message(MessageId),
}

impl Message {
    #[doc(hidden)]
    pub fn new(id: &'static str, text: String, args: Vec<(&'static str, Self)>) -> Self {
        let args = args.into_iter().map(|(name, value)| (name.into(), value.into()));
        let id = MessageId {
            id: id.into(),
            args: args.collect(),
        };
        Self { text, id: Some(id) }
    }

    #[doc(hidden)]
    pub fn plural(id: &'static str, one: String, other: String, args: Vec<(&'static str, Self)>) -> Self {
        let is_one = args.iter().any(|(name, value)| *name == "count" && value == "1");
        Self::new(id, if is_one { one } else { other }, args)
    }

    /// Joins messages with `separator`. Each is translated separately.
    pub fn join(separator: &str, parts: impl IntoIterator<Item = Self>) -> Self {
        let mut parts: Vec<Self> = parts.into_iter().collect();
        if parts.len() <= 1 {
            return parts.pop().unwrap_or_default();
        }
        let text = parts.iter().map(Self::as_str).collect::<Vec<_>>().join(separator);
        let id = parts.iter().any(|part| part.id.is_some()).then(|| MessageId {
            id: "list".into(),
            args: BTreeMap::from([
                ("separator".into(), Argument::Text(separator.to_owned())),
                (
                    "items".into(),
                    Argument::List(parts.into_iter().map(Argument::from).collect()),
                ),
            ]),
        });
        Self { text, id }
    }

    /// Turns a clause into a sentence: capitalises it, and adds a full stop unless it already ends in punctuation.
    #[must_use]
    pub fn sentence(self) -> Self {
        let mut letters = self.text.chars();
        let Some(first) = letters.next() else {
            return self;
        };
        let stop = if self.text.ends_with(['.', '!', '?']) {
            ""
        } else {
            "."
        };
        let text = format!("{}{}{stop}", first.to_uppercase(), letters.as_str());
        match self.id {
            Some(_) => Self::new("sentence", text, vec![("clause", self)]),
            None => text.into(),
        }
    }

    /// Creates a message from a text and an id that arrived separately, such as a body and its [`HEADER`].
    pub fn from_parts(text: impl Into<String>, id: Option<MessageId>) -> Self {
        Self {
            text: text.into(),
            id,
        }
    }

    /// Drops the id unless `keep` accepts it.
    #[must_use]
    pub fn filter_id(mut self, keep: impl FnOnce(&MessageId) -> bool) -> Self {
        self.id = self.id.filter(keep);
        self
    }

    /// Returns the English text.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Whether this message, or one among its arguments, has the id `wanted`.
    pub fn includes(&self, wanted: &str) -> bool {
        fn includes(argument: &Argument, wanted: &str) -> bool {
            match argument {
                Argument::Text(_) => false,
                Argument::List(items) => items.iter().any(|item| includes(item, wanted)),
                Argument::Message(id) => {
                    id.id == wanted || id.args.values().any(|value| includes(value, wanted))
                }
            }
        }
        includes(&self.clone().into(), wanted)
    }

    /// Returns the id and the arguments.
    pub fn id(&self) -> Option<&MessageId> {
        self.id.as_ref()
    }
}

/// A value, usually an error, that can be shown to users as a [`Message`].
pub trait ToMessage {
    /// Returns the message. `Display` should print the same text.
    fn message(&self) -> Message;
}

impl ToMessage for Message {
    fn message(&self) -> Message {
        self.clone()
    }
}

impl<T: ToMessage + ?Sized> ToMessage for &T {
    fn message(&self) -> Message {
        T::message(self)
    }
}

impl<T: ToMessage + ?Sized> ToMessage for Box<T> {
    fn message(&self) -> Message {
        T::message(self)
    }
}

/// A translatable message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Reason {
    /// The message in English.
    #[serde(flatten, with = "i18n::text")]
    #[schemars(!flatten, with = "Message")]
    pub text: Message,
}

impl From<Message> for Reason {
    fn from(message: Message) -> Self {
        Self { text: message }
    }
}

impl ToMessage for Reason {
    fn message(&self) -> Message {
        self.text.clone()
    }
}

/// Wraps an argument of [`message!`](crate::message!). Rust prefers inherent methods to trait methods, so
/// [`DisplayedArgument`] is used only if the argument is not translatable.
#[doc(hidden)]
#[derive(Debug)]
pub struct MacroArgument<'a, T: ?Sized>(pub &'a T);

impl<T: ToMessage + ?Sized> MacroArgument<'_, T> {
    #[doc(hidden)]
    pub fn argument(&self) -> Message {
        self.0.message()
    }
}

#[doc(hidden)]
pub trait DisplayedArgument {
    fn argument(&self) -> Message;
}

impl<T: fmt::Display + ?Sized> DisplayedArgument for MacroArgument<'_, T> {
    fn argument(&self) -> Message {
        self.0.to_string().into()
    }
}

impl From<Message> for Argument {
    fn from(message: Message) -> Self {
        message.id.map_or(Self::Text(message.text), Self::Message)
    }
}

impl From<String> for Message {
    fn from(text: String) -> Self {
        Self { text, id: None }
    }
}

impl From<&str> for Message {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<Message> for String {
    fn from(message: Message) -> Self {
        message.text
    }
}

impl Deref for Message {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

impl std::error::Error for Message {}

impl AsRef<str> for Message {
    fn as_ref(&self) -> &str {
        &self.text
    }
}

impl<T: AsRef<str> + ?Sized> PartialEq<T> for Message {
    fn eq(&self, other: &T) -> bool {
        self.text == other.as_ref()
    }
}

impl Eq for Message {}

impl Hash for Message {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl Borrow<str> for Message {
    fn borrow(&self) -> &str {
        &self.text
    }
}

impl PartialOrd for Message {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Message {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.text.cmp(&other.text)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{json, to_value};

    use super::*;

    #[test]
    fn message_id_includes_its_arguments() {
        let name = "{reason}";
        let reason = message!("example.full", "the card is full");
        let failed = message!("example.failed", "{name} failed: {reason}", name, reason);

        assert_eq!(failed, "{reason} failed: the card is full");
        assert_eq!(
            to_value(failed.id()).unwrap(),
            json!({"id": "example.failed", "args": {"name": "{reason}", "reason": {"id": "example.full"}}})
        );
    }

    #[test]
    fn i18n_header_is_printable_ascii_of_limited_length() {
        let id = |name: &str| message!("example.named", "{name}", name).id.unwrap();
        let value = id("Jörg 🍓\n\x7f").to_header().unwrap();

        assert!(value.bytes().all(|byte| matches!(byte, b' '..=b'~')), "{value}");
        assert_eq!(
            MessageId::from_header(value.as_bytes()),
            Some(id("Jörg 🍓\n\x7f"))
        );
        assert_eq!(id(&"ö".repeat(400)).to_header(), None);
    }

    #[test]
    fn count_selects_singular_or_plural() {
        let calls = |count: u32| message!("example.calls", ["one call", "{count} calls"], count);

        assert_eq!(
            [calls(0), calls(1), calls(11)],
            ["0 calls", "one call", "11 calls"]
        );
    }

    #[test]
    fn joined_messages_keep_their_ids_when_serialised() {
        let parts = [
            message!("example.off", "it is off").sentence(),
            "Docker says no".into(),
        ];
        let Message { text, id } = Message::join(" ", parts);
        let sent = serde_json::to_string(&id).unwrap();

        assert_eq!(text, "It is off. Docker says no");
        assert_eq!(
            crate::encoding::tolerant::from_str::<Option<MessageId>>(&sent).unwrap(),
            id
        );
        assert_eq!(
            to_value(id).unwrap()["args"]["items"],
            json!([{"id": "sentence", "args": {"clause": {"id": "example.off"}}}, "Docker says no"])
        );
    }
}
