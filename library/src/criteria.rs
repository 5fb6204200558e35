//! The criteria by which a subscription selects revisions, beside the names of their items. The partner never learns them.

use std::str::FromStr;

use rear_proto::{Code, Refusal, library::Blob, limits::MAX_WORD};
use serde::{Deserialize, Serialize};

/// The most licences, and the most kinds, of a subscription: more than any policy lists.
const MAX_CHOICES: usize = 64;

/// A revision must meet all criteria. The default selects every revision.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Criteria {
    /// The acceptable licences, as SPDX identifiers in which `*` stands for any letters; empty for all.
    pub licences: Vec<String>,
    /// The acceptable kinds; empty for all.
    pub kinds: Vec<Kind>,
    /// A pattern that the name of one of the files must match.
    pub with_file: Option<String>,
    /// The most bytes of all blobs.
    pub max_bytes: Option<u64>,
}

/// The use of a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// A model, data or other files.
    Files,
    /// A container image, also for several processors.
    Image,
    /// A WebAssembly component.
    Component,
}

impl Criteria {
    /// Checks the limits.
    ///
    /// # Errors
    /// If a list or a pattern is too long, or a pattern would select nothing.
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        let refuse = |text: String| Err(Refusal::new(Code::Malformed, text));
        if self.licences.len().max(self.kinds.len()) > MAX_CHOICES {
            return refuse(format!(
                "a subscription may list at most {MAX_CHOICES} licences or kinds: use `*` to match several \
                 licences, as in BSD-*"
            ));
        }
        if self.licences.iter().chain(&self.with_file).any(|licence| licence.is_empty() || licence.len() > MAX_WORD) {
            return refuse(format!("licences and file patterns must have 1 to {MAX_WORD} characters"));
        }
        if self.licences.iter().any(|licence| licence.contains(char::is_whitespace)) {
            return refuse(
                "a licence name must not contain spaces: separate licences with commas, as in MIT,Apache-2.0"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// Returns whether the licence and the size of a revision are acceptable. A draft has no licence.
    pub fn accept_release(&self, licence: Option<&str>, blobs: &[Blob]) -> bool {
        let size = blobs.iter().fold(0_u64, |sum, blob| sum.saturating_add(blob.size));
        self.max_bytes.is_none_or(|most| size <= most)
            && (self.licences.is_empty() || licence.is_some_and(|expression| self.accept_licence(expression)))
    }

    /// Returns whether [`Self::accept_contents`] can refuse a revision, so that the caller needs its manifest.
    pub fn need_contents(&self) -> bool {
        !self.kinds.is_empty() || self.with_file.is_some()
    }

    /// Returns whether the kind and the files of a revision are acceptable.
    pub fn accept_contents<'a>(&self, kind: Kind, mut files: impl Iterator<Item = &'a str>) -> bool {
        (self.kinds.is_empty() || self.kinds.contains(&kind))
            && self.with_file.as_ref().is_none_or(|pattern| files.any(|file| selects(pattern, file)))
    }

    /// Returns whether one alternative of an SPDX expression has acceptable licences only. With brackets, all its licences must be
    /// acceptable, which never accepts too much.
    fn accept_licence(&self, expression: &str) -> bool {
        let has_brackets = expression.contains('(');
        let expression = expression.to_lowercase().replace(['(', ')'], " ");
        let words: Vec<_> = expression.split_whitespace().collect();
        // An exception only grants more rights.
        let is_acceptable = |term: &[&str]| match term {
            [licence] | [licence, "with", _] => {
                self.licences.iter().any(|allowed| selects(&allowed.to_lowercase(), licence))
            }
            _ => false,
        };
        let mut alternatives = words.split(|word| *word == "or");
        let is_met = |alternative: &[&str]| alternative.split(|word| *word == "and").all(is_acceptable);
        if has_brackets { alternatives.all(is_met) } else { alternatives.any(is_met) }
    }
}

impl Kind {
    /// Returns the word of the command line and the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Files => "files",
            Self::Image => "image",
            Self::Component => "component",
        }
    }
}

impl FromStr for Kind {
    type Err = Refusal;

    fn from_str(text: &str) -> Result<Self, Refusal> {
        let unknown = || Refusal::new(Code::Malformed, "unknown kind: use files (also for models), image or component");
        [Self::Files, Self::Image, Self::Component].into_iter().find(|kind| kind.name() == text).ok_or_else(unknown)
    }
}

/// Returns whether a pattern selects a name; `*` stands for any letters.
///
/// The first place where a part fits is always good enough, so the time stays linear: partners send the pattern.
pub fn selects(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    let Some(mut name) = name.strip_prefix(start) else { return false };
    let (parts, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    for part in parts.split('*') {
        let Some(at) = name.find(part) else { return false };
        name = &name[at + part.len()..];
    }
    name.ends_with(end)
}

#[cfg(test)]
mod tests {
    use kernel::Digest;

    use super::*;

    #[test]
    fn one_alternative_of_a_licence_must_be_wholly_acceptable() {
        let criteria = Criteria { licences: vec!["mit".to_owned(), "BSD-*".to_owned()], ..Criteria::default() };
        for (expression, is_accepted) in [
            ("MIT", true),
            ("MIT-0", false),
            ("BSD-3-Clause", true),
            ("GPL-3.0-only OR MIT", true),
            ("MIT AND GPL-3.0-only", false),
            ("BSD-2-Clause AND MIT OR GPL-3.0-only", true),
            ("MIT WITH Some-exception", true),
            ("(MIT OR BSD-2-Clause) AND MIT", true),
            ("(MIT OR BSD-2-Clause) AND GPL-3.0-only", false),
            ("MIT for research", false),
            ("", false),
        ] {
            assert_eq!(criteria.accept_release(Some(expression), &[]), is_accepted, "{expression}");
        }
        assert!(!criteria.accept_release(None, &[]));
        assert!(Criteria::default().accept_release(None, &[]));
    }

    #[test]
    fn a_revision_must_meet_every_criterion() {
        let kinds = vec![Kind::Files];
        let with_file = Some("*.onnx".to_owned());
        let criteria = Criteria { licences: Vec::new(), kinds, with_file, max_bytes: Some(10) };
        let blobs = |sizes: [u64; 2]| sizes.map(|size| Blob { digest: Digest::of(b""), size });
        assert!(criteria.accept_release(None, &blobs([4, 6])));
        assert!(!criteria.accept_release(None, &blobs([5, 6])));
        assert!(!criteria.accept_release(None, &blobs([u64::MAX, 1])));
        assert!(criteria.accept_contents(Kind::Files, ["README.md", "onnx/model.onnx"].into_iter()));
        assert!(!criteria.accept_contents(Kind::Files, ["model.gguf"].into_iter()));
        assert!(!criteria.accept_contents(Kind::Component, ["model.onnx"].into_iter()));
    }
}
