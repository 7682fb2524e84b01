//! One call of the API, as OpenAPI describes it, and what the types of its handler tell of it.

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

use crate::http::{ApiError, V1Error};

/// The description of a call in the making.
#[derive(Debug)]
pub(crate) struct Operation<'a> {
    schemas: &'a mut SchemaGenerator,
    /// Types of the parameters in the path, in their order.
    in_path: Vec<Value>,
    /// Parameters of the query.
    in_query: Vec<Value>,
    /// What it takes; null where the handler reads a body by itself, and nothing says more.
    body: Option<Value>,
    status: StatusCode,
    /// What it answers, by media type; null where the handler makes the answer by itself, and nothing says more.
    content: Value,
}

impl<'a> Operation<'a> {
    /// The call that this handler answers, as far as its types tell.
    pub(super) fn of(describe: Describe, schemas: &'a mut SchemaGenerator) -> Self {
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

    /// A schema as this version of OpenAPI writes it; those that it refers to come later.
    fn transformed(&mut self, mut schema: Schema) -> Value {
        for transform in self.schemas.transforms_mut() {
            transform.transform(&mut schema);
        }
        schema.to_value()
    }

    /// It takes parameters in its query.
    pub(crate) fn query<T: JsonSchema>(mut self) -> Self {
        let schema = T::json_schema(self.schemas);
        let schema = self.transformed(schema);
        let required = schema["required"].as_array().cloned().unwrap_or_default();
        for (name, schema) in schema["properties"].as_object().into_iter().flatten() {
            let mut schema = schema.clone();
            let mut parameter =
                json!({"name": name, "in": "query", "required": required.contains(&json!(name))});
            if let Some(schema) = schema.as_object_mut() {
                // A parameter is left out, and never null.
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

    /// It takes JSON.
    pub(crate) fn json_body<T: JsonSchema>(mut self) -> Self {
        let schema = self.schema::<T>();
        self.body = Some(json!({"required": true, "content": {"application/json": {"schema": schema}}}));
        self
    }

    /// It takes bytes of this media type.
    pub(crate) fn file_body(mut self, kind: &str) -> Self {
        self.body = Some(json!({"required": true, "content": {kind: {"schema": bytes()}}}));
        self
    }

    /// It also works without a body.
    pub(crate) fn optional_body(mut self) -> Self {
        if let Some(body) = &mut self.body {
            body["required"] = json!(false);
        }
        self
    }

    /// It answers with JSON.
    pub(crate) fn returns<T: JsonSchema>(mut self) -> Self {
        let schema = self.schema::<T>();
        self.content = json!({"application/json": {"schema": schema}});
        self
    }

    /// It answers with bytes of this media type.
    pub(crate) fn returns_file(mut self, kind: &str) -> Self {
        self.content = json!({kind: {"schema": bytes()}});
        self
    }

    /// It answers with text of this media type.
    pub(crate) fn returns_text(mut self, kind: &str) -> Self {
        self.content = json!({kind: {"schema": {"type": "string"}}});
        self
    }

    /// It answers with this status, if all is well.
    pub(crate) fn status(mut self, status: StatusCode) -> Self {
        self.status = status;
        self
    }

    /// It answers with its status alone.
    pub(crate) fn returns_nothing(mut self) -> Self {
        self.content = json!({});
        self
    }

    /// The description, for a call of `path` that does what `summary` says.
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

/// Answers that say no: text, and JSON for most calls below `/api/v1/`.
pub(super) fn error_response(schemas: &mut SchemaGenerator, description: &str) -> Value {
    let error = schemas.subschema_for::<v1::Error>();
    json!({"description": description, "content": {
        "text/plain": {"schema": {"type": "string"}},
        "application/json": {"schema": error},
    }})
}

/// Adds what is known to a description.
pub(crate) type Describe = for<'a> fn(Operation<'a>) -> Operation<'a>;

/// A handler whose types describe its call. `T` are its parameters, as for [`axum::handler::Handler`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not described by its types",
    note = "derive `schemars::JsonSchema` for its JSON request and response types, or see `controller/src/http/openapi/operation.rs`"
)]
pub(crate) trait Described<T> {
    /// Adds what the types tell.
    fn describe(operation: Operation<'_>) -> Operation<'_>;
}

/// A parameter of a handler.
pub(crate) trait HandlerParameter {
    /// Adds what it tells; most concern the server alone.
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

/// What a handler returns.
pub(crate) trait HandlerOutput {
    /// Adds what it tells.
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
