//! Values that manifests get without asking, and that earlier versions left out. The same manifests must not replace a pod.

use std::collections::BTreeSet;

use rear_proto::workload::Restart;
use rear_proto::{
    gpu::{GpuFilter, Vendor},
    selector::WordTest,
};

use super::{Component, Constraints, Image, Intent, Tasks, Workload};

/// The entry of `reach` for all hosts that the provider permits. A plain `*` means only the ports of the web in a
/// provider's list. Stored intents contain this text, and changing it would replace their pods.
pub const PERMITTED_HOSTS: &str = "*:*";
/// The entry of `reach` for no host. An empty list would look like that of an earlier version.
pub const NO_HOSTS: &str = "none";

impl Intent {
    /// Returns the workloads whose `restart: always` may not be in their compose file: version 0.3 gave it to servers with volumes.
    pub fn implied_restarts(&self) -> BTreeSet<String> {
        let workloads = self.workloads.iter().map(|workload| &workload.workload);
        workloads
            .filter(|workload| workload.restart == Restart::Always && workload.declares_volumes())
            .map(|workload| workload.name.clone())
            .collect()
    }

    /// Returns the intent as version 0.5 read its file, which restarted after failures by default, had one policy for each
    /// pod, and left out the keys for stopping.
    #[must_use]
    pub fn with_former_restarts(mut self) -> Self {
        let is_single = self.workloads.len() == 1;
        for Component { workload, .. } in &mut self.workloads {
            let is_of_image = is_single && workload.name == self.name && !workload.data.is_default();
            if workload.restart == Restart::OnInterruption && (workload.data.resumes || is_of_image) {
                workload.restart = Restart::OnFailure;
            }
            if let (Image::Pod(pod), true) = (&mut workload.image, workload.data.resumes) {
                for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
                    (container.restart, container.stop_signal, container.pre_stop) = (None, None, None);
                }
            }
        }
        self
    }

    /// Removes the requests for privileges from each container that `stored` has without them and otherwise unchanged.
    pub fn keep_stored_privileges(&mut self, stored: &Self) {
        let scheduled = self.schedules.iter_mut().flat_map(|schedule| &mut schedule.workloads);
        for Component { workload, .. } in self.workloads.iter_mut().chain(scheduled) {
            let known = stored.workloads.iter().chain(stored.schedules.iter().flat_map(|schedule| &schedule.workloads));
            for known in known.map(|component| &component.workload).filter(|known| known.name == workload.name) {
                let (Image::Pod(pod), Image::Pod(known)) = (&mut workload.image, &known.image) else { continue };
                for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
                    let plain = container.clone().without_privilege_requests();
                    if known.all_containers().any(|known| *known == plain) {
                        *container = plain;
                    }
                }
            }
        }
    }

    /// Removes these values from each workload that `stored` has without them and otherwise unchanged.
    #[must_use]
    pub fn without_new_defaults(mut self, stored: &Self) -> Self {
        for schedule in &mut self.schedules {
            let Some(known) = stored.schedules.iter().find(|known| known.name == schedule.name) else { continue };
            for component in &mut schedule.workloads {
                component.keep_stored_reach(&known.workloads);
                if known.workloads.contains(&Component { burstable: Vec::new(), ..component.clone() }) {
                    component.burstable.clear();
                }
            }
        }
        self.workloads.iter_mut().for_each(|component| component.keep_stored_reach(&stored.workloads));
        // A commit that leaves a job's files as they are must not run all its tasks again.
        if let Some(known) = stored.job().and_then(|(_, tasks)| tasks.worker.as_ref())
            && let Some(worker) = self.worker_mut().filter(|worker| worker.input == known.input)
        {
            worker.commit.clone_from(&known.commit);
            worker.replacements = known.replacements;
        }
        // A job that was stored as a plain job of one task must not run again merely to become a sweep.
        for component in &mut self.workloads {
            let tasks = component.tasks.clone().map(|tasks| Tasks { sweep_of_one: false, ..tasks });
            let plain = Component { tasks, ..component.clone() };
            if stored.workloads.contains(&plain) {
                *component = plain;
            }
        }
        self.with_stored_ports(stored)
    }
}

impl Component {
    fn keep_stored_reach(&mut self, stored: &[Self]) {
        if self.workload.reach != [PERMITTED_HOSTS] {
            return;
        }
        let mut without = Self { workload: Workload { reach: Vec::new(), ..self.workload.clone() }, ..self.clone() };
        without.keep_stored_ports(stored);
        if stored.iter().any(|known| known.workload.comparable() == without.workload.comparable()) {
            self.workload.reach.clear();
        }
    }
}

impl Constraints {
    /// Returns whether every provider that meets these constraints also meets `new`.
    pub fn implies(&self, new: &Self) -> bool {
        let includes = |all: &[String], part: &[String]| part.iter().all(|word| all.contains(word));
        let Self { location, latency_ms, domains, not_domains, architecture, tags, gpu } = new;
        (location.is_none() || *location == self.location)
            && (architecture.is_none() || *architecture == self.architecture)
            && latency_ms.is_none_or(|most| self.latency_ms.is_some_and(|own| own <= most))
            && (domains.is_empty() || !self.domains.is_empty() && includes(domains, &self.domains))
            && includes(&self.not_domains, not_domains)
            && includes(&self.tags, tags)
            && (gpu.is_empty() || *gpu == self.gpu)
    }

    /// Returns whether a workload needs another place when its intent gets the constraints `new`. Conditions on GPUs move only
    /// workloads that have some, and not if they just add the vendor that `nvidia.com/gpu` has always meant.
    pub fn moves(&self, new: &Self, has_gpus: bool) -> bool {
        let others = WordTest::NotIn([Vendor::Amd, Vendor::Intel].map(|vendor| vendor.name().to_owned()).into());
        let names_vendor = new.gpu.0 == [GpuFilter::Vendor(others)];
        if has_gpus && !(self.gpu.is_empty() && names_vendor) {
            return self != new;
        }
        *self != Self { gpu: self.gpu.clone(), ..new.clone() }
    }
}
