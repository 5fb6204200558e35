//! The users behind orders.

use std::collections::BTreeMap;

use kernel::{Key, NodeId, Resources};
use rear_proto::user::UserName;
use serde::{Deserialize, Serialize};

/// Identifies who holds or wants capacity. The ids only have a meaning within the buyer's domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The same on all nodes of a user.
    pub user: Key,
    /// The node that has the intent.
    pub node: Key,
}

/// The members that were invited for a user.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The user of each such member.
    pub users: BTreeMap<NodeId, UserName>,
    /// The limits of those users who have one.
    pub limits: BTreeMap<UserName, Resources>,
}

impl Holder {
    /// Returns the ids that the own domain uses. Without a user, the node counts as one.
    pub fn new(node: NodeId, user: Option<UserName>) -> Self {
        let node = Key::derive("holding node", &[node.as_bytes()]);
        Self { user: user.map_or(node, user_key), node }
    }

    /// Returns whether these are the ids of a user or, for `None`, of a node without one.
    pub fn is_of(&self, user: Option<UserName>) -> bool {
        self.user == user.map_or(self.node, user_key)
    }
}

fn user_key(user: UserName) -> Key {
    Key::derive("holding user", &[user.as_str().as_bytes()])
}
