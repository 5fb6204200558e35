//! Notices the first change to a single mounted file. Until then it isn't data, so its pod can still move to another provider.

use std::time::Duration;

use driver::clock::now;

use super::pod_folder;
use super::sockets::{self, Command};
use super::workload::Workload;

/// The owner must know of a change before its next update, which would otherwise start from the submitted file.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
/// The pause after a look is this many times as long as it, so that large files take little processor time.
const REST: u32 = 50;

impl Workload {
    /// Completes when the volume of a file has become persistent.
    pub(super) async fn until_file_is_written(&self) {
        while !self.unwritten_files().is_empty() {
            let began = now();
            if self.keep_written_files().await {
                return;
            }
            tokio::time::sleep(((now() - began) * REST).clamp(LOOK_INTERVAL, sockets::TIMEOUT)).await;
        }
        std::future::pending().await
    }

    /// Makes the volumes of changed files persistent, and returns whether there were any.
    pub(super) async fn keep_written_files(&self) -> bool {
        let unwritten = self.unwritten_files();
        for number in &unwritten {
            if matches!(sockets::send(&self.folder, Command::IsChanged(*number)).await, Ok(1)) {
                let volume = &self.planned()[*number];
                pod_folder::mark(&self.folder, &self.engine.volume(&self.spec.id, volume)).await;
                // The owner learns its key from the report of its use. Later measurements make up for a failure.
                let _ = self.engine.describe_volume(&self.spec.id, &volume.key, None).await;
                let _ = self.measure_mounted(&[*number]).await;
            }
        }
        self.unwritten_files() != unwritten
    }

    fn unwritten_files(&self) -> Vec<usize> {
        self.volume_numbers(|volume| volume.is_single_file() && self.keeps_files() && !self.is_persistent(volume))
    }
}
