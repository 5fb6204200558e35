//! The caller of a request, as its token identifies it.

use daemon_http::problem::Problem;
use kernel::Digest;
use rear_proto::user::UserName;

use super::schema::Scope;

/// The token of a request.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    /// Its name; `None` for the one in `api.token`.
    pub(super) name: Option<String>,
    pub(super) scope: Scope,
    pub(super) user: Option<UserName>,
    /// Distinguishes it from a later token with the same name.
    pub(super) hash: Digest,
}

impl Caller {
    /// Returns the refusal of a call, or of a part of one, that needs a greater scope.
    pub(super) fn forbidden(&self, part: &str, needed: Scope) -> Problem {
        Problem::forbidden(self.name.as_deref().unwrap_or("api.token"), self.scope, part, needed)
    }
}
