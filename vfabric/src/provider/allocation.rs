//! A hosted allocation: its user, its workloads, and the logic that needs no other state of the provider.
//!
//! A workload's *allowance* is the number of bytes that it may write beyond the storage that it has reserved. REAR
//! limits the allowances on each allocation to its *room*.

use std::collections::BTreeMap;

use kernel::{AllocationId, ContractId, NodeId, Resources, Span, Ticket};
use manager_messages::{DataTerms, Deployment, DiskUse, Keep, ToRear};
use rear_proto::{
    Epoch, Trace,
    burst::SpareCpu,
    data::{Lifetimes, StorageBudget},
    workload::{LogLine, Restart, Status},
};

use super::hosted_data::{HostedData, declares_data};
use crate::{
    context::Context,
    last_lines::LogTail,
    messages::{Effect, Instance, RuntimeCommand},
    timers::Tries,
};

/// Limit for requests that wait for the same event. A requester that retries waits only for its latest request, so
/// older ones can be refused.
const MAX_WAITING: usize = 4;
/// Limit for the names whose last Undeploy is remembered; the oldest is forgotten first.
const MAX_UNDEPLOYED: usize = 64;
/// Limit for the ended workers that don't count as pods: more than ever share a GPU.
const MAX_ENDED_WORKERS: usize = 64;

/// A hosted allocation: its user and its workloads.
#[derive(Debug)]
pub(crate) struct HostedAllocation {
    pub(crate) user: AllocationUser,
    pub(crate) workloads: BTreeMap<String, HostedWorkload>,
    /// Set while all workloads on the allocation must stop and none may start.
    pub(crate) clearing: Option<ClearingState>,
    /// Whether the allocation starts no further task, because it may be another borrower's turn to use the capacity.
    pub(crate) is_yielding: bool,
    /// Whether REAR has been told that the allocation runs tasks.
    pub(crate) is_slot: bool,
    /// Whether REAR expects the allocation to leave no data behind.
    pub(crate) is_stateless: bool,
    /// The size of the workloads' data in bytes, as last reported to REAR.
    pub(crate) written: Option<u64>,
    /// The most bytes that the workloads may have beyond the allocation's storage.
    pub(crate) room: u64,
    pub(crate) spare_cpu: Option<SpareCpu>,
    pub(crate) budget: Option<StorageBudget>,
    /// The use of the storage budget, as last reported to REAR.
    pub(crate) occupied: Option<DiskUse>,
    /// The versions of the borrower's Undeploys, by name. A Deploy with an earlier version comes too late.
    undeploy_versions: BTreeMap<String, Epoch>,
    /// The ends of the logs that the borrower's Undeploys have asked for, by name, the oldest first. They stay until the
    /// workload starts again, because a response may be lost.
    pub(super) stopped_logs: Vec<(String, Vec<LogLine>)>,
}

kernel::rebase!(HostedAllocation: clearing, workloads);

/// The user of an allocation.
#[derive(Debug)]
pub(crate) enum AllocationUser {
    /// This node itself.
    Own,
    /// A borrower.
    Tenant(Box<Tenant>),
}

/// A borrower, and its partition.
#[derive(Debug)]
pub(crate) struct Tenant {
    pub(crate) contract: ContractId,
    pub(crate) borrower: NodeId,
    pub(crate) partition: Resources,
    /// Whether its workloads run for another domain, which must not learn this node's identity.
    pub(crate) abroad: bool,
    /// The notice period in the contract; `None` if the contract is firm, so that its workloads can't be preempted.
    pub(crate) notice_period: Option<Span>,
    /// What happens to the borrower's data after the contract.
    pub(crate) terms: DataTerms,
    /// Whether REAR has activated the allocation.
    pub(crate) open: bool,
    /// Peering requests that wait for the activation.
    pub(crate) waiting: Vec<(Ticket, Trace)>,
}

/// The progress of clearing an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClearingState {
    pub(crate) since: kernel::Time,
    /// Whether the runtime has taken too long to remove the workloads.
    pub(crate) stuck: bool,
}

kernel::rebase!(ClearingState: since);

/// The state of a *held* worker: one that has been told to start no further task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkerHold {
    /// The worker may still be running a task.
    Finishing,
    /// The worker has no running task, and its borrower has fetched the results or is away.
    Idle,
}

/// A workload that runs on this node.
#[derive(Debug)]
pub(crate) struct HostedWorkload {
    pub(crate) workload: Box<Deployment>,
    /// The workload's status; `None` until the runtime reports one.
    pub(crate) status: Option<Status>,
    /// When this node started the workload.
    pub(crate) since: Option<kernel::Time>,
    /// The version of the workload's latest Deploy.
    pub(crate) deploy_version: Option<Epoch>,
    /// Deploys that wait for the runtime's first report.
    pub(crate) waiting: Vec<Ticket>,
    /// Set while the workload is being stopped: the Undeploys that wait for its end.
    pub(crate) stopping: Option<Vec<Ticket>>,
    /// Whether the workload has been given time beyond its notice. That happens only once, however often this node
    /// restarts.
    pub(crate) had_extra_time: bool,
    /// The parts of the workload that stay after it has stopped.
    pub(crate) keep: Keep,
    /// Whether the workload's owner has given up its containers while it was already stopping. The runtime then needs a
    /// second order, to remove them.
    pub(crate) drops_containers: bool,
    pub(crate) data: HostedData,
    pub(crate) hold: Option<WorkerHold>,
    /// Whether the borrower has yet to confirm the latest status.
    pub(crate) unconfirmed: bool,
    /// The tries to report the latest status to the borrower.
    pub(crate) push: Tries,
    /// The replica's request, if the workload is one of this node's own.
    pub(crate) request: Option<kernel::RequestId>,
    /// The workload's last log lines, once it has ended.
    pub(crate) log: LogTail,
    /// Whether the workload has a stored row.
    pub(crate) stored: bool,
    /// Whether the workload ended before this node restarted, so that the runtime does not know it.
    pub(crate) restored: bool,
}

