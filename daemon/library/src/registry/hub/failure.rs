//! Errors of the hub. Clients choose their exception by one header, and show another one: the answer to HEAD has no body.

use axum::{
    Json,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use rear_proto::Refusal;
use serde_json::json;

use crate::registry::set;

/// The most letters of a message, which can repeat a part of the request.
const MAX_TEXT: usize = 600;

/// An answer with an error.
pub(super) struct Failure {
    status: StatusCode,
    missing: Option<Missing>,
    text: String,
}

/// The object that doesn't exist.
#[derive(Clone, Copy)]
pub(super) enum Missing {
    Repository,
    Revision,
    /// A file or a folder. Clients remember this for ever, so it is never the answer for a file that has not arrived yet.
    Entry,
}

impl Failure {
    pub(super) fn new(status: StatusCode, text: &str) -> Self {
        let printable = |letter: char| if letter.is_ascii_graphic() || letter == ' ' { letter } else { '?' };
        Self { status, missing: None, text: text.chars().take(MAX_TEXT).map(printable).collect() }
    }

    pub(super) fn missing(missing: Missing, text: &str) -> Self {
        Self { missing: Some(missing), ..Self::new(StatusCode::NOT_FOUND, text) }
    }
}

/// With this status, clients use their cache.
impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, &refusal.text())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let mut response = (self.status, Json(json!({"error": self.text}))).into_response();
        let headers = response.headers_mut();
        set(headers, "x-error-message", &self.text);
        if let Some(missing) = self.missing {
            let code = match missing {
                Missing::Repository => "RepoNotFound",
                Missing::Revision => "RevisionNotFound",
                Missing::Entry => "EntryNotFound",
            };
            set(headers, "x-error-code", code);
        }
        if self.status == StatusCode::UNAUTHORIZED {
            set(headers, "www-authenticate", "Bearer realm=\"the library of tombolo\"");
        }
        response
    }
}
