//! The name of an application, as its provider learns it.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{
    limits::{self, MAX_LABEL},
    refusal::Refusal,
};

/// The name that an owner has given to an application. It is a DNS label, so it is safe to print and to use as a label value.
///
/// The text is stored inline and padded with spaces, so that the options of a Deploy can be copied.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ApplicationName([u8; MAX_LABEL]);

impl ApplicationName {
    /// Returns the text.
    pub fn as_str(&self) -> &str {
        str::from_utf8(self.0.trim_ascii_end()).unwrap_or_default()
    }
}

impl FromStr for ApplicationName {
    type Err = Refusal;

    fn from_str(text: &str) -> Result<Self, Refusal> {
        limits::label("application name", text)?;
        Ok(Self(std::array::from_fn(|at| text.as_bytes().get(at).copied().unwrap_or(b' '))))
    }
}

impl TryFrom<String> for ApplicationName {
    type Error = Refusal;

    fn try_from(text: String) -> Result<Self, Refusal> {
        text.parse()
    }
}

impl From<ApplicationName> for String {
    fn from(name: ApplicationName) -> Self {
        name.as_str().to_owned()
    }
}

impl fmt::Debug for ApplicationName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_dns_labels_are_names() {
        for text in ["a", "my-shop-2", &"a".repeat(MAX_LABEL)] {
            assert_eq!(text.parse::<ApplicationName>().unwrap().as_str(), text);
        }
        for text in ["", "a ", "a/b", "\x1b[2J", "a\nb", "é", &"a".repeat(MAX_LABEL + 1)] {
            assert!(text.parse::<ApplicationName>().is_err(), "{text:?}");
        }
    }
}
