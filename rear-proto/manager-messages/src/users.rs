//! The users behind orders.

use std::collections::BTreeMap;

use kernel::{NodeId, Resources};
use rear_proto::user::UserName;
use serde::{Deserialize, Serialize};

/// The members that were invited for a user.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The user of each such member.
    pub users: BTreeMap<NodeId, UserName>,
    /// The limits of those users who have one.
    pub limits: BTreeMap<UserName, Resources>,
}
