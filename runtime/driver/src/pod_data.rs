//! What a driver knows about the data of one pod: its options, the volumes that must exist, and the latest report.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rear_proto::data::VolumeUsage;
use tokio::sync::watch;

use crate::clock::now;
use crate::data::{DataOptions, DataReport, PodOptions};
use crate::lifecycle::{Ended, Lifecycle};
use crate::spec::Restart;
use crate::{Cause, Reason};

/// How long the report warns of a kill, so that the owner also learns of one in the night.
const KILL_WARNING: Duration = Duration::from_hours(24);

/// The data of one pod, shared between its driver and its task.
pub struct PodData {
    options: watch::Sender<DataOptions>,
    owner: Option<String>,
    /// All persistent volumes that the pod has had.
    known: Mutex<BTreeSet<String>>,
    report: Mutex<Option<DataReport>>,
    conflicts: Mutex<Vec<String>>,
    /// The warning about the latest kill, with its time.
    kill: Mutex<Option<(String, Instant)>>,
}

impl PodData {
    /// Creates the state of a pod whose volumes the driver has yet to look at.
    pub fn new(options: &PodOptions) -> Self {
        Self {
            options: watch::Sender::new(options.data),
            owner: options.owner.clone(),
            known: Mutex::new(options.volumes.clone()),
            report: Mutex::default(),
            conflicts: Mutex::default(),
            kill: Mutex::default(),
        }
    }

    /// Returns the current options.
    pub fn options(&self) -> DataOptions {
        *self.options.borrow()
    }

    /// Returns the labels that tell an operator whose workload this is, with a prefix before each key. They must never decide
    /// whether a container is up to date: existing containers may lack them, and would lose their files.
    pub fn labels(&self, prefix: &str, workload: &str) -> Vec<(String, String)> {
        let names = [
            ("owner", self.owner.clone()),
            ("application", self.options().application.map(String::from)),
            ("name", Some(workload.to_owned())),
        ];
        // An unknown name is empty rather than absent, since a container would inherit the label from its image.
        names
            .into_iter()
            .map(|(key, name)| (format!("{prefix}{key}"), label_value(&name.unwrap_or_default())))
            .collect()
    }

    /// Replaces the options.
    pub fn adjust(&self, options: DataOptions) {
        self.options.send_if_modified(|known| std::mem::replace(known, options) != options);
    }

    /// Returns the options, with each later change.
    pub fn follow(&self) -> watch::Receiver<DataOptions> {
        self.options.subscribe()
    }

    /// Returns whether a pod with this policy runs again after its provider has stopped it.
    pub fn resumes(&self, restart: Restart) -> bool {
        restart != Restart::Never || self.options().resumes
    }

    /// Returns all persistent volumes that the pod has had.
    pub fn known(&self) -> BTreeSet<String> {
        self.known.lock().clone()
    }

    /// Returns the latest report.
    pub fn report(&self) -> Option<DataReport> {
        let mut report = self.report.lock().clone()?;
        let kill = self.kill.lock().clone().filter(|(_, at)| now() - *at < KILL_WARNING);
        report.warnings = kill.map(|(text, _)| text).into_iter().chain(self.conflicts.lock().clone()).collect();
        Some(report)
    }

    /// Replaces the warnings about submitted files that have not arrived.
    pub fn note_conflicts(&self, warnings: Vec<String>) {
        *self.conflicts.lock() = warnings;
    }

    /// Notes that a process was killed for exceeding a limit.
    pub fn note_kill(&self, warning: String) {
        *self.kill.lock() = Some((warning, now()));
    }

    /// Checks that no expected volume is missing, among those that the pod declares and those of its images.
    ///
    /// # Errors
    /// The reason why the pod must not start. The report then names the missing volumes too, so that later starts expect them.
    pub fn check(&self, declared: &[String], of_images: &[String], existing: &BTreeSet<String>) -> Result<(), Ended> {
        let mut known = self.known.lock();
        if known.is_empty() && self.options().expects_data {
            known.extend(if declared.is_empty() { of_images } else { declared }.iter().cloned());
        }
        if declared.iter().chain(of_images).all(|name| existing.contains(name) || !known.contains(name)) {
            return Ok(());
        }
        let mut report = self.report.lock();
        let report = report.get_or_insert_default();
        if !std::mem::replace(&mut report.is_missing, true) {
            report.usage.clear();
        }
        report.volumes = known.clone();
        Err(Ended::Failure(Reason::new(
            Cause::NotStarted,
            "a volume with the workload's data is missing at the provider",
        )))
    }

    /// Notes the persistent volumes of a pod that has all that it needs, and reports a change.
    pub async fn found(&self, volumes: BTreeSet<String>, lifecycle: &Lifecycle) {
        self.known.lock().extend(volumes.iter().cloned());
        let has_changed = {
            let mut report = self.report.lock();
            let report = report.get_or_insert_default();
            let has_changed = report.is_missing || report.volumes != volumes;
            (report.is_missing, report.volumes) = (false, volumes);
            has_changed
        };
        if has_changed {
            lifecycle.report(lifecycle.status()).await;
        }
    }

    /// Notes whether the pod mounts files that may become volumes, and reports a change.
    pub async fn found_files(&self, has_any: bool, lifecycle: &Lifecycle) {
        let had_any = std::mem::replace(&mut self.report.lock().get_or_insert_default().has_writable_files, has_any);
        if had_any != has_any {
            lifecycle.report(lifecycle.status()).await;
        }
    }

    /// Notes how full each persistent volume is.
    pub fn measured_volumes(&self, usage: BTreeMap<String, VolumeUsage>) {
        self.report.lock().get_or_insert_default().usage = usage;
    }

    /// Notes the size of the pod's volumes and containers.
    pub fn measured(&self, bytes: u64) {
        self.report.lock().get_or_insert_default().bytes = bytes;
    }

    /// Notes the size of the images and library files in the pod's storage budget.
    pub fn measured_shared(&self, bytes: u64) {
        self.report.lock().get_or_insert_default().shared_bytes = bytes;
    }
}

/// Turns a name into a label value that Kubernetes accepts.
fn label_value(name: &str) -> String {
    let permitted = |letter: char| if letter.is_ascii_alphanumeric() || "_.".contains(letter) { letter } else { '-' };
    let value: String = name.chars().map(permitted).take(rear_proto::limits::MAX_LABEL).collect();
    value.trim_matches(['-', '_', '.']).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names<T: FromIterator<String>>(letters: &str) -> T {
        letters.chars().map(String::from).collect()
    }

    #[test]
    fn only_volumes_that_the_pod_has_had_and_still_mounts_can_be_missing() {
        for (known, expects_data, declared, of_images, existing, starts) in [
            ("", false, "a", "i", "", true),
            ("ab", false, "ab", "", "a", false),
            ("ai", true, "a", "i", "a", false),
            ("ai", true, "ab", "j", "a", true),
            ("", true, "ab", "", "a", false),
            ("", true, "a", "i", "a", true),
            ("", true, "", "i", "", false),
        ] {
            let mut options = PodOptions::default();
            (options.volumes, options.data.expects_data) = (names(known), expects_data);
            let data = PodData::new(&options);
            let result = data.check(&names::<Vec<_>>(declared), &names::<Vec<_>>(of_images), &names(existing));
            assert_eq!(result.is_ok(), starts, "{known}, {declared}, {of_images}, {existing}");
            assert_eq!(data.report().is_some_and(|report| report.is_missing), !starts);
        }
    }
}
