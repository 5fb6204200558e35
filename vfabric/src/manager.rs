//! The manager, which passes each input to the borrower or to the provider.

use kernel::{AllocationId, ClockCorrection, ContractId, NodeId, Rebase as _, Rng, Ticket, Time, Timers, Wake};
use manager_messages::{DataTerms, Keep, ToVfabric};
use rear_proto::{
    Code, RecordError, Refusal, Table, Trace,
    fabric::{Deploy, FabricRequest, FabricRequestMessage, FabricResponse, Undeploy},
    local::Placement,
};

use crate::{
    borrower::Borrower,
    config::Config,
    context::Context,
    messages::{Effect, Input, Instance, RuntimeCommand, RuntimeEvent},
    pending_requests::{PendingRequests, Purpose, RequestResult},
    provider::{Provider, report_vacated},
    timers::Timer,
    version_clock::VersionClock,
    view::PeeringView,
};

/// Manages peerings and the lifecycle of workloads.
#[derive(Debug)]
pub struct Manager {
    parts: Parts,
    rng: Rng,
    versions: VersionClock,
    timers: Timers<Timer>,
    requests: PendingRequests,
}

/// The borrower and the provider. They are grouped so that they can be borrowed while a `Context` borrows the
/// manager's other fields.
#[derive(Debug)]
struct Parts {
    borrower: Borrower,
    provider: Provider,
}

impl Manager {
    /// Makes a manager with empty state.
    pub fn new(config: Config, me: NodeId, rng: Rng) -> Self {
        Self {
            parts: Parts { borrower: Borrower::new(config.clone()), provider: Provider::new(config, me) },
            rng,
            versions: VersionClock::default(),
            timers: Timers::default(),
            requests: PendingRequests::default(),
        }
    }

    /// Restores a row.
    ///
    /// # Errors
    /// When the row can't be read, or is in a table that this program does not write.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        if table == Table::Workloads {
            return self.parts.provider.restore(key, value);
        }
        let why = "this version of tombolo does not use this table; a newer one may have written it".to_owned();
        Err(RecordError { table: table.name(), why })
    }

    /// Starts the manager, and tells the runtime to stop all instances, because nobody has requested any since the
    /// restart. `starts` is the number of times that this node has started.
    pub fn start(&mut self, _now: Time, starts: u32, out: &mut Vec<Effect>) {
        self.versions = VersionClock::begin(starts);
        out.push(Effect::Runtime(RuntimeCommand::Sweep { keep: Vec::new() }));
    }

    pub const fn borrower(&self) -> &Borrower {
        &self.parts.borrower
    }

    pub const fn provider(&self) -> &Provider {
        &self.parts.provider
    }

    /// Returns the peerings: first those that this node consumes, then those that it provides.
    pub fn peerings(&self) -> impl Iterator<Item = PeeringView> {
        self.borrower().peerings().chain(self.provider().peerings())
    }

    /// Returns whether one of this node's replicas is wanted in a place, or hasn't finished stopping there.
    pub fn may_run_at(&self, on: Placement, workload: &str) -> bool {
        if self.borrower().has_replica_at(on, workload) {
            return true;
        }
        let Placement::Local(allocation) = on else { return false };
        self.provider().is_terminating(&Instance { allocation, workload: workload.to_owned() })
    }

    fn with_context<'a>(&'a mut self, now: Time, out: &'a mut Vec<Effect>) -> (&'a mut Parts, Context<'a>) {
        let Self { parts, rng, versions, timers, requests } = self;
        (parts, Context { now, out, rng, versions, timers, requests })
    }
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        let (parts, mut cx) = self.with_context(now, out);
        parts.handle(&mut cx, input);
    }

    fn clock_set(&mut self, set: &ClockCorrection, _out: &mut Vec<Effect>) {
        self.timers.rebase(set);
        self.parts.borrower.rebase(set);
        self.parts.provider.rebase(set);
    }

    fn next_wake(&self) -> Option<Wake> {
        self.timers.next_wake()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let (parts, mut cx) = self.with_context(now, out);
        while let Some(timer) = cx.timers.due(now) {
            parts.handle_timer(&mut cx, timer);
        }
    }
}

