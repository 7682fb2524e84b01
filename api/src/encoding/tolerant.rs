//! Deserialises JSON from another version of Bramble, skipping whatever this version does not know.
//!
//! | Unknown part | Result |
//! | --- | --- |
//! | a field | It is ignored. |
//! | a field's value: a new enum variant, or an object that lacks a required field | The field's default is used. |
//! | a list item or map entry | It is dropped, and the others are kept. |
//! | the content of a unit or [`other`] variant | It is ignored. |
//!
//! A field that contains an enum at any depth therefore needs a default. A malformed string, such as an invalid address
//! or key, is still an error, because no version would write one.
//!
//! [`other`]: https://serde.rs/variant-attrs.html#other

use std::{fmt, mem};

use serde::{
    Deserializer,
    de::{
        self, DeserializeOwned, DeserializeSeed, EnumAccess, IntoDeserializer, MapAccess, SeqAccess,
        VariantAccess, Visitor, value::StrDeserializer,
    },
    forward_to_deserialize_any,
};
use serde_json::Value;

/// The maximum number of distinct unreadable values that may be dropped from one message.
const MAX_UNREADABLE: usize = 64;

/// Deserialises `text`, skipping unknown values. If the result is incomplete without those values, returns the error
/// for the first unknown value.
pub(crate) fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, serde_json::Error> {
    let error = match serde_json::from_str(text) {
        Ok(value) => return Ok(value),
        Err(error) => error,
    };
    let Ok(mut json) = serde_json::from_str::<Value>(text) else {
        return Err(error);
    };
    // A value's expected type is known only after reading everything before the value. So each attempt removes one
    // unreadable value, and the next attempt starts from the beginning.
    for _ in 0..MAX_UNREADABLE {
        match T::deserialize(Reader(&json)) {
            Ok(value) => return Ok(value),
            Err(Unreadable {
                path,
                is_located: true,
                ..
            }) => drop_unreadable(&mut json, &path),
            Err(_) => break,
        }
    }
    Err(error)
}

/// One segment of a path into a JSON value.
#[derive(Clone, Debug)]
enum Step {
    /// An object's field, an enum variant's content, or a map entry whose key cannot be read.
    Field(String),
    /// An entry of a map.
    Entry(String),
    /// An item of a list.
    Item(usize),
}

/// A value that cannot be read.
#[derive(Debug)]
struct Unreadable {
    /// Whether the value is probably from another version, rather than malformed.
    is_unknown: bool,
    /// Whether `path` leads to a value that can be dropped. If not, `path` is empty.
    is_located: bool,
    /// The path to the value, innermost step first.
    path: Vec<Step>,
}

impl Unreadable {
    const fn new(is_unknown: bool) -> Self {
        Self {
            is_unknown,
            is_located: false,
            path: Vec::new(),
        }
    }

    /// Extends the path with `step`, which leads from a parent value to its unreadable child. `is_optional` is true if
    /// the parent is still valid without that child.
    fn within(mut self, step: Step, is_optional: bool) -> Self {
        if self.is_located || is_optional {
            self.is_located = true;
            self.path.push(step);
        }
        self
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("unreadable")
    }
}

impl std::error::Error for Unreadable {}

impl de::Error for Unreadable {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::new(false)
    }

    fn unknown_variant(_: &str, _: &'static [&'static str]) -> Self {
        Self::new(true)
    }

    fn missing_field(_: &'static str) -> Self {
        Self::new(true)
    }
}

impl From<serde_json::Error> for Unreadable {
    fn from(_: serde_json::Error) -> Self {
        Self::new(false)
    }
}

/// Removes the value at `path`. Also removes equal values at the same position in sibling list items and map entries,
/// because unknown values tend to repeat. For example, many replicas may report the same unknown phase.
fn drop_unreadable(json: &mut Value, path: &[Step]) {
    let mut unreadable = &*json;
    for step in path.iter().rev() {
        let part = match step {
            Step::Field(name) | Step::Entry(name) => unreadable.get(name),
            Step::Item(index) => unreadable.get(index),
        };
        let Some(part) = part else { return };
        unreadable = part;
    }
    let unreadable = unreadable.clone();
    remove(json, path, &unreadable);
}

fn remove(json: &mut Value, path: &[Step], unreadable: &Value) {
    let Some((step, rest)) = path.split_last() else {
        return;
    };
    match (json, step) {
        (Value::Object(fields), Step::Field(name)) => match fields.get_mut(name) {
            Some(value) if !rest.is_empty() => remove(value, rest, unreadable),
            Some(value) if value == unreadable => _ = fields.remove(name),
            _ => {}
        },
        (Value::Object(entries), Step::Entry(_)) if rest.is_empty() => {
            entries.retain(|_, value| value != unreadable);
        }
        (Value::Object(entries), Step::Entry(_)) => {
            entries
                .values_mut()
                .for_each(|value| remove(value, rest, unreadable));
        }
        (Value::Array(items), Step::Item(_)) if rest.is_empty() => items.retain(|value| value != unreadable),
        (Value::Array(items), Step::Item(_)) => {
            items.iter_mut().for_each(|value| remove(value, rest, unreadable));
        }
        _ => {}
    }
}

