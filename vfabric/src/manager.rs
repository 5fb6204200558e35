//! The manager: its state, and the dispatch of each input to the part that handles it.
//!
//! At the consumer, `peering` opens peerings, `replica` deploys replicas, and `stopping` stops them. At the provider,
//! `serve` handles the customers' requests, `hosting` runs workloads (this node's own too), `status_reports` reports
//! their status to the customers, and `restart_notice` reports a restart. `data` follows the data of running workloads, and
//! `dormant` has that of the others. `vacating` stops workloads before their contracts end, and `turns` holds back tasks.
//! `stop_order` makes dependencies stop last. At both, `ended` stores ended workloads, and `logs` reads logs.

mod data;
mod dormant;
mod ended;
mod evictions;
mod hosting;
mod logs;
mod peering;
mod replica;
mod restart_notice;
mod serve;
mod status_reports;
mod stop_order;
mod stopping;
mod turns;
mod vacating;
mod volume_streams;

use std::collections::BTreeMap;

use kernel::{AllocationId, ClockCorrection, ContractId, NodeId, Rebase as _, RequestId, Rng, Time, Timers, Wake};
use manager_messages::{DataTerms, Notice, ToVfabric};
use rear_proto::{
    Code, RecordError, Refusal, Table,
    fabric::{FabricResponse, FabricResponseMessage},
};

use self::{
    dormant::Dormant, logs::Reader, restart_notice::RestartNotice, serve::ContractLookup, stop_order::QueuedStop,
    stopping::StoppingReplica, volume_streams::VolumeStreams,
};
use crate::{
    config::Config,
    hosted_allocation::HostedAllocation,
    messages::{Context, Effect, Input, Instance, RuntimeCommand, RuntimeEvent},
    peerings::Peering,
    pending_requests::{PendingRequests, Purpose, RequestResult},
    record,
    replicas::Replicas,
    responses::{plain, response},
    timers::Timer,
    version_clock::VersionClock,
};

/// Manages peerings and the lifecycle of workloads.
#[derive(Debug)]
pub struct Manager {
    pub(crate) config: Config,
    pub(crate) me: NodeId,
    pub(crate) rng: Rng,
    pub(crate) versions: VersionClock,
    pub(crate) timers: Timers<Timer>,
    /// Requests to remote parties that wait for a response.
    pending_requests: PendingRequests,
    /// Log requests that wait for the runtime.
    pub(crate) log_readers: BTreeMap<u64, Reader>,
    /// Customers' peering requests that wait for Contract.
    pub(crate) inquiries: BTreeMap<u64, ContractLookup>,
    /// At the consumer: the peerings, by contract.
    pub(crate) peerings: BTreeMap<ContractId, Peering>,
    /// Replicas that the orchestrator wants to run, here or at a remote party.
    pub(crate) replicas: Replicas,
    /// Replicas that are being stopped for the orchestrator.
    pub(crate) stopping_replicas: BTreeMap<RequestId, StoppingReplica>,
    /// The hosted allocations: everything that runs on this node.
    pub(crate) hosted_allocations: BTreeMap<AllocationId, HostedAllocation>,
    /// At the provider: the allocation of each contract that was looked up.
    pub(crate) allocations: BTreeMap<ContractId, AllocationId>,
    /// At the provider: contracts whose customers have yet to learn that this node restarted.
    pub(crate) restart_notices: BTreeMap<ContractId, RestartNotice>,
    /// At the provider: the allocations whose guests have to leave.
    notices: BTreeMap<AllocationId, Notice>,
    /// At the provider: the allocations that evictions concern.
    bars: BTreeMap<AllocationId, evictions::Bars>,
    /// The instances that stop once their dependents have ended.
    queued_stops: BTreeMap<Instance, QueuedStop>,
    /// Stored workloads that this node does not run.
    pub(crate) dormant: BTreeMap<Instance, Dormant>,
    volume_streams: BTreeMap<Instance, VolumeStreams>,
}

impl Manager {
    /// Makes a manager with empty state.
    pub fn new(config: Config, me: NodeId, rng: Rng) -> Self {
        Self {
            config,
            me,
            rng,
            versions: VersionClock::default(),
            timers: Timers::default(),
            pending_requests: PendingRequests::default(),
            log_readers: BTreeMap::new(),
            inquiries: BTreeMap::new(),
            peerings: BTreeMap::new(),
            replicas: Replicas::default(),
            stopping_replicas: BTreeMap::new(),
            hosted_allocations: BTreeMap::new(),
            allocations: BTreeMap::new(),
            restart_notices: BTreeMap::new(),
            notices: BTreeMap::new(),
            bars: BTreeMap::new(),
            queued_stops: BTreeMap::new(),
            dormant: BTreeMap::new(),
            volume_streams: BTreeMap::new(),
        }
    }

