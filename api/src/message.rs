//! User-facing messages: English text, plus an id and arguments that let the portal translate it.
//!
//! Create one with [`message!`](crate::message!). A type that is stored or sent keeps the English text in one field, such as
//! `reason`, and the [`MessageId`] in an optional field beside it, `reason_i18n`. Older versions ignore the second field.
//! Translations are in `web/texts/<language>/messages/`.

use std::{borrow::Cow, collections::BTreeMap, fmt, ops::Deref};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
        // `{count:.0}` prints nothing. It requires the argument, and lets a text leave it out.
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

/// English text for users, with its id if it has one. Text from elsewhere, such as an error from Docker, has none.
///
/// Comparison and serialisation use only the text.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Message {
    text: String,
    #[serde(skip)]
    id: Option<MessageId>,
}

/// Identifies a message for translation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MessageId {
    /// The id, such as `functions.not-found`. It stays the same when the wording changes.
    pub id: Cow<'static, str>,
    /// The values of the placeholders, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub args: BTreeMap<Cow<'static, str>, Argument>,
}

/// The value of a placeholder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Argument {
    /// Text that is shown as it is, such as a name or a number.
    Text(String),
    /// The items of the message `list`.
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

    /// Rebuilds a message from the two fields of a stored or sent value.
    pub fn from_parts(text: impl Into<String>, id: Option<MessageId>) -> Self {
        Self {
            text: text.into(),
            id,
        }
    }

    /// Splits the message into the two fields of a stored or sent value.
    pub fn into_parts(self) -> (String, Option<MessageId>) {
        (self.text, self.id)
    }

    /// Returns the English text.
    pub fn as_str(&self) -> &str {
        &self.text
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

/// An argument of [`message!`](crate::message!). Its inherent method takes precedence over [`DisplayedArgument`].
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

#[cfg(test)]
mod tests {
    use serde_json::{json, to_value};

    use super::*;

    #[test]
    fn arguments_keep_their_text_and_nested_messages_keep_their_ids() {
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
    fn count_selects_singular_or_plural() {
        let calls = |count: u32| message!("example.calls", ["one call", "{count} calls"], count);

        assert_eq!(
            [calls(0), calls(1), calls(11)],
            ["0 calls", "one call", "11 calls"]
        );
    }

    #[test]
    fn joined_messages_are_read_back_with_every_id() {
        let parts = [
            message!("example.off", "it is off").sentence(),
            "Docker says no".into(),
        ];
        let (text, id) = Message::join(" ", parts).into_parts();
        let sent = serde_json::to_string(&id).unwrap();

        assert_eq!(text, "It is off. Docker says no");
        assert_eq!(crate::tolerant::from_str::<Option<MessageId>>(&sent).unwrap(), id);
        assert_eq!(
            to_value(id).unwrap()["args"]["items"],
            json!([{"id": "sentence", "args": {"clause": {"id": "example.off"}}}, "Docker says no"])
        );
    }
}
