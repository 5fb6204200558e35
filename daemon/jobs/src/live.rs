//! Caches the live output of a slot's latest run, to avoid downloading it again with the result.
//!
//! It is only a cache: its files have no names, and the result's digest decides whether their bytes were right.

use std::{
    fs::File,
    io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use tokio::{sync::Mutex, task::spawn_blocking};

use crate::LiveOutput;

#[derive(Clone, Default)]
pub(crate) struct Live(Arc<Mutex<Option<Spool>>>);

/// The start of a run's standard output and error.
pub(crate) struct Spool {
    run: u64,
    /// Each with its length.
    pub(crate) streams: [(File, u64); 2],
}

impl Spool {
    pub(crate) fn size(&self) -> u64 {
        self.streams.iter().map(|(_, length)| length).sum()
    }
}

impl Live {
    /// Adds output that begins at these offsets, and returns it.
    pub(crate) async fn keep(&self, folder: PathBuf, from: [u64; 2], output: LiveOutput) -> io::Result<LiveOutput> {
        let mut spool = Arc::clone(&self.0).lock_owned().await;
        let keeping = move || {
            let earlier = spool.take().filter(|spool| spool.run == output.run);
            *spool = extended(earlier, &folder, from, &output).ok();
            output
        };
        Ok(spawn_blocking(keeping).await?)
    }

    pub(crate) async fn take(&self, run: u64) -> Option<Spool> {
        self.0.lock().await.take_if(|spool| spool.run == run)
    }

    pub(crate) async fn discard(&self) {
        *self.0.lock().await = None;
    }
}

fn extended(earlier: Option<Spool>, folder: &Path, from: [u64; 2], output: &LiveOutput) -> io::Result<Spool> {
    let mut streams = match earlier {
        Some(earlier) => earlier.streams,
        None => [(tempfile::tempfile_in(folder)?, 0), (tempfile::tempfile_in(folder)?, 0)],
    };
    for (((file, length), from), bytes) in streams.iter_mut().zip(from).zip(&output.streams) {
        if from <= *length {
            file.write_all_at(bytes, from)?;
            *length = (from + bytes.len() as u64).max(*length);
        }
    }
    Ok(Spool { run: output.run, streams })
}
