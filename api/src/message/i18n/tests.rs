use std::net::IpAddr;

use schemars::{generate::SchemaSettings, transform::RecursiveTransform};
use serde::Deserialize;

use super::*;
use crate::encoding::tolerant;

#[derive(Serialize, Deserialize, JsonSchema)]
struct Report {
    /// What happened.
    #[serde(flatten, with = "text")]
    #[schemars(!flatten, with = "Message")]
    text: Message,
    count: u8,
    #[serde(flatten, with = "fix::or_empty")]
    #[schemars(!flatten, with = "Message", default, skip_serializing_if = "str::is_empty")]
    fix: Message,
    #[serde(flatten, with = "error")]
    #[schemars(!flatten, with = "Option<Message>")]
    error: Option<Message>,
    #[serde(flatten, with = "notes")]
    #[schemars(!flatten, with = "Vec<Message>")]
    notes: Vec<Message>,
}

#[derive(Serialize, Deserialize)]
enum Action {
    Settle {
        #[serde(flatten, with = "failed::or_empty")]
        failed: BTreeMap<u64, Message>,
    },
    Warn {
        #[serde(flatten, with = "warnings")]
        warnings: BTreeSet<Message>,
        then: Option<Box<Action>>,
        name: Option<String>,
        from: Option<IpAddr>,
    },
}

fn read_back<T: Serialize + DeserializeOwned>(json: &str) -> Option<String> {
    serde_json::to_string(&tolerant::from_str::<T>(json).ok()?).ok()
}

#[test]
fn message_fields_round_trip_through_json() {
    for json in [
        r#"{"text":"","count":1,"notes":[]}"#,
        r#"{"text":"a","count":1,"fix":"b","error":"","notes":["c"]}"#,
        r#"{"text":"a","text_i18n":{"id":"a"},"count":1,"fix":"b","fix_i18n":{"id":"b"},"notes":[]}"#,
        r#"{"text":"","count":1,"error":"a","error_i18n":{"id":"a"},"notes":["b","c"],"notes_i18n":[null,{"id":"c"}]}"#,
    ] {
        assert_eq!(read_back::<Report>(json).unwrap(), json);
    }
}

#[test]
fn missing_or_malformed_message_text_is_rejected() {
    for json in [
        r#"{"count":1,"notes":[]}"#,
        r#"{"text":"","count":1}"#,
        r#"{"text":7,"count":1,"notes":[]}"#,
    ] {
        assert_eq!(read_back::<Report>(json), None);
    }
}

#[test]
fn map_of_messages_can_have_integer_keys() {
    for json in [
        r#"{"Settle":{}}"#,
        r#"{"Settle":{"failed":{"1":"a","2":"b","10":"c"},"failed_i18n":{"2":{"id":"b"},"10":{"id":"c"}}}}"#,
    ] {
        assert_eq!(read_back::<Action>(json).unwrap(), json);
    }
    assert_eq!(read_back::<Action>(r#"{"Settle":{"failed":{"x":"a"}}}"#), None);
}

#[test]
fn unreadable_message_ids_and_list_items_are_skipped() {
    let json = r#"{"text_i18n":{},"text":"a","count":1,"error":null,"notes":[{},"b"],"notes_i18n":[null,{"id":"b"}]}"#;
    assert_eq!(
        read_back::<Report>(json).unwrap(),
        r#"{"text":"a","count":1,"notes":["b"],"notes_i18n":[{"id":"b"}]}"#
    );
}

#[test]
fn fields_next_to_a_message_still_tolerate_unknown_values() {
    assert_eq!(
        read_back::<Action>(r#"{"Warn":{"warnings":["a"],"then":"Dance","name":"Dance"}}"#).unwrap(),
        r#"{"Warn":{"warnings":["a"],"then":null,"name":"Dance","from":null}}"#
    );
    assert_eq!(
        read_back::<Action>(r#"{"Warn":{"warnings":[],"from":"rusty"}}"#),
        None
    );
}

#[test]
fn schema_describes_the_text_field_and_the_i18n_field() {
    let settings = SchemaSettings::default().with_transform(RecursiveTransform(describe_ids));
    let schema = settings.into_generator().root_schema_for::<Report>().to_value();
    let properties = &schema["properties"];
    let id = json!([{"$ref": "#/$defs/MessageId"}, {"type": "null"}]);

    assert_eq!(schema["required"], json!(["text", "count", "notes"]));
    assert_eq!(
        properties["text"],
        json!({"type": "string", "description": "What happened."})
    );
    assert_eq!(properties["error_i18n"]["anyOf"], id);
    assert_eq!(properties["notes_i18n"]["items"]["anyOf"], id);
    assert!(!schema.to_string().contains(MARKER));
}