impl Parts {
    fn handle(&mut self, cx: &mut Context<'_>, input: Input) {
        let Self { borrower, provider } = self;
        match input {
            Input::Manager(message) => self.handle_message(cx, message),
            Input::Runtime(event) => self.handle_runtime_event(cx, event),
            Input::Vacate { allocation, notice } => provider.vacate(cx, borrower.replicas(), allocation, notice),
            Input::Logs { ticket, request, from, wait } => borrower.logs(cx, provider, ticket, request, from, wait),
            Input::Exposed { request, port, url } => borrower.exposed(cx, request, port, url),
        }
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToVfabric) {
        let Self { borrower, provider } = self;
        match message {
            ToVfabric::Peer { allocation, contract, provider, trace } => {
                borrower.peer(cx, allocation, contract, provider, trace);
            }
            ToVfabric::PeerAgain { allocation, contract, provider } => {
                borrower.peer_again(cx, allocation, contract, provider);
            }
            ToVfabric::Deploy { request, on, workload, options } => {
                borrower.deploy(cx, provider, request, on, workload, options);
            }
            ToVfabric::Undeploy { request, on, workload, keep } => {
                borrower.undeploy(cx, provider, request, on, workload, keep);
            }
            ToVfabric::GiveUp { request, reason } => borrower.end_replica(cx, provider, request, reason),
            ToVfabric::Expose { request, ports } => borrower.expose_again(cx, request, &ports),

            ToVfabric::Activated { allocation, kept_for, becomes_overdue, trace: _ } => {
                provider.activated(cx, allocation, DataTerms { kept_for, becomes_overdue, is_there: false });
            }
            ToVfabric::Room { allocation, bytes } => provider.room_changed(cx, allocation, bytes),
            ToVfabric::SpareCpu { allocation, spare } => provider.spare_cpu_changed(cx, allocation, spare),
            ToVfabric::Budget { allocation, budget } => provider.budget_changed(cx, allocation, budget),
            ToVfabric::Yield { allocation, on } => provider.yield_turn(cx, allocation, on),
            ToVfabric::Evicted { allocation, refusal } => {
                provider.announce_eviction(cx, borrower.replicas(), allocation, refusal);
            }
            ToVfabric::Barred { allocation, workloads } => provider.bar_workloads(allocation, workloads),
            ToVfabric::LookedUp { inquiry, found, trace: _ } => provider.looked_up(cx, inquiry, found),
            ToVfabric::Restored { contract, borrower } => provider.contract_restored(cx, contract, borrower),

            ToVfabric::Clear { allocation, keep } => self.clear(cx, allocation, keep),
            ToVfabric::Closed { contract } => {
                borrower.forget_peering(cx, contract);
                if let Some(allocation) = provider.forget_contract(cx, contract) {
                    // Delete nothing here: REAR decides how much of the allocation's data stays in the end.
                    self.clear(cx, allocation, Keep::All);
                }
            }
            ToVfabric::Received { ticket, contract, peer, message, trace } => {
                if let Err(refusal) = self.handle_request(cx, ticket, contract, peer, *message, trace) {
                    cx.respond(ticket, FabricResponse::Refused(refusal));
                }
            }
            ToVfabric::Response { id, response } => self.handle_response(cx, id, response.into()),
            ToVfabric::PeerUp { node } => {
                borrower.peer_up(cx, node);
                provider.peer_up(cx, node);
            }
        }
    }

    /// Handles a request of the remote party of a contract.
    fn handle_request(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        peer: NodeId,
        message: FabricRequestMessage,
        trace: Trace,
    ) -> Result<(), Refusal> {
        let Self { borrower, provider } = self;
        // Any request shows that the remote party is alive, even if the request is then refused.
        borrower.heard(cx, contract);

        let FabricRequestMessage { request, version, .. } = message;
        match request {
            FabricRequest::ResourceRequest(_) => provider.serve_open(cx, ticket, contract, peer, trace),
            FabricRequest::Deploy(deploy) => {
                let Deploy { workload, options, .. } = *deploy;
                provider.serve_deploy(cx, ticket, contract, Box::new(workload), options, version)?;
            }
            FabricRequest::Undeploy(Undeploy { workload, keep, wants_log }) => {
                if wants_log {
                    provider.expect_stopped_log(contract, &workload)?;
                }
                provider.serve_undeploy(cx, ticket, contract, &workload, keep, version)?;
            }
            FabricRequest::Logs { workload, from, wait } => {
                provider.serve_logs(cx, ticket, contract, workload, from, wait)?
            }
            FabricRequest::Status(update) => borrower.handle_provider_status(cx, ticket, contract, *update, version)?,
            FabricRequest::Returned => {
                borrower.handle_restart_notice(cx, ticket, contract, version.map(|version| version.starts))?;
            }
            FabricRequest::Close => {
                // Either party may send a Close.
                let is_borrower = borrower.handle_close(cx, contract);
                if !is_borrower {
                    provider.serve_close(cx, contract);
                }
                cx.respond(ticket, FabricResponse::Done);
            }
        }
        Ok(())
    }

