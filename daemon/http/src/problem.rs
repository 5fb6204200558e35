//! Errors as problem documents (RFC 9457).

use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use daemon_host::host::NodeStopping;
use daemon_schema::{ApiError, LAB_REFUSES, LAB_UNREACHABLE, STOPPING, Scope};
use daemon_views::page::Page;
use rear_proto::{Code, Refusal};
use tokio::task::JoinError;

/// Maximum length of a plain-text error to convert, in bytes.
const MAX_PLAIN: usize = 4 << 10;

/// An error, to be sent as a problem document.
#[derive(Debug, thiserror::Error)]
#[error("{detail}")]
pub struct Problem {
    status: StatusCode,
    title: &'static str,
    detail: String,
    reason: &'static str,
    retry_after: Option<kernel::Span>,
    /// How the caller can authenticate (RFC 9110, section 11.6.1).
    challenge: Option<&'static str>,
}

impl Problem {
    /// The caller has sent no token, or an invalid one if `wrong` is set.
    pub fn unauthorised(wrong: bool) -> Self {
        Self {
            status: StatusCode::UNAUTHORIZED,
            title: "missing or invalid token",
            detail: String::from(if wrong {
                "the token has been revoked, has expired, or belongs to another node: ask the node's administrator for a new \
                 one, or use api.token in the data directory"
            } else {
                "send `Authorization: Bearer` with the token from api.token in the data directory"
            }),
            reason: "Unauthorised",
            retry_after: None,
            // RFC 6750, section 3: no error code where no token was sent.
            challenge: Some(if wrong {
                r#"Bearer realm="tombolo", error="invalid_token""#
            } else {
                r#"Bearer realm="tombolo""#
            }),
        }
    }

    /// The caller's token has too few rights for a call, or for a part of it.
    pub fn forbidden(name: &str, scope: Scope, part: &str, needed: Scope) -> Self {
        let detail = format!(
            "the token '{name}' has the scope {scope}, and {part} needs {needed}: create a suitable token with \
             `tombolo token create NAME --scope {needed}`"
        );
        Self::denied(detail)
    }

    /// The caller isn't allowed to do this.
    pub fn denied(detail: String) -> Self {
        Self {
            status: StatusCode::FORBIDDEN,
            title: "insufficient permissions",
            detail,
            reason: "Forbidden",
            challenge: None,
            ..Self::unauthorised(false)
        }
    }

    /// This node accepts no calls from the member that has sent one.
    pub fn lab_refuses(detail: String) -> Self {
        Self { reason: LAB_REFUSES, ..Self::denied(detail) }
    }

    /// The call is for this member's lab, whose node doesn't respond.
    pub fn lab_unreachable(detail: String) -> Self {
        Self { detail, reason: LAB_UNREACHABLE, ..Refusal::new(Code::Unavailable, "").into() }
    }

    /// The request is not valid HTTP for this path.
    pub(crate) fn bad_request(detail: impl Into<String>) -> Self {
        Self { status: StatusCode::BAD_REQUEST, ..Self::malformed(detail) }
    }

    /// The request has invalid content.
    pub fn malformed(detail: impl Into<String>) -> Self {
        Refusal::new(Code::Malformed, detail).into()
    }

    /// The caller's certificate belongs to no partner. Unlike 403, the status tells a partner to try again.
    pub fn unknown_certificate(detail: String) -> Self {
        Self { title: "unknown certificate", detail, challenge: None, ..Self::unauthorised(false) }
    }

    /// The daemon itself has failed; the request may be valid.
    pub fn internal(detail: impl Into<String>) -> Self {
        let problem = Self::from(Refusal::new(Code::Unavailable, detail));
        Self { status: StatusCode::INTERNAL_SERVER_ERROR, title: "internal error", ..problem }
    }

    /// The path or the object doesn't exist.
    pub fn not_found(detail: impl Into<String>) -> Self {
        Refusal::new(Code::NotFound, detail).into()
    }

