//! The replicas that the orchestrator wants to run, here or at remote parties, and what the orchestrator has been told
//! about them.

use std::collections::BTreeMap;

use kernel::RequestId;
use manager_messages::{Deployment, ToOrchestrator};
use rear_proto::{
    Epoch,
    data::{DataOptions, DataStatus},
    local::Placement,
    workload::{LogLine, Reason, Status},
};

use crate::{
    context::Context,
    last_lines::{LogTail, Part, TailReader},
    messages::{Effect, Instance, Target},
    timers::{Timer, Tries},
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
    pub(crate) workload: Box<Deployment>,
    pub(crate) options: DataOptions,
    /// The state of the replica's data, as last reported to the orchestrator.
    pub(crate) data: DataStatus,
    /// The status last reported to the orchestrator.
    pub(crate) status: Option<Status>,
    /// The version of the latest status that was accepted.
    pub(crate) status_version: Option<Epoch>,
    /// The version of the decision to run the replica. Every retry of the Deploy carries this same version.
    pub(crate) deploy_version: Epoch,
    /// Whether the remote party, or the runtime here, has accepted the replica.
    pub(crate) accepted: bool,
    /// Whether local ports have been requested for the replica.
    pub(crate) exposed: bool,
    /// Whether another replica was still being stopped in the same place at the last Deploy. If so, the provider may
    /// have refused this replica only because the other one took up the room.
    pub(crate) room_may_free_up: bool,
    pub(crate) attempt: Tries,
    /// How many times the replica's component has been sent to the provider for the current Deploy.
    pub(crate) shipments: u32,
    /// The replica's last log lines, once it has ended.
    pub(crate) log: LogTail,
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

    /// Notes that the remote party, or the runtime here, has accepted a replica.
    pub(crate) fn mark_accepted(&mut self, cx: &mut Context<'_>, request: RequestId) {
        if let Some(replica) = self.all.get_mut(&request) {
            replica.accepted = true;
            replica.attempt.succeeded();
            replica.shipments = 0;
        }
        cx.timers.cancel(&Timer::Replica(request));
    }

    /// Reports a replica as failed when no retry could help. The orchestrator gets an empty log for the replica.
    pub(crate) fn fail(&mut self, cx: &mut Context<'_>, request: RequestId, reason: Reason) {
        // Counting the replica as accepted ends the retries of its Deploy.
        self.mark_accepted(cx, request);

        let Some(replica) = self.all.get_mut(&request) else { return };
        let status = Status::Failed { reason };
        if !replica.log.is_closed() && replica.status.as_ref() != Some(&status) {
            replica.status = Some(status.clone());
            cx.emit(Effect::Orchestrator(ToOrchestrator::Status { request, status }));
            cx.emit(Effect::Orchestrator(ToOrchestrator::LastLines { request, lines: Vec::new() }));
        }
    }

    pub(crate) fn report_data(&mut self, cx: &mut Context<'_>, request: RequestId, data: DataStatus) {
        if let Some(replica) = self.all.get_mut(&request) {
            replica.report_data(cx, request, data);
        }
    }

    /// Passes a new status on to the orchestrator.
    ///
    /// Returns whether the status is final, in which case the replica's last log lines must be read.
    pub(crate) fn report_status(&mut self, cx: &mut Context<'_>, request: RequestId, status: Status) -> bool {
        let Some(replica) = self.all.get_mut(&request) else { return false };
        if replica.log.is_closed() || replica.status.as_ref() == Some(&status) {
            return false;
        }

        if status == Status::Running {
            // The Deploy is repeated after a restart of the provider, and that repetition must not replace the
            // containers with newer images.
            replica.options.renews_images = false;
        }
        replica.status = Some(status.clone());
        cx.emit(Effect::Orchestrator(ToOrchestrator::Status { request, status: status.clone() }));

        if status.is_final() {
            replica.log = LogTail::Reading(TailReader::new(Part::ALL));
            self.mark_accepted(cx, request);
            return true;
        }

        let is_open_unready = replica.workload.pod().is_some_and(|pod| pod.open_unready);
        let takes_connections = status == Status::Running || (status == Status::Starting && is_open_unready);
        if takes_connections && !replica.exposed {
            replica.exposed = true;
            replica.expose(cx, request, |_| true);
        }
        false
    }

    /// Sends a replica's last log lines to the orchestrator, as far as they are available. This is the last report on
    /// the replica.
    pub(crate) fn report_last_lines(&mut self, cx: &mut Context<'_>, request: RequestId, lines: Vec<LogLine>) {
        let Some(replica) = self.all.get_mut(&request) else { return };
        replica.log = LogTail::Read(lines.clone());
        replica.attempt.succeeded();
        cx.timers.cancel(&Timer::Replica(request));
        cx.emit(Effect::Orchestrator(ToOrchestrator::LastLines { request, lines }));
    }
}

impl Replica {
    /// Opens a local port for each of the replica's ports whose name `is_selected` accepts.
    pub(crate) fn expose(&self, cx: &mut Context<'_>, request: RequestId, is_selected: impl Fn(&String) -> bool) {
        for port in &self.workload.ports {
            if is_selected(&port.name) {
                cx.emit(Effect::Expose { request, target: self.target(), name: port.name.clone(), port: port.port });
            }
        }
    }

    /// Makes a wanted replica; `status_version` is the latest version that came from its provider.
    pub(crate) fn new(
        on: Placement,
        workload: Box<Deployment>,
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
        }
    }

    /// Tells the orchestrator what has changed about the replica's data.
    pub(crate) fn report_data(&mut self, cx: &mut Context<'_>, request: RequestId, data: DataStatus) {
        let DataStatus { state, used, capacities, warnings } = data;
        if let Some(state) = state
            && self.data.state != Some(state)
        {
            self.data.state = Some(state);
            // Have the sizes reported again below, even if they are unchanged: their keys tell the orchestrator which
            // volumes aren't missing.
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

    /// Returns where the replica's local ports lead.
    pub(crate) fn target(&self) -> Target {
        let workload = self.workload.name.clone();
        match self.on {
            Placement::Local(allocation) => Target::Here(Instance { allocation, workload }),
            Placement::Remote(contract) => Target::There { contract, workload },
        }
    }
}

/// Tells the orchestrator how many bytes a stopped replica has left in its volumes, if its provider has measured that.
pub(crate) fn report_last_use(cx: &mut Context<'_>, request: RequestId, used: BTreeMap<String, u64>) {
    if !used.is_empty() {
        cx.emit(Effect::Orchestrator(ToOrchestrator::VolumeUse { request, used }));
    }
}
