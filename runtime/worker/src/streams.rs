//! How a checkpoint holds a task's standard output and error, so that a resumed task continues them.

use std::{
    fs::{self, File},
    io::{self, Seek as _, SeekFrom},
    path::Path,
};

use serde::{Deserialize, Serialize};

use crate::{archive::STREAMS, delta::STREAMS as FOLDER, disk, parcel::Item, process, result};

/// Where a task's own output begins. The default stands for a checkpoint of an earlier version, which has none of it.
#[derive(Default, Clone, Copy, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Streams {
    /// The bytes of standard error before the task's, such as the output of the setup, which runs again.
    preamble: u64,
    /// Whether they go back to the start of the task.
    pub(crate) are_whole: bool,
}

impl Streams {
    /// Describes the streams of a task that is about to start.
    pub(crate) fn starting(output: &Path) -> Self {
        Self { preamble: fs::metadata(output.join(STREAMS[1])).map_or(0, |metadata| metadata.len()), are_whole: true }
    }

    /// Moves the streams out of an unpacked checkpoint, and describes the result.
    pub(crate) fn restore(self, saved: &Path, output: &Path) -> io::Result<Self> {
        let restored = Self { are_whole: self.are_whole, ..Self::starting(output) };
        let files = STREAMS.map(|name| File::open(saved.join(FOLDER).join(name)).ok());
        // Without their names, the files aren't charged to the job twice.
        discard(saved)?;
        for (stream, (file, start)) in files.into_iter().zip([0, self.preamble]).enumerate() {
            let Some(mut file) = file else { continue };
            file.seek(SeekFrom::Start(start))?;
            io::copy(&mut file, &mut process::append(output, stream)?)?;
        }
        Ok(restored)
    }
}

/// Lists the streams for a checkpoint.
pub(crate) fn items(output: &Path) -> impl Iterator<Item = Item> {
    result::streams(output).into_iter().map(|item| Item { name: Path::new(FOLDER).join(&item.name), ..item })
}

/// Removes the streams from an unpacked checkpoint.
fn discard(saved: &Path) -> io::Result<()> {
    let path = saved.join(FOLDER);
    if path.exists() { disk::remove_any(&path) } else { Ok(()) }
}
