//! The caller of a request, as its token identifies it.

use daemon_http::problem::Problem;
use kernel::Digest;
use rear_proto::user::UserName;

use crate::schema::Scope;

/// The token of a request.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    /// Its name; `None` for the one in `api.token`.
    pub(crate) name: Option<String>,
    pub(crate) scope: Scope,
    pub(crate) user: Option<UserName>,
    /// Distinguishes it from a later token with the same name.
    pub(crate) hash: Digest,
}

impl Caller {
    /// Returns the refusal of a call, or of a part of one, that needs a greater scope.
    pub(crate) fn forbidden(&self, part: &str, needed: Scope) -> Problem {
        Problem::forbidden(self.name.as_deref().unwrap_or("api.token"), self.scope, part, needed)
    }
}
