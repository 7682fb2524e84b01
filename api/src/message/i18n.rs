//! Stores a [`Message`] as two JSON fields: the English text, such as `reason`, and its id, `reason_i18n`.
//!
//! ```
//! use api::{Message, i18n};
//!
//! #[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
//! struct Refusal {
//!     /// The reason, as a sentence.
//!     #[serde(flatten, with = "i18n::reason")]
//!     #[schemars(!flatten, with = "Message")]
//!     reason: Message,
//! }
//! ```
//!
//! The field can also be an option, list, set or map of messages. `None` is omitted. The other types are required, unless
//! the adapter is `i18n::reason::or_empty`. Ids that cannot be read are dropped, because the text is enough.
//!
//! Schemars discards the description of a flattened field. The second attribute therefore makes it see an ordinary field,
//! and [`describe_ids`] adds the `_i18n` property afterwards.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    fmt,
    marker::PhantomData,
    str::FromStr,
};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{
    Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, Error, MapAccess, Visitor},
    ser::SerializeMap as _,
};
use serde_json::{Value, json};

use super::{Message, MessageId};

/// Defines a module for each field name, because serde does not pass the name to an adapter.
macro_rules! adapters {
    (@functions $optional:expr) => {
        /// Writes the text and the id.
        pub fn serialize<T: Field, S: Serializer>(field: &T, serializer: S) -> Result<S::Ok, S::Error> {
            Pair::new(NAMES, $optional).write(field, serializer)
        }

        /// Reads the text and the id.
        pub fn deserialize<'de, T: Field, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
            deserializer.deserialize_struct("Message", NAMES, Pair::new(NAMES, $optional))
        }
    };
    ($($name:ident)*) => {$(
        #[doc = concat!("The adapter for a field named `", stringify!($name), "`.")]
        pub mod $name {
            use super::*;

            const NAMES: &[&str; 2] = &[stringify!($name), concat!(stringify!($name), "_i18n")];

            adapters!(@functions T::OPTIONAL);

            /// Omits an empty value, and reads a missing one as empty.
            pub mod or_empty {
                use super::*;

                adapters!(@functions true);
            }
        }
    )*};
}

adapters! {
    added by cure error failed fix kept measured notes notice problem reason refused sentence sentences stopped text
    title warning warnings why words
}

/// A message or a container of messages. Its own `Serialize` writes only the text.
pub trait Field: Default + PartialEq + Serialize {
    /// Whether the default value is always omitted.
    const OPTIONAL: bool = false;
    /// The content of the text field.
    type Text: DeserializeOwned;
    /// The content of the `_i18n` field.
    type Ids: DeserializeOwned + Default;

    /// Returns the ids to write, if there are any.
    fn ids(&self) -> Option<impl Serialize>;

    /// Builds the value from its text and its translation ids. Fails if a map has an invalid key.
    fn combine<E: Error>(text: Self::Text, ids: Self::Ids) -> Result<Self, E>;
}

impl Field for Message {
    type Text = String;
    type Ids = Option<MessageId>;

    fn ids(&self) -> Option<impl Serialize> {
        self.id()
    }

    fn combine<E: Error>(text: String, id: Self::Ids) -> Result<Self, E> {
        Ok(Self { text, id })
    }
}

impl Field for Option<Message> {
    const OPTIONAL: bool = true;
    type Text = Option<String>;
    type Ids = Option<MessageId>;

    fn ids(&self) -> Option<impl Serialize> {
        self.as_ref()?.id()
    }

    fn combine<E: Error>(text: Self::Text, id: Self::Ids) -> Result<Self, E> {
        Ok(text.map(|text| Message { text, id }))
    }
}

macro_rules! lists {
    ($($list:ident)*) => {$(
        impl Field for $list<Message> {
            // The `tolerant` deserialiser cannot skip items inside a flattened field, so this implementation skips
            // unknown items itself.
            type Text = Vec<Value>;
            type Ids = Vec<Option<MessageId>>;

            fn ids(&self) -> Option<impl Serialize> {
                let ids: Vec<_> = self.iter().map(Message::id).collect();
                ids.iter().any(Option::is_some).then_some(ids)
            }

            fn combine<E: Error>(texts: Self::Text, ids: Self::Ids) -> Result<Self, E> {
                let mut ids = ids.into_iter();
                let messages = texts.iter().filter_map(|text| {
                    let id = ids.next().flatten();
                    Some(Message::from_parts(text.as_str()?, id))
                });
                Ok(messages.collect())
            }
        }
    )*};
}

