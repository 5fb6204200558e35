//! The privileges of a container beyond [`CAPABILITIES`](super::CAPABILITIES): set-user-ID programs, and the audit log.

use super::Container;

/// Whether set-user-ID programs such as `sudo` should work in a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Sudo {
    /// The container doesn't say, as in the pods of old rows, whose files may forbid such programs.
    #[default]
    Unstated,
    /// They should work if the provider allows it.
    Wanted,
    /// The container's file forbids them.
    Forbidden,
}

impl Container {
    /// The capability that sshd needs for a login with a terminal. With Docker and Podman, a container has it unless it drops it.
    pub const AUDIT_WRITE: &str = "AUDIT_WRITE";

    /// States whether set-user-ID programs such as `sudo` should work. They never do if it drops capabilities or forbids root.
    pub const fn request_sudo(&mut self, is_wanted: bool) {
        if !self.is_restricted() {
            self.sudo = if is_wanted { Sudo::Wanted } else { Sudo::Forbidden };
        }
    }

    /// Returns whether set-user-ID programs should work.
    pub fn wants_sudo(&self) -> bool {
        !self.is_restricted() && self.sudo == Sudo::Wanted
    }

    /// Returns whether it keeps [`AUDIT_WRITE`](Self::AUDIT_WRITE).
    pub fn wants_audit_write(&self) -> bool {
        !self.drop_capabilities.iter().any(|name| name == "ALL" || name == Self::AUDIT_WRITE)
    }

    /// Returns the container without these wishes, as earlier versions stored it for the same file.
    #[must_use]
    pub fn without_privilege_requests(mut self) -> Self {
        self.sudo = Sudo::Unstated;
        self.drop_capabilities.retain(|name| name != Self::AUDIT_WRITE);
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
