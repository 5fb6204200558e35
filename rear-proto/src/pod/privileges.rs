//! The privileges of a container beyond [`CAPABILITIES`](super::CAPABILITIES): set-user-ID programs, and the audit log.
//!
//! A container states its wishes as entries in its lists of capabilities, which count towards its digest.

use super::Container;

/// Among the added capabilities, this asks for everything that the provider permits.
const ALL: &str = "ALL";
/// Among the dropped capabilities, this disables set-user-ID programs.
const NEW_PRIVILEGES: &str = "NEW_PRIVILEGES";

impl Container {
    /// The capability that sshd needs for a login with a terminal. With Docker and Podman, a container has it unless it drops it.
    pub const AUDIT_WRITE: &str = "AUDIT_WRITE";

    /// States whether set-user-ID programs such as `sudo` should work. They never do if it drops capabilities or forbids root.
    pub fn request_sudo(&mut self, is_wanted: bool) {
        match (self.is_restricted(), is_wanted) {
            (true, _) => {}
            (false, true) => self.add_capabilities.push(ALL.to_owned()),
            (false, false) => self.drop_capabilities.push(NEW_PRIVILEGES.to_owned()),
        }
    }

    /// Returns whether set-user-ID programs should work. A container must ask, because the pods in old rows don't say
    /// whether their file forbids such programs.
    pub fn wants_sudo(&self) -> bool {
        !self.is_restricted() && self.add_capabilities.iter().any(|name| name == ALL)
    }

    /// Returns whether it keeps [`AUDIT_WRITE`](Self::AUDIT_WRITE).
    pub fn wants_audit_write(&self) -> bool {
        !self.drop_capabilities.iter().any(|name| name == ALL || name == Self::AUDIT_WRITE)
    }

    /// Returns the container without these wishes, as earlier versions stored it for the same file.
    #[must_use]
    pub fn without_privilege_requests(mut self) -> Self {
        self.add_capabilities.retain(|name| name != ALL);
        self.drop_capabilities.retain(|name| name != NEW_PRIVILEGES && name != Self::AUDIT_WRITE);
        self
    }

    const fn is_restricted(&self) -> bool {
        self.non_root || !self.drop_capabilities.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_not_a_request_for_sudo() {
        let mut container = Container { name: "main".to_owned(), ..Container::default() };
        assert!(!container.wants_sudo());
        container.request_sudo(true);
        assert!(container.wants_sudo());
    }
}
