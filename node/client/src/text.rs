//! Formats values for messages and table cells.

use std::{borrow::Cow, path::PathBuf};

use daemon_schema::{
    AllocationKind, AllocationStatus, Amounts, Condition, ContractState, FederationPhase, FlavourKind, GpuFault,
    GpuState, GpuVendor, Intent, LoanState, NodeRole, Partnership, PeerRealm, Phase, PortProtocol, ProposalKind, Rate,
    Registration, ReservationState, RunState, VolumeState, ZoneState,
};
pub use kernel::readable_size as size;
use kernel::{AllocationId, ContractId, Digest, DomainKey, FederationId, FlavourId, IntentId, Key, NodeId};
use serde_json::Value;

/// Returns a number with its noun, in the singular or the plural.
pub fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Lists as many names as a person reads, and counts the others.
pub fn listed(names: &[String]) -> String {
    const SHOWN: usize = 8;
    let shown = names.iter().take(SHOWN).map(Cell::cell).collect::<Vec<_>>().join(", ");
    if names.len() > SHOWN { format!("{shown} and {} more", names.len() - SHOWN) } else { shown }
}

pub(crate) fn listed_paths<'a>(paths: impl IntoIterator<Item = &'a PathBuf>) -> String {
    listed(&paths.into_iter().map(|path| path.display().to_string()).collect::<Vec<_>>())
}

/// A value that can be shown in a table cell.
pub trait Cell {
    /// Returns the text, with control characters escaped.
    fn cell(&self) -> String;
}

/// Types whose `Display` never prints a control character.
macro_rules! printed {
    ($($kind:ty),*) => { $(impl Cell for $kind {
        fn cell(&self) -> String {
            self.to_string()
        }
    })* };
}

printed!(
    u8,
    u32,
    u64,
    usize,
    Amounts,
    AllocationId,
    ContractId,
    Digest,
    DomainKey,
    FederationId,
    FlavourId,
    IntentId,
    Key,
    NodeId
);

/// Enumerations of the API, whose unknown values may contain anything.
macro_rules! named {
    ($($kind:ident),*) => { $(impl Cell for $kind {
        fn cell(&self) -> String {
            self.name().cell()
        }
    })* };
}

named! {
    AllocationKind, AllocationStatus, Condition, ContractState, FederationPhase, FlavourKind, GpuFault, GpuState,
    GpuVendor, LoanState, NodeRole, Partnership, PeerRealm, Phase, PortProtocol, ProposalKind, Registration,
    ReservationState, RunState, VolumeState, ZoneState
}

impl Cell for bool {
    fn cell(&self) -> String {
        if *self { "yes" } else { "no" }.to_owned()
    }
}

impl Cell for str {
    fn cell(&self) -> String {
        escape_controls(self)
    }
}

impl Cell for String {
    fn cell(&self) -> String {
        self.as_str().cell()
    }
}

impl Cell for Cow<'_, str> {
    fn cell(&self) -> String {
        (**self).cell()
    }
}

impl Cell for f64 {
    /// Formats the number as JSON does.
    fn cell(&self) -> String {
        format!("{self:?}")
    }
}

impl Cell for Value {
    fn cell(&self) -> String {
        match self {
            Self::Null => none(),
            Self::String(text) => text.cell(),
            Self::Bool(_) | Self::Number(_) | Self::Array(_) | Self::Object(_) => self.to_string(),
        }
    }
}

impl Cell for Rate {
    fn cell(&self) -> String {
        format!("{} {}/{}", self.amount, self.currency, self.period.cell())
    }
}

impl<T: Cell> Cell for Option<T> {
    fn cell(&self) -> String {
        self.as_ref().map_or_else(none, T::cell)
    }
}

impl<T: Cell> Cell for Vec<T> {
    fn cell(&self) -> String {
        if self.is_empty() { none() } else { self.iter().map(T::cell).collect::<Vec<_>>().join(" ") }
    }
}

/// Returns the placeholder for a missing value.
pub fn none() -> String {
    "-".to_owned()
}

/// Returns the name for a suggested command. It includes the user, since the node's owner may have an intent of the same name.
pub fn full_name(intent: &Intent) -> String {
    orchestrator::intent::full_name(&intent.name, intent.user).cell()
}

/// Escapes control characters and text direction marks in text from others. Otherwise a provider could use a log line
/// or a reason to move the cursor, change colours or the window title, or reverse text on the user's terminal.
pub fn escape_controls(text: &str) -> String {
    let mut clean = String::with_capacity(text.len());
    for c in text.chars() {
        // U+202A to U+202E and U+2066 to U+2069 change the text direction.
        let is_harmful = c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if is_harmful && c != '\t' { clean.extend(c.escape_unicode()) } else { clean.push(c) }
    }
    clean
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_for_the_terminal() {
        for (text, shown) in [
            ("plain, ünïcode 🏖\tand tabs", "plain, ünïcode 🏖\tand tabs"),
            ("\x1b[2J\x1b]0;owned\x07", "\\u{1b}[2J\\u{1b}]0;owned\\u{7}"),
            ("one\r\ntwo", "one\\u{d}\\u{a}two"),
            ("\u{9b}31m", "\\u{9b}31m"),
            ("\u{202e}txt.exe", "\\u{202e}txt.exe"),
        ] {
            assert_eq!(escape_controls(text), shown);
        }
    }
}
