//! The caller of a request, as its token or its node's key identifies it.

use daemon_http::problem::Problem;
use kernel::{Digest, NodeId};
use rear_proto::user::UserName;

use crate::schema::Scope;

/// The token of a request, or the member that has sent it.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    /// Its name; `None` for the one in `api.token`.
    pub(crate) name: Option<String>,
    pub(crate) scope: Scope,
    pub(crate) user: Option<UserName>,
    /// Distinguishes it from a later token with the same name.
    pub(crate) hash: Digest,
    /// The member whose daemon has forwarded the call, which then has no token.
    pub(crate) member: Option<NodeId>,
}

impl Caller {
    /// Returns the caller that a member's daemon acts for.
    pub(crate) fn of_member(node: NodeId, user: UserName) -> Self {
        let name = Some(user.to_string());
        Self { name, scope: Scope::Operate, user: Some(user), hash: Digest::of(&node.0), member: Some(node) }
    }

    /// Returns the refusal of a call, or of a part of one, that needs a greater scope.
    pub(crate) fn forbidden(&self, part: &str, needed: Scope) -> Problem {
        Problem::forbidden(self.name.as_deref().unwrap_or("api.token"), self.scope, part, needed)
    }
}
