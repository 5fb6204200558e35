//! The library: models, images, components and other files that domains publish and share.
//!
//! An item has a name and revisions. A revision leads to an OCI manifest, and that to blobs; all are named by their SHA-256.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use kernel::{Digest, DomainKey, FederationId, FlavourId, Key, NodeId, Time};
use serde::{Deserialize, Serialize};

use crate::{
    limits::{MAX_TEXT, MAX_WORD},
    membership::{Credentials, CredentialsError, Member},
    refusal::{Code, Refusal},
    signed::{Signable, Signed},
};

/// The most blobs of a revision, with its manifests.
pub const MAX_BLOBS: usize = 512;
/// The most revisions in one answer.
pub const MAX_CHANGES: usize = 256;
/// The most bytes in one answer to [`LibraryRequest::Blob`] or [`LibraryRequest::Tree`].
pub const MAX_PIECE: u64 = 16 << 20;

/// The name of an item, such as `heart` or `team/app`, in the form of the OCI Distribution API.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ItemName(String);

/// The name of a revision, such as `3` or `v1.2`, in the form of a tag of the OCI Distribution API.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RevisionName(String);

impl ItemName {
    /// Returns whether the name has the right form.
    fn is_valid(name: &str) -> bool {
        let is_word = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
        let part = |part: &str| {
            let separators = part.split(is_word).filter(|separator| !separator.is_empty());
            let are_known = separators
                .into_iter()
                .all(|separator| matches!(separator, "." | "_" | "__") || separator.bytes().all(|c| c == b'-'));
            part.starts_with(is_word) && part.ends_with(is_word) && are_known
        };
        name.len() <= MAX_WORD && name.split('/').all(part)
    }
}

impl RevisionName {
    /// Returns whether the name has the right form.
    fn is_valid(name: &str) -> bool {
        let is_word = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        name.len() <= 128
            && name.starts_with(is_word)
            && name.chars().all(|letter| is_word(letter) || ".-".contains(letter))
    }
}

/// Implements the conversions of a name.
macro_rules! name {
    ($name:ident, $rule:literal) => {
        impl FromStr for $name {
            type Err = Refusal;

            fn from_str(name: &str) -> Result<Self, Refusal> {
                let shown: String = name.chars().take(80).collect();
                let refusal = || Refusal::new(Code::Malformed, format!("'{shown}' {}", $rule));
                Self::is_valid(name).then(|| Self(name.to_owned())).ok_or_else(refusal)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }
    };
}

name!(ItemName, "is not a valid item name: use lower-case letters and digits, separated by a single . _ - or /");
name!(RevisionName, "is not a valid revision name: use at most 128 letters, digits, and . _ -");

/// The registry in references to the library, such as `library.internal/heart:3`.
pub const REGISTRY: &str = "library.internal";
/// The word among the runtimes of offers for nodes that run images from their borrowers' libraries.
pub const IMAGES: &str = "library-images";
/// The start of the items that hold local images, so that they never replace a user's own drafts.
pub const IMPORTED: &str = "imported/";
/// The word for nodes whose containers can mount files from there.
pub const FILES: &str = "library-files";
/// The item in references to the input of a job. The library doesn't list it, and keeps its files while a job needs them.
pub const JOB_INPUT: &str = "tombolo.job-input";

/// A reference to a revision, as workloads use it: by its name (`library.internal/heart:3`), or by the digest of its manifest
/// (`library.internal/heart@sha256:…`), which stays the same.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reference {
    /// The item.
    pub item: ItemName,
    /// The revision of the item.
    pub target: Target,
}

/// The revision in a [`Reference`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Target {
    /// By name.
    Revision(RevisionName),
    /// By the digest of its manifest.
    Manifest(Digest),
}

impl Reference {
    /// Returns whether a reference of an image leads to the library.
    pub fn is_one(reference: &str) -> bool {
        reference.strip_prefix(REGISTRY).is_some_and(|rest| rest.starts_with('/'))
    }

    /// Returns the digest of the manifest, if the reference has it.
    pub const fn manifest(&self) -> Option<Digest> {
        match self.target {
            Target::Revision(_) => None,
            Target::Manifest(digest) => Some(digest),
        }
    }
}

impl FromStr for Reference {
    type Err = Refusal;

    /// Without a revision, the reference means `latest`, as for other registries.
    fn from_str(text: &str) -> Result<Self, Refusal> {
        let wrong = || {
            let shown: String = text.chars().take(80).collect();
            let form = format!("use {REGISTRY}/ITEM:REVISION");
            Refusal::new(Code::Malformed, format!("'{shown}' is not a valid library reference: {form}"))
        };
        let path = text.strip_prefix(REGISTRY).and_then(|rest| rest.strip_prefix('/')).ok_or_else(wrong)?;
        let (item, target) = if let Some((item, digest)) = path.split_once('@') {
            // Other tools write the tag, too: `heart:3@sha256:…`.
            let item = item.split_once(':').map_or(item, |(item, _)| item);
            let digest = digest.strip_prefix("sha256:").and_then(|digest| digest.parse().ok()).ok_or_else(wrong)?;
            (item, Target::Manifest(digest))
        } else {
            let (item, revision) = path.split_once(':').unwrap_or((path, "latest"));
            (item, Target::Revision(revision.parse()?))
        };
        Ok(Self { item: item.parse()?, target })
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.target {
            Target::Revision(name) => write!(f, "{REGISTRY}/{}:{name}", self.item),
            Target::Manifest(digest) => write!(f, "{REGISTRY}/{}@sha256:{digest}", self.item),
        }
    }
}

