//! Finds out whether earlier jobs have changed what a job had read on the user's machine, for its values or a mount.

use std::{collections::BTreeSet, fmt, path::Path};

use tree::Listing;
use worker::Pattern;

use crate::download::Replaced;

/// The path or pattern whose contents are out of date.
#[derive(Debug)]
pub(super) struct ReadTooEarly(String);

impl fmt::Display for ReadTooEarly {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "they change {}, which --each or --mount has read without them: fetch those results, and start this job \
             again without --after",
            self.0
        )
    }
}

impl std::error::Error for ReadTooEarly {}

pub(super) fn check(
    read: &[String],
    own: &Listing,
    results: &Listing,
    replaced: &Replaced,
) -> Result<(), ReadTooEarly> {
    let is_changed = |text: &&String| {
        let Some(pattern) = Pattern::new(text.trim_end_matches('/')) else { return replaced.touches(Path::new(text)) };
        // As in a shell, only `**` crosses folders.
        let depth = (!text.contains("**")).then(|| Path::new(text).components().count());
        let is_match =
            |path: &&Path| pattern.is_match(path) && depth.is_none_or(|depth| path.components().count() == depth);
        let before = BTreeSet::from_iter(own.paths().filter(is_match));
        let kept = before.iter().copied().filter(|path| !replaced.contains(path));
        before != BTreeSet::from_iter(kept.chain(results.paths().filter(is_match)))
    };
    read.iter().find(is_changed).map_or(Ok(()), |text| Err(ReadTooEarly(text.clone())))
}
