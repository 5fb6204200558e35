//! Serialised JSON documents, and deferred serialisation.

use std::{fmt, marker::PhantomData};

use axum::{
    body::Bytes,
    http::{HeaderValue, header},
    response::{IntoResponse, Response},
};
use serde::Serialize;

/// A serialised JSON document with a value of the type `T`, which several callers can share.
pub struct Page<T: ?Sized>(Bytes, PhantomData<fn() -> T>);

/// Converts and serialises data from the agent, outside the agent's task.
pub type Render<T> = Box<dyn FnOnce() -> Page<T> + Send>;

/// Defers both the conversion to rows and their serialisation.
pub fn deferred<T: Serialize>(rows: impl FnOnce() -> T + Send + 'static) -> Render<T> {
    Box::new(move || Page::of(&rows()))
}

/// Defers only the serialisation, for small tables whose rows are built in the agent's task.
pub fn small<T: Serialize + Send + 'static>(rows: T) -> Render<T> {
    deferred(move || rows)
}

/// Takes the entries now, and converts each to a row later.
pub(crate) fn rows<E: Send + 'static, T: Serialize>(
    entries: impl Iterator<Item = E>,
    row: impl Fn(E) -> T + Send + 'static,
) -> Render<Vec<T>> {
    let entries: Vec<_> = entries.collect();
    deferred(move || entries.into_iter().map(row).collect())
}

impl<T: Serialize> Page<T> {
    /// Serialises a value as JSON.
    pub fn of(value: &T) -> Self {
        let json = serde_json::to_vec(value).unwrap_or_else(|error| {
            // Serialisation fails only for maps whose keys are not strings, which the schema doesn't have.
            tracing::error!(%error, "bug: cannot serialise a response");
            b"null".to_vec()
        });
        Self(json.into(), PhantomData)
    }
}

impl<T> Page<T> {
    /// Reads the document.
    pub fn to_value(&self) -> serde_json::Value {
        serde_json::from_slice(&self.0).unwrap_or_default()
    }

    /// Joins serialised entries into a list.
    pub fn list<'a>(entries: impl Iterator<Item = &'a Self>) -> Page<Vec<T>>
    where
        T: 'a,
    {
        let entries: Vec<&[u8]> = entries.map(|entry| &*entry.0).collect();
        Page([b"[", entries.join(&b","[..]).as_slice(), b"]"].concat().into(), PhantomData)
    }

    /// Returns the document's bytes.
    pub fn into_bytes(self) -> Bytes {
        self.0
    }

    /// Returns the document with these bytes, which another page of the same type has returned.
    pub fn from_bytes(bytes: Bytes) -> Self {
        Self(bytes, PhantomData)
    }
}

impl<T> Clone for Page<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), PhantomData)
    }
}

impl<T> fmt::Debug for Page<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Page").field(&self.0).finish()
    }
}

impl<T> IntoResponse for Page<T> {
    fn into_response(self) -> Response {
        let json = HeaderValue::from_static("application/json");
        ([(header::CONTENT_TYPE, json)], self.0).into_response()
    }
}