    /// Restores a row.
    ///
    /// # Errors
    /// When the row can't be read, or is in a table that this program does not write.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        if table == Table::Workloads {
            let dormant = Dormant::restored(rear_proto::record::decode(table, value)?);
            self.dormant.insert(record::instance_of(key)?, dormant);
            return Ok(());
        }
        let why = "this version of tombolo does not use this table; a newer one may have written it".to_owned();
        Err(RecordError { table: table.name(), why })
    }

    /// Starts the manager: the runtime stops all instances, because nobody has requested any since the restart.
    pub fn start(&mut self, _now: Time, starts: u32, out: &mut Vec<Effect>) {
        self.versions = VersionClock::begin(starts);
        out.push(Effect::Runtime(RuntimeCommand::Sweep { keep: Vec::new() }));
    }

    /// Handles the response of a remote party, or the lack of one. Ignores a response that nobody waits for any more.
    fn handle_response(&mut self, cx: &mut Context<'_>, id: u64, response: Result<FabricResponseMessage, Refusal>) {
        let Some(purpose) = self.pending_requests.take_purpose(id) else { return };
        let result = RequestResult::from(response);
        match purpose {
            Purpose::Peering(contract) => self.handle_peering_response(cx, contract, result),
            Purpose::Deploying(request) => self.handle_deploy_response(cx, request, result),
            Purpose::SendingComponent(request) => self.handle_component_response(cx, request, result),
            Purpose::Undeploying(request) => self.handle_undeploy_response(cx, request, &result),
            Purpose::Push(instance) => self.handle_status_response(cx.now, &instance, id, result),
            Purpose::RestartNotice(contract) => self.handle_notice_response(cx.now, contract, &result),
            Purpose::Logs(ticket) => self.handle_logs_response(cx, id, ticket, result),
            Purpose::LastLines(request) => self.handle_last_lines_response(cx, request, result),
        }
    }

    /// Retries everything that waits for a node, because the node can be reached again.
    fn peer_up(&mut self, cx: &mut Context<'_>, node: NodeId) {
        let provided: Vec<_> = self.peerings.iter().filter(|(_, it)| it.provider == node).map(|(id, _)| *id).collect();
        for contract in provided {
            self.reopen(cx, contract);
        }
        let serving = |hosted_allocation: &HostedAllocation| hosted_allocation.customer() == Some(node);
        let served: Vec<_> = self.hosted_allocations.iter().filter(|(_, it)| serving(it)).map(|(id, _)| *id).collect();
        for allocation in served {
            self.push_all(cx, allocation);
        }
        self.repeat_notices(cx.now, node);
    }

    fn due(&mut self, cx: &mut Context<'_>, due: Timer) {
        match due {
            Timer::Peering(contract) => self.peering_due(cx, contract),
            Timer::Replica(request) => self.replica_due(cx, request),
            Timer::RetryUndeploy(request) => self.undeploy_due(cx, request),
            Timer::Push(instance) => self.push_due(cx, &instance),
            Timer::RestartNotice(contract) => self.notice_due(cx, contract),
            Timer::Logs(id) => self.handle_response(cx, id, Err(Code::Timeout.into())),
            Timer::EmptyLog { inquiry, next } => self.logs_read(cx, inquiry, Vec::new(), next),
            Timer::Vacate(allocation) => self.report_vacated(cx, allocation),
            Timer::Notice(allocation) => self.continue_vacating(cx, allocation),
            Timer::QueuedStop(instance) => self.continue_stop(cx, &instance),
            Timer::Stuck(allocation) => self.stuck_due(cx, allocation),
        }
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToVfabric) {
        match message {
            ToVfabric::Peer { allocation, contract, provider, trace } => {
                self.peer(cx, allocation, contract, provider, trace);
            }
            ToVfabric::PeerAgain { allocation, contract, provider } => {
                self.peer_again(cx, allocation, contract, provider);
            }
            ToVfabric::Activated { allocation, kept_for, becomes_overdue, trace: _ } => {
                self.activated(cx, allocation, DataTerms { kept_for, becomes_overdue, is_there: false });
            }
            ToVfabric::Room { allocation, bytes } => self.room_changed(cx, allocation, bytes),
            ToVfabric::SpareCpu { allocation, spare } => self.spare_cpu_changed(cx, allocation, spare),
            ToVfabric::Budget { allocation, budget } => self.budget_changed(cx, allocation, budget),
            ToVfabric::Yield { allocation, on } => self.yield_turn(cx, allocation, on),
            ToVfabric::Evicted { allocation, refusal } => self.announce_eviction(cx, allocation, refusal),
            ToVfabric::Barred { allocation, workloads } => self.bars.entry(allocation).or_default().some = workloads,
            ToVfabric::Clear { allocation, keep } => self.stop_and_report(cx, allocation, keep),
            ToVfabric::LookedUp { inquiry, found, trace: _ } => self.looked_up(cx, inquiry, found),
            ToVfabric::Restored { contract, customer } => self.schedule_notice(cx.now, contract, customer),
            ToVfabric::Closed { contract } => self.closed(cx, contract),
            ToVfabric::Deploy { request, on, workload, options } => self.deploy(cx, request, on, workload, options),
            ToVfabric::GiveUp { request, reason } => self.end_replica(cx, request, reason),
            ToVfabric::Expose { request, ports } => self.expose_again(cx, request, &ports),
            ToVfabric::Undeploy { request, on, workload, keep } => self.undeploy(cx, request, on, workload, keep),
            ToVfabric::Received { ticket, contract, peer, message, trace } => {
                if let Err(refusal) = self.handle_request(cx, ticket, contract, peer, *message, trace) {
                    cx.emit(response(ticket, plain(FabricResponse::Refused(refusal))));
                }
            }
            ToVfabric::Response { id, response } => self.handle_response(cx, id, response),
            ToVfabric::PeerUp { node } => self.peer_up(cx, node),
        }
    }
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        match input {
            Input::Manager(message) => self.handle_message(cx, message),
            Input::Vacate { allocation, notice } => self.vacate(cx, allocation, notice),
            Input::Logs { ticket, request, from, wait } => self.logs(cx, ticket, request, from, wait),
            Input::Runtime(RuntimeEvent::Status { instance, status }) => self.instance_status(cx, &instance, status),
            Input::Runtime(RuntimeEvent::Missing { instance, digest }) => self.instance_missing(cx, &instance, digest),
            Input::Runtime(RuntimeEvent::Gone { instance, data }) => self.instance_gone(cx, &instance, data),
            Input::Runtime(RuntimeEvent::Held { instance }) => self.worker_held(cx, &instance),
            Input::Runtime(RuntimeEvent::LastLines { instance, lines }) => self.keep_unread_log(&instance, lines),
            Input::Runtime(RuntimeEvent::Data { instance, report }) => self.data_reported(cx, &instance, report),
            Input::Runtime(RuntimeEvent::VolumesOpened { instance, may_write }) => {
                self.volumes_opened(cx, &instance, may_write);
            }
            Input::Runtime(RuntimeEvent::VolumesClosed { instance }) => self.volumes_closed(cx, &instance),
            Input::Runtime(RuntimeEvent::Stored { instances }) => self.adopt_unknown(cx, instances),
            Input::Runtime(RuntimeEvent::LogsRead { inquiry, lines, next }) => self.logs_read(cx, inquiry, lines, next),
            Input::Runtime(
                RuntimeEvent::EngineDisk { .. }
                | RuntimeEvent::Engine(_)
                | RuntimeEvent::OutsideUse(_)
                | RuntimeEvent::Preempted { .. }
                | RuntimeEvent::NoRoom { .. },
            ) => {}
            Input::Exposed { request, port, url } => self.exposed(cx, request, port, url),
        }
    }

    fn clock_set(&mut self, set: &ClockCorrection, _out: &mut Vec<Effect>) {
        self.timers.rebase(set);
        self.peerings.rebase(set);
        self.notices.rebase(set);
        self.queued_stops.rebase(set);
        self.stopping_replicas.rebase(set);
        self.hosted_allocations.rebase(set);
    }

    fn next_wake(&self) -> Option<Wake> {
        self.timers.next_wake()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        while let Some(due) = self.timers.due(now) {
            self.due(cx, due);
        }
    }
}
