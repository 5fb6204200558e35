//! The agent: takes an event, runs the managers until the queue is empty, and returns a batch.

mod clock;
mod commands;
mod networks;
mod requests;

use std::collections::BTreeMap;

use kernel::{NodeId, OutgoingRequestId, Rng, Time, Wake};
use manager_messages::ToDiscovery;
use rear_proto::{Code, RecordError, RequestMessage, Table, Trace, local::NodeIdentity};
use vfabric::messages::RuntimeEvent;

use crate::{
    command::CommandResponse,
    config::Config,
    event::{Batch, Event, Output},
    input_queue::InputQueue,
    managers::{ALL, Managers},
    route::{self, Destination, ManagerInput, Sender, routed},
    trace::StepCollector,
};

/// Limit for the pending requests to other nodes, and separately for those to the remote parties of contracts. It is
/// far more than there are peers to ask at once.
const MAX_PENDING_REQUESTS: usize = 65_536;

/// Makes a node's decisions: all managers with the queue of their inputs.
#[derive(Debug)]
pub struct Agent {
    managers: Managers,
    queue: InputQueue,
    /// When each manager's next timer is due. This cache saves asking all managers after every event.
    wakes: [Option<Wake>; ALL.len()],
    /// For each manager, whether its entry in `wakes` may be out of date.
    changed: [bool; ALL.len()],
    stories: StepCollector,
    /// Requests to other nodes that wait for a response.
    requests: BTreeMap<OutgoingRequestId, PendingRequest>,
    next_request: u64,
    /// Requests to remote parties of contracts that wait for a response: their story, and when they were sent.
    fabric_requests: BTreeMap<u64, (Trace, Time)>,
}

/// A request that waits for its response.
#[derive(Debug)]
struct PendingRequest {
    sender: Sender,
    /// The sending manager's number for the request. Each manager counts its own requests, so the host gets another
    /// number, which is unique on this node.
    request_id: OutgoingRequestId,
    to: NodeId,
    trace: Trace,
    sent: Time,
}

kernel::rebase!(PendingRequest: sent);

impl Agent {
    /// Makes an agent with empty state.
    pub fn new(config: Config, identity: NodeIdentity, rng: Rng) -> Self {
        let me = identity.signer.id();
        let role = identity.role;
        Self {
            managers: Managers::new(config, identity, rng),
            queue: InputQueue::default(),
            wakes: [None; ALL.len()],
            changed: [true; ALL.len()],
            stories: StepCollector::new(me, role),
            requests: BTreeMap::new(),
            next_request: 0,
            fabric_requests: BTreeMap::new(),
        }
    }

    /// Serves the managers in random order from now on, for simulations: no result may depend on the order.
    pub fn shuffle(&mut self, rng: Rng) {
        self.queue.shuffle(rng);
    }

