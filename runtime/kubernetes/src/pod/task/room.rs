//! Finds room for a pod: on the machine whose capacity was sold, there by preempting others, and then anywhere.

use std::time::Duration;

use driver::lifecycle::Ended;
use driver::pod::Place;
use driver::{Cause, Reason};
use k8s_openapi::api::core::v1::PodSpec;

use super::PodTask;
use crate::capacity::placement::Placement;
use crate::capacity::priority::Priority;
use crate::manifest::shorten_grace;
use crate::pod::Workload;

/// Where a pod looks for room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Search {
    #[default]
    Sold,
    Reclaiming,
    Anywhere,
}

impl PodTask {
    /// Returns where to look if the present pod finds no room.
    pub(super) fn next_search(&self) -> Option<Search> {
        let Workload { spec, cluster, notice, .. } = &*self.workload;
        let sold = spec.place.machine.as_ref()?;
        match *self.search.lock() {
            Search::Sold if notice.is_none() && cluster.may_reclaim(Some(sold)) => Some(Search::Reclaiming),
            Search::Sold | Search::Reclaiming => Some(Search::Anywhere),
            Search::Anywhere => None,
        }
    }

    /// Notes that the pod has a machine, so that its successor preempts nobody at first.
    pub(super) fn note_room(&self) {
        let Workload { spec, cluster, .. } = &*self.workload;
        cluster.displacements.forget(|id| id == spec.id);
        let mut search = self.search.lock();
        if *search == Search::Reclaiming {
            *search = Search::Sold;
        }
    }

    /// Chooses the machines and the priority of the pod, and gives its containers their GPUs.
    pub(super) fn place(&self, pod: &mut PodSpec) -> Result<Priority, Ended> {
        let Workload { spec, cluster, notice, .. } = &*self.workload;
        if spec.pod.shares_gpus() {
            return Err(Ended::Final("containers can't share a GPU in a Kubernetes cluster".to_owned()));
        }
        let asked = spec.pod.gpus();
        let bought = spec.place.gpus;
        if asked > bought {
            let gpus = if asked == 1 { "GPU" } else { "GPUs" };
            return Err(Ended::Final(format!(
                "the workload's containers ask for {asked} {gpus}, but its contract includes {bought}"
            )));
        }
        let search = *self.search.lock();
        let sold = spec.place.machine.clone().filter(|_| search != Search::Anywhere);
        let priority = match search {
            _ if notice.is_some() => Priority::Guest,
            Search::Reclaiming if cluster.may_reclaim(sold.as_ref()) => Priority::Reclaim,
            Search::Sold | Search::Reclaiming | Search::Anywhere => Priority::Firm,
        };
        let place = Place { machine: sold, ..spec.place.clone() };
        let machines = cluster.machines.borrow();
        let Some(placement) = Placement::find(&place, machines.as_deref().unwrap_or_default()) else {
            cluster.displacements.note_waiting(&spec.id);
            let reason = "no machine of the cluster currently has the GPUs that the pod's contract specifies";
            return Err(Ended::Failure(Reason::new(Cause::NotStarted, reason)));
        };
        placement.restrict(pod);
        placement.give_gpus(pod, &spec.pod, bought);
        // A sandbox for partners must stay, even if it can't pass a GPU.
        if bought > 0 && !placement.is_of_other_vendor() && pod.runtime_class_name.is_none() {
            pod.runtime_class_name.clone_from(&cluster.gpu_class);
        }
        Ok(priority)
    }

    /// Sets the time that the pod gets when the cluster stops it. For a guest that is its notice, since the scheduler gives no other.
    pub(super) fn set_grace(&self, pod: &mut PodSpec) {
        let Workload { spec, grace, notice, .. } = &*self.workload;
        let seconds = |time: &Duration| i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
        // The kubelet grants this time after the pod's deadline, too.
        if let Some(granted) = notice.as_ref().or(Some(grace)).filter(|granted| **granted != spec.grace()) {
            shorten_grace(pod, seconds(granted));
        }
        if notice.is_some_and(|notice| notice > *grace) {
            // A container that hangs shouldn't take that long to restart.
            let containers = pod.init_containers.iter_mut().flatten().chain(&mut pod.containers);
            for probe in
                containers.flat_map(|container| container.liveness_probe.iter_mut().chain(&mut container.startup_probe))
            {
                probe.termination_grace_period_seconds = Some(seconds(grace).max(1));
            }
        }
    }
}
