//! Deserialises JSON the way Go's `encoding/json` does: field names are case-insensitive, and `null` is an empty
//! string. OpenFaaS clients rely on this and send `Service` or `EnvVars`. Map keys, such as variable names, are left
//! unchanged.

use std::collections::BTreeMap;

use serde::{
    Deserializer,
    de::{DeserializeOwned, Error as _, IntoDeserializer, Visitor, value::MapDeserializer},
    forward_to_deserialize_any,
};
use serde_json::{Error, Value};

/// Deserialises a value. The input may start with a byte order mark.
///
/// # Errors
/// Fails in the same cases as `serde_json`.
pub fn from_slice<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    let marked = text::decode_with_bom(bytes);
    let text = marked.as_deref().map_or_else(|| str::from_utf8(bytes), Ok);
    let text = text.map_err(|_| Error::custom("the text is not valid UTF-8"))?;
    let result = T::deserialize(AnyCase(serde_json::from_str(text)?));
    // Parsing the original text again gives the position of the error.
    result.map_err(|error| serde_json::from_str::<T>(text).err().unwrap_or(error))
}

struct AnyCase(Value);

impl<'de> Deserializer<'de> for AnyCase {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.0.deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Null => visitor.visit_str(""),
            value => value.deserialize_string(visitor),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Object(entries) => {
                let entries = entries.into_iter().map(|(key, value)| (key, AnyCase(value)));
                visitor.visit_map(MapDeserializer::new(entries))
            }
            value => value.deserialize_map(visitor),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        // serde_json would also accept an array of unnamed values.
        let Value::Object(entries) = self.0 else {
            return Err(Error::custom("expected a JSON object"));
        };
        // A key with the exact spelling takes precedence over one that differs in case.
        let (exact, other): (Vec<_>, Vec<_>) = entries
            .into_iter()
            .partition(|(key, _)| fields.contains(&key.as_str()));
        let normalise_key = |(key, value): (String, Value)| {
            let field = fields.iter().find(|field| field.eq_ignore_ascii_case(&key));
            (field.map_or(key, |field| (*field).to_owned()), AnyCase(value))
        };
        let entries: BTreeMap<_, _> = other.into_iter().chain(exact).map(normalise_key).collect();
        visitor.visit_map(MapDeserializer::new(entries.into_iter()))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.deserialize_newtype_struct(name, visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str bytes byte_buf unit unit_struct
        seq tuple tuple_struct identifier ignored_any
    }
}

impl IntoDeserializer<'_, Error> for AnyCase {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::functions::openfaas::FunctionDeployment;

    #[test]
    fn runtime_enum_is_deserialised_from_a_string() {
        let read = read(r#"{"Service":"a","source":{"Runtime":"javascript","files":{"handler.js":"x"}}}"#);
        let source = read.source.unwrap();
        assert_eq!(source.runtime, crate::functions::source::Runtime::JavaScript);
        assert_eq!(source.files["handler.js"], "x");
    }

    fn read(text: &str) -> FunctionDeployment {
        from_slice(text.as_bytes()).unwrap()
    }

    #[test]
    fn field_names_ignore_case_and_map_keys_are_preserved() {
        let canonical = r#"{"service":"hello","image":"x","envProcess":"cat","envVars":{"Greeting":"hi"},"limits":{"memory":"64Mi"}}"#;
        let mixed_case = r#"{"Service":"hello","IMAGE":"x","EnvProcess":"cat","EnvVars":{"Greeting":"hi"},"Limits":{"Memory":"64Mi"}}"#;
        assert_eq!(read(mixed_case), read(canonical));
        assert_eq!(read(&format!("\u{feff}{mixed_case}")), read(canonical));
        assert_eq!(read(canonical).env_vars.unwrap()["Greeting"], "hi");
    }

    #[test]
    fn null_is_read_as_an_empty_string() {
        let read = read(r#"{"service":"hello","image":null,"envVars":{"empty":null}}"#);
        assert_eq!(
            (read.image.as_str(), read.env_vars.unwrap()["empty"].as_str()),
            ("", "")
        );
    }

    #[test]
    fn exact_case_key_takes_precedence() {
        assert_eq!(
            read(r#"{"service":"right","Service":"wrong","z":1}"#).service,
            "right"
        );
    }

    #[test]
    fn json_errors_report_the_position_or_cause() {
        let error = from_slice::<FunctionDeployment>(b"{\"service\":\n7}").unwrap_err();
        assert!(error.to_string().contains("line 2"), "{error}");
        let error = from_slice::<FunctionDeployment>(b"{\"Service\":7}").unwrap_err();
        assert!(error.to_string().contains("expected a string"), "{error}");
        let error = from_slice::<FunctionDeployment>(b"{\"service\":\"K\xe4se\"}").unwrap_err();
        assert!(error.to_string().contains("UTF-8"), "{error}");
        let error = from_slice::<FunctionDeployment>(b"[\"hello\"]").unwrap_err();
        assert!(error.to_string().contains("expected a JSON object"), "{error}");
    }
}
