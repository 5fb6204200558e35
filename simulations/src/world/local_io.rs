//! Carries out a node's outputs: sends messages, opens ports and responds to the operator.

use agent::{Event, Output};
use kernel::Span;
use orchestrator::messages::{AccountRequest, Order};
use rear_proto::ResponseMessage;

use super::{Call, ScheduledEvent, World, message::ChannelRequest, observe::WorldEvent, trace::abridged};
use crate::plan::NodeNo;

/// The time within which a component must reach the provider.
const TRANSFER_TIMEOUT: Span = Span::secs(30);
/// The number of recent responses that lying nodes can choose from.
const MAX_RESPONSES: usize = 64;

impl World {
    /// Carries out one output of an agent.
    pub(super) fn carry_out(&mut self, node: NodeNo, output: Output) {
        self.note(|world| format!("  {} ► {}", world.name(node), abridged(&output)));
        self.notify_observers(&WorldEvent::Left { node, output: &output });
        if let Some(output) = self.filter_output(node, output).and_then(|output| self.pass_output(node, output)) {
            self.perform(node, output);
        }
    }

    /// Carries out an output that has left its node.
    pub(super) fn perform(&mut self, node: NodeNo, output: Output) {
        match output {
            Output::SendRequest { request_id, to, body, deadline } => {
                self.send_request(node, request_id.0, &to, *body, deadline)
            }
            Output::Reply { ticket, response } => {
                let Some((waiter, conn)) = self.node_mut(node).take_waiter(ticket) else {
                    let detail = format!("the node responded twice to the same request: {:?}", response.answer);
                    return self.record_violation("answers", node, detail);
                };
                let response = self.maybe_lie(node, *response);
                self.respond(node, waiter, conn, response);
            }
            Output::SendContractRequest { id, contract, message, deadline } => {
                let (body, _) = self.body(*message);
                self.send_in_channel(node, id, contract, ChannelRequest::Request(body), deadline);
            }
            Output::FabricReply { ticket, response } => {
                let Some(back) = self.node_mut(node).running.channel_requests.remove(&ticket) else {
                    let detail =
                        format!("the node responded twice to the same request on a channel: {:?}", response.answer);
                    return self.record_violation("answers", node, detail);
                };
                let (body, _) = self.body(*response);
                self.send_channel_response(node, back, body);
            }
            Output::SendComponent { id, contract, digest } => {
                let within = self.controls.ship_within.unwrap_or(TRANSFER_TIMEOUT);
                self.send_in_channel(node, id, contract, ChannelRequest::Component(digest), within);
            }
            Output::Job(order) => match *order {
                Order::Job(order) => self.perform_job_order(node, order),
                // No scenario moves volumes. The tests that do take these orders through an output filter.
                Order::Copy(_) => {}
            },
            Output::Install(route) => {
                self.node_mut(node).running.routes.insert(route.contract, route);
            }
            Output::Join(junction) => {
                let junctions = &mut self.node_mut(node).running.junctions;
                junctions.insert(junction.front, junction.clone());
                junctions.insert(junction.back, junction);
            }
            Output::Remove { contract } => {
                let now = &mut self.node_mut(node).running;
                now.routes.remove(&contract);
                if let Some(junction) = now.junctions.remove(&contract) {
                    now.junctions.remove(&junction.front);
                    now.junctions.remove(&junction.back);
                }
            }
            Output::Runtime(command) => self.command_runtime(node, command),
            Output::Expose { request, name, port, .. } | Output::ExposeUdp { request, name, port, .. } => {
                let url = format!("http://127.0.0.1:{port}/");
                self.send_local(node, 1, 5, Event::Exposed { request, port: name, url });
            }
            Output::Respond { ticket, result } => match self.node_mut(node).running.commands.remove(&ticket) {
                Some(setup) => self.handle_response(setup, result),
                None => self.record_violation(
                    "answers",
                    node,
                    format!("the node responded twice to the same command: {result:?}"),
                ),
            },
            // A seller fails to send one account of three.
            Output::FetchAccount(AccountRequest { request, .. }) => {
                let event = match self.rng.below(3) {
                    0 => Event::AccountFailed { request },
                    _ => Event::AccountOpened { request, ports: vec![5432] },
                };
                self.send_local(node, 1, 500, event);
            }
            Output::RemoveFolders(removal) => self.schedule_call(node, Call::RemoveFolders(removal)),
            Output::AskLibrary(id, subscription) => self.schedule_call(node, Call::Library(id, subscription)),
            Output::NotifyPartner(news) => self.schedule_call(node, Call::Gateway(news)),
            Output::Network(action) => self.node_mut(node).running.network_actions.push(*action),
            Output::Block(other) => self.block(node, &other),
            Output::KeepConnected(party) => self.keep_connected(node, &party),
            // All simulated addresses are private, so no test is due.
            Output::TestAddresses(_)
            | Output::ProbeDuplicate(_)
            | Output::Membership(..)
            | Output::Trust(..)
            | Output::Unexpose { .. }
            | Output::Changed(_) => {}
        }
    }

    /// Returns the response that a node really sends; a lying node often sends a random recent one.
    fn maybe_lie(&mut self, node: NodeNo, mut response: ResponseMessage) -> ResponseMessage {
        if !self.has_liars {
            return response;
        }
        if self.recent_responses.len() >= MAX_RESPONSES {
            self.recent_responses.pop_front();
        }
        self.recent_responses.push_back(response.answer.clone());
        if self.node(node).lie_percent > self.rng.below(100) {
            let at = self.rng.below(self.recent_responses.len() as u64) as usize;
            response.answer = self.recent_responses[at].clone();
        }
        response
    }

    /// Carries out a call to a partner after a random delay.
    fn schedule_call(&mut self, node: NodeNo, call: Call) {
        let run = self.node(node).starts;
        let delay = Span::millis(5 + self.rng.below(2000));
        self.schedule_after(delay, ScheduledEvent::Call { node, run, call });
    }

    /// Passes a local event to a node's agent after a random delay.
    pub(super) fn send_local(&mut self, node: NodeNo, least: u64, most: u64, event: Event) {
        let delay = least + self.rng.below(most.saturating_sub(least) + 1);
        self.send_event_after(Span::millis(delay), node, event);
    }
}
