//! The manager: its state, and the dispatch of each input to the part that handles it.
//!
//! At the consumer, `peering` opens peerings, `replica` deploys replicas, and `stopping` stops them. At the provider,
//! `serve` handles the customers' requests, `hosting` runs workloads (this node's own too), `status_reports` reports
//! their status to the customers, and `restart_notice` reports a restart. `dormant` has the data of workloads that no longer run.
//! At both, `ended` stores ended workloads, and `logs` reads logs.

mod dormant;
mod ended;
mod hosting;
mod logs;
mod peering;
mod replica;
mod restart_notice;
mod serve;
mod status_reports;
mod stopping;

use std::collections::BTreeMap;

use kernel::{AllocationId, ClockCorrection, ContractId, NodeId, Rebase as _, RequestId, Rng, Time, Timers, Wake};
use rear_proto::{Code, RecordError, Refusal, Table, fabric::FabricResponseMessage, local::ToVfabric};

use self::{
    dormant::Dormant, logs::Reader, restart_notice::RestartNotice, serve::ContractLookup, stopping::StoppingReplica,
};
use crate::{
    config::Config,
    hosted_allocation::HostedAllocation,
    messages::{Effect, Input, Instance, RuntimeCommand, RuntimeEvent},
    peerings::Peering,
    pending_requests::{PendingRequests, Purpose, RequestResult},
    record,
    replicas::Replicas,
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
    /// Stored workloads that this node does not run.
    pub(crate) dormant: BTreeMap<Instance, Dormant>,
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
            dormant: BTreeMap::new(),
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

    /// Starts the manager: the runtime removes all instances, because nobody has requested any since the restart.
    pub fn start(&mut self, _now: Time, starts: u32, out: &mut Vec<Effect>) {
        self.versions = VersionClock::begin(starts);
        out.push(Effect::Runtime(RuntimeCommand::Sweep { keep: Vec::new() }));
    }

    /// Handles the response of a remote party, or the lack of one. Ignores a response that nobody waits for any more.
    fn handle_response(
        &mut self,
        now: Time,
        id: u64,
        response: Result<FabricResponseMessage, Refusal>,
        out: &mut Vec<Effect>,
    ) {
        let Some(purpose) = self.pending_requests.take_purpose(id) else { return };
        let result = RequestResult::from(response);
        match purpose {
            Purpose::Peering(contract) => self.handle_peering_response(now, contract, result, out),
            Purpose::Deploying(request) => self.handle_deploy_response(now, request, result, out),
            Purpose::SendingComponent(request) => self.handle_component_response(now, request, result, out),
            Purpose::Undeploying(request) => self.handle_undeploy_response(now, request, &result, out),
            Purpose::Push(instance) => self.handle_status_response(now, &instance, id, result),
            Purpose::RestartNotice(contract) => self.handle_notice_response(now, contract, &result),
            Purpose::Logs(ticket) => self.handle_logs_response(id, ticket, result, out),
            Purpose::LastLines(request) => self.handle_last_lines_response(now, request, result, out),
        }
    }

    /// Retries everything that waits for a node, because the node can be reached again.
    fn peer_up(&mut self, now: Time, node: NodeId, out: &mut Vec<Effect>) {
        let provided: Vec<_> = self.peerings.iter().filter(|(_, it)| it.provider == node).map(|(id, _)| *id).collect();
        for contract in provided {
            self.reopen(now, contract, out);
        }
        let serving = |hosted_allocation: &HostedAllocation| hosted_allocation.customer() == Some(node);
        let served: Vec<_> = self.hosted_allocations.iter().filter(|(_, it)| serving(it)).map(|(id, _)| *id).collect();
        for allocation in served {
            self.push_all(now, allocation, out);
        }
        self.repeat_notices(now, node);
    }

    fn due(&mut self, now: Time, due: Timer, out: &mut Vec<Effect>) {
        match due {
            Timer::Peering(contract) => self.peering_due(now, contract, out),
            Timer::Replica(request) => self.replica_due(now, request, out),
            Timer::RetryUndeploy(request) => self.undeploy_due(now, request, out),
            Timer::Push(instance) => self.push_due(now, &instance, out),
            Timer::RestartNotice(contract) => self.notice_due(now, contract, out),
            Timer::Logs(id) => self.handle_response(now, id, Err(Code::Timeout.into()), out),
            Timer::EmptyLog { inquiry, next } => self.logs_read(inquiry, Vec::new(), next, out),
            Timer::Stuck(allocation) => self.stuck_due(now, allocation, out),
        }
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, now: Time, message: ToVfabric, out: &mut Vec<Effect>) {
        match message {
            ToVfabric::Peer { allocation, contract, provider, trace } => {
                self.peer(now, allocation, contract, provider, trace, out);
            }
            ToVfabric::PeerAgain { allocation, contract, provider } => {
                self.peer_again(now, allocation, contract, provider, out);
            }
            ToVfabric::Activated { allocation, kept_for, trace: _ } => self.activated(allocation, kept_for, out),
            ToVfabric::Clear { allocation, keep } => self.stop_and_report(now, allocation, keep, out),
            ToVfabric::LookedUp { inquiry, found, trace: _ } => self.looked_up(inquiry, found, out),
            ToVfabric::Restored { contract, customer } => self.schedule_notice(now, contract, customer),
            ToVfabric::Closed { contract } => self.closed(now, contract, out),
            ToVfabric::Deploy { request, on, workload } => self.deploy(now, request, on, workload, out),
            ToVfabric::GiveUp { request, reason } => self.end_replica(now, request, reason, out),
            ToVfabric::Expose { request, ports } => self.expose_again(request, &ports, out),
            ToVfabric::Undeploy { request, on, workload, keep } => self.undeploy(now, request, on, workload, keep, out),
            ToVfabric::Received { ticket, contract, peer, message, trace } => {
                self.handle_request(now, ticket, contract, peer, *message, trace, out);
            }
            ToVfabric::Response { id, response } => self.handle_response(now, id, response, out),
            ToVfabric::PeerUp { node } => self.peer_up(now, node, out),
        }
    }
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        match input {
            Input::Manager(message) => self.handle_message(now, message, out),
            Input::Logs { ticket, request, from, wait } => self.logs(now, ticket, request, from, wait, out),
            Input::Runtime(RuntimeEvent::Status { instance, status }) => {
                self.instance_status(now, &instance, status, out)
            }
            Input::Runtime(RuntimeEvent::Missing { instance, digest }) => self.instance_missing(&instance, digest, out),
            Input::Runtime(RuntimeEvent::Gone { instance, data }) => self.instance_gone(now, &instance, data, out),
            Input::Runtime(RuntimeEvent::LogsRead { inquiry, lines, next }) => {
                self.logs_read(inquiry, lines, next, out)
            }
            Input::Exposed { request, port, url } => self.exposed(request, port, url, out),
        }
    }

    fn clock_set(&mut self, set: &ClockCorrection, _out: &mut Vec<Effect>) {
        self.timers.rebase(set);
        self.peerings.rebase(set);
        self.stopping_replicas.rebase(set);
        self.hosted_allocations.rebase(set);
    }

    fn next_wake(&self) -> Option<Wake> {
        self.timers.next_wake()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        while let Some(due) = self.timers.due(now) {
            self.due(now, due, out);
        }
    }
}
