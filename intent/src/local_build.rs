//! References to one build of an image that only the engine of the user's own node has.

use std::fmt;

use kernel::Digest;

/// Names under `.internal` never resolve on the internet, so nothing can mistake such a reference for a public image.
const PREFIX: &str = "engine.internal/";

/// An image that is pinned to this node, written as `engine.internal/NAME@sha256:ID`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalBuild {
    /// The image's name as the user wrote it.
    pub name: String,
    /// The image's id in the engine.
    pub id: Digest,
}

impl LocalBuild {
    pub fn parse(reference: &str) -> Option<Self> {
        let (name, id) = reference.strip_prefix(PREFIX)?.split_once("@sha256:")?;
        Some(Self { name: name.to_owned(), id: id.parse().ok()? })
    }

    /// Returns the reference by which the engine finds this build.
    pub fn engine_id(&self) -> String {
        format!("sha256:{}", self.id)
    }

    /// Tells the user how to run the image elsewhere.
    pub fn remedy(&self) -> String {
        format!("to use other nodes, submit the workload again with the image docker-daemon:{}", self.name)
    }

    /// Adds to this node's `obstacle` why no other node can help.
    pub fn explain(&self, obstacle: impl fmt::Display) -> String {
        format!("{obstacle}, and no other node has the local image {}: {}", self.name, self.remedy())
    }
}

impl fmt::Display for LocalBuild {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}@sha256:{}", self.name, self.id)
    }
}
