//! `/openapi.json`: the description of this API for people and programs, in version 3.0 of OpenAPI, which all generators read.
//!
//! Paths and permissions come from the table of routes; parameters, bodies and answers from the types of the handlers ([`call`]); texts,
//! and what types do not tell, from [`words`]. A test fails where something is missing.

mod call;
mod words;

pub(super) use call::{Describe, Described};

use axum::Json;
use http::HeaderMap;
use schemars::{Schema, SchemaGenerator, generate::SchemaSettings, transform::RecursiveTransform};
use serde_json::{Map, Value, json};

use super::route::{Access, Route};
use crate::SESSION_COOKIE;
use crate::functions::store::origin;
use call::Call;
use words::{GROUPS, Words};

/// GET `/openapi.json`: made anew for each of the few who ask, with the address at which they reached the bramble.
pub(crate) async fn document(headers: HeaderMap) -> Json<Value> {
    let mut described = describe(&super::routes());
    described["servers"] = json!([{"url": origin(&headers)}]);
    Json(described)
}

fn describe(routes: &[Route]) -> Value {
    let settings = SchemaSettings::openapi3().with(|settings| settings.meta_schema = None);
    let mut schemas = settings
        .with_transform(RecursiveTransform(list_values))
        .into_generator();
    let mut paths = Map::new();
    for route in routes {
        let name = route.name();
        let mut all = GROUPS
            .iter()
            .flat_map(|(group, _, its)| its.iter().map(move |words| (*group, words)));
        if let Some((group, words)) = all.find(|(_, words)| words.route == name) {
            // Some parameters take the rest of the path.
            let path = route.path.replace("{*", "{");
            let call = describe_one(route, &path, group, words, &mut schemas);
            let calls = paths.entry(path).or_insert_with(|| json!({}));
            calls[route.method.as_str().to_lowercase()] = call;
        }
    }
    paths.extend(words::invocations());
    let refused = call::problem(&mut schemas, "Refused: the answer says why, and what helps.");
    let unable = call::problem(
        &mut schemas,
        "Not possible at the moment: the answer says why, and what helps.",
    );
    let groups = GROUPS
        .iter()
        .map(|(name, description, _)| json!({"name": name, "description": description}));
    json!({
        "openapi": "3.0.3",
        "info": {
            "title": "Bramble",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Functions on Raspberry Pis. Every Pi of a bramble answers these calls.",
        },
        "tags": groups.collect::<Vec<_>>(),
        "paths": paths,
        "security": [{"password": []}, {"token": []}, {"session": []}],
        "components": {
            "schemas": schemas.take_definitions(true),
            "responses": {"Refused": refused, "Unable": unable},
            "securitySchemes": {
                "password": {"type": "http", "scheme": "basic"},
                "token": {"type": "http", "scheme": "bearer"},
                "session": {"type": "apiKey", "in": "cookie", "name": SESSION_COOKIE},
            },
        },
    })
}

fn describe_one(
    route: &Route,
    path: &str,
    group: &str,
    words: &Words,
    schemas: &mut SchemaGenerator,
) -> Value {
    let call = (words.more)(Call::of(route.describe, schemas));
    let mut call = call.finish(path, words.summary);
    let id = words.route.to_lowercase();
    let id = id
        .split(|letter: char| !letter.is_ascii_alphanumeric())
        .filter(|part| !part.is_empty());
    call.insert("operationId".to_owned(), id.collect::<Vec<_>>().join("_").into());
    call.insert("tags".to_owned(), json!([group]));
    match route.access {
        Access::Public => _ = call.insert("security".to_owned(), json!([])),
        Access::SignedIn => {}
        Access::Needs(permission) | Access::OrEmpty(permission) | Access::OrSigned(permission) => {
            let roles: Vec<_> = permission.roles().iter().map(ToString::to_string).collect();
            let words = format!("For the roles {}.", roles.join(", "));
            call.insert("description".to_owned(), words.into());
            call.insert("x-permission".to_owned(), permission.to_string().into());
        }
    }
    call.into()
}

/// Writes a choice of values that each have a description as one list of values, which generators understand.
fn list_values(schema: &mut Schema) {
    let choices = schema.get("oneOf").and_then(Value::as_array);
    let all = choices
        .into_iter()
        .flatten()
        .map(|choice| Some((choice["enum"].as_array()?, choice["description"].as_str())));
    let Some(all) = all.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty()) else {
        return;
    };
    let values: Vec<_> = all
        .iter()
        .flat_map(|(values, _)| values.iter().cloned())
        .collect();
    let meanings = all
        .iter()
        .filter_map(|(values, meaning)| Some(format!("`{}`: {}", values.first()?.as_str()?, (*meaning)?)));
    let own = schema
        .get("description")
        .and_then(Value::as_str)
        .map(str::to_owned);
    let description: Vec<_> = own.into_iter().chain(meanings).collect();
    let description = description.join(" ");
    schema.remove("oneOf");
    schema.insert("type".to_owned(), "string".into());
    schema.insert("enum".to_owned(), values.into());
    schema.insert("description".to_owned(), description.into());
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// For people: they lead to the portal.
    const PAGES: [&str; 3] = ["GET /", "GET /ui", "GET /join"];

    #[test]
    fn every_route_is_described_and_nothing_else() {
        let routes: BTreeSet<_> = super::super::routes().iter().map(Route::name).collect();
        let described = GROUPS.iter().flat_map(|(_, _, all)| all.iter());
        let described = described.map(|words| words.route).chain(PAGES);
        let described: BTreeSet<_> = described.map(str::to_owned).collect();
        let differing: Vec<_> = routes.symmetric_difference(&described).collect();
        assert!(
            differing.is_empty(),
            "these are only in the table of routes, or only in openapi/words.rs: {differing:#?}"
        );
    }

    #[test]
    fn what_a_call_takes_and_answers_is_known() {
        let described = describe(&super::super::routes());
        let mut ids = BTreeSet::new();
        for (path, calls) in described["paths"].as_object().unwrap() {
            for (method, call) in calls.as_object().unwrap() {
                let unknown = Some(&Value::Null);
                let mut answers = call["responses"].as_object().unwrap().values();
                assert!(
                    call.get("requestBody") != unknown
                        && answers.all(|answer| answer.get("content") != unknown),
                    "{method} {path} takes or answers what its handler's types do not tell: openapi/words.rs has to"
                );
                assert!(
                    ids.insert(call["operationId"].to_string()),
                    "{method} {path} has a name of its own"
                );
            }
        }
    }

    #[test]
    fn all_that_is_referred_to_is_there() {
        let described = describe(&super::super::routes());
        let text = described.to_string();
        let references = text
            .split("\"$ref\":\"#")
            .skip(1)
            .filter_map(|rest| rest.split('"').next());
        let references: BTreeSet<_> = references.collect();
        assert!(references.len() > 30, "{references:?}");
        for reference in references {
            assert!(described.pointer(reference).is_some(), "{reference}");
        }
    }

    #[test]
    fn values_with_a_meaning_are_one_list() {
        let described = describe(&super::super::routes());
        let phase = &described["components"]["schemas"]["NodePhase"];
        assert_eq!(phase["enum"], json!(["up", "down", "joining", "cordoned"]));
        let meaning = phase["description"].as_str().unwrap();
        assert!(meaning.contains("`up`: The node is reporting"), "{meaning}");
    }
}
