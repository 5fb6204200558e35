//! The types that handlers take and return, as parts of an operation.

use std::future::Future;

use axum::{
    Extension,
    body::Body,
    extract::State as Extract,
    http::{HeaderMap, StatusCode},
};
use daemon_http::{
    body::{AnyCase, Json, Path, Raw, Text, UrlQuery},
    problem::Problem,
};
use daemon_views::page::Page;
use schemars::{JsonSchema, json_schema};

use super::Operation;
use crate::{State, access::Caller};

const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";

/// A handler whose types describe its call. `T` is the same as for axum's `Handler`.
pub(crate) trait Documented<T> {
    /// Adds its inputs and its output.
    fn describe(operation: &mut Operation<'_>);
}

/// A part of the request.
pub(crate) trait Input {
    /// Adds it to the operation.
    fn describe(operation: &mut Operation<'_>);
}

/// A response.
pub(crate) trait Output {
    /// Adds it to the operation.
    fn describe(operation: &mut Operation<'_>);
}

macro_rules! documented {
    ($($input:ident)*) => {
        impl<F, Response, M, $($input,)*> Documented<(M, $($input,)*)> for F
        where
            F: Fn($($input,)*) -> Response,
            Response: Future<Output: Output>,
            $($input: Input,)*
        {
            fn describe(operation: &mut Operation<'_>) {
                $($input::describe(operation);)*
                <Response::Output as Output>::describe(operation);
            }
        }
    };
}

documented!(A);
documented!(A B);
documented!(A B C);
documented!(A B C D);

impl<F, Response> Documented<((),)> for F
where
    F: Fn() -> Response,
    Response: Future<Output: Output>,
{
    fn describe(operation: &mut Operation<'_>) {
        <Response::Output as Output>::describe(operation);
    }
}

impl Input for Extract<State> {
    fn describe(_: &mut Operation<'_>) {}
}

impl Input for Extension<Caller> {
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

impl<T: JsonSchema> Input for Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.body = Some((JSON, operation.requests.subschema_for::<T>()));
    }
}

impl<T: JsonSchema> Input for AnyCase<T> {
    fn describe(operation: &mut Operation<'_>) {
        Json::<T>::describe(operation);
    }
}

impl Input for Text {
    fn describe(operation: &mut Operation<'_>) {
        operation.body = Some(("application/yaml", json_schema!({ "type": "string" })));
    }
}

impl Input for Raw {
    fn describe(operation: &mut Operation<'_>) {
        operation.body = Some((BYTES, json_schema!({})));
    }
}

impl Input for Body {
    fn describe(operation: &mut Operation<'_>) {
        Raw::describe(operation);
        // A file may be empty.
        operation.is_body_optional = true;
    }
}

impl<T: Output> Output for Result<T, Problem> {
    fn describe(operation: &mut Operation<'_>) {
        T::describe(operation);
    }
}

impl<T: Output> Output for Result<T, StatusCode> {
    fn describe(operation: &mut Operation<'_>) {
        T::describe(operation);
    }
}

impl<T: JsonSchema> Output for axum::Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.response = Some((JSON, operation.responses.subschema_for::<T>()));
    }
}

impl<T: JsonSchema> Output for Page<T> {
    fn describe(operation: &mut Operation<'_>) {
        axum::Json::<T>::describe(operation);
    }
}

impl Output for &'static str {
    fn describe(operation: &mut Operation<'_>) {
        operation.returns_text("text/plain");
    }
}

impl Output for String {
    fn describe(operation: &mut Operation<'_>) {
        <&str>::describe(operation);
    }
}

impl Output for Body {
    fn describe(operation: &mut Operation<'_>) {
        operation.response = Some((BYTES, json_schema!({})));
    }
}
