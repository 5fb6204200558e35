//! The owner of new files.

use rear_proto::pod::Container;

/// The user and the group of new files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub struct Owner(pub u32, pub u32);

impl Owner {
    pub(crate) const fn is_root(self) -> bool {
        self.0 == 0
    }

    /// Returns the ids for `USER[:GROUP]`, with the text of `/etc/passwd`. A group with a name counts as the user's own.
    pub fn of(user: &str, users: &str) -> Self {
        let (user, group) = user.split_once(':').unwrap_or((user, ""));
        let known = users.lines().find_map(|line| match line.split(':').collect::<Vec<_>>()[..] {
            [name, _, id, group, ..] if name == user || id == user => Some(Self(id.parse().ok()?, group.parse().ok()?)),
            _ => None,
        });
        let known = known.unwrap_or_default();
        Self(user.parse().unwrap_or(known.0), group.parse().unwrap_or(known.1))
    }
}

/// Returns the user that a container has instead of its image's, as `USER[:GROUP]`.
pub fn user(container: &Container) -> Option<String> {
    let ids = container.user.map(|user| match container.group {
        Some(group) => format!("{user}:{group}"),
        None => user.to_string(),
    });
    ids.or_else(|| container.user_name.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_found_by_name_or_number() {
        let users = "root:x:0:0::/:/bin/sh\nweb:x:101:102::/:/bin/sh\n";
        let owners = ["", "web", "101", "5", "web:9"].map(|user| Owner::of(user, users));
        assert_eq!(owners, [Owner(0, 0), Owner(101, 102), Owner(101, 102), Owner(5, 0), Owner(101, 9)]);
    }
}
