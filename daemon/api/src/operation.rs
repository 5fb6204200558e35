//! The description of one call, from the types that its handler takes and returns.

use std::future::Future;

use axum::{
    Extension,
    body::Body,
    http::{HeaderMap, StatusCode, Uri},
};
use daemon_http::{
    body::{AnyCase, Json, Path, Raw, Text, UrlQuery},
    problem::Problem,
};
use daemon_views::page::Page;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::Value;

use super::{
    State,
    callers::caller::Caller,
    schema::routes::{self, Bytes},
};

const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";

/// The inputs and the output of a handler.
pub(super) struct Operation<'a> {
    pub(super) requests: &'a mut SchemaGenerator,
    pub(super) responses: &'a mut SchemaGenerator,
    /// The schema of the parameters in the path.
    pub(super) path: Option<Schema>,
    /// The parameters in the query: name, schema, and whether each is needed.
    pub(super) query: Vec<(String, Value, bool)>,
    /// The media type and the schema of the body.
    pub(super) body: Option<(&'static str, Schema)>,
    /// Whether the body may be missing.
    pub(super) is_body_optional: bool,
    /// Those of the response.
    pub(super) response: Option<(&'static str, Schema)>,
}

impl Operation<'_> {
    /// Sets the response: text of this media type.
    pub(super) fn returns_text(&mut self, kind: &'static str) {
        self.response = Some((kind, json_schema!({ "type": "string" })));
    }

    /// Accepts a JSON body, which may be missing.
    pub(super) fn accepts_json(&mut self, schema: Schema) {
        self.body = Some(("application/json", schema));
        self.is_body_optional = true;
    }

    /// Adds the fields of a type as parameters of the query.
    pub(super) fn add_query<T: JsonSchema>(&mut self) {
        let schema = T::json_schema(self.requests).to_value();
        let needed: Vec<_> = schema["required"].as_array().into_iter().flatten().cloned().collect();
        let fields = schema["properties"].as_object().into_iter().flatten();
        self.query.extend(fields.map(|(name, field)| {
            let is_needed = needed.iter().any(|needed| needed == name);
            (name.clone(), without_null(field.clone()), is_needed)
        }));
    }
}

/// A handler that takes a `Body` and returns a `Reply`. `T` is the same as for axum's `Handler`.
pub(super) trait Documented<T, Body, Reply> {
    /// Adds its inputs and its output.
    fn describe(operation: &mut Operation<'_>);
}

/// A part of the request. Only a handler's last argument can read its `Body`.
pub(super) trait Input<Body = ()> {
    /// Adds it to the operation.
    fn describe(operation: &mut Operation<'_>);
}

/// A response that clients read as a `Reply`.
pub(super) trait Output<Reply> {
    /// Adds it to the operation.
    fn describe(operation: &mut Operation<'_>);
}

macro_rules! documented {
    ($($input:ident)*) => {
        impl<F, Response, M, Sent, Reply, $($input,)* Last> Documented<(M, $($input,)* Last), Sent, Reply> for F
        where
            F: Fn($($input,)* Last) -> Response,
            Response: Future<Output: Output<Reply>>,
            $($input: Input,)*
            Last: Input<Sent>,
        {
            fn describe(operation: &mut Operation<'_>) {
                $($input::describe(operation);)*
                Last::describe(operation);
                <Response::Output as Output<Reply>>::describe(operation);
            }
        }
    };
}

documented!();
documented!(A);
documented!(A B);
documented!(A B C);
documented!(A B C D);

impl<F, Response, Reply> Documented<((),), (), Reply> for F
where
    F: Fn() -> Response,
    Response: Future<Output: Output<Reply>>,
{
    fn describe(operation: &mut Operation<'_>) {
        <Response::Output as Output<Reply>>::describe(operation);
    }
}

impl Input for State {
    fn describe(_: &mut Operation<'_>) {}
}

impl Input for Extension<Caller> {
    fn describe(_: &mut Operation<'_>) {}
}

impl Input for Uri {
    fn describe(_: &mut Operation<'_>) {}
}

impl Input for HeaderMap {
    fn describe(_: &mut Operation<'_>) {}
}

impl<T: JsonSchema> Input for Path<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.path = Some(operation.requests.subschema_for::<T>());
    }
}

impl<T: JsonSchema> Input for UrlQuery<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.add_query::<T>();
    }
}

impl<T: JsonSchema> Input<T> for Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.body = Some((JSON, operation.requests.subschema_for::<T>()));
    }
}

impl<T: JsonSchema> Input<T> for AnyCase<T> {
    fn describe(operation: &mut Operation<'_>) {
        Json::<T>::describe(operation);
    }
}

impl Input<routes::Text> for Text {
    fn describe(operation: &mut Operation<'_>) {
        operation.body = Some(("application/yaml", json_schema!({ "type": "string" })));
    }
}

impl Input<Bytes> for Raw {
    fn describe(operation: &mut Operation<'_>) {
        operation.body = Some((BYTES, json_schema!({})));
    }
}

impl Input<Bytes> for Body {
    fn describe(operation: &mut Operation<'_>) {
        Raw::describe(operation);
        // A file may be empty.
        operation.is_body_optional = true;
    }
}

impl<Reply, T: Output<Reply>> Output<Reply> for Result<T, Problem> {
    fn describe(operation: &mut Operation<'_>) {
        T::describe(operation);
    }
}

impl<Reply, T: Output<Reply>> Output<Reply> for Result<T, StatusCode> {
    fn describe(operation: &mut Operation<'_>) {
        T::describe(operation);
    }
}

impl<T: JsonSchema> Output<T> for axum::Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.response = Some((JSON, operation.responses.subschema_for::<T>()));
    }
}

impl<T: JsonSchema> Output<T> for Page<T> {
    fn describe(operation: &mut Operation<'_>) {
        axum::Json::<T>::describe(operation);
    }
}

impl<T: JsonSchema> Output<Vec<T>> for Page<[T; 1]> {
    fn describe(operation: &mut Operation<'_>) {
        axum::Json::<[T; 1]>::describe(operation);
    }
}

impl Output<routes::Text> for &'static str {
    fn describe(operation: &mut Operation<'_>) {
        operation.returns_text("text/plain");
    }
}

impl Output<routes::Text> for String {
    fn describe(operation: &mut Operation<'_>) {
        <&str>::describe(operation);
    }
}

impl Output<Bytes> for Body {
    fn describe(operation: &mut Operation<'_>) {
        operation.response = Some((BYTES, json_schema!({})));
    }
}

/// Returns the schema of a value in a query, where nothing can be `null`.
fn without_null(mut schema: Value) -> Value {
    if let Some(types) = schema.get_mut("type").and_then(Value::as_array_mut) {
        types.retain(|kind| kind != "null");
        if let [kind] = types.as_slice() {
            schema["type"] = kind.clone();
        }
    }
    schema
}