    /// Handles the response of a remote party, or the lack of one. Ignores a response that nobody waits for any more.
    fn handle_response(&mut self, cx: &mut Context<'_>, id: u64, result: RequestResult) {
        let Self { borrower, provider } = self;
        let Some(purpose) = cx.requests.take_purpose(id) else { return };
        match purpose {
            Purpose::Peering(contract) => borrower.handle_peering_response(cx, contract, result),
            Purpose::Deploying(request) => borrower.handle_deploy_response(cx, request, result),
            Purpose::SendingComponent(request) => borrower.handle_component_response(cx, request, result),
            Purpose::Undeploying(request) => borrower.handle_undeploy_response(cx, request, &result),
            Purpose::Logs(ticket) => borrower.handle_logs_response(cx, id, ticket, result),
            Purpose::LastLines(request) => borrower.handle_last_lines_response(cx, request, result),
            Purpose::Push(instance) => provider.handle_status_response(cx, &instance, id, result),
            Purpose::RestartNotice(contract) => provider.restart_notices().handle_response(cx, contract, &result),
        }
    }

    fn handle_runtime_event(&mut self, cx: &mut Context<'_>, event: RuntimeEvent) {
        let Self { borrower, provider } = self;
        let replicas = borrower.replicas();
        match event {
            RuntimeEvent::Status { instance, status } => provider.instance_status(cx, replicas, &instance, status),
            RuntimeEvent::Missing { instance, digest } => provider.instance_missing(cx, replicas, &instance, digest),
            RuntimeEvent::Gone { instance, data } => {
                let waiting = borrower.stopping_with_name(Placement::Local(instance.allocation), &instance.workload);
                let is_removed = provider.instance_gone(cx, borrower.replicas(), &instance, data, &waiting);
                if is_removed {
                    borrower.handle_instance_end(cx, provider, &instance);
                    provider.continue_making_room(cx, borrower.replicas(), instance.allocation);
                }
            }
            RuntimeEvent::Held { instance } => provider.worker_held(cx, replicas, &instance),
            RuntimeEvent::LastLines { instance, lines } => {
                for request in borrower.stopping_with_name(Placement::Local(instance.allocation), &instance.workload) {
                    borrower.report_stopped_log(cx, request, &lines);
                }
                provider.keep_stopped_log(&instance, &lines);
                provider.keep_unread_log(&instance, lines);
            }
            RuntimeEvent::Data { instance, report } => provider.data_reported(cx, replicas, &instance, report),
            RuntimeEvent::VolumesOpened { instance, may_write } => provider.volumes_opened(cx, &instance, may_write),
            RuntimeEvent::VolumesClosed { instance } => provider.volumes_closed(cx, &instance),
            RuntimeEvent::Stored { instances } => provider.adopt_unknown(cx, instances),
            RuntimeEvent::LogsRead { inquiry, lines, next } => provider.logs_read(cx, replicas, inquiry, lines, next),
            // The agent passes these to REAR.
            RuntimeEvent::EngineDisk { .. }
            | RuntimeEvent::Engine(_)
            | RuntimeEvent::OutsideUse(_)
            | RuntimeEvent::Preempted { .. }
            | RuntimeEvent::NoRoom { .. } => {}
        }
    }

    fn handle_timer(&mut self, cx: &mut Context<'_>, timer: Timer) {
        let Self { borrower, provider } = self;
        match timer {
            Timer::Peering(contract) => borrower.peering_due(cx, contract),
            Timer::Replica(request) => borrower.replica_due(cx, provider, request),
            Timer::RetryUndeploy(request) => borrower.undeploy_due(cx, provider, request),
            Timer::Logs(id) => self.handle_response(cx, id, RequestResult::NoResponse(Code::Timeout.into())),
            Timer::Push(instance) => provider.push_due(cx, &instance),
            Timer::RestartNotice(contract) => provider.restart_notices().due(cx, contract),
            Timer::EmptyLog { inquiry, next } => provider.logs_read(cx, borrower.replicas(), inquiry, Vec::new(), next),
            Timer::Vacate(allocation) => report_vacated(cx, allocation),
            Timer::Notice(allocation) => provider.continue_vacating(cx, borrower.replicas(), allocation),
            Timer::QueuedStop(instance) => provider.continue_stop(cx, &instance),
            Timer::Stuck(allocation) => provider.stuck_due(cx, allocation),
        }
    }

    /// Stops everything on an allocation.
    fn clear(&mut self, cx: &mut Context<'_>, allocation: AllocationId, keep: Keep) {
        self.borrower.leave(cx, &mut self.provider, allocation);
        self.provider.stop_and_report(cx, allocation, keep);
    }
}
