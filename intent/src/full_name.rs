//! Each user has their own names for intents. A full name, such as `shop@ana`, says whose is meant.

use rear_proto::user::UserName;

use super::Intent;

/// Returns `NAME@USER`, or just the name if there is no user.
pub fn full_name(name: &str, user: Option<UserName>) -> String {
    user.map_or_else(|| name.to_owned(), |user| format!("{name}@{user}"))
}

/// The reverse of [`full_name`].
pub fn split_name(text: &str) -> (&str, Option<UserName>) {
    text.rsplit_once('@').and_then(|(name, user)| Some((name, Some(user.parse().ok()?)))).unwrap_or((text, None))
}

impl Intent {
    /// Returns its [`full_name`], which must not be sent to other domains.
    pub fn full_name(&self) -> String {
        full_name(&self.name, self.user)
    }

    /// Returns whether it has this full name.
    pub fn is_named(&self, full_name: &str) -> bool {
        (&*self.name, self.user) == split_name(full_name)
    }

    pub fn is_namesake(&self, other: &Self) -> bool {
        self.name == other.name && self.user == other.user
    }
}
