//! Describes one OpenAPI operation, mostly from the types of its handler.

use api::v1;
use axum::{
    Extension, Json,
    body::{Body, Bytes},
    extract::{Path, Query, RawQuery, State, rejection::BytesRejection},
    response::{Redirect, Response},
};
use http::{HeaderMap, StatusCode, request::Parts};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use crate::http::{ApiError, PlainText, V1Error};

/// Builds the description of one operation.
#[derive(Debug)]
pub(crate) struct Operation<'a> {
    schemas: &'a mut SchemaGenerator,
    /// The types of the path parameters, in order.
    in_path: Vec<Value>,
    /// The query parameters.
    in_query: Vec<Value>,
    /// The request body. It is null if the handler reads raw bytes and the route has not described them.
    body: Option<Value>,
    status: StatusCode,
    /// The response schemas by media type. Null if the handler returns a raw response that the route has not described.
    content: Value,
}

impl<'a> Operation<'a> {
    /// Starts a description from the handler's types.
    pub(super) fn new(describe: Describe, schemas: &'a mut SchemaGenerator) -> Self {
        describe(Self {
            schemas,
            in_path: Vec::new(),
            in_query: Vec::new(),
            body: None,
            status: StatusCode::OK,
            content: Value::Null,
        })
    }

    fn schema<T: JsonSchema>(&mut self) -> Value {
        let schema = self.schemas.subschema_for::<T>();
        self.transformed(schema)
    }

    /// Converts a schema to OpenAPI 3.0. The schemas it refers to are converted later.
    fn transformed(&mut self, mut schema: Schema) -> Value {
        for transform in self.schemas.transforms_mut() {
            transform.transform(&mut schema);
        }
        schema.to_value()
    }

    /// Adds the fields of `T` as query parameters.
    pub(crate) fn query<T: JsonSchema>(mut self) -> Self {
        let schema = T::json_schema(self.schemas);
        let schema = self.transformed(schema);
        let required = schema["required"].as_array().cloned().unwrap_or_default();
        for (name, schema) in schema["properties"].as_object().into_iter().flatten() {
            let mut schema = schema.clone();
            let mut parameter =
                json!({"name": name, "in": "query", "required": required.contains(&json!(name))});
            if let Some(schema) = schema.as_object_mut() {
                // An optional parameter is omitted rather than null.
                schema.remove("nullable");
                schema.remove("default");
                if let Some(description) = schema.remove("description") {
                    parameter["description"] = description;
                }
            }
            parameter["schema"] = schema;
            self.in_query.push(parameter);
        }
        self
    }

    /// Declares a JSON request body.
    pub(crate) fn json_body<T: JsonSchema>(mut self) -> Self {
        let schema = self.schema::<T>();
        self.body = Some(json!({"required": true, "content": {"application/json": {"schema": schema}}}));
        self
    }

    /// Declares a binary request body of this media type.
    pub(crate) fn file_body(mut self, kind: &str) -> Self {
        self.body = Some(json!({"required": true, "content": {kind: {"schema": bytes()}}}));
        self
    }

    /// Marks the request body as optional.
    pub(crate) fn optional_body(mut self) -> Self {
        if let Some(body) = &mut self.body {
            body["required"] = json!(false);
        }
        self
    }

    /// Declares a JSON response.
    pub(crate) fn returns<T: JsonSchema>(mut self) -> Self {
        let schema = self.schema::<T>();
        self.content = json!({"application/json": {"schema": schema}});
        self
    }

    /// Declares a binary response of this media type.
    pub(crate) fn returns_file(mut self, kind: &str) -> Self {
        self.content = json!({kind: {"schema": bytes()}});
        self
    }

    /// Declares a text response of this media type.
    pub(crate) fn returns_text(mut self, kind: &str) -> Self {
        self.content = json!({kind: {"schema": {"type": "string"}}});
        self
    }

    /// Sets the status of a successful response.
    pub(crate) fn status(mut self, status: StatusCode) -> Self {
        self.status = status;
        self
    }

    /// Declares a response without a body.
    pub(crate) fn returns_nothing(mut self) -> Self {
        self.content = json!({});
        self
    }

    /// Returns the finished operation.
    pub(super) fn finish(self, path: &str, summary: &str) -> Map<String, Value> {
        let names = path.split('{').skip(1).filter_map(|rest| rest.split_once('}'));
        let mut types = self.in_path.into_iter();
        let in_path = names.map(|(name, _)| {
            let schema = types.next().unwrap_or_else(|| json!({"type": "string"}));
            json!({"name": name, "in": "path", "required": true, "schema": schema})
        });
        let parameters: Vec<_> = in_path.chain(self.in_query).collect();
        let mut response = json!({"description": "Success."});
        if self.content != json!({}) {
            response["content"] = self.content;
        }
        let mut operation = Map::new();
        operation.insert("summary".to_owned(), summary.into());
        operation.insert("parameters".to_owned(), parameters.into());
        if let Some(body) = self.body {
            operation.insert("requestBody".to_owned(), body);
        }
        let responses = json!({
            self.status.as_str(): response,
            "4XX": {"$ref": "#/components/responses/Refused"},
            "5XX": {"$ref": "#/components/responses/Unable"},
        });
        operation.insert("responses".to_owned(), responses);
        operation
    }
}