    pub fn is_not_found(&self) -> bool {
        self.status == StatusCode::NOT_FOUND
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let code = refusal.code().in_api();
        Self {
            status: status_of(code),
            title: code.sentence(),
            detail: refusal.text(),
            reason: code.name(),
            retry_after: refusal.retry_after,
            challenge: None,
        }
    }
}

impl From<NodeStopping> for Problem {
    fn from(ended: NodeStopping) -> Self {
        Self { reason: STOPPING, ..Refusal::new(Code::Unavailable, ended.to_string()).into() }
    }
}

impl From<JoinError> for Problem {
    fn from(error: JoinError) -> Self {
        tracing::error!(%error, "a task of the local API failed");
        Self::internal("internal error in the daemon: see the daemon's log for the reason")
    }
}

const fn status_of(code: Code) -> StatusCode {
    match code {
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::Malformed | Code::BelowMinimum | Code::NotAStep | Code::CurrencyMismatch | Code::UnsupportedVersion => {
            StatusCode::UNPROCESSABLE_ENTITY
        }
        Code::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Code::NotAMember | Code::NotShared | Code::QuotaExceeded => StatusCode::FORBIDDEN,
        Code::Overloaded => StatusCode::TOO_MANY_REQUESTS,
        Code::Timeout => StatusCode::GATEWAY_TIMEOUT,
        Code::Storage => StatusCode::INSUFFICIENT_STORAGE,
        Code::Unavailable | Code::Evicted => StatusCode::SERVICE_UNAVAILABLE,
        Code::PriceTooLow
        | Code::Expired
        | Code::Closed
        | Code::KeyReused
        | Code::LoopDetected
        | Code::HopLimit
        | Code::ClockSkew => StatusCode::CONFLICT,
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let body = ApiError {
            kind: "about:blank".into(),
            title: self.title.into(),
            status: self.status.as_u16(),
            detail: self.detail,
            reason: self.reason.into(),
            retry_after_ms: self.retry_after.map(|span| span.0),
        };
        let mut response = (self.status, Page::of(&body)).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if let Some(challenge) = self.challenge {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
        }
        if let Some(span) = self.retry_after {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(span.0.div_ceil(1000)));
        }
        response
    }
}

/// Converts plain-text errors of the HTTP library, such as 405, into problem documents, and keeps their headers.
pub async fn described(response: Response) -> Response {
    let status = response.status();
    let is_error = status.is_client_error() || status.is_server_error();
    let is_plain = match response.headers().get(header::CONTENT_TYPE) {
        Some(kind) => kind.as_bytes().starts_with(b"text/plain"),
        None => true,
    };
    if !is_error || !is_plain {
        return response;
    }
    let (parts, body) = response.into_parts();
    let text = axum::body::to_bytes(body, MAX_PLAIN).await.unwrap_or_default();
    let allowed = parts.headers.get(header::ALLOW).and_then(|methods| methods.to_str().ok());
    let detail = match allowed {
        Some(methods) if status == StatusCode::METHOD_NOT_ALLOWED => format!("this path supports only {methods}"),
        _ => String::from_utf8_lossy(&text).into_owned(),
    };
    let code = match status {
        StatusCode::NOT_FOUND => Code::NotFound,
        StatusCode::PAYLOAD_TOO_LARGE => Code::TooLarge,
        _ if status.is_server_error() => Code::Unavailable,
        _ => Code::Malformed,
    };
    let title = status.canonical_reason().unwrap_or("error");
    let detail = if detail.is_empty() { title.to_owned() } else { detail };
    let problem = Problem { status, title, ..Problem::from(Refusal::new(code, detail)) };
    let mut described = problem.into_response();
    for (name, value) in &parts.headers {
        if name != header::CONTENT_TYPE && name != header::CONTENT_LENGTH {
            described.headers_mut().insert(name, value.clone());
        }
    }
    described
}

/// Logs that the agent returned a response of the wrong kind, and returns the error for the caller.
pub fn unexpected(response: &agent::CommandResponse) -> Problem {
    tracing::error!(?response, "internal error: the node produced the wrong type of response for this call");
    Problem::internal("internal error: the node produced the wrong type of response for this call")
}
