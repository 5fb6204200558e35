//! Extractors for a request's path, query and body. They return typed values, or a problem document that explains the
//! error.

use axum::{
    body::Bytes,
    extract::{self, FromRequest, FromRequestParts, Query, RawPathParams, Request, rejection::BytesRejection},
    http::request::Parts,
};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::problem::Problem;

/// A JSON body.
pub struct Json<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Json<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let Raw(bytes) = Raw::from_request(request, state).await?;
        let text = system::text::decode(&bytes).map_err(invalid)?;
        // A list without names would otherwise count as an object.
        if text.trim_start().starts_with('[') {
            return Err(Problem::malformed("invalid body: expected an object, not a list"));
        }
        read(&text).map(Self).map_err(invalid)
    }
}

/// Reads a JSON text. Errors name the field.
fn read<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let mut input = serde_json::Deserializer::from_str(text);
    let value = serde_path_to_error::deserialize(&mut input).map_err(|error| {
        let path = error.path().to_string();
        let problem = error.inner().to_string();
        // Programs write a body as one line, where its number helps nobody.
        let problem = problem.split(" at line 1 column ").next().unwrap_or(&problem);
        if path == "." { problem.to_owned() } else { format!("{path}: {problem}") }
    })?;
    input.end().map_err(|error| error.to_string())?;
    Ok(value)
}

/// A JSON body whose names are read without regard to case; its type has them in small letters.
pub struct AnyCase<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for AnyCase<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let Json(body): Json<Value> = Json::from_request(request, state).await?;
        let body = serde_json::from_value(lower_names(body));
        body.map(Self).map_err(invalid)
    }
}

/// Returns a JSON value whose names are in small letters.
pub fn lower_names(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            fields.into_iter().map(|(name, field)| (name.to_ascii_lowercase(), lower_names(field))).collect()
        }
        Value::Array(items) => items.into_iter().map(lower_names).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value,
    }
}

/// A text in YAML or JSON, which is decoded like a file.
pub struct Text(pub String);

impl<S: Send + Sync> FromRequest<S> for Text {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let Raw(bytes) = Raw::from_request(request, state).await?;
        let text = system::text::decode(&bytes).map_err(invalid)?;
        Ok(Self(system::text::with_unix_line_ends(&text)))
    }
}

/// A body of raw bytes.
pub struct Raw(pub Bytes);

impl<S: Send + Sync> FromRequest<S> for Raw {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        Bytes::from_request(request, state).await.map(Self).map_err(|error| too_large(&error))
    }
}

/// The parameters of a path; rejects empty ones.
///
/// An empty parameter usually comes from an unset variable in a script, and must never match anything.
pub struct Path<T>(pub T);

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for Path<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let wrong = |text: String| Problem::bad_request(format!("invalid path: {text}"));
        let raw = RawPathParams::from_request_parts(parts, state).await.map_err(|error| wrong(error.body_text()))?;
        if raw.iter().any(|(_, value)| value.trim().is_empty()) {
            return Err(Problem::not_found("the id or name in the path is empty"));
        }
        let path = extract::Path::from_request_parts(parts, state).await.map_err(|error| wrong(error.body_text()))?;
        Ok(Self(path.0))
    }
}

/// The query of a URL.
pub struct UrlQuery<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for UrlQuery<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let Query(query) = Query::from_request_parts(parts, state)
            .await
            .map_err(|error| Problem::malformed(format!("invalid query: {}", error.body_text())))?;
        Ok(Self(query))
    }
}

/// Parses one value of a request.
pub fn parsed<T: std::str::FromStr<Err: std::fmt::Display>>(text: &str) -> Result<T, Problem> {
    text.parse().map_err(|error: T::Err| Problem::malformed(error.to_string()))
}

fn invalid(error: impl std::fmt::Display) -> Problem {
    Problem::malformed(format!("invalid body: {error}"))
}

fn too_large(error: &BytesRejection) -> Problem {
    if error.status() == axum::http::StatusCode::PAYLOAD_TOO_LARGE {
        rear_proto::Refusal::new(rear_proto::Code::TooLarge, "the request body exceeds the size limit of this endpoint")
            .into()
    } else {
        Problem::malformed(format!("cannot read the body: {}", error.body_text()))
    }
}
