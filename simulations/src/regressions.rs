//! Failures that simulations have found, each kept as a run that must succeed from then on: the rows of
//! `regressions.toml`.
//!
//! `tests/regressions.rs` runs them. Rows are never deleted: if the order of events has changed since, the seed gives
//! another run of the same kind, at the same cost.

use kernel::Span;
use serde::{Deserialize, Serialize, de};

use crate::{outcome::Violation, plan::Trim, scenario::yes, search::Indices};

const TEXT: &str = include_str!("../regressions.toml");

/// All rows.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rows {
    run: Vec<Regression>,
}

/// A run that failed once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Regression {
    /// The name of a shipped scenario, or the path of another.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The most nodes, as in [`Trim`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<u32>,
    /// The length of the run.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub length: Option<Span>,
    /// The acts to keep, such as `0-3,7`, or `none`; all if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acts: Option<IndexList>,
    /// The intents to keep; all if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrivals: Option<IndexList>,
    /// The failure, in a sentence.
    pub found: String,
    /// The part of the code that was wrong.
    #[serde(rename = "in")]
    pub place: Place,
    /// The correction; empty while there is none.
    pub mended: String,
    /// The commit that corrected it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// Whether this very run failed in the code before the correction. `false` if another run led to it: this smaller
    /// one is a guess, or the order of events had changed.
    #[serde(default = "yes", skip_serializing_if = "is_so")]
    pub repeats: bool,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_so(is: &bool) -> bool {
    *is
}

/// The part of the code that was wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Place {
    /// The agents or other code that the daemon ships.
    Minds,
    /// The auditor, which reported correct behaviour.
    Auditor,
    /// The simulated world around the agents: links, disks, users.
    World,
}

/// Numbers of acts or intents, in the format of `--acts`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IndexList(pub Indices);

impl Serialize for IndexList {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for IndexList {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map(Self).map_err(de::Error::custom)
    }
}

impl Regression {
    /// Returns the trim of the scenario.
    pub fn trim(&self) -> Trim {
        let indices = |indices: &Option<IndexList>| indices.as_ref().map(|list| list.0.clone().into_inner());
        Trim { nodes: self.nodes, length: self.length, acts: indices(&self.acts), arrivals: indices(&self.arrivals) }
    }
}

/// Returns all rows, in the order in which they were found.
///
/// # Errors
/// Fails if `regressions.toml` is invalid.
pub fn all() -> Result<Vec<Regression>, toml::de::Error> {
    toml::from_str::<Rows>(TEXT).map(|rows| rows.run)
}

/// Returns the row for a new failure, to be completed and added to `regressions.toml` with its correction.
///
/// # Errors
/// Fails if the row can't be encoded.
pub fn row(scenario: &str, seed: u64, trim: &Trim, violation: &Violation) -> Result<String, toml::ser::Error> {
    let index_list = |numbers: &Option<Vec<u32>>| numbers.clone().map(|numbers| IndexList(Indices::new(numbers)));
    let regression = Regression {
        scenario: scenario.to_owned(),
        seed,
        nodes: trim.nodes,
        length: trim.length,
        acts: index_list(&trim.acts),
        arrivals: index_list(&trim.arrivals),
        found: format!("{}: {}", violation.what, violation.detail),
        place: Place::Minds,
        mended: String::new(),
        commit: None,
        repeats: true,
    };
    toml::to_string(&Rows { run: vec![regression] })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn failure_row_round_trips() {
        let trim = Trim {
            nodes: Some(6),
            length: Some(Span::secs(90)),
            acts: Some(vec![]),
            arrivals: Some(vec![0, 1, 2, 40]),
        };
        let violation = Violation {
            what: "invariant 1".to_owned(),
            at_ms: 7,
            node: "a/1".to_owned(),
            detail: "\"too\" much\n[[run]]".to_owned(),
        };
        for trim in [trim, Trim::default()] {
            let text = row("it's.toml", 7, &trim, &violation).unwrap();
            assert!(text.starts_with("[[run]]\n"), "{text}");
            let read = toml::from_str::<Rows>(&text).unwrap().run.remove(0);
            assert_eq!((read.scenario.as_str(), read.seed, read.trim()), ("it's.toml", 7, trim));
            assert_eq!(read.found, "invariant 1: \"too\" much\n[[run]]");
        }
    }

    #[test]
    fn unknown_keys_in_a_row_are_refused() {
        let row = "scenario = \"a\"\nseed = 1\nin = \"minds\"\nfound = \"\"\nmended = \"\"";
        assert!(toml::from_str::<Regression>(row).is_ok());
        for extra in ["node = 3", "acts = \"3-1\"", "for = \"soon\"", "repeats = 1"] {
            assert!(toml::from_str::<Regression>(&format!("{row}\n{extra}")).is_err(), "{extra}");
        }
    }
}
