//! The replicas that the orchestrator wants to run, here or at remote parties, also indexed by place and name.

use std::collections::BTreeMap;

use kernel::RequestId;
use manager_messages::ToOrchestrator;
use rear_proto::{
    Epoch,
    data::DataOptions,
    local::Placement,
    workload::{Status, Workload},
};

use crate::{
    data_status::DataStatus,
    last_lines::LogTail,
    messages::{Context, Effect, Instance, Target},
    timers::Tries,
};

/// The wanted replicas.
#[derive(Debug, Default)]
pub(crate) struct Replicas {
    all: BTreeMap<RequestId, Replica>,
    names: BTreeMap<(Placement, String), RequestId>,
}

/// A wanted replica.
#[derive(Debug)]
pub(crate) struct Replica {
    pub(crate) on: Placement,
    pub(crate) workload: Box<Workload>,
    pub(crate) options: DataOptions,
    /// The state of its data last reported to the orchestrator.
    pub(crate) data: DataStatus,
    /// The status last reported to the orchestrator.
    pub(crate) status: Option<Status>,
    /// The version of the latest status that was accepted.
    pub(crate) status_version: Option<Epoch>,
    /// The version of the decision to run it.
    pub(crate) deploy_version: Epoch,
    /// Whether the remote party, or the runtime here, has accepted it.
    pub(crate) accepted: bool,
    pub(crate) exposed: bool,
    /// Whether another replica was still being stopped there at the last Deploy, and may have taken up the room.
    pub(crate) room_may_free_up: bool,
    pub(crate) attempt: Tries,
    pub(crate) shipments: u32,
    /// Its last log lines, once it has ended.
    pub(crate) log: LogTail,
    /// The provider's number of starts at the last Deploy, after which the replica may have run there, and whether
    /// that provider remembers ended workloads across restarts.
    pub(crate) deployed_at_start: Option<(u32, bool)>,
}

impl Replicas {
    pub(crate) fn get(&self, request: &RequestId) -> Option<&Replica> {
        self.all.get(request)
    }

    pub(crate) fn get_mut(&mut self, request: &RequestId) -> Option<&mut Replica> {
        self.all.get_mut(request)
    }

    /// Returns the request of the replica with this name in a place.
    pub(crate) fn named(&self, on: Placement, workload: &str) -> Option<RequestId> {
        self.names.get(&(on, workload.to_owned())).copied()
    }

    /// Returns the requests of all replicas in a place.
    pub(crate) fn on(&self, on: Placement) -> Vec<RequestId> {
        let from = (on, String::new());
        self.names.range(from..).take_while(|((place, _), _)| *place == on).map(|(_, request)| *request).collect()
    }

    /// Adds a replica, whose name must be free in its place.
    pub(crate) fn add(&mut self, request: RequestId, replica: Replica) {
        self.names.insert((replica.on, replica.workload.name.clone()), request);
        self.all.insert(request, replica);
    }

    pub(crate) fn remove(&mut self, request: &RequestId) -> Option<Replica> {
        let replica = self.all.remove(request)?;
        self.names.remove(&(replica.on, replica.workload.name.clone()));
        Some(replica)
    }
}

impl Replica {
    /// Opens local ports for the ports that `is_meant` selects by their names.
    pub(crate) fn expose(&self, cx: &mut Context<'_>, request: RequestId, is_meant: impl Fn(&String) -> bool) {
        for port in self.workload.ports.iter().filter(|port| is_meant(&port.name)) {
            let (target, name, port) = (self.target(), port.name.clone(), port.port);
            cx.emit(Effect::Expose { request, target, name, port });
        }
    }

    /// Makes a wanted replica; `status_version` is the latest version that came from its provider.
    pub(crate) fn new(
        on: Placement,
        workload: Box<Workload>,
        options: DataOptions,
        status_version: Option<Epoch>,
        deploy_version: Epoch,
    ) -> Self {
        Self {
            on,
            workload,
            options,
            data: DataStatus::default(),
            status: None,
            status_version,
            deploy_version,
            accepted: false,
            exposed: false,
            room_may_free_up: false,
            attempt: Tries::default(),
            shipments: 0,
            log: LogTail::Open,
            deployed_at_start: None,
        }
    }

    /// Tells the orchestrator what has changed about its data.
    pub(crate) fn report_data(&mut self, cx: &mut Context<'_>, request: RequestId, data: DataStatus) {
        let DataStatus { state, used, capacities, warnings } = data;
        if let Some(state) = state.filter(|state| self.data.state != Some(*state)) {
            self.data.state = Some(state);
            // The list tells which volumes aren't missing.
            self.data.used.clear();
            self.data.capacities.clear();
            cx.emit(Effect::Orchestrator(ToOrchestrator::Volumes { request, state }));
        }
        if !used.is_empty() && used != self.data.used {
            self.data.used.clone_from(&used);
            cx.emit(Effect::Orchestrator(ToOrchestrator::VolumeUse { request, used }));
        }
        if !capacities.is_empty() && capacities != self.data.capacities {
            self.data.capacities.clone_from(&capacities);
            cx.emit(Effect::Orchestrator(ToOrchestrator::VolumeCapacities { request, capacities }));
        }
        if warnings != self.data.warnings {
            self.data.warnings.clone_from(&warnings);
            cx.emit(Effect::Orchestrator(ToOrchestrator::Warnings { request, warnings }));
        }
    }

    /// Returns the target of its ports.
    pub(crate) fn target(&self) -> Target {
        let workload = self.workload.name.clone();
        match self.on {
            Placement::Local(allocation) => Target::Here(Instance { allocation, workload }),
            Placement::Remote(contract) => Target::There { contract, workload },
        }
    }

    /// Returns whether the provider has restarted since the last Deploy, and would run this replica a second time.
    /// `start_count` is the provider's present number of starts; `remembers`, whether it remembers ended workloads.
    pub(crate) fn would_run_again(&self, start_count: Option<u32>, remembers: bool) -> bool {
        self.deployed_at_start
            .is_some_and(|(before, remembered)| Some(before) != start_count && !(remembered && remembers))
    }

    /// Notes that the remote party, or the runtime here, has accepted it.
    pub(crate) const fn mark_accepted(&mut self) {
        self.accepted = true;
        self.attempt.succeeded();
        self.shipments = 0;
    }
}
