//! The changes of a library as JSON, for partners that use HTTP.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use blob_store::manifest::digest_text;
use rear_proto::{
    Code, Refusal,
    library::{Change, Position},
    wire::codec,
};
use serde::{Deserialize, Serialize};

/// The answer to `GET /library`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeList {
    /// In the order in which they happened.
    changes: Vec<ListedChange>,
    /// The value of `after` for the next request.
    next: String,
    /// Whether there are more.
    more: bool,
}

/// A change that the partner may see.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "change", rename_all_fields = "camelCase")]
enum ListedChange {
    /// A revision is released.
    Released {
        item: String,
        revision: String,
        /// The digest of its manifest.
        digest: String,
        /// The size of all its blobs.
        bytes: u64,
        licence: String,
        description: String,
        may_pass_on: bool,
        /// The signed record in base64. All else follows from it, except the item's name at the sender.
        release: String,
    },
    /// A revision is withdrawn.
    Withdrawn { item: String, revision: String, reason: String },
    /// A revision, or without one the whole item, is gone for the receiver.
    Gone { item: String, revision: Option<String> },
    /// A change that only later versions know.
    #[serde(other)]
    Unknown,
}

/// Parses a position. Without one, the list begins at its start.
///
/// # Errors
/// If it has another form than the `next` of an answer.
pub fn position(text: &str) -> Result<Position, Refusal> {
    let invalid = || Refusal::new(Code::Malformed, "'after' must be the value of 'next' from an earlier response");
    if text.is_empty() {
        return Ok(Position::default());
    }
    // A number alone belongs to no run, so it also leads to the start.
    let (run, change) = text.split_once('.').unwrap_or(("0", text));
    Ok(Position { run: run.parse().map_err(|_| invalid())?, change: change.parse().map_err(|_| invalid())? })
}

/// Returns the text of a position.
pub fn position_text(Position { run, change }: Position) -> String {
    format!("{run}.{change}")
}

impl ChangeList {
    pub fn new(changes: Vec<Change>, next: Position, more: bool) -> Self {
        let changes = changes.into_iter().filter_map(ListedChange::of).collect();
        Self { changes, next: position_text(next), more }
    }

    /// Returns the changes, the next position, and whether there are more.
    ///
    /// # Errors
    /// If a part is malformed.
    pub fn read(self) -> Result<(Vec<Change>, Position, bool), Refusal> {
        let changes = self.changes.into_iter().filter_map(|change| change.read().transpose());
        Ok((changes.collect::<Result<_, _>>()?, position(&self.next)?, self.more))
    }
}

impl ListedChange {
    fn of(change: Change) -> Option<Self> {
        Some(match change {
            Change::Released { item, release, may_pass_on } => {
                let claimed = release.claimed()?;
                Self::Released {
                    item: item.to_string(),
                    revision: claimed.revision.to_string(),
                    digest: digest_text(claimed.manifest()?),
                    bytes: claimed.size(),
                    licence: claimed.licence.clone(),
                    description: claimed.description.clone(),
                    may_pass_on,
                    release: STANDARD.encode(codec::encode(&release)),
                }
            }
            Change::Withdrawn { item, revision, reason } => {
                Self::Withdrawn { item: item.to_string(), revision: revision.to_string(), reason }
            }
            Change::Gone { item, revision } => {
                Self::Gone { item: item.to_string(), revision: revision.map(|revision| revision.to_string()) }
            }
        })
    }

    fn read(self) -> Result<Option<Change>, Refusal> {
        Ok(Some(match self {
            Self::Released { item, may_pass_on, release, .. } => {
                let invalid = || {
                    Refusal::new(
                        Code::Malformed,
                        format!("the partner's description of the release of {item} is malformed"),
                    )
                };
                let bytes = STANDARD.decode(&release).map_err(|_| invalid())?;
                let release = codec::decode(&bytes).map_err(|_| invalid())?;
                Change::Released { item: item.parse()?, release, may_pass_on }
            }
            Self::Withdrawn { item, revision, reason } => {
                Change::Withdrawn { item: item.parse()?, revision: revision.parse()?, reason }
            }
            Self::Gone { item, revision } => {
                Change::Gone { item: item.parse()?, revision: revision.map(|revision| revision.parse()).transpose()? }
            }
            Self::Unknown => return Ok(None),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_the_one_of_an_earlier_answer() {
        let known = Position { run: 3, change: 17 };
        assert_eq!(position(&position_text(known)), Ok(known));
        assert_eq!((position(""), position("0")), (Ok(Position::default()), Ok(Position::default())));
        for bad in ["x", "3.", ".17", "3.17.1", "-1"] {
            assert!(position(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn changes_of_later_versions_hide_no_others() {
        let text = r#"{"changes": [{"change": "Renamed", "item": "a", "to": "b"},
            {"change": "Withdrawn", "item": "team/a", "revision": "1", "reason": "wrong", "by": "x"},
            {"change": "Gone", "item": "a", "revision": null}], "next": "1.9", "more": true}"#;
        let list: ChangeList = serde_json::from_str(text).unwrap();
        let (changes, next, more) = list.read().unwrap();
        let item = |name: &str| name.parse().unwrap();
        let withdrawn =
            Change::Withdrawn { item: item("team/a"), revision: "1".parse().unwrap(), reason: "wrong".to_owned() };
        assert_eq!(changes, [withdrawn, Change::Gone { item: item("a"), revision: None }]);
        assert_eq!((next, more), (Position { run: 1, change: 9 }, true));
        let again = ChangeList::new(changes.clone(), next, more).read().unwrap();
        assert_eq!(again.0, changes);
    }

    #[test]
    fn malformed_changes_are_refused() {
        for change in [
            r#"{"change": "Gone", "item": "../a", "revision": null}"#,
            r#"{"change": "Released", "item": "a", "revision": "1", "digest": "", "bytes": 1, "licence": "",
                "description": "", "mayPassOn": true, "release": "AAAA"}"#,
        ] {
            let list = format!(r#"{{"changes": [{change}], "next": "1.1", "more": false}}"#);
            assert!(serde_json::from_str::<ChangeList>(&list).unwrap().read().is_err(), "{change}");
        }
    }
}
