//! Deserialises a wrapper enum as if the variants of its inner enums were its own.
//!
//! `#[serde(untagged)]` would produce the same JSON, but it hides the cause of every error. It also buffers the input,
//! which breaks maps with integer keys. This module reads the variant's name first, and then deserialises the inner
//! enum that has that variant. Serde supplies the names, so there is no list to maintain.

use std::{fmt, marker::PhantomData};

use serde::{
    Deserializer,
    de::{self, DeserializeSeed, EnumAccess, Error as _, IntoDeserializer, VariantAccess, Visitor, value},
    forward_to_deserialize_any,
};

/// A wrapper enum that is serialised as just its inner enum, without a tag for the wrapper's variant.
pub(crate) trait FlatEnum: Sized {
    /// The name of the type, for errors.
    const NAME: &'static str;

    /// Returns the stored names of all variants.
    fn names() -> &'static [&'static str];

    /// Passes `input` to the enum that has the variant `name`. Returns `None` if there is no such variant.
    fn dispatch<'de, D: Deserializer<'de>>(name: &str, input: D) -> Option<Result<Self, D::Error>>;
}

/// Deserialises a [`FlatEnum`].
pub(crate) fn deserialize<'de, T: FlatEnum, D: Deserializer<'de>>(input: D) -> Result<T, D::Error> {
    input.deserialize_enum(T::NAME, T::names(), FlatVisitor(PhantomData))
}

/// Returns the variant names that an enum's derived `deserialize` function accepts.
pub(crate) fn variants<T>(
    deserialize: impl FnOnce(Probe<'_>) -> Result<T, value::Error>,
) -> &'static [&'static str] {
    let mut variants: &[&str] = &[];
    _ = deserialize(Probe(&mut variants));
    variants
}

/// A deserialiser that records the variant names it is given, and then fails.
pub(crate) struct Probe<'a>(&'a mut &'static [&'static str]);

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(value::Error::custom("a probe has no data"))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        *self.0 = variants;
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

struct FlatVisitor<T>(PhantomData<T>);

impl<'de, T: FlatEnum> Visitor<'de> for FlatVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "enum {}", T::NAME)
    }

    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<T, A::Error> {
        let (name, content) = data.variant::<String>()?;
        let input = value::EnumAccessDeserializer::new(Named { name: &name, content });
        T::dispatch(&name, input).unwrap_or_else(|| Err(de::Error::unknown_variant(&name, T::names())))
    }
}

/// A variant whose name has already been read.
struct Named<'a, V> {
    name: &'a str,
    content: V,
}

impl<'de, V: VariantAccess<'de>> EnumAccess<'de> for Named<'_, V> {
    type Error = V::Error;
    type Variant = V;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, V), V::Error> {
        let name: value::StrDeserializer<'_, V::Error> = self.name.into_deserializer();
        Ok((seed.deserialize(name)?, self.content))
    }
}
