//! The number of the protocol, and peers that speak another one.
//!
//! The number is part of the name of every stream, so nodes with different numbers can't exchange a single message. They still
//! learn each other's versions through identify.

use std::fmt;

/// Expands to the number of the protocol; with a stream's name, to the name for libp2p's negotiation.
macro_rules! protocol {
    () => {
        3
    };
    ($stream:literal) => {
        concat!("/tombolo/", $crate::version::protocol!(), "/", $stream)
    };
}
pub(crate) use protocol;

/// The number of the protocol. Only nodes with the same number work together.
pub const PROTOCOL: u32 = protocol!();

/// Longest version that is shown.
const MAX_VERSION: usize = 32;

/// What a peer with another protocol says about itself. Its text continues a sentence that begins with the peer's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incompatible {
    /// The number of its protocol.
    pub protocol: u32,
    /// The version of its program, such as `0.5.0`; `None` if it sent something else.
    pub version: Option<String>,
}

impl Incompatible {
    /// Reads the protocol and the agent of an identify message; `None` unless they name another protocol of Tombolo.
    pub(crate) fn from_identify(protocol: &str, agent: &str) -> Option<Self> {
        let protocol = protocol.strip_prefix("/tombolo/")?.parse().ok().filter(|number| *number != PROTOCOL)?;
        let version = agent.strip_prefix("tombolo/").filter(|version| {
            version.len() <= MAX_VERSION
                && version.starts_with(|first: char| first.is_ascii_digit())
                && version.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".+-".contains(&byte))
        });
        Some(Self { protocol, version: version.map(str::to_owned) })
    }

    /// Returns whether the peer must upgrade, rather than this node.
    pub const fn is_older(&self) -> bool {
        self.protocol < PROTOCOL
    }
}

impl fmt::Display for Incompatible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (age, remedy) = if self.is_older() {
            ("an older", "ask its operator to upgrade")
        } else {
            ("a newer", "upgrade this node")
        };
        match &self.version {
            Some(version) => write!(f, "runs Tombolo {version}")?,
            None => write!(f, "runs {age} Tombolo")?,
        }
        write!(f, ", which can't work with this version: {remedy}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_version_is_shown() {
        let version = |agent: &str| Incompatible::from_identify("/tombolo/1", agent).and_then(|other| other.version);
        assert_eq!(version("tombolo/0.5.0-rc.1+g1").as_deref(), Some("0.5.0-rc.1+g1"));
        let long = format!("tombolo/{}", "1".repeat(MAX_VERSION + 1));
        for agent in ["", "0.5.0", "tombolo/", "tombolo/0.5\n", "tombolo/0\x1b[2J", "tombolo/evil.example", &long] {
            assert_eq!(version(agent), None, "{agent:?}");
        }
    }
}