fn bytes() -> Value {
    json!({"type": "string", "format": "binary"})
}

/// Describes an error response, which is plain text, or JSON for most routes below `/api/v1/`.
pub(super) fn error_response(schemas: &mut SchemaGenerator, description: &str) -> Value {
    let error = schemas.subschema_for::<v1::Error>();
    json!({"description": description, "content": {
        "text/plain": {"schema": {"type": "string"}},
        "application/json": {"schema": error},
    }})
}

/// A function that adds details to an operation's description.
pub(crate) type Describe = for<'a> fn(Operation<'a>) -> Operation<'a>;

/// A handler whose OpenAPI operation can be derived from its signature. `T` lists the parameter types, as for
/// [`axum::handler::Handler`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not described by its types",
    note = "derive `schemars::JsonSchema` for its JSON request and response types, or see `controller/src/http/openapi/operation.rs`"
)]
pub(crate) trait Described<T> {
    /// Adds the handler's parameters and response to the description.
    fn describe(operation: Operation<'_>) -> Operation<'_>;
}

/// A parameter of a handler.
pub(crate) trait HandlerParameter {
    /// Adds this parameter to the description. Most parameters are invisible to clients and add nothing.
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        operation
    }
}

impl<T> HandlerParameter for State<T> {}
impl<T> HandlerParameter for Extension<T> {}
impl<T> HandlerParameter for Option<Extension<T>> {}
impl HandlerParameter for HeaderMap {}
impl HandlerParameter for Parts {}
impl HandlerParameter for RawQuery {}

impl<T: JsonSchema> HandlerParameter for Path<T> {
    fn describe(mut operation: Operation<'_>) -> Operation<'_> {
        let schema = operation.schema::<T>();
        operation.in_path = match schema["items"].as_array() {
            Some(types) => types.clone(),
            None => vec![schema],
        };
        operation
    }
}

impl<T: JsonSchema> HandlerParameter for Query<T> {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        operation.query::<T>()
    }
}

impl HandlerParameter for Bytes {
    fn describe(mut operation: Operation<'_>) -> Operation<'_> {
        operation.body = Some(Value::Null);
        operation
    }
}

impl HandlerParameter for Result<Bytes, BytesRejection> {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        Bytes::describe(operation)
    }
}

impl HandlerParameter for Body {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        Bytes::describe(operation)
    }
}

/// The return type of a handler.
pub(crate) trait HandlerOutput {
    /// Adds this response to the description.
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        operation
    }
}

impl HandlerOutput for Response {}

impl<T: JsonSchema> HandlerOutput for Json<T> {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        operation.returns::<T>()
    }
}

impl HandlerOutput for String {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        operation.returns_text("text/plain")
    }
}

impl HandlerOutput for PlainText {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        String::describe(operation)
    }
}

impl HandlerOutput for &'static str {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        String::describe(operation)
    }
}

impl HandlerOutput for StatusCode {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        operation.returns_nothing().status(Self::NO_CONTENT)
    }
}

impl<T: HandlerOutput> HandlerOutput for (StatusCode, T) {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        T::describe(operation)
    }
}

impl HandlerOutput for Redirect {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        operation.returns_nothing().status(StatusCode::TEMPORARY_REDIRECT)
    }
}

impl HandlerOutput for ApiError {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        operation.returns_nothing()
    }
}

impl<T: HandlerOutput> HandlerOutput for Result<T, ApiError> {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        T::describe(operation)
    }
}

impl<T: HandlerOutput> HandlerOutput for Result<T, V1Error> {
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        T::describe(operation)
    }
}

impl<F, O> Described<((),)> for F
where
    F: FnOnce() -> O,
    O: Future<Output: HandlerOutput>,
{
    fn describe(operation: Operation<'_>) -> Operation<'_> {
        O::Output::describe(operation)
    }
}

macro_rules! described {
    ($($part:ident)+) => {
        impl<F, O, M, $($part,)+> Described<(M, $($part,)+)> for F
        where
            F: FnOnce($($part,)+) -> O,
            O: Future<Output: HandlerOutput>,
            $($part: HandlerParameter,)+
        {
            fn describe(operation: Operation<'_>) -> Operation<'_> {
                $(let operation = $part::describe(operation);)+
                O::Output::describe(operation)
            }
        }
    };
}

described!(A);
described!(A B);
described!(A B C);
described!(A B C D);
described!(A B C D E);
described!(A B C D E G);
described!(A B C D E G H);
described!(A B C D E G H I);
