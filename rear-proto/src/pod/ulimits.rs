//! The resource limits of a container's processes, such as the number of open files.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

/// Limits by their names in Docker.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ulimits(pub BTreeMap<String, Ulimit>);

/// One limit. `u64::MAX` means that there is none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ulimit {
    /// The limit that applies.
    pub soft: u64,
    /// How far a process can raise it.
    pub hard: u64,
}

impl Ulimits {
    /// The variable in which users may also state limits, as in `core=-1,nofile=1024:4096`.
    pub const VARIABLE: &str = "TOMBOLO_ULIMITS";

    /// Reads the valid entries in a value of [`VARIABLE`](Self::VARIABLE).
    pub fn parse(text: &str) -> Self {
        let parse_entry = |entry: &str| {
            let (name, amounts) = entry.split_once('=')?;
            let (soft, hard) = amounts.split_once(':').unwrap_or((amounts, amounts));
            Some((name.to_owned(), Ulimit::parse(soft, hard)?))
        };
        Self(text.split(',').filter_map(parse_entry).collect())
    }
}

impl fmt::Display for Ulimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (name, limit)) in self.0.iter().enumerate() {
            let separator = if index == 0 { "" } else { "," };
            let (soft, hard) = limit.signed();
            write!(f, "{separator}{name}={soft}:{hard}")?;
        }
        Ok(())
    }
}

impl Ulimit {
    /// Reads two amounts, each of which is a number, `-1` or `unlimited`.
    pub fn parse(soft: &str, hard: &str) -> Option<Self> {
        let amount = |text: &str| if matches!(text, "unlimited" | "-1") { Some(u64::MAX) } else { text.parse().ok() };
        Some(Self { soft: amount(soft)?, hard: amount(hard)? })
    }

    /// Returns the soft and the hard limit as Docker writes them, with -1 for no limit.
    pub fn signed(self) -> (i64, i64) {
        (self.soft.try_into().unwrap_or(-1), self.hard.try_into().unwrap_or(-1))
    }
}