lists!(Vec BTreeSet);

impl<K: Ord + Serialize + FromStr<Err: fmt::Display>> Field for BTreeMap<K, Message> {
    // Serde buffers flattened fields, and cannot read integer keys from its buffer.
    type Text = BTreeMap<String, String>;
    type Ids = BTreeMap<String, MessageId>;

    fn ids(&self) -> Option<impl Serialize> {
        let ids = self
            .iter()
            .filter_map(|(key, message)| Some((key, message.id()?)));
        Some(BTreeMap::from_iter(ids)).filter(|ids| !ids.is_empty())
    }

    fn combine<E: Error>(texts: Self::Text, mut ids: Self::Ids) -> Result<Self, E> {
        let entries = texts.into_iter().map(|(key, text)| {
            let id = ids.remove(&key);
            Ok((key.parse().map_err(E::custom)?, Message { text, id }))
        });
        entries.collect()
    }
}

/// The two JSON fields that hold a `T`.
struct Pair<T> {
    text: &'static str,
    ids: &'static str,
    optional: bool,
    field: PhantomData<T>,
}

impl<T: Field> Pair<T> {
    fn new(&[text, ids]: &[&'static str; 2], optional: bool) -> Self {
        Self {
            text,
            ids,
            optional,
            field: PhantomData,
        }
    }

    fn write<S: Serializer>(self, field: &T, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        if !self.optional || *field != T::default() {
            map.serialize_entry(self.text, field)?;
        }
        if let Some(ids) = field.ids() {
            map.serialize_entry(self.ids, &ids)?;
        }
        map.end()
    }
}

impl<'de, T: Field> Visitor<'de> for Pair<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an object with the field `{}`", self.text)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<T, A::Error> {
        let (mut text, mut ids) = (None, T::Ids::default());
        // Serde passes only the text field and the `_i18n` field. Both are buffered, so reading can continue after an
        // error.
        while let Some(name) = map.next_key::<String>()? {
            if name == self.ids {
                ids = map.next_value().unwrap_or_default();
            } else if text.replace(map.next_value()?).is_some() {
                return Err(Error::duplicate_field(self.text));
            }
        }
        match text {
            Some(text) => T::combine(text, ids),
            None if self.optional => Ok(T::default()),
            None => Err(Error::missing_field(self.text)),
        }
    }
}

/// The schema keyword by which [`describe_ids`] recognises a message. The keyword's value is the schema of the
/// message's id.
const MARKER: &str = "x-i18n";

impl JsonSchema for Message {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Message".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", MARKER: generator.subschema_for::<MessageId>()})
    }
}

/// Adds an `_i18n` property for each message in an object's schema. It must run before the transforms for OpenAPI 3.0.
pub fn describe_ids(schema: &mut Schema) {
    let Some(Value::Object(properties)) = schema.get_mut("properties") else {
        return;
    };
    let added = properties.iter_mut().filter_map(|(name, property)| {
        let mut id_at = |path| property.pointer_mut(path)?.as_object_mut()?.remove(MARKER);
        let nullable = |id| json!({"anyOf": [id, {"type": "null"}]});
        let (mut ids, what) = if let Some(id) = id_at("/items") {
            let list = json!({"type": "array", "items": nullable(id)});
            (list, format!("ids of `{name}`, in the same order"))
        } else if let Some(id) = id_at("/additionalProperties") {
            let map = json!({"type": "object", "additionalProperties": id});
            (map, format!("ids of `{name}`, with the same keys"))
        } else {
            (nullable(id_at("")?), format!("id of `{name}`"))
        };
        ids["description"] = format!("The message {what}, for translation.").into();
        Some((format!("{name}_i18n"), ids))
    });
    let added: Vec<_> = added.collect();
    properties.extend(added);
}

#[cfg(test)]
mod tests;
