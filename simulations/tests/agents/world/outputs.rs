//! Changes the outputs of agents: jobs end, instances fail, grants get lost, and tests can change messages.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use agent::{Event, Output};
use kernel::{Rng, Span, Ticket};
use orchestrator::{
    messages::Order,
    volumes::{CopyAttempt, CopyOrder},
};
use rear_proto::{
    Response,
    workload::{LogLine, Program, Restart, Status},
};
use simulations::{
    plan::NodeNo,
    world::{OutputFilter, World as Engine},
};
use vfabric::{
    Deployment,
    messages::{Instance, RuntimeCommand, RuntimeEvent},
};

use super::{borrower_of, message_filter::MessageFilter};

/// The state of the changed outputs.
pub(crate) struct OutputState {
    rng: Rng,
    /// The number of instances in a thousand that fail.
    pub(super) fail: u64,
    /// The number of starts of each job, by name, on all nodes.
    pub(crate) runs: BTreeMap<String, u32>,
    /// The output of jobs, by node, the node's start, and instance.
    printed: BTreeMap<(NodeNo, u32, Instance), LogLine>,
    /// The attempts to copy volumes that a test has yet to carry out, by node, the node's start, and number.
    pub(crate) copies: BTreeMap<(NodeNo, u32, u64), CopyAttempt>,
    /// Whether responses with grants get lost.
    pub(crate) lose_grants: bool,
    /// Changes messages for a test.
    pub(crate) message_filter: Option<Box<dyn MessageFilter>>,
    /// The lying node: it often repeats random responses of any node.
    pub(crate) liar: Option<NodeNo>,
    /// All responses so far, if there is a lying node.
    pub(crate) past_responses: Vec<Response>,
    /// Repeated requests, with the tickets of the first ones; their responses are not sent.
    pub(super) repeats: BTreeMap<(NodeNo, Ticket), Ticket>,
    /// The responses to repeated requests, until they are compared.
    pub(super) repeated: Vec<(NodeNo, Ticket, String)>,
    /// The first violation.
    error: Option<String>,
}