/// A blob of a revision: a manifest, a configuration, a layer or a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blob {
    /// The SHA-256 of its bytes.
    pub digest: Digest,
    /// The number of its bytes.
    pub size: u64,
}

/// A released revision. The supernode that releases it signs this record, so every receiver can verify the domain of origin and the
/// files. A release never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    /// The domain of origin.
    pub domain: DomainKey,
    /// The signer.
    pub by: NodeId,
    /// The signer's proof of membership.
    pub credentials: Credentials,
    /// When it was signed, by the signer's clock.
    pub at: Time,
    /// The item's name in the domain of origin.
    pub item: ItemName,
    /// The revision.
    pub revision: RevisionName,
    /// All blobs. The first one is the manifest to which the revision leads.
    pub blobs: Vec<Blob>,
    /// The licence, as an SPDX expression.
    pub licence: String,
    /// A text for people.
    pub description: String,
}

impl Release {
    /// Returns the manifest to which the revision leads.
    pub fn manifest(&self) -> Option<Digest> {
        self.blobs.first().map(|blob| blob.digest)
    }

    /// Returns the number of bytes of all blobs.
    pub fn size(&self) -> u64 {
        self.blobs.iter().fold(0, |sum, blob| sum.saturating_add(blob.size))
    }

    /// Verifies a signed release, and that its signer was a member of the domain of origin at that time.
    ///
    /// # Errors
    /// The first link that is invalid.
    pub fn verify(signed: &Signed<Self>) -> Result<(&Self, Member), CredentialsError> {
        let by = signed.claimed().map_or(NodeId([0; 32]), |release| release.by);
        let release = signed.open(&by)?;
        let member = release.credentials.verify(&release.domain, &release.by, release.at)?;
        Ok((release, member))
    }
}

impl Signable for Release {
    const TAG: &'static str = "tombolo release 1";

    fn validate(&self) -> Result<(), Refusal> {
        let malformed = |what| Refusal::new(Code::Malformed, format!("the release has {what}"));
        if !ItemName::is_valid(&self.item.0) || !RevisionName::is_valid(&self.revision.0) {
            return Err(malformed("an invalid name"));
        }
        if self.blobs.is_empty() || self.blobs.len() > MAX_BLOBS {
            return Err(malformed("no blobs, or too many"));
        }
        if self.licence.len() > MAX_WORD || self.description.len() > MAX_TEXT {
            return Err(malformed("a text that is too long"));
        }
        Ok(())
    }
}

/// A request to the library of another node. Requests and answers are on a stream of their own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LibraryRequest {
    /// CHANGES: the revisions that the sender may see, and that have changed since an earlier answer.
    Changes {
        /// The position of the earlier answer; the default for everything.
        after: Position,
        /// Selects items by name; `*` stands for any letters.
        pattern: String,
    },
    /// BLOB: a piece of a blob. The bytes follow the answer.
    Blob {
        /// An item that has the blob.
        item: ItemName,
        /// The blob.
        digest: Digest,
        /// The first byte.
        from: u64,
        /// The number of bytes; at most [`MAX_PIECE`].
        length: u64,
    },
    /// PROOF: the sender has this blob already, from somebody else, and asks whether the receiver has it, too.
    Proof {
        /// An item that has the blob.
        item: ItemName,
        /// The blob.
        digest: Digest,
        /// A random number.
        nonce: [u8; 32],
    },
    /// FIND: the revision that a node of the same domain wants to use.
    Find(Reference),
    /// FEDERATIONS: the federations of the domain, for its nodes; with an id, only that one with its decisions. The answer is `Blob`,
    /// followed by their JSON as in the local API.
    Federations(Option<FederationId>),
    /// STATUS: the present state of the domain's partners, loans and pools, for its nodes. The answer is `Blob`,
    /// followed by JSON.
    Status,
    /// TERMS: a provider is about to fetch a folder that its workload mounts, and only keeps it if it gets the terms.
    Terms {
        /// The folder's manifest.
        manifest: Digest,
        /// The number of bytes that the provider lacks.
        missing: u64,
    },
    /// REGISTRY_ACCESS: a provider is about to pull an image for its workload, and asks for the current logins.
    RegistryAccess,
    /// IMAGE_TAG: a provider asks for the tag of an image that its workload names by the digest of this manifest.
    ImageTag(Digest),
    /// TREE: a provider asks for bytes of a local folder that its workload mounts. The answer is `Blob`, followed by them.
    Tree {
        /// The folder.
        item: ItemName,
        /// The manifest of its version.
        manifest: Digest,
        /// What the ranges refer to.
        part: TreePart,
        /// Together at most [`MAX_PIECE`] bytes.
        ranges: Vec<Range<u64>>,
    },
}

