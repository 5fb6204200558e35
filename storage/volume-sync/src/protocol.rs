//! The requests to a source or a sink. Each gets one [`Response`], in order. New variants go at the end.

use std::{collections::BTreeMap, fmt, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    Error,
    blocks::{Blocks, Mask, digest},
    frames::{MAX_ITEMS, bounded},
    piece::{Piece, RelativePath},
};

/// A provider closes a stream that is silent for this long, which also ends a pause.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most blocks in one request: 1 MiB, so that even a slow link is never silent for long.
pub(crate) const MAX_BLOCKS: u32 = 128;

/// Identifies a volume among those of one workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VolumeId {
    digest: [u8; 6],
    /// Whether containers mount a single file of it. An engine would follow a link there, so it may hold only regular files.
    pub is_single_file: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    #[serde(deserialize_with = "bounded")]
    pub volumes: Vec<VolumeInfo>,
    /// Whether a container of the workload runs.
    pub is_running: bool,
}

impl Listing {
    /// Returns the id of the volume with this key. A provider that doesn't know a volume's key reports its id instead.
    pub fn id_of(&self, key: &str) -> VolumeId {
        self.volumes
            .iter()
            .map(|volume| volume.id)
            .find(|id| id.to_string() == key)
            .unwrap_or_else(|| VolumeId::of(key))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeInfo {
    pub id: VolumeId,
    /// The disk space that it takes; 0 only if it is empty.
    pub bytes: u64,
    /// Whether a copy into it has begun, but was not committed.
    pub is_incomplete: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    KeepAlive,
    List,
    Delete(VolumeId),
    Pause,
    /// Fails if the workload may have run since the pause.
    Resume,
    /// Selects the volume to read, and the file or folder in it.
    StartScan(VolumeId, RelativePath),
    /// Returns the next pieces; none at the end.
    Scan {
        with_blocks: bool,
    },
    Read(#[serde(deserialize_with = "bounded")] Vec<(Piece, Mask)>),
    /// Announces the volumes to write, with their sizes. They are incomplete from now on.
    Prepare(#[serde(deserialize_with = "bounded")] Vec<(VolumeId, u64)>),
    /// Returns [`Reply::Empty`] if the sink lacks all blocks.
    StartPass(VolumeId),
    /// Returns the blocks that the sink still lacks.
    Offer(#[serde(deserialize_with = "bounded")] Vec<Scanned>),
    Write(#[serde(deserialize_with = "bounded")] Vec<(Piece, Blocks)>),
    /// Removes all files that were not offered in this pass.
    EndPass,
    /// Declares all prepared volumes complete.
    Commit,
    /// Gives the keys of the volumes, each with the size to create it with, or 0. A provider asks for them with
    /// [`Error::Undeclared`].
    Declare(#[serde(deserialize_with = "bounded")] Vec<(String, u64)>),
    /// Like `Prepare`, but for complete volumes, which keep their old files until the commit.
    Stage(#[serde(deserialize_with = "bounded")] Vec<(VolumeId, u64)>),
    /// From a driver to its helper, after `Commit`: replaces the old files with the staged ones.
    Swap,
    /// Removes the staged files of a volume, or its old files after a swap.
    Discard(VolumeId),
}

/// A piece, and its blocks if they are sent without a request.
pub type Scanned = (Piece, Option<Blocks>);

pub type Response = Result<Reply, Error>;

#[derive(Debug, Serialize, Deserialize)]
pub enum Reply {
    Done,
    Listing(Listing),
    Pieces(#[serde(deserialize_with = "bounded")] Vec<Scanned>),
    Missing(#[serde(deserialize_with = "bounded")] Vec<Mask>),
    /// `None` for a file that is gone.
    Blocks(#[serde(deserialize_with = "bounded")] Vec<Option<Blocks>>),
    /// The listing of a workload that is running, and that its provider can't pause.
    Unpausable(Listing),
    Empty,
}

impl VolumeId {
    /// The only volume of a folder or an archive.
    pub const ONLY: Self = Self { digest: [0; 6], is_single_file: false };

    /// Returns the id of the volume that has this key in its pod.
    pub fn of(key: &str) -> Self {
        Self { digest: digest(key.as_bytes()), is_single_file: key.ends_with(".file") && !key.contains(['/', ':']) }
    }
}

impl fmt::Display for VolumeId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", hex::encode(self.digest), if self.is_single_file { "-file" } else { "" })
    }
}

impl FromStr for VolumeId {
    type Err = hex::FromHexError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let stem = text.strip_suffix("-file");
        Ok(Self { digest: hex::FromHex::from_hex(stem.unwrap_or(text))?, is_single_file: stem.is_some() })
    }
}

impl Listing {
    pub fn readable(&self, id: VolumeId) -> Result<&VolumeInfo, Error> {
        let volume = self.volumes.iter().find(|volume| volume.id == id).ok_or(Error::NotFound)?;
        if volume.is_incomplete { Err(Error::Incomplete) } else { Ok(volume) }
    }

    /// Checks that volumes of these sizes fit, in place of the listed ones with the same ids. `spare` is the free disk space.
    pub fn check_room(&self, incoming: &[(VolumeId, u64)], limit: u64, spare: u64) -> Result<(), Error> {
        let present = self.volumes.iter().map(|volume| (volume.id, volume.bytes));
        let after: BTreeMap<_, _> = present.clone().chain(incoming.iter().copied()).collect();
        let needed = after.values().copied().fold(0, u64::saturating_add);
        let used = present.map(|(_, bytes)| bytes).fold(0, u64::saturating_add);
        if limit == 0 {
            Err(Error::NoStorage)
        } else if after.len() > MAX_ITEMS {
            Err(Error::Failed("the workload has too many volumes: delete those that it no longer uses".to_owned()))
        } else if needed > limit {
            Err(Error::TooLarge { needed, limit })
        } else if used > limit.saturating_mul(2) {
            // The old files would leave no room for the first new one.
            Err(Error::TooLarge { needed: used, limit })
        } else if spare <= needed.saturating_sub(used) {
            Err(Error::DiskFull)
        } else {
            Ok(())
        }
    }

    /// Checks that volumes of these sizes fit beside the listed ones, and can then take their place.
    pub fn check_room_to_stage(&self, incoming: &[(VolumeId, u64)], limit: u64, spare: u64) -> Result<(), Error> {
        let mut needed: u64 = 0;
        for (id, bytes) in incoming {
            self.readable(*id)?;
            needed = needed.saturating_add(*bytes);
        }
        self.check_room(incoming, limit, u64::MAX)?;
        if spare <= needed { Err(Error::DiskFull) } else { Ok(()) }
    }
}

impl Request {
    /// Returns how long its response may take. Some requests visit every file, or wait for the disk.
    pub const fn timeout(&self) -> Duration {
        let is_slow = matches!(
            self,
            Self::List
                | Self::Delete(_)
                | Self::Prepare(_)
                | Self::EndPass
                | Self::Commit
                | Self::Stage(_)
                | Self::Swap
                | Self::Discard(_)
        );
        Duration::from_mins(if is_slow { 15 } else { 2 })
    }
}
