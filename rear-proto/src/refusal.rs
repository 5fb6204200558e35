//! Refusals: a node's negative responses, each with a code, a sentence and an optional time to retry.

use std::fmt;

use kernel::Span;
use serde::{Deserialize, Serialize};

/// The most characters that [`Refusal::text`] returns of another node's text.
const MAX_TEXT: usize = 400;

/// Declares each code once: its number, its name, and a default sentence.
macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $number:literal, $sentence:literal;)*) => {
        /// The reason for a refusal. Unknown codes are read as [`Code::Unavailable`].
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code { $($(#[$doc])* $name,)* }

        impl Code {
            /// All codes, in the order of their numbers.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the number on the wire.
            pub const fn number(self) -> u16 {
                match self { $(Self::$name => $number,)* }
            }

            /// Returns the name, as in `reason` fields.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)* }
            }

            /// Returns the default sentence for this code.
            pub const fn sentence(self) -> &'static str {
                match self { $(Self::$name => $sentence,)* }
            }

            /// Returns the code with this number; unknown numbers give [`Code::Unavailable`].
            pub const fn from_number(number: u16) -> Self {
                match number { $($number => Self::$name,)* _ => Self::Unavailable }
            }

            /// Returns the code with this name.
            pub fn from_name(name: &str) -> Option<Self> {
                match name { $(stringify!($name) => Some(Self::$name),)* _ => None }
            }
        }
    };
}

codes! {
    /// The requested object doesn't exist here.
    NotFound = 1, "the requested object was not found";
    /// There is not enough capacity, or not now.
    Unavailable = 2, "not enough capacity is available";
    /// The partition is smaller than the flavour's minimum.
    BelowMinimum = 3, "the requested amount is smaller than the offer's minimum";
    /// The partition is not the minimum plus whole steps.
    NotAStep = 4, "the requested amount is not the offer's minimum plus a multiple of its step size";
    /// The partition or the message is larger than allowed.
    TooLarge = 5, "larger than allowed";
    /// The order's ceiling is below the price.
    PriceTooLow = 6, "the price exceeds the maximum price";
    /// The currencies differ.
    CurrencyMismatch = 7, "the currencies differ";
    /// The sender is not a member of the domain.
    NotAMember = 8, "only members of the domain may do this";
    /// The flavour is not shared with the sender.
    NotShared = 9, "not shared with your domain";
    /// The sender's quota is used up.
    QuotaExceeded = 10, "the quota is used up";
    /// The request came too late, or a contract that it depends on ends too soon.
    Expired = 11, "the request came too late";
    /// The object's state no longer allows the request; the text gives the reason.
    Closed = 12, "not possible in its present state";
    /// An earlier request with the same key had other content.
    KeyReused = 13, "the idempotency key was already used for a different request";
    /// The query has come back to a node that it had passed.
    LoopDetected = 14, "the query has already passed through this node";
    /// The query has passed too many nodes.
    HopLimit = 15, "the query has passed through too many nodes";
    /// No response came in time.
    Timeout = 16, "timed out waiting for a response";
    /// The clocks of the two nodes differ by too much.
    ClockSkew = 17, "the clocks of the two nodes differ by too much";
    /// The node can't store promises now: its disk is full or failing.
    Storage = 18, "the node cannot save new contracts now";
    /// The node is overloaded; try again later.
    Overloaded = 19, "the node is overloaded";
    /// The node doesn't support the protocol's version.
    UnsupportedVersion = 20, "the node does not support this protocol version";
    /// The message is malformed.
    Malformed = 21, "the message is malformed";
    /// The machine's owner has evicted the workload. This says nothing about capacity. Relays pass the text on.
    Evicted = 22, "the machine's owner has evicted the workload";
}

impl Code {
    /// Returns the code that the HTTP API and the metrics show, where an eviction counts as `Unavailable`.
    #[must_use]
    pub const fn in_api(self) -> Self {
        if matches!(self, Self::Evicted) { Self::Unavailable } else { self }
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A refusal. Refusals are expected responses, not errors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    code: u16,
    text: String,
    /// Time after which a retry may succeed.
    pub retry_after: Option<Span>,
}

impl Refusal {
    /// Creates a refusal with a sentence that names the object and the reason.
    pub fn new(code: Code, text: impl Into<String>) -> Self {
        Self { code: code.number(), text: text.into(), retry_after: None }
    }

    /// Returns the reason's code.
    pub const fn code(&self) -> Code {
        Code::from_number(self.code)
    }

    /// Returns the sentence, made safe to print: one line, without control characters, of limited length.
    pub fn text(&self) -> String {
        let text: String = self.text.chars().filter(|c| !c.is_control()).take(MAX_TEXT).collect();
        if text.is_empty() { self.code().sentence().to_owned() } else { text }
    }

    /// Returns the sentence as received.
    pub(crate) fn raw_text(&self) -> &str {
        &self.text
    }

    /// Sets the time after which the sender may retry.
    #[must_use]
    pub const fn retry_after(mut self, span: Span) -> Self {
        self.retry_after = Some(span);
        self
    }
}

impl From<Code> for Refusal {
    /// Creates a refusal with the default sentence of its code.
    fn from(code: Code) -> Self {
        Self::new(code, code.sentence())
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code(), self.text())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_codes_read_as_unavailable() {
        let strange = Refusal { code: 999, text: String::new(), retry_after: None };
        assert_eq!(strange.code(), Code::Unavailable);
        assert_eq!(strange.text(), Code::Unavailable.sentence());
    }

    #[test]
    fn numbers_and_names_are_one_to_one() {
        for &code in Code::ALL {
            assert_eq!(Code::from_number(code.number()), code);
            assert_eq!(Code::from_name(code.name()), Some(code));
        }
    }

    #[test]
    fn text_from_other_nodes_is_shortened_and_cleaned() {
        let nasty = Refusal::new(Code::Closed, format!("a\u{1b}[2J\n{}", "x".repeat(9999)));
        assert!(nasty.text().len() <= MAX_TEXT);
        assert!(!nasty.text().contains(['\u{1b}', '\n']));
    }
}