kernel::rebase!(HostedWorkload: since);

impl HostedAllocation {
    pub(crate) const fn new(user: AllocationUser) -> Self {
        Self {
            user,
            workloads: BTreeMap::new(),
            clearing: None,
            is_yielding: false,
            is_slot: false,
            is_stateless: false,
            written: None,
            room: u64::MAX,
            budget: None,
            spare_cpu: None,
            occupied: None,
            undeploy_versions: BTreeMap::new(),
            stopped_logs: Vec::new(),
        }
    }

    pub(crate) const fn tenant(&self) -> Option<&Tenant> {
        match &self.user {
            AllocationUser::Own => None,
            AllocationUser::Tenant(tenant) => Some(tenant),
        }
    }

    /// Returns the borrower's contract, if there is one.
    pub(crate) fn contract(&self) -> Option<ContractId> {
        Some(self.tenant()?.contract)
    }

    /// Returns the borrower's partition, if there is one.
    pub(crate) fn partition(&self) -> Option<Resources> {
        Some(self.tenant()?.partition)
    }

    pub(crate) fn notice_period(&self) -> Option<Span> {
        self.tenant()?.notice_period
    }

    /// Returns the number of workloads that may write beyond their reserved storage.
    pub(crate) fn with_allowance(&self) -> u64 {
        self.workloads.values().filter(|hosted| hosted.data.options.allowance > 0).count() as u64
    }

    /// Returns the share of the allocation's room that each workload with an allowance gets.
    pub(crate) fn room_of_each(&self) -> u64 {
        self.room / self.with_allowance().max(1)
    }

    /// Tells the runtime about the workloads whose options have changed.
    pub(crate) fn adjust(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let room = self.room_of_each();
        for (name, hosted) in &mut self.workloads {
            let mut options = hosted.data.within(room, self.budget);
            options.spare_cpu = self.spare_cpu;

            let has_changed = hosted.data.granted.is_some_and(|granted| granted != options);
            if has_changed && hosted.stopping.is_none() {
                hosted.data.granted = Some(options);
                let instance = Instance { allocation, workload: name.clone() };
                cx.emit(Effect::Runtime(RuntimeCommand::Adjust { instance, options }));
            }
        }
    }

    /// Asks REAR for spare CPU, if a workload could use it.
    pub(crate) fn report_burstable(&self, cx: &mut Context<'_>, allocation: AllocationId) {
        if self.workloads.values().any(|hosted| !hosted.data.options.burstable.is_empty()) {
            cx.emit(Effect::Rear(ToRear::Burstable { allocation }));
        }
    }

    /// Returns the workloads that take room beside a new one, and the storage of the others.
    ///
    /// Slots that have shared a GPU hand over their results one after another, under a contract that is too small for all
    /// of them. So beside a worker, the workers that have ended only take their storage.
    pub(crate) fn beside(&self, new: &Deployment) -> (Vec<&Deployment>, Resources) {
        let may_skip = new.has_worker() && self.workloads.len() < MAX_ENDED_WORKERS;
        let mut others = Vec::new();
        let mut skipped = Resources::default();
        for hosted in self.workloads.values() {
            if may_skip && hosted.workload.has_worker() && hosted.log.is_closed() {
                skipped.storage = skipped.storage.saturating_add(hosted.workload.resources.storage);
            } else {
                others.push(&*hosted.workload);
            }
        }
        (others, skipped)
    }

    /// Notes the version of an Undeploy, so that a Deploy that it has overtaken can be refused.
    pub(crate) fn record_undeploy(&mut self, name: &str, version: Option<Epoch>) {
        let Some(version) = version else { return };
        let latest = self.undeploy_versions.entry(name.to_owned()).or_insert(version);
        *latest = version.max(*latest);

        if self.undeploy_versions.len() > MAX_UNDEPLOYED
            && let Some((oldest, _)) = self.undeploy_versions.iter().min_by_key(|(_, version)| **version)
        {
            let oldest = oldest.clone();
            self.undeploy_versions.remove(&oldest);
        }
    }

    /// Returns whether a workload was undeployed after the Deploy with this version was sent.
    pub(crate) fn undeployed_since(&self, name: &str, version: Option<Epoch>) -> bool {
        let Some(deploy_version) = version else { return false };
        self.undeploy_versions.get(name).is_some_and(|undeploy_version| deploy_version < *undeploy_version)
    }
}

impl HostedWorkload {
    /// Returns whether the workload may leave something that its borrower can use again: files, or an account.
    pub(crate) fn may_have_data(&self) -> bool {
        let HostedData { options, volumes, .. } = &self.data;
        options.lifetimes == Lifetimes::Docker || !volumes.is_empty() || declares_data(&self.workload)
    }

    /// Returns whether the workload is a held worker that has finished its task.
    pub(crate) fn is_idle(&self) -> bool {
        self.hold == Some(WorkerHold::Idle)
    }

    /// Returns whether the workload must not be started a second time.
    pub(crate) fn runs_once(&self) -> bool {
        self.workload.restart == Restart::Never && !self.data.options.resumes
    }
}

/// Adds a waiting request; if there are too many, removes and returns the oldest.
pub(crate) fn push_waiting<T>(waiting: &mut Vec<T>, request: T) -> Option<T> {
    waiting.push(request);
    if waiting.len() > MAX_WAITING { Some(waiting.remove(0)) } else { None }
}
