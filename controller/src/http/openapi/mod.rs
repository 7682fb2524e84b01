//! Generates `/openapi.json` from the routes. It uses OpenAPI 3.0, which all client generators support.
//!
//! Each route supplies its path, permission and summary. Parameters, bodies and responses come from the handler's types
//! ([`operation`]). A test fails if a route is not fully described.

mod operation;
mod tag;

use std::sync::Arc;

use api::{i18n::describe_ids, jobs::JSON_LINES};
use axum::{Json, extract::State};
use http::HeaderMap;
use schemars::{Schema, SchemaGenerator, generate::SchemaSettings, transform::RecursiveTransform};
use serde_json::{Map, Value, json};

use super::{Allow, Route, SESSION_COOKIE, base_url, bind, get, route::Endpoint};
use operation::{Operation, error_response};

pub(super) use operation::{Describe, Described};
pub(crate) use tag::Tag;

/// Returns the `/openapi.json` route. Its document describes the routes in `others` and the `/openapi.json` route
/// itself.
pub(super) fn route(others: &[Route]) -> Route {
    let route = get("/openapi.json", Allow::Public, document).doc(Tag::About, "Get this API description");
    let endpoints = others
        .iter()
        .map(|other| &other.endpoint)
        .chain([&route.endpoint]);
    let endpoints: Arc<[Endpoint]> = endpoints.cloned().collect();
    bind(&endpoints, [vec![route]]).remove(0)
}

/// Generates the OpenAPI document. The document is not cached, because it is large and rarely needed.
async fn document(State(endpoints): State<Arc<[Endpoint]>>, headers: HeaderMap) -> Json<Value> {
    let mut document = describe(&endpoints);
    document["servers"] = json!([{"url": base_url(&headers)}]);
    Json(document)
}

fn describe(endpoints: &[Endpoint]) -> Value {
    let settings = SchemaSettings::openapi3().with(|settings| {
        settings.meta_schema = None;
        settings
            .transforms
            .insert(0, Box::new(RecursiveTransform(describe_ids)));
    });
    let mut schemas = settings
        .with_transform(RecursiveTransform(list_values))
        .into_generator();
    let mut paths = Map::new();
    for endpoint in endpoints {
        // OpenAPI has no syntax for a parameter that matches the rest of the path.
        let path = endpoint.path.replace("{*", "{");
        if let Some(operation) = describe_endpoint(endpoint, &path, &mut schemas) {
            let operations = paths.entry(path).or_insert_with(|| json!({}));
            operations[endpoint.method.as_str().to_lowercase()] = operation;
        }
    }
    paths.insert("/function/{name}".to_owned(), invocations());
    paths.insert("/map/{name}".to_owned(), jobs());
    let refused = error_response(
        &mut schemas,
        "The request was refused. The response explains why and how to fix it.",
    );
    let unavailable = error_response(
        &mut schemas,
        "The request cannot be completed right now. The response explains why and what to do.",
    );
    let tags = Tag::ALL.map(|tag| json!({"name": tag.name(), "description": tag.description()}));
    json!({
        "openapi": "3.0.3",
        "info": {
            "title": "Bramble",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Serverless functions on Raspberry Pis. Every node in a bramble serves this API.",
        },
        "tags": tags,
        "paths": paths,
        "security": [{"password": []}, {"token": []}, {"session": []}],
        "components": {
            "schemas": schemas.take_definitions(true),
            "responses": {"Refused": refused, "Unable": unavailable},
            "securitySchemes": {
                "password": {"type": "http", "scheme": "basic"},
                "token": {"type": "http", "scheme": "bearer"},
                "session": {"type": "apiKey", "in": "cookie", "name": SESSION_COOKIE},
            },
        },
    })
}

/// Returns the endpoint's OpenAPI operation, or `None` if it is undocumented.
fn describe_endpoint(endpoint: &Endpoint, path: &str, schemas: &mut SchemaGenerator) -> Option<Value> {
    let (tag, summary) = endpoint.doc?;
    let operation = (endpoint.details)(Operation::new(endpoint.from_types, schemas));
    let mut operation = Value::from(operation.finish(path, summary));
    let name = format!("{} {path}", endpoint.method).to_lowercase();
    let parts = name.split(|letter: char| !letter.is_ascii_alphanumeric());
    let parts: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
    operation["operationId"] = parts.join("_").into();
    operation["tags"] = json!([tag.name()]);
    if endpoint.allow == Allow::Public {
        operation["security"] = json!([]);
    }
    if let Some(permission) = endpoint.allow.permission() {
        let roles: Vec<_> = permission.roles().iter().map(ToString::to_string).collect();
        operation["description"] = format!("Allowed roles: {}.", roles.join(", ")).into();
        operation["x-permission"] = permission.to_string().into();
    }
    Some(operation)
}

/// Describes invocations. They have no route here, because each node's gateway serves them.
fn invocations() -> Value {
    let name = json!({
        "name": "name", "in": "path", "required": true, "schema": {"type": "string"},
        "description": "The function's name. Outside openfaas-fn, add a dot and the namespace. Any further path and query are passed to the function.",
    });
    let anything = json!({"*/*": {"schema": {"type": "string", "format": "binary"}}});
    let operation = |method: &str, summary: &str| {
        json!({
            "operationId": format!("{method}_function_name"),
            "tags": [Tag::Invocations.name()],
            "summary": summary,
            "description": "A protected function needs a token or password in the Authorization header. Callers without access get 401 or 403.",
            "parameters": [name],
            "security": [],
            "responses": {"default": {"description": "The function's response.", "content": anything}},
        })
    };
    let mut post = operation(
        "post",
        "Invoke a function with a body. PUT, PATCH and DELETE also work",
    );
    post["requestBody"] = json!({"content": anything});
    json!({"get": operation("get", "Invoke a function"), "post": post})
}

/// Describes the request that starts a job. It has no route here, because each node serves it directly.
fn jobs() -> Value {
    let option = |name: &str, kind: &str, description: &str| json!({"name": name, "in": "query", "schema": {"type": kind}, "description": description});
    let lines = json!({"schema": {"type": "string"}});
    json!({"post": {
        "operationId": "post_map_name",
        "tags": [Tag::Jobs.name()],
        "summary": "Start a job, and stream its results",
        "parameters": [
            {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}},
            option("nodes", "integer", "The maximum number of Pis."),
            option("order", "string", "The order of the results: `input` or `completion`."),
        ],
        "requestBody": {"content": {"application/json": {"schema": {"type": "array", "items": {}}}, JSON_LINES: lines}},
        "responses": {
            "200": {"description": "One JSON line per item.", "content": {JSON_LINES: lines}},
            "4XX": {"$ref": "#/components/responses/Refused"},
            "5XX": {"$ref": "#/components/responses/Unable"},
        },
    }})
}

/// Rewrites a `oneOf` of documented enum values as a single `enum`, which client generators understand.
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