/// What a provider can read of a tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TreePart {
    /// The lengths and digests of the index's pages.
    Outline,
    /// Its entries.
    Index,
    /// The bytes of all its files, in the order of the index.
    Content,
}

/// Returns the beginning of the text whose SHA-256 proves that a node has a blob; the bytes of the blob follow.
pub fn proof_start(nonce: &[u8; 32]) -> Vec<u8> {
    [b"tombolo library proof 1", &nonce[..]].concat()
}

/// A position in the list of changes of one library. Each run of its node has a list of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Position {
    /// The run.
    pub run: u32,
    /// The number of the latest known change.
    pub change: u64,
}

/// The answer to a [`LibraryRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LibraryAnswer {
    /// To `Changes`.
    Changes {
        /// At most [`MAX_CHANGES`], in the order of their numbers.
        changes: Vec<Change>,
        /// The position for the next request.
        next: Position,
        /// Whether there are more.
        more: bool,
    },
    /// To `Blob` and `Federations`: the number of bytes that follow.
    Blob(u64),
    /// To all.
    Refused(Refusal),
    /// To `Proof`: the SHA-256 of [`proof_start`] and the bytes of the blob.
    Proof(Digest),
    /// To `Find`: the digest of the revision's manifest.
    Found(Digest),
    /// To `Terms`.
    Terms(FolderTerms),
    /// To `RegistryAccess`.
    Grant(RegistryGrant),
    /// To `ImageTag`: the name of the revision.
    Tag(String),
}

/// What a borrower gives a provider for one pull from a registry.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct RegistryGrant {
    /// Identifies the replicas that were submitted together, for which one pull is enough.
    pub submission: Option<Key>,
    /// Files in the format of Docker's `config.json`, with at most [`MAX_LOGINS`](crate::limits::MAX_LOGINS) bytes in all.
    pub logins: Vec<String>,
}

crate::growing!(RegistryGrant);

/// Leaves out the logins, which are secret.
impl fmt::Debug for RegistryGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegistryGrant").finish_non_exhaustive()
    }
}

/// What a provider stores with a folder, so that its owner can delete it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct FolderTerms {
    /// The SHA-256 of the secret that deletes it.
    pub lock: Digest,
    /// The value with which the provider confirms that deletion.
    pub receipt: FlavourId,
}

crate::growing!(FolderTerms);

impl From<Refusal> for LibraryAnswer {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Code> for LibraryAnswer {
    fn from(code: Code) -> Self {
        Self::Refused(code.into())
    }
}

/// A change that a partner may see.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// A revision is released.
    Released {
        /// The item's name here. The release has the name in the domain of origin.
        item: ItemName,
        /// The release.
        release: Signed<Release>,
        /// Whether the receiver may pass it on to its partners.
        may_pass_on: bool,
    },
    /// A revision is withdrawn: running workloads may use it, and new ones should not.
    Withdrawn {
        /// The item.
        item: ItemName,
        /// The revision.
        revision: RevisionName,
        /// The reason.
        reason: String,
    },
    /// A revision, or the whole item, is gone for the receiver, who doesn't learn why.
    Gone {
        /// The item.
        item: ItemName,
        /// The revision; `None` for all.
        revision: Option<RevisionName>,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_the_distribution_api() {
        for name in ["heart", "team/app", "a.b_c__d--e/f", "0"] {
            assert_eq!(name.parse::<ItemName>().unwrap().to_string(), name);
        }
        for name in ["", "Heart", "/a", "a/", "a//b", "a..b", "-a", "a___b", "ä", "a b"] {
            assert!(name.parse::<ItemName>().is_err(), "{name}");
        }
        assert!("v1.2-rc_1".parse::<RevisionName>().is_ok());
        for name in ["", ".a", "-a", "a/b", "a:b"] {
            assert!(name.parse::<RevisionName>().is_err(), "{name}");
        }
    }

    #[test]
    fn references_lead_to_a_revision_or_a_manifest() {
        let digest = "ab".repeat(32);
        for (text, read) in [
            ("library.internal/heart:3".to_owned(), "library.internal/heart:3".to_owned()),
            ("library.internal/team/app".to_owned(), "library.internal/team/app:latest".to_owned()),
            (format!("library.internal/heart:3@sha256:{digest}"), format!("library.internal/heart@sha256:{digest}")),
        ] {
            assert_eq!(text.parse::<Reference>().unwrap().to_string(), read);
        }
        for text in ["heart:3", "library.internalx/heart:3", "library.internal/Heart:3", "library.internal/a@sha256:0"]
        {
            assert!(text.parse::<Reference>().is_err(), "{text}");
        }
        assert!(Reference::is_one("library.internal/heart"));
        assert!(!Reference::is_one("library.internal.org/heart"));
    }
}