impl OutputState {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rng: Rng::from_number(seed ^ 0x0d0e),
            fail: 0,
            runs: BTreeMap::new(),
            printed: BTreeMap::new(),
            copies: BTreeMap::new(),
            lose_grants: false,
            message_filter: None,
            liar: None,
            past_responses: Vec::new(),
            repeats: BTreeMap::new(),
            repeated: Vec::new(),
            error: None,
        }
    }

    /// Returns the violation, if any.
    pub(super) fn take_error(&mut self) -> Option<String> {
        self.error.take()
    }

    /// Returns whether messages are changed.
    pub(super) const fn lies(&self) -> bool {
        self.message_filter.is_some() || self.liar.is_some()
    }

    fn between(&mut self, least: u64, most: u64) -> Span {
        Span::millis(least + self.rng.below(most - least + 1))
    }

    /// Starts a workload. A job, which has no ports, prints the number of its run and succeeds after a moment.
    fn start(&mut self, world: &mut Engine, node: NodeNo, instance: &Instance, workload: &Deployment) {
        // The engine runs databases and tasks, which alone have volumes, workers or arguments.
        if workload.keeps_data() || workload.has_worker() || !workload.args.is_empty() {
            return;
        }
        let Program::Component { digest, .. } = workload.program else {
            self.error = Some(format!("{} starts an image that no intent has", world.name(node)));
            return;
        };
        if !world.has_component(node, &digest) {
            return;
        }
        let instance = instance.clone();
        if !workload.ports.is_empty() {
            if self.fail > 0 && self.rng.below(1000) < self.fail {
                let status = Status::Failed { reason: "simulated failure".into() };
                world.send_event_after(
                    self.between(50, 5000),
                    node,
                    Event::Runtime(RuntimeEvent::Status { instance, status }),
                );
            }
            return;
        }
        let runs = self.runs.entry(instance.workload.clone()).or_default();
        *runs += 1;
        let runs = *runs;
        if workload.restart == Restart::Never && runs > 1 {
            let name = world.name(node);
            self.error = Some(format!("{name} starts {instance:?} a second time, although it may run only once"));
        }
        let line = LogLine { seq: 0, stderr: false, text: format!("run {runs}") };
        self.printed.insert((node, world.starts(node), instance.clone()), line);
        world.send_event_after(
            self.between(40, 200),
            node,
            Event::Runtime(RuntimeEvent::Status { instance, status: Status::Succeeded }),
        );
    }

    /// Checks that an instance is marked as abroad exactly if its borrower belongs to another domain.
    fn check_abroad(&mut self, world: &Engine, node: NodeNo, instance: &Instance, abroad: bool) {
        let Some(managers) = world.managers(node) else { return };
        let contract = managers
            .rear
            .living()
            .find(|allocation| allocation.id == instance.allocation)
            .and_then(|allocation| allocation.contract);
        let Some(borrower) = contract.and_then(|contract| borrower_of(world, node, contract)) else { return };
        if abroad != (world.domain(borrower) != world.domain(node)) {
            let name = world.name(node);
            let borrower = world.name(borrower);
            self.error = Some(format!("{name} runs a workload of {borrower} with the wrong value of abroad: {abroad}"));
        }
    }

    /// Replaces some responses of the lying node with random earlier ones.
    fn lie(&mut self, node: NodeNo, response: &mut Response) {
        let Some(liar) = self.liar else { return };
        self.past_responses.push(response.clone());
        if node == liar && self.rng.below(1000) < 400 {
            let at = self.rng.below(self.past_responses.len() as u64);
            *response = self.past_responses[usize::try_from(at).unwrap()].clone();
        }
    }

    fn leaves(&mut self, world: &mut Engine, node: NodeNo, mut output: Output) -> Option<Output> {
        match &mut output {
            Output::Reply { ticket, response } => {
                if self.repeats.contains_key(&(node, *ticket)) {
                    self.repeated.push((node, *ticket, super::repeats::describe(&response.answer)));
                    return None;
                }
                if self.lose_grants && matches!(response.answer, Response::Contract(_) | Response::Reserved(_)) {
                    return None;
                }
                if let Some(mut filter) = self.message_filter.take() {
                    let to = world.waiting_node(node, *ticket);
                    let is_sent = to.is_none_or(|to| filter.change_response(world, (node, to), &mut response.answer));
                    self.message_filter = Some(filter);
                    return is_sent.then_some(output);
                }
                self.lie(node, &mut response.answer);
            }
            Output::FabricReply { ticket, response } if self.repeats.contains_key(&(node, *ticket)) => {
                self.repeated.push((node, *ticket, format!("{:?}", response.answer)));
                return None;
            }
            Output::SendRequest { body, .. } => {
                if let Some(filter) = &mut self.message_filter {
                    filter.change_request(world, node, &mut body.request);
                }
            }
            Output::Job(order) => match &**order {
                Order::Copy(CopyOrder::Start(attempt)) => {
                    self.copies.insert((node, world.starts(node), attempt.number), (**attempt).clone());
                }
                Order::Copy(CopyOrder::Cancel(number)) => {
                    drop(self.copies.remove(&(node, world.starts(node), *number)))
                }
                Order::Job(_) => {}
            },
            Output::Runtime(RuntimeCommand::Start { instance, workload, abroad, .. }) => {
                self.check_abroad(world, node, instance, *abroad);
                self.start(world, node, instance, workload);
            }
            Output::Runtime(RuntimeCommand::ReadLogs { inquiry, instance, from, .. }) => {
                let runs = world.instances(node).any(|running| running == instance);
                let printed = self.printed.get(&(node, world.starts(node), instance.clone())).filter(|_| runs).cloned();
                let lines = printed.map(|line| if *from == 0 { vec![line] } else { Vec::new() });
                let next = if lines.is_some() { 1 } else { *from };
                let inquiry = *inquiry;
                let lines = lines.unwrap_or_default();
                world.send_event_after(
                    self.between(1, 5),
                    node,
                    Event::Runtime(RuntimeEvent::LogsRead { inquiry, lines, next }),
                );
                return None;
            }
            _ => {}
        }
        Some(output)
    }
}

/// Passes outputs to [`OutputState`].
pub(super) struct OutputHook(pub(super) Rc<RefCell<OutputState>>);

impl OutputFilter for OutputHook {
    fn filter(&mut self, world: &mut Engine, node: NodeNo, output: Output) -> Option<Output> {
        self.0.borrow_mut().leaves(world, node, output)
    }
}
