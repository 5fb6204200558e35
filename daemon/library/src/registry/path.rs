//! The objects of the OCI Distribution API. Names contain slashes, so a path is read from its end.

use blob_store::{UploadId, manifest::parse_digest};
use kernel::Digest;
use rear_proto::{
    Code, Refusal,
    library::{ItemName, RevisionName},
};

/// The object that a path names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Target {
    /// `/v2/`: shows that this is a registry.
    Base,
    /// The names of all items.
    Catalogue,
    /// A blob of an item.
    Blob(ItemName, Digest),
    /// The uploads of an item.
    Uploads(ItemName),
    /// An upload.
    Upload(ItemName, UploadId),
    /// A manifest of an item.
    Manifest(ItemName, Reference),
    /// The revisions of an item.
    Tags(ItemName),
}

/// How a client names a manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reference {
    Revision(RevisionName),
    Digest(Digest),
}

impl Target {
    /// Returns the object; `None` for an unknown path.
    ///
    /// # Errors
    /// If a name or a digest in it is invalid.
    pub(super) fn of(path: &str) -> Result<Option<Self>, Refusal> {
        let Some(path) = path.strip_prefix("/v2") else { return Ok(None) };
        if path.trim_matches('/').is_empty() {
            return Ok(Some(Self::Base));
        }
        let parts: Vec<_> = path.trim_start_matches('/').split('/').collect();
        let item = |parts: &[&str]| parts.join("/").parse::<ItemName>();
        let digest = |text: &str| {
            let invalid =
                || Refusal::new(Code::Malformed, format!("'{text}' is not a valid digest: only sha256 is supported"));
            parse_digest(text).ok_or_else(invalid)
        };
        Ok(Some(match *parts {
            ["_catalog"] => Self::Catalogue,
            [ref name @ .., "blobs", "uploads", ""] | [ref name @ .., "blobs", "uploads"] => Self::Uploads(item(name)?),
            [ref name @ .., "blobs", "uploads", id] => {
                let unknown = |_| Refusal::new(Code::NotFound, "there is no such upload");
                Self::Upload(item(name)?, id.parse().map_err(unknown)?)
            }
            [ref name @ .., "blobs", text] => Self::Blob(item(name)?, digest(text)?),
            [ref name @ .., "tags", "list"] => Self::Tags(item(name)?),
            // Without this list, clients keep one themselves, as a revision.
            [.., "referrers", _] => return Ok(None),
            [ref name @ .., "manifests", text] if text.contains(':') => {
                Self::Manifest(item(name)?, Reference::Digest(digest(text)?))
            }
            [ref name @ .., "manifests", text] => Self::Manifest(item(name)?, Reference::Revision(text.parse()?)),
            _ => return Ok(None),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_may_have_slashes() {
        let item = |name: &str| name.parse::<ItemName>().unwrap();
        let empty = Digest::of(b"");
        let cases = [
            ("/v2/", Target::Base),
            ("/v2/_catalog", Target::Catalogue),
            ("/v2/team/app/tags/list", Target::Tags(item("team/app"))),
            ("/v2/blobs/blobs/uploads/", Target::Uploads(item("blobs"))),
            ("/v2/a/manifests/3", Target::Manifest(item("a"), Reference::Revision("3".parse().unwrap()))),
        ];
        for (path, target) in cases {
            assert_eq!(Target::of(path).unwrap(), Some(target), "{path}");
        }
        let by_digest = format!("/v2/a/b/manifests/sha256:{empty}");
        assert_eq!(Target::of(&by_digest).unwrap(), Some(Target::Manifest(item("a/b"), Reference::Digest(empty))));
        assert_eq!(Target::of("/v1/status").unwrap(), None);
        assert!(Target::of("/v2/A/tags/list").is_err());
        assert!(Target::of("/v2/a/blobs/sha512:00").is_err());
    }
}
