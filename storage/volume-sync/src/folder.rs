//! Volumes in a file system.
//!
//! | file | contents |
//! |---|---|
//! | `source.rs`, `sink.rs` | reads a volume that may be changing; writes one that nothing else uses |
//! | `walk.rs` | the paths that belong to a volume, and their size |
//! | `attributes.rs` | the owner, mode and time of a file |
//! | `cache.rs` | the digests of files that have not changed |
//! | `renames.rs` | the files that only have a new name |
//! | `staging.rs` | where new files wait until they replace the old ones |

mod attributes;
mod cache;
mod renames;
mod sink;
mod source;
mod staging;
mod walk;

use std::{
    collections::BTreeMap,
    io::{Read, Write},
    path::PathBuf,
};

use serde::{Deserialize, Serialize};

pub use self::staging::STAGING_FOLDER;
use self::{sink::FolderSink, source::FolderSource};
use crate::{
    VolumeId, frames,
    server::{Server, Sink},
};

/// The file in a copy of a volume that lists the files which were submitted to it.
pub const RECORD: &str = ".tombolo-files";

/// The folders with the volumes of one workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Folders {
    pub roots: BTreeMap<VolumeId, PathBuf>,
    /// Where volumes may have their [`RECORD`], out of the reach of containers. A copy from the volume includes that file. A copy
    /// into the volume removes it, since the new files bring their own.
    pub records: BTreeMap<VolumeId, PathBuf>,
    /// The most bytes in all of them; `None` if they may only be read.
    pub write_limit: Option<u64>,
    /// A time well in the past, in seconds since 1970. Files that have not changed since then are hashed only once.
    pub settled_before: Option<i64>,
}

impl Folders {
    /// Responds to requests until the input ends or is invalid. This blocks.
    pub fn serve(self, mut input: impl Read, mut output: impl Write) {
        let mut server = self.server();
        while let Ok(request) = frames::read(&mut input)
            && frames::write(&mut output, &server.respond(request)).is_ok()
        {}
    }

    pub(crate) fn server(self) -> Server {
        let sink = self.write_limit.map(|limit| FolderSink::new(self.roots.clone(), self.records.clone(), limit));
        let sink = sink.map(|sink| Box::new(sink) as Box<dyn Sink>);
        let source = FolderSource::new(self.roots, self.records, self.settled_before);
        Server { source: Some(Box::new(source)), sink }
    }
}