/// The error for a value that should be a list or an object. Passing the value on to `serde_json` would give the same
/// result, but would compile every visitor once more.
const WRONG_SHAPE: Unreadable = Unreadable::new(false);

/// Deserialises a value like `serde_json`, but records the path of any failure.
struct Reader<'de>(&'de Value);

impl<'de> Deserializer<'de> for Reader<'de> {
    type Error = Unreadable;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Unreadable> {
        Ok(self.0.deserialize_any(visitor)?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Unreadable> {
        match self.0 {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Unreadable> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Unreadable> {
        match self.0 {
            Value::Array(items) => visitor.visit_seq(Items::new(items, true)),
            _ => Err(WRONG_SHAPE),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Unreadable> {
        match self.0 {
            Value::Array(items) => visitor.visit_seq(Items::new(items, false)),
            _ => Err(WRONG_SHAPE),
        }
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Unreadable> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Unreadable> {
        match self.0 {
            Value::Object(entries) => visitor.visit_map(Entries::new(entries, true)),
            _ => Err(WRONG_SHAPE),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Unreadable> {
        match self.0 {
            Value::Object(fields) => visitor.visit_map(Entries::new(fields, false)),
            _ => Err(WRONG_SHAPE),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Unreadable> {
        let (name, content) = match self.0 {
            Value::String(name) => (name, &Value::Null),
            Value::Object(object) if object.len() == 1 => {
                object.iter().next().ok_or(Unreadable::new(true))?
            }
            // No enum variant known to this version has this JSON shape.
            _ => return Err(Unreadable::new(true)),
        };
        visitor.visit_enum(EnumVariant { name, content })
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct
        identifier ignored_any
    }
}

/// The items of a list or tuple.
struct Items<'de> {
    items: std::iter::Enumerate<std::slice::Iter<'de, Value>>,
    /// Whether items may be dropped. True for lists, false for tuples.
    can_drop: bool,
}

impl<'de> Items<'de> {
    fn new(items: &'de [Value], can_drop: bool) -> Self {
        Self {
            items: items.iter().enumerate(),
            can_drop,
        }
    }
}

impl<'de> SeqAccess<'de> for Items<'de> {
    type Error = Unreadable;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Unreadable> {
        let Some((index, item)) = self.items.next() else {
            return Ok(None);
        };
        let result = seed.deserialize(Reader(item));
        result
            .map(Some)
            .map_err(|error| error.within(Step::Item(index), self.can_drop))
    }
}

/// The fields of an object, or the entries of a map.
struct Entries<'de> {
    entries: serde_json::map::Iter<'de>,
    value: (&'de str, &'de Value),
    is_map: bool,
}

impl<'de> Entries<'de> {
    fn new(entries: &'de serde_json::Map<String, Value>, is_map: bool) -> Self {
        Self {
            entries: entries.iter(),
            value: ("", &Value::Null),
            is_map,
        }
    }
}

impl<'de> MapAccess<'de> for Entries<'de> {
    type Error = Unreadable;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Unreadable> {
        let Some((name, value)) = self.entries.next() else {
            return Ok(None);
        };
        self.value = (name, value);
        let result = seed.deserialize(Name(name, &mut self.is_map));
        result
            .map(Some)
            .map_err(|error| error.within(Step::Field(name.clone()), self.is_map))
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Unreadable> {
        let (name, value) = mem::replace(&mut self.value, ("", &Value::Null));
        seed.deserialize(Reader(value)).map_err(|error| {
            if self.is_map {
                error.within(Step::Entry(name.to_owned()), true)
            } else {
                let is_unknown = error.is_unknown;
                error.within(Step::Field(name.to_owned()), is_unknown)
            }
        })
    }
}

/// A field name or map key, which may represent a number. The second field points to [`Entries::is_map`].
struct Name<'de, 'a>(&'de str, &'a mut bool);

macro_rules! numbers {
    ($($method:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Unreadable> {
            Ok(serde_json::from_str::<serde_json::Number>(self.0)?.deserialize_any(visitor)?)
        })*
    };
}

impl<'de> Deserializer<'de> for Name<'de, '_> {
    type Error = Unreadable;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Unreadable> {
        visitor.visit_borrowed_str(self.0)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Unreadable> {
        // Serde deserialises a struct with a flattened field as a map. Only such a struct reads its keys as
        // identifiers, so record that this is not a real map.
        *self.1 = false;
        self.deserialize_any(visitor)
    }

    numbers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Unreadable> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Unreadable> {
        visitor.visit_enum(EnumVariant {
            name: self.0,
            content: &Value::Null,
        })
    }

    forward_to_deserialize_any! {
        bool i128 u128 f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple tuple_struct map
        struct ignored_any
    }
}

/// A variant and its content.
struct EnumVariant<'de> {
    name: &'de str,
    content: &'de Value,
}

impl EnumVariant<'_> {
    fn within(&self, error: Unreadable) -> Unreadable {
        error.within(Step::Field(self.name.to_owned()), false)
    }
}

impl<'de> EnumAccess<'de> for EnumVariant<'de> {
    type Error = Unreadable;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), Unreadable> {
        let name: StrDeserializer<'_, Unreadable> = self.name.into_deserializer();
        Ok((seed.deserialize(name)?, self))
    }
}

impl<'de> VariantAccess<'de> for EnumVariant<'de> {
    type Error = Unreadable;

    fn unit_variant(self) -> Result<(), Unreadable> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Unreadable> {
        seed.deserialize(Reader(self.content))
            .map_err(|error| self.within(error))
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Unreadable> {
        Reader(self.content)
            .deserialize_tuple(length, visitor)
            .map_err(|error| self.within(error))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Unreadable> {
        Reader(self.content)
            .deserialize_struct("", fields, visitor)
            .map_err(|error| self.within(error))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Clone, Debug, Default, PartialEq, Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Colour {
        #[default]
        Grey,
        Red,
        Mixed(u8, u8),
        Named {
            name: String,
        },
    }

    #[derive(Clone, Debug, PartialEq, Deserialize)]
    struct Flower {
        petals: u8,
        #[serde(default)]
        colour: Colour,
        #[serde(default)]
        likes: Option<Colour>,
    }

    #[derive(Clone, Debug, PartialEq, Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Plant {
        Flower(Flower),
        #[serde(other)]
        Other,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Garden {
        #[serde(default)]
        beds: BTreeMap<u16, Vec<Plant>>,
        #[serde(default)]
        colours: Vec<Colour>,
        #[serde(default)]
        best: Option<Flower>,
    }

    fn garden(text: &str) -> Garden {
        from_str(text).unwrap()
    }

    fn flower(petals: u8) -> Flower {
        Flower {
            petals,
            colour: Colour::Grey,
            likes: None,
        }
    }

    #[test]
    fn known_values_are_deserialised_normally() {
        let text = r#"{"colours":["red",{"mixed":[1,2]},{"named":{"name":"mauve"}}],"beds":{"7":[{"flower":{"petals":5}}]}}"#;
        let parsed = garden(text);
        assert_eq!(
            parsed,
            Garden::deserialize(Reader(&serde_json::from_str(text).unwrap())).unwrap()
        );
        assert_eq!(parsed.beds[&7], [Plant::Flower(flower(5))]);
        assert_eq!(parsed.colours.len(), 3);
    }

    #[test]
    fn unknown_value_falls_back_to_the_field_default() {
        for unknown in [r#""ultraviolet""#, r#"{"striped":{"with":"red"}}"#, "7", "[]"] {
            let text = format!(
                r#"{{"best":{{"petals":5,"colour":{unknown},"likes":{unknown}}},"colours":["red"]}}"#
            );
            let parsed = garden(&text);
            assert_eq!(
                (parsed.best, parsed.colours),
                (Some(flower(5)), vec![Colour::Red]),
                "{unknown}"
            );
        }
    }

    #[test]
    fn only_unreadable_items_and_entries_are_dropped() {
        let parsed = garden(
            r#"{"colours":["ultraviolet","red",{"mixed":["a lot"]},7,"ultraviolet","grey"],
                "beds":{"1":[{"flower":{"colour":"red"}},{"flower":{"petals":5}}],"2":"wild","third":[],"4":[]}}"#,
        );
        assert_eq!(parsed.colours, [Colour::Red, Colour::Grey]);
        assert_eq!(
            parsed.beds,
            BTreeMap::from([(1, vec![Plant::Flower(flower(5))]), (4, vec![])])
        );
    }

    #[test]
    fn unknown_enum_variant_is_read_as_the_catch_all_variant() {
        let parsed = garden(r#"{"beds":{"1":["moss",{"tree":{"height":7}}]}}"#);
        assert_eq!(parsed.beds[&1], [Plant::Other, Plant::Other]);
    }

    #[test]
    fn same_unknown_value_is_tolerated_thousands_of_times() {
        let flowers = vec![r#"{"flower":{"petals":5,"colour":"ultraviolet"}}"#; 10_000].join(",");
        let parsed = garden(&format!(r#"{{"beds":{{"1":[{flowers}]}}}}"#));
        assert_eq!(parsed.beds[&1].len(), 10_000);
    }

    #[test]
    fn malformed_or_incomplete_input_is_rejected() {
        #[derive(Debug, Deserialize)]
        struct Door {
            #[expect(dead_code, reason = "only read")]
            key: Option<std::net::IpAddr>,
        }
        assert!(from_str::<Door>(r#"{"key":"127.0.0.1"}"#).is_ok());
        assert!(from_str::<Door>(r#"{"key":"rusty"}"#).is_err());
        assert!(from_str::<Flower>(r#"{"colour":"ultraviolet"}"#).is_err());
        assert!(from_str::<Garden>(r#"{"colours":["#).is_err());
    }
}
