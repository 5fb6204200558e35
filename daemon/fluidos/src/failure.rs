//! Refusals of a call, with their HTTP statuses. FLUIDOS reads only the status; the sentence is for people.

use axum::{
    http::StatusCode,
    response::{IntoResponse, Response},
};
use daemon_host::host::NodeStopping;
use rear_proto::Refusal;

/// The reason why a call has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    /// The request is not valid.
    #[error("{0}")]
    Malformed(String),
    /// A limit of virtual nodes forbids it.
    #[error("{0}")]
    Forbidden(String),
    /// There is no such flavour or transaction.
    #[error("{0}")]
    Unknown(String),
    /// The offer has less than the order needs, or its provider has refused.
    #[error("{0}")]
    NoCapacity(String),
    /// The reservation has expired, or its contract has ended.
    #[error("{0}")]
    Ended(String),
    /// The same call may succeed later.
    #[error("{0}")]
    Unavailable(String),
}

impl Failure {
    pub(crate) const fn status(&self) -> StatusCode {
        match self {
            Self::Malformed(_) => StatusCode::BAD_REQUEST,
            Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::Unknown(_) => StatusCode::NOT_FOUND,
            Self::NoCapacity(_) => StatusCode::CONFLICT,
            Self::Ended(_) => StatusCode::GONE,
            Self::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl From<NodeStopping> for Failure {
    fn from(stopping: NodeStopping) -> Self {
        Self::Unavailable(stopping.to_string())
    }
}

impl From<Refusal> for Failure {
    /// Converts the refusal of an intent.
    fn from(refusal: Refusal) -> Self {
        if refusal.code() == rear_proto::Code::QuotaExceeded {
            Self::Forbidden(refusal.text())
        } else {
            Self::Unavailable(refusal.text())
        }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (self.status(), format!("{self}\n")).into_response()
    }
}
