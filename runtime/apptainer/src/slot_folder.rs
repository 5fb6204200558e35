//! The files of a slot.
//!
//! ```text
//! id       the id of the workload
//! job/     the worker's volume, which stays until its borrower has the results
//! run/     everything that only lasts for one run: the worker's socket, /tmp, the home folder, changes to the image
//! ```

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    os::{fd::AsRawFd as _, unix::net::UnixListener},
    path::{Path, PathBuf},
};

use driver::data::DataReport;
use kernel::Key;
use tokio::net::UnixStream;

use crate::tree::{self, blocking};

/// The name of the worker's volume in reports.
pub(crate) const JOB_VOLUME: &str = "job";

#[derive(Clone)]
pub(crate) struct SlotFolder(PathBuf);

impl SlotFolder {
    pub(crate) fn new(slots: &Path, id: &str) -> Self {
        Self(slots.join(Key::derive("slot folder", &[id.as_bytes()]).to_string()))
    }

    /// Returns the ids of all slots that have a folder.
    pub(crate) fn ids(slots: &Path) -> io::Result<BTreeSet<String>> {
        let mut ids = BTreeSet::new();
        for entry in fs::read_dir(slots)? {
            ids.extend(fs::read_to_string(entry?.path().join("id")));
        }
        Ok(ids)
    }

    pub(crate) fn job(&self) -> PathBuf {
        self.0.join(JOB_VOLUME)
    }

    pub(crate) fn run(&self) -> PathBuf {
        self.0.join("run")
    }

    /// Creates what is missing, and empties the folder of the run.
    pub(crate) async fn prepare(&self, id: &str) -> io::Result<()> {
        self.clear_run().await?;
        fs::create_dir_all(self.run())?;
        fs::write(self.0.join("id"), id)?;
        fs::create_dir_all(self.job())
    }

    pub(crate) async fn clear_run(&self) -> io::Result<()> {
        let run = self.run();
        blocking(move || tree::remove(&run)).await
    }

    pub(crate) async fn remove(&self) -> io::Result<()> {
        let folder = self.0.clone();
        blocking(move || tree::remove(&folder)).await
    }

    /// Measures the worker's volume; `None` if there is none.
    pub(crate) async fn report(&self) -> Option<DataReport> {
        let job = Some(self.job()).filter(|job| job.exists())?;
        let mut report = DataReport::default();
        report.volumes.insert(JOB_VOLUME.to_owned());
        report.bytes = blocking(move || Ok(tree::size(&job))).await.unwrap_or_default();
        Some(report)
    }

    pub(crate) fn listen(&self) -> io::Result<UnixListener> {
        UnixListener::bind(socket_in(&File::open(self.run())?))
    }

    pub(crate) async fn connect(&self) -> io::Result<UnixStream> {
        let run = File::open(self.run())?;
        UnixStream::connect(socket_in(&run)).await
    }
}

/// Returns a path for the worker's socket that is short enough, however deep its folder is.
fn socket_in(folder: &File) -> String {
    format!("/proc/self/fd/{}/worker", folder.as_raw_fd())
}
