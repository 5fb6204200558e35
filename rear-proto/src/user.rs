//! The names of the people who share a node or a domain. They are never sent to another domain.

use std::{collections::BTreeMap, fmt, str::FromStr};

use kernel::{NodeId, Resources};
use serde::{Deserialize, Serialize, Serializer};

/// The length of the longest login name on Linux.
const MAX_LENGTH: usize = 32;

/// A user's name. It is safe to print, and to use in host names, labels and spreadsheets.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "String")]
pub struct UserName([u8; MAX_LENGTH]);

/// The error for a text that isn't a valid [`UserName`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid user name: use up to {MAX_LENGTH} lower-case letters and digits, optionally separated by '-', '_' or '.'"
)]
pub struct InvalidUserName;

impl UserName {
    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        str::from_utf8(&self.0).unwrap_or_default().trim_end_matches('\0')
    }
}

impl FromStr for UserName {
    type Err = InvalidUserName;

    fn from_str(text: &str) -> Result<Self, InvalidUserName> {
        let is_word =
            |word: &str| !word.is_empty() && word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9'));
        if text.len() > MAX_LENGTH || !text.split(['-', '_', '.']).all(is_word) {
            return Err(InvalidUserName);
        }
        let mut padded = [0; MAX_LENGTH];
        padded[..text.len()].copy_from_slice(text.as_bytes());
        Ok(Self(padded))
    }
}

impl TryFrom<String> for UserName {
    type Error = InvalidUserName;

    fn try_from(text: String) -> Result<Self, InvalidUserName> {
        text.parse()
    }
}

impl Serialize for UserName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl fmt::Display for UserName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for UserName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

/// The members that were invited for a user.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The user of each such member.
    pub users: BTreeMap<NodeId, UserName>,
    /// The limits of those users who have one.
    pub limits: BTreeMap<UserName, Resources>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::codec;

    #[test]
    fn only_plain_names_are_decoded() {
        let decode = |text: &str| codec::decode::<UserName>(&codec::encode(&text)).ok().map(|name| name.to_string());
        for valid in ["ana", "7", "a.b-c_d", &"a".repeat(32)] {
            assert_eq!(decode(valid).as_deref(), Some(valid));
        }
        for invalid in ["", "Ana", "-a", "a.", "a..b", "a@b", "a/b", "=1", "a\0", "\x1b[m", "é", &"a".repeat(33)] {
            assert_eq!(decode(invalid), None, "{invalid:?}");
        }
    }
}
