//! The description of a volume, in pieces of limited size. Each piece can be understood without the others.

use std::{collections::BTreeMap, ffi::OsStr, os::unix::ffi::OsStrExt as _, path::Path};

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use tree::Extended;

use crate::{
    Error,
    blocks::{BLOCK, CHUNK, Digest, Digests, digest},
    frames::bounded,
};

/// The limits of Linux for a path, and for one name in it.
const MAX_PATH: usize = 4095;
const MAX_NAME: usize = 255;
/// The size of the largest file in ext4.
const MAX_SIZE: u64 = 16 << 40;
/// The most chunks to remember: 128 GiB of files, in about 20 MiB of memory.
const MAX_KNOWN: usize = 1 << 19;

/// A folder, a link, or a part of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    pub(crate) path: RelativePath,
    pub(crate) attributes: Attributes,
    pub(crate) kind: Kind,
}

/// A path that consists only of names. The empty one is the volume itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "ByteBuf")]
pub struct RelativePath(ByteBuf);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attributes {
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(crate) mode: u32,
    /// Seconds since 1970, and nanoseconds.
    pub(crate) modified: (i64, u32),
    #[serde(deserialize_with = "bounded")]
    pub(crate) extended: Vec<(String, ByteBuf)>,
    /// Whether the original has extended attributes that are not copied.
    pub(crate) is_partial: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    Folder,
    File(Span),
    Symlink(ByteBuf),
    /// Another name for an earlier file or symbolic link.
    HardLink(RelativePath),
    /// A socket, a pipe or a device, which is not copied.
    Special,
}

/// One chunk of a file, or a hole of any length.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    pub(crate) file_size: u64,
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// Empty for a hole.
    pub(crate) digests: Digests,
}

/// The chunks that a sink has, by their places in large files.
#[derive(Default)]
pub(crate) struct KnownChunks(BTreeMap<[u8; 12], Digest>);

impl Piece {
    pub(crate) fn check(&self) -> Result<(), Error> {
        let is_valid = match &self.kind {
            Kind::Folder => true,
            _ if self.path.parent().is_none() => false,
            Kind::File(span) => span.is_valid(),
            Kind::Symlink(target) => (1..=MAX_PATH).contains(&target.len()) && !target.contains(&0),
            Kind::HardLink(_) | Kind::Special => true,
        };
        if is_valid && self.attributes.is_valid() { Ok(()) } else { Err(Error::Protocol) }
    }

    pub(crate) const fn span(&self) -> Option<&Span> {
        if let Kind::File(span) = &self.kind { Some(span) } else { None }
    }

    pub(crate) fn checked_span(&self) -> Result<&Span, Error> {
        self.check()?;
        self.span().ok_or(Error::Protocol)
    }
}

impl RelativePath {
    pub(crate) fn new(path: &Path) -> Result<Self, Error> {
        let parsed = Self::try_from(ByteBuf::from(path.as_os_str().as_bytes()));
        parsed.map_err(|_| Error::Failed(format!("a path is invalid or too long: {}", path.display())))
    }
}

impl TryFrom<ByteBuf> for RelativePath {
    type Error = Error;

    fn try_from(bytes: ByteBuf) -> Result<Self, Error> {
        let is_name = |name: &[u8]| !matches!(name, b"" | b"." | b"..") && name.len() <= MAX_NAME && !name.contains(&0);
        let is_valid = bytes.is_empty() || bytes.len() <= MAX_PATH && bytes.split(|byte| *byte == b'/').all(is_name);
        if is_valid { Ok(Self(bytes)) } else { Err(Error::Protocol) }
    }
}

impl std::ops::Deref for RelativePath {
    type Target = Path;

    fn deref(&self) -> &Path {
        Path::new(OsStr::from_bytes(&self.0))
    }
}

impl Attributes {
    pub(crate) fn new(plain: tree::Attributes, Extended { values, is_partial }: Extended) -> Self {
        let (user, group) = plain.owner.unwrap_or_default();
        let mode = plain.mode.unwrap_or_default();
        let extended = values.into_iter().map(|(name, value)| (name, value.into())).collect();
        Self { user, group, mode, modified: plain.modified.unwrap_or_default(), extended, is_partial }
    }

    pub(crate) const fn plain(&self) -> tree::Attributes {
        tree::Attributes { mode: Some(self.mode), modified: Some(self.modified), owner: Some((self.user, self.group)) }
    }

    pub(crate) fn extended(&self) -> Extended {
        let values = self.extended.iter().map(|(name, value)| (name.clone(), value.to_vec())).collect();
        Extended { values, is_partial: self.is_partial }
    }

    fn is_valid(&self) -> bool {
        self.user.max(self.group) < u32::MAX
            && self.mode <= 0o7777
            && self.modified.1 < 1_000_000_000
            && self.extended().is_valid()
    }
}

impl Span {
    pub(crate) const fn length(&self) -> u64 {
        self.end - self.start
    }

    pub(crate) fn is_zero(&self) -> bool {
        self.digests.non_zero().count() == 0
    }

    fn is_valid(&self) -> bool {
        let blocks = self.digests.count() as u64;
        self.file_size <= MAX_SIZE
            && self.end <= self.file_size
            && (self.start < self.end || self.start == 0 && self.file_size == 0)
            && self.start.is_multiple_of(CHUNK)
            && (blocks == 0 || self.length() <= CHUNK && blocks == self.length().div_ceil(BLOCK as u64))
    }
}

impl KnownChunks {
    pub(crate) fn get(&self, path: &RelativePath, span: &Span) -> Option<Digest> {
        self.0.get(&Self::key(path, span)?).copied()
    }

    pub(crate) fn insert(&mut self, path: &RelativePath, span: &Span, id: Digest) {
        if let Some(key) = Self::key(path, span).filter(|key| self.0.len() < MAX_KNOWN || self.0.contains_key(key)) {
            self.0.insert(key, id);
        }
    }

    fn key(path: &RelativePath, span: &Span) -> Option<[u8; 12]> {
        (span.length() == CHUNK).then(|| digest(&[&span.start.to_be_bytes(), path.0.as_slice()].concat()))
    }
}
