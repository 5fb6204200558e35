//! Notices the first change to a single mounted file. Until then it isn't data, so its pod can still move to another provider.

use std::collections::BTreeMap;
use std::time::Duration;

use driver::clock::now;

use crate::engine::Engine;
use crate::engine::parts::Parts;
use crate::namespace::pod_folder;
use crate::namespace::program::Program;
use crate::namespace::sockets::{self, Command};
use crate::pod::Workload;

/// Until the owner knows of a change, a failover would start from the submitted file.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
/// The pause after a look is this many times as long as it, so that large files take little processor time.
const REST: u32 = 50;

impl Workload {
    /// Completes when the volume of a file has become persistent.
    pub(crate) async fn until_file_is_written(&self) {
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
    pub(crate) async fn keep_written_files(&self) -> bool {
        let unwritten = self.unwritten_files();
        for number in &unwritten {
            if matches!(sockets::send(&self.folder, Command::IsChanged(*number)).await, Ok(1)) {
                let volume = &self.planned()[*number];
                pod_folder::mark(&self.folder, &self.engine.volume(&self.spec.id, volume)).await;
                // The owner learns its key from the report of its use. Later measurements make up for a failure.
                let _ = self.measure_mounted(&[*number]).await;
            }
        }
        self.unwritten_files() != unwritten
    }

    pub(crate) fn unwritten_files(&self) -> Vec<usize> {
        self.volume_numbers(|volume| volume.is_single_file() && self.keeps_files() && !self.is_persistent(volume))
    }
}

impl Engine {
    /// Keeps the files that a stopped pod has changed while the node or the namespace was down, and those that can't be checked.
    pub(crate) async fn keep_changed_files(&self, id: &str, parts: &mut Parts, program: &Program, args: &[String]) {
        // With Docker's lifetimes, all other volumes on the disk are persistent.
        if !parts.keeps_files || parts.scratch.is_empty() {
            return;
        }
        let folder = self.pod_folder(id);
        let locks = self.locks.of(&folder);
        let _turn = locks.volumes.lock().await;
        let mut is_changed: BTreeMap<_, _> = parts.scratch.iter().map(|name| (name.clone(), 1)).collect();
        if let Err(error) = self.read_volumes(id, &mut is_changed, Command::IsChanged, program, args).await {
            tracing::warn!(id, %error, "cannot check the mounted files of a pod");
        }
        for name in parts.scratch.extract_if(.., |name| is_changed[name] == 1) {
            pod_folder::mark(&folder, &name).await;
            parts.persistent.insert(name);
        }
    }
}
