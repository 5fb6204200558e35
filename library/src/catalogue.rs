//! Items, their revisions, and the partners that may copy them.

use std::collections::BTreeMap;

use kernel::{Digest, DomainKey};
use rear_proto::{
    Signed,
    library::{Blob, Release, RevisionName, Target},
};
use serde::{Deserialize, Serialize};

/// The name that leads to the newest revision of an item, as on the Hugging Face hub.
pub const NEWEST: &str = "main";
/// The first digits of a manifest's digest that lead to its revision: as many as a commit of Git has.
pub const COMMIT_DIGITS: usize = 40;

/// An item.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Item {
    pub revisions: BTreeMap<RevisionName, Revision>,
    /// The partners that may copy its released revisions, also later ones.
    pub shares: BTreeMap<DomainKey, Share>,
}

/// A revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    /// Its blobs. The first one is the manifest to which the revision leads.
    pub blobs: Vec<Blob>,
    pub state: State,
    /// The partner that has published it; `None` for this domain's own.
    pub from: Option<DomainKey>,
    /// Whether partners may get it from this domain. Only copies can lack this right.
    pub may_pass_on: bool,
    /// The number of its latest change.
    pub change: u64,
}

/// The state of a revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// It can change, and no partner sees it.
    Draft,
    /// It never changes.
    Released(Signed<Release>),
    /// New workloads should not use it.
    Withdrawn { release: Signed<Release>, reason: String },
    /// It is removed. The entry stays, so that partners learn it.
    Removed,
}

/// The right of a partner to copy an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// Whether the right has not ended.
    pub is_active: bool,
    /// Whether the partner may pass the item on.
    pub may_pass_on: bool,
    /// The number of the latest change of this right.
    pub change: u64,
}

impl Revision {
    /// Returns the digest of the manifest.
    pub fn manifest(&self) -> Option<Digest> {
        self.blobs.first().map(|blob| blob.digest)
    }

    /// Returns the number of bytes of all blobs.
    pub fn size(&self) -> u64 {
        self.blobs.iter().fold(0, |sum, blob| sum.saturating_add(blob.size))
    }

    /// Returns the release, unless it is a draft or removed.
    pub const fn release(&self) -> Option<&Signed<Release>> {
        match &self.state {
            State::Released(release) | State::Withdrawn { release, .. } => Some(release),
            State::Draft | State::Removed => None,
        }
    }

    /// Returns whether it has a blob or a manifest.
    pub(crate) fn has(&self, digest: Digest) -> bool {
        self.blobs.iter().any(|blob| blob.digest == digest)
    }

    /// Returns whether it is withdrawn.
    const fn is_withdrawn(&self) -> bool {
        matches!(self.state, State::Withdrawn { .. })
    }

    /// Returns whether it exists.
    pub const fn exists(&self) -> bool {
        !matches!(self.state, State::Removed)
    }
}

impl Item {
    /// Returns the revision to which a target leads. Unless a revision has such a name, [`NEWEST`] leads to the newest one, and the
    /// first [`COMMIT_DIGITS`] of a digest to its revision.
    pub fn find(&self, target: &Target) -> Option<(&RevisionName, &Revision)> {
        let name = match target {
            Target::Revision(name) => name,
            Target::Manifest(wanted) => return self.with_manifest(|digest| digest == *wanted),
        };
        let named = self.revisions.get_key_value(name).filter(|(_, revision)| revision.exists());
        named.or_else(|| match name.as_ref() {
            NEWEST => self.newest(),
            commit if commit.len() == COMMIT_DIGITS => {
                self.with_manifest(|digest| digest.to_string().starts_with(commit))
            }
            _ => None,
        })
    }

    /// Returns a revision with such a manifest. Several can have the same one, and a withdrawn one must not hide the others.
    fn with_manifest(&self, is_wanted: impl Fn(Digest) -> bool) -> Option<(&RevisionName, &Revision)> {
        let all = self
            .revisions
            .iter()
            .filter(|(_, revision)| revision.exists() && revision.manifest().is_some_and(&is_wanted));
        all.min_by_key(|(_, revision)| revision.is_withdrawn())
    }

    /// Returns the latest release that is not withdrawn. Drafts count only without any release: neither an upload nor a withdrawal
    /// may give a draft to the users of releases.
    fn newest(&self) -> Option<(&RevisionName, &Revision)> {
        let all = self.revisions.iter().filter(|(name, revision)| revision.exists() && subject(name).is_none());
        // A share renumbers the changes of releases, so their times come first.
        all.max_by_key(|(name, revision)| {
            let released = revision.release().and_then(Signed::claimed).map(|release| release.at);
            (released.is_some(), !revision.is_withdrawn(), released, name.as_ref() == "latest", revision.change)
        })
    }

    /// Returns the right of a partner, unless it has ended.
    pub fn share(&self, partner: &DomainKey) -> Option<&Share> {
        self.shares.get(partner).filter(|share| share.is_active)
    }

    /// Returns the revisions that partners may read: released ones, also if they are withdrawn, and attachments of these.
    pub fn readable(&self) -> impl Iterator<Item = (&RevisionName, &Revision)> {
        let is_released = |revision: &&Revision| revision.may_pass_on && revision.release().is_some();
        self.revisions.iter().filter(move |(name, revision)| match subject(name) {
            None => is_released(revision),
            Some(subject) => {
                let mut released = self.revisions.values().filter(is_released);
                revision.may_pass_on && revision.exists() && released.any(|release| release.has(subject))
            }
        })
    }

    /// Returns the attachments of a revision that belong to no other one.
    pub(crate) fn attachments(&self, of: &RevisionName) -> Vec<RevisionName> {
        let others = || {
            self.revisions.iter().filter(|(name, revision)| *name != of && subject(name).is_none() && revision.exists())
        };
        let belongs = |(name, revision): &(&RevisionName, &Revision)| {
            *name != of
                && revision.exists()
                && subject(name).is_some_and(|subject| {
                    self.revisions.get(of).is_some_and(|revision| revision.has(subject))
                        && !others().any(|(_, revision)| revision.has(subject))
                })
        };
        self.revisions.iter().filter(belongs).map(|(name, _)| name.clone()).collect()
    }
}

/// Returns the manifest to which a revision is attached. Clients store signatures and lists of contents of `sha256:DIGEST` as the
/// revision `sha256-DIGEST`, also with an ending such as `.sig`.
pub fn subject(name: &RevisionName) -> Option<Digest> {
    let name = name.to_string();
    let digest = name.strip_prefix("sha256-")?;
    digest.split('.').next()?.parse().ok()
}