    /// Restores a row. The host calls this for every row of every table, before [`start`](Self::start).
    ///
    /// # Errors
    /// When the row can't be read: it is damaged, or a newer program wrote it.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        self.managers.restore(table, key, value)
    }

    /// Starts all managers, which adapt their restored state to changes during the downtime.
    ///
    /// `starts` is the number of this node's starts, including this one.
    pub fn start(&mut self, now: Time, starts: u32) -> Batch {
        self.changed = [true; ALL.len()];
        let mut batch = Batch::default();

        // Federation starts first, because it provides the credentials; managers that depend on others start last.
        let started = routed(route::federation, |out| self.managers.federation.start(now, starts, out));
        self.managers.library.start(now, starts);
        self.managers.handover.start(starts);
        self.deliver(now, started, &mut batch);
        self.announce_identity(now, Vec::new());

        self.managers.share_data();
        let started = routed(route::rear, |out| self.managers.rear.start(now, starts, out));
        self.deliver(now, started, &mut batch);
        let started = routed(route::discovery, |out| self.managers.discovery.start(now, starts, out));
        self.deliver(now, started, &mut batch);
        let started = routed(route::vfabric, |out| self.managers.vfabric.start(now, starts, out));
        self.deliver(now, started, &mut batch);
        let started = routed(route::contract, |out| self.managers.contract.start(now, starts, out));
        self.deliver(now, started, &mut batch);
        self.run(now, &mut batch);

        // Federation frees the quota of any order that Contract has forgotten in the restart.
        let reconciled = routed(route::federation, |out| {
            self.managers.federation.reconcile(now, self.managers.contract.orders(), out)
        });
        self.deliver(now, reconciled, &mut batch);

        self.managers.share_contract_ends(now);
        let started = routed(route::orchestrator, |out| self.managers.orchestrator.start(now, starts, out));
        self.deliver(now, started, &mut batch);
        self.with_networks(now, |networks, tables| networks.start(tables, starts));
        self.finish_batch(now, batch)
    }

    /// Handles one event.
    pub fn handle(&mut self, now: Time, event: Event) -> Batch {
        let mut batch = Batch::default();
        self.dispatch_event(now, event, &mut batch);
        self.finish_batch(now, batch)
    }

    /// Returns when the next timer is due, and why.
    pub fn next_wake(&self) -> Option<Wake> {
        debug_assert!(ALL.iter().all(|&manager| self.wakes[manager as usize] == self.managers.next_wake(manager)));
        self.wakes.iter().flatten().min().copied()
    }

    /// Updates `wakes` for the managers whose next timer may have changed.
    fn plan_wakes(&mut self) {
        for &manager in ALL {
            if std::mem::take(&mut self.changed[manager as usize]) {
                self.wakes[manager as usize] = self.managers.next_wake(manager);
            }
        }
    }

    /// Runs all timers that are due.
    pub fn wake(&mut self, now: Time) -> Batch {
        // A timer may start a run of a schedule, which a node that was removed from its domain must refuse.
        let removal = self.removal();
        self.managers.orchestrator.refuse_runs(removal);
        self.with_networks(now, |networks, tables| networks.wake(tables));

        let mut batch = Batch::default();
        for &manager in ALL {
            if self.wakes[manager as usize].is_some_and(|(at, _)| at <= now) {
                self.changed[manager as usize] = true;
                let destinations = self.managers.wake(now, manager);
                self.deliver(now, destinations, &mut batch);
            }
        }
        self.finish_batch(now, batch)
    }

    /// Returns the managers, for reading their tables.
    pub const fn managers(&self) -> &Managers {
        &self.managers
    }

    /// Returns how many requests to others wait for a response.
    pub fn waiting(&self) -> usize {
        self.requests.len() + self.fabric_requests.len()
    }

    /// Turns an event into an input, or responds to it at once.
    fn dispatch_event(&mut self, now: Time, event: Event, batch: &mut Batch) {
        if let Event::Command { ticket, command } = &event
            && let Some((lines, next)) = self.kept_log(command)
        {
            batch.outputs.push(Output::Respond { ticket: *ticket, result: Ok(CommandResponse::Logs(lines, next)) });
            return;
        }

        let input = match event {
            Event::PeerUp { party } => ManagerInput::Federation(federation::Input::PeerUp { party }),
            Event::PeerDown { node } => ManagerInput::Federation(federation::Input::PeerDown { node }),
            Event::Path { node, news } => {
                if let rear_proto::local::PathNews::Connected { from } = &news
                    && let Some(address) = kernel::ip_of(from)
                {
                    self.queue.push(ManagerInput::Federation(federation::Input::PeerFrom { node, address }));
                }
                ManagerInput::Discovery(discovery::Input::Manager(ToDiscovery::Path { node, news }))
            }
            Event::Addresses(addresses) => {
                self.announce_identity(now, addresses.clone());
                ManagerInput::Federation(federation::Input::Addresses(addresses))
            }
            Event::Named(name) => ManagerInput::Federation(federation::Input::Named(name)),
            Event::DuplicateKey { by, refused, address } => {
                ManagerInput::Federation(federation::Input::DuplicateReported { by, refused, address })
            }
            // Ignore round trips to strangers. REAR stores a rating for each peer that is measured, so strangers could
            // flood the table of ratings and displace known peers.
            Event::RoundTrip { peer, .. } if !self.managers.federation.knows(now, &peer) => return,
            Event::RoundTrip { peer, span } => ManagerInput::Rear(rear::Input::RoundTrip { peer, span }),
            Event::Request { ticket, from, message } => return self.handle_request(now, ticket, from, *message, batch),
            Event::Response { request_id, response } => return self.handle_response(now, request_id, response),
            Event::ContractRequest { ticket, contract, message } => {
                let crosses_border = self.managers.contract.is_abroad(&contract);
                let trace = self.stories.start_steps(now, ticket, message.tell, crosses_border);
                ManagerInput::Network(network::Input::PeerRequest { ticket, contract, message, trace })
            }
            Event::ContractResponse { id, response } => return self.handle_fabric_response(now, id, response),
            Event::Metered { contract, up, down, streams } => {
                ManagerInput::Network(network::Input::Metered { contract, up, down, streams })
            }
            Event::Network(input) => {
                return self.with_networks(now, |networks, tables| networks.handle(tables, *input));
            }
            // The runtime's events about capacity go to REAR, and those about instances to the Virtual Fabric.
            Event::Runtime(RuntimeEvent::EngineDisk { has_room }) => {
                ManagerInput::Rear(rear::Input::EngineDisk { has_room })
            }
            Event::Runtime(RuntimeEvent::Engine(state)) => ManagerInput::Rear(rear::Input::Engine(state)),
            Event::Runtime(RuntimeEvent::OutsideUse(sample)) => ManagerInput::Rear(rear::Input::OutsideUse(*sample)),
            Event::Runtime(RuntimeEvent::Preempted { allocation }) => {
                ManagerInput::Rear(rear::Input::Preempted(allocation))
            }
            Event::Runtime(RuntimeEvent::NoRoom { allocation }) => ManagerInput::Rear(rear::Input::NoRoom(allocation)),
            Event::Runtime(event) => ManagerInput::Vfabric(vfabric::Input::Runtime(event)),
            Event::Exposed { request, port, url } => {
                ManagerInput::Vfabric(vfabric::Input::Exposed { request, port, url })
            }
            Event::NotExposed { request, port, why } => {
                ManagerInput::Orchestrator(Box::new(orchestrator::Input::NotExposed { request, port, why }))
            }
            Event::AccountOpened { request, ports } => {
                ManagerInput::Orchestrator(Box::new(orchestrator::Input::AccountOpened { request, ports }))
            }
            Event::AccountFailed { request } => {
                ManagerInput::Orchestrator(Box::new(orchestrator::Input::AccountFailed { request }))
            }
            Event::Command { ticket, command } => {
                if let Err(refusal) = self.handle_command(ticket, *command, batch) {
                    batch.outputs.push(Output::Respond { ticket, result: Err(refusal) });
                }
                return;
            }
            Event::Storage { ok } => {
                self.queue.push(ManagerInput::Rear(rear::Input::Storage { ok }));
                ManagerInput::Contract(contract::Input::Storage { ok })
            }
            Event::Gpus(devices) => ManagerInput::Rear(rear::Input::Gpus(devices)),
            Event::ClockJumped => self.clock_jumped(),
            Event::ClockSet(set) => {
                self.rebase_times(now, &set, batch);
                self.clock_jumped()
            }
        };
        self.queue.push(input);
    }

    /// Tells REAR and Discovery the domain and addresses of this node, for the offers that it shows to others.
    fn announce_identity(&mut self, now: Time, addresses: Vec<String>) {
        let Some(status) = self.managers.federation.status(now) else { return };
        let domain = status.domain;

        let outer = self.managers.federation.own_domain().outer_addresses();
        if !outer.is_empty() {
            self.queue.push(ManagerInput::Discovery(discovery::Input::OuterAddresses(outer)));
        }

        let named = discovery::Input::Named { domain: domain.clone(), addresses: addresses.clone() };
        self.queue.push(ManagerInput::Discovery(named));
        self.queue.push(ManagerInput::Rear(rear::Input::Named { domain, addresses }));
    }

    /// Lets the managers handle inputs until the queue is empty.
    fn run(&mut self, now: Time, batch: &mut Batch) {
        while let Some(input) = self.queue.pop() {
            self.changed[input.manager() as usize] = true;
            let destinations = self.managers.handle(now, input);
            self.deliver(now, destinations, batch);
        }

        // Inputs and requests come in bursts, so an idle agent frees their memory. An empty map would keep some.
        self.queue.free_memory();
        if self.requests.is_empty() {
            self.requests = BTreeMap::new();
        }
        if self.fabric_requests.is_empty() {
            self.fabric_requests = BTreeMap::new();
        }
    }

    /// Passes the routed effects of one manager to other managers, or adds them to the batch.
    fn deliver(&mut self, now: Time, destinations: Vec<Destination>, batch: &mut Batch) {
        for destination in destinations {
            match destination {
                Destination::Manager(input) => self.queue.push(self.add_clock_hint(input)),
                Destination::Row(row) => batch.rows.push(row),
                Destination::Output(output) => batch.outputs.push(output),
                Destination::Expose { request, target, name, port } => {
                    let local = self.managers.orchestrator.local_port(request, &name);
                    let output = match self.managers.orchestrator.protocol(request, &name) {
                        orchestrator::intent::Protocol::Tcp => Output::Expose { request, target, name, port, local },
                        orchestrator::intent::Protocol::Udp => Output::ExposeUdp { request, target, name, port, local },
                    };
                    batch.outputs.push(output);
                }
                Destination::FindNeighbours(round) => {
                    let neighbours = self.managers.neighbours(now);
                    self.queue.push(ManagerInput::Library(Box::new(library::Input::Neighbours { round, neighbours })));
                }
                Destination::StepDone(trace, action) => {
                    batch.actions.push(action);
                    if let Some(step) = self.stories.record(now, trace, action) {
                        self.record(trace, vec![step]);
                    }
                }
                Destination::FabricRequestOpened { id, trace } => {
                    if self.fabric_requests.len() >= MAX_PENDING_REQUESTS {
                        self.fabric_requests.pop_first();
                    }
                    self.fabric_requests.insert(id, (trace, now));
                }
                Destination::FabricRequestClosed { id } => {
                    self.fabric_requests.remove(&id);
                }
                Destination::SendRequest { sender, request_id, to, request, deadline, trace } => {
                    // The host should report a result for each request. In case it doesn't, keep the table from growing
                    // forever by treating the oldest request as timed out.
                    if self.requests.len() >= MAX_PENDING_REQUESTS
                        && let Some((&oldest, _)) = self.requests.first_key_value()
                    {
                        self.handle_response(now, oldest, Err(Code::Timeout.into()));
                    }

                    self.next_request += 1;
                    let id = OutgoingRequestId(self.next_request);
                    self.requests.insert(id, PendingRequest { sender, request_id, to: to.node, trace, sent: now });

                    // `tell` asks the receiver to return the steps that it performs for this request.
                    let tell = self.stories.is_followed(trace);
                    let body = Box::new(RequestMessage { request, tell });
                    batch.outputs.push(Output::SendRequest { request_id: id, to, body, deadline });
                }
                Destination::Reply { ticket, answer } => batch.outputs.push(Output::response(ticket, answer)),
                Destination::FabricReply { ticket, response } => {
                    batch.outputs.push(Output::FabricReply { ticket, response })
                }
            }
        }
    }

    /// Runs until the queue is empty, and adds to each response the steps that were done for it.
    fn finish_batch(&mut self, now: Time, mut batch: Batch) -> Batch {
        self.run(now, &mut batch);
        self.note_changed_intents(now, &batch);
        let actions = self.managers.network.networks.take_actions();
        batch.outputs.extend(actions.into_iter().map(|action| Output::Network(Box::new(action))));
        self.plan_wakes();

        // Only with an empty queue have all managers completed their steps for a request.
        for output in &mut batch.outputs {
            match output {
                Output::Reply { ticket, response } => response.steps = self.stories.take_steps(*ticket),
                Output::FabricReply { ticket, response } => response.steps = self.stories.take_steps(*ticket),
                Output::SendRequest { .. }
                | Output::KeepConnected(_)
                | Output::ProbeDuplicate(_)
                | Output::TestAddresses(_)
                | Output::Block(_)
                | Output::Trust(..)
                | Output::Membership(..)
                | Output::Install(_)
                | Output::Join(_)
                | Output::Remove { .. }
                | Output::SendContractRequest { .. }
                | Output::SendComponent { .. }
                | Output::FetchAccount(_)
                | Output::Network(_)
                | Output::AskLibrary(..)
                | Output::RemoveFolders(_)
                | Output::NotifyPartner(_)
                | Output::Runtime(_)
                | Output::Expose { .. }
                | Output::ExposeUdp { .. }
                | Output::Unexpose { .. }
                | Output::Respond { .. }
                | Output::Job(_)
                | Output::Changed(_) => {}
            }
        }
        batch
    }
}
