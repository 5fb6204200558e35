//! Reads responses into the types that their routes declare.

use std::{marker::PhantomData, ops::Deref};

use anyhow::Context as _;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

/// The response of a route that returns a `T`. It stays JSON, which commands print whole, with any fields of a newer daemon.
#[derive(Serialize)]
#[serde(transparent, bound = "")]
pub struct Reply<T> {
    pub json: Value,
    #[serde(skip)]
    of: PhantomData<fn() -> T>,
}

/// JSON that may be read as a `T`: any plain value, but only the reply of a route with that type.
pub trait Json<T> {
    fn json(&self) -> &Value;
}

impl<T> Reply<T> {
    pub(super) const fn new(json: Value) -> Self {
        Self { json, of: PhantomData }
    }
}

impl<T> Deref for Reply<T> {
    type Target = Value;

    fn deref(&self) -> &Value {
        &self.json
    }
}

impl<T> Json<T> for Reply<T> {
    fn json(&self) -> &Value {
        &self.json
    }
}

impl<T> Json<T> for Value {
    fn json(&self) -> &Value {
        self
    }
}

/// Reads a response into its type of the API's schema.
///
/// # Errors
/// If a field is missing that every daemon sends.
pub fn read<T: DeserializeOwned>(response: &impl Json<T>) -> anyhow::Result<T> {
    T::deserialize(response.json()).context("unexpected response from the daemon")
}
