//! The part of the manager that runs workloads on this node: those of its borrowers, and its own.
//!
//! The files of this part share these terms:
//!
//! - A *guest* is a borrower's workload under a contract that the provider may end early, by giving *notice*.
//! - A *worker* is a workload that runs the tasks of a batch job, and a *slot* is an allocation that runs tasks.
//! - A *collector* is a worker that runs no tasks, and only hands over the results that are left on this node.
//! - A workload is *hosted* while this node runs it or answers for its result, and *dormant* when only its stored
//!   record is left. A *survivor* is a dormant workload whose containers may have outlived a restart of this node.
//! - To *vacate* an allocation is to stop its workloads while the contract still lasts. To *clear* it is to stop
//!   whatever is left, so that REAR can use the capacity again.
//!
//! | file | contents |
//! |---|---|
//! | `allocation.rs`, `hosted_data.rs` | the state of an allocation and its workloads |
//! | `serve.rs`, `check.rs`, `logs.rs` | the requests of borrowers |
//! | `status_reports.rs`, `restart_notices.rs` | the messages to borrowers |
//! | `hosting.rs`, `stop_order.rs` | starting and stopping workloads; dependencies stop last |
//! | `vacating.rs`, `turns.rs`, `evictions.rs` | making room before a contract ends |
//! | `data.rs`, `volume_streams.rs` | the data of running workloads; streams that copy or delete volumes |
//! | `ended.rs`, `dormant.rs`, `record.rs` | what is stored about workloads that have ended or are stopped |
//! | `views.rs` | the answers to queries |
//!
//! The status of one of this node's own workloads goes straight into the borrower's
//! [`Replicas`](crate::replicas::Replicas).

mod allocation;
mod check;
mod data;
mod dormant;
mod ended;
mod evictions;
mod hosted_data;
mod hosting;
mod logs;
mod record;
mod restart_notices;
mod serve;
mod status_reports;
mod stop_order;
mod turns;
mod vacating;
mod views;
mod volume_streams;

use std::collections::BTreeMap;

use kernel::{AllocationId, ContractId, NodeId};
use manager_messages::Notice;
use rear_proto::{RecordError, Table};

pub(crate) use self::vacating::report_vacated;
use self::{
    allocation::{HostedAllocation, HostedWorkload},
    dormant::{Dormant, DormantWorkloads},
    evictions::Bars,
    logs::Reader,
    restart_notices::RestartNotices,
    serve::ContractLookup,
    stop_order::QueuedStop,
    volume_streams::VolumeStreams,
};
use crate::{config::Config, messages::Instance};

/// Everything that runs on this node, or has left data here.
#[derive(Debug)]
pub struct Provider {
    config: Config,
    me: NodeId,
    hosted_allocations: BTreeMap<AllocationId, HostedAllocation>,
    /// The allocation of each contract that was looked up.
    allocations: BTreeMap<ContractId, AllocationId>,
    /// Borrowers' peering requests that wait for Contract.
    inquiries: BTreeMap<u64, ContractLookup>,
    /// Log requests that wait for the runtime.
    log_readers: BTreeMap<u64, Reader>,
    restart_notices: RestartNotices,
    /// The notices of the allocations whose guests have to leave.
    notices: BTreeMap<AllocationId, Notice>,
    /// For each allocation, the workloads that must not start there because of an eviction.
    bars: BTreeMap<AllocationId, Bars>,
    /// The instances that stop once their dependents have ended.
    queued_stops: BTreeMap<Instance, QueuedStop>,
    dormant: DormantWorkloads,
    volume_streams: BTreeMap<Instance, VolumeStreams>,
}

kernel::rebase!(Provider: notices, queued_stops, hosted_allocations);

impl Provider {
    pub(crate) fn new(config: Config, me: NodeId) -> Self {
        Self {
            restart_notices: RestartNotices::new(config.clone()),
            config,
            me,
            hosted_allocations: BTreeMap::new(),
            allocations: BTreeMap::new(),
            inquiries: BTreeMap::new(),
            log_readers: BTreeMap::new(),
            notices: BTreeMap::new(),
            bars: BTreeMap::new(),
            queued_stops: BTreeMap::new(),
            dormant: DormantWorkloads::default(),
            volume_streams: BTreeMap::new(),
        }
    }

    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let record = rear_proto::record::decode(Table::Workloads, value)?;
        let dormant = Dormant::restored(record);
        self.dormant.insert(record::instance_of(key)?, dormant);
        Ok(())
    }

    pub(crate) const fn restart_notices(&mut self) -> &mut RestartNotices {
        &mut self.restart_notices
    }

    /// Returns the hosted workload of an instance.
    fn find(&self, instance: &Instance) -> Option<&HostedWorkload> {
        self.hosted_allocations.get(&instance.allocation)?.workloads.get(&instance.workload)
    }

    /// Returns the hosted workload of an instance, to change it.
    fn hosted(&mut self, instance: &Instance) -> Option<&mut HostedWorkload> {
        self.hosted_allocations.get_mut(&instance.allocation)?.workloads.get_mut(&instance.workload)
    }
}
