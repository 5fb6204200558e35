//! Collects the steps of stories, for the response to another node or for the orchestrator.
//!
//! A *story* is the record of one workflow, such as the placement of a replica, and a *step* is an action that a
//! manager has completed in it. The orchestrator stores this node's *own* stories. A step that this node performs while
//! it *serves* another node's request travels back to that node with the response.

use std::collections::BTreeMap;

use kernel::{NodeId, Ticket, Time};
use rear_proto::{
    Step, Trace,
    membership::Role,
    story::{Action, MAX_STEPS, StepNode},
};

/// Limit for the stories that are followed at once. Beyond it, the oldest story is dropped. Its work continues, and
/// only the record of its steps is lost.
const MAX_STORIES: usize = 16_384;

/// The stories that this node is part of.
#[derive(Debug)]
pub(crate) struct StepCollector {
    me: NodeId,
    role: Role,
    /// When each of this node's own stories began.
    own: BTreeMap<u64, Time>,
    /// The steps done for each pending request from another node.
    served: BTreeMap<u64, ServedRequest>,
}

kernel::rebase!(StepCollector: own, served);

/// A request that this node is serving, with the steps collected for its response.
#[derive(Debug)]
struct ServedRequest {
    arrived: Time,
    /// Whether the sender wants the steps.
    wants_steps: bool,
    /// Whether the response leaves the domain. Its steps then name this domain's nodes by letters.
    crosses_border: bool,
    steps: Vec<Step>,
}

kernel::rebase!(ServedRequest: arrived);

impl StepCollector {
    pub(crate) const fn new(me: NodeId, role: Role) -> Self {
        Self { me, role, own: BTreeMap::new(), served: BTreeMap::new() }
    }

    /// Starts to collect the steps done for a request; `crosses_border` means that the response leaves the domain.
    pub(crate) fn start_steps(&mut self, now: Time, ticket: Ticket, wants_steps: bool, crosses_border: bool) -> Trace {
        if self.served.len() >= MAX_STORIES {
            self.served.pop_first();
        }
        self.served.insert(ticket.0, ServedRequest { arrived: now, wants_steps, crosses_border, steps: Vec::new() });
        Trace::Served(ticket.0)
    }

    /// Returns whether anybody wants the steps of a story, so that this node must request them from others too.
    pub(crate) fn is_followed(&self, trace: Trace) -> bool {
        match trace {
            Trace::None => false,
            Trace::Own(_) => true,
            Trace::Served(ticket) => self.served.get(&ticket).is_some_and(|served| served.wants_steps),
        }
    }

    /// Records a completed step. If the story is this node's own, returns the step, which the caller must pass to the
    /// orchestrator.
    pub(crate) fn record(&mut self, now: Time, trace: Trace, action: Action) -> Option<Step> {
        let node = StepNode::Node(self.me);
        let manager = action.manager();
        match trace {
            Trace::None => None,
            Trace::Own(story) => {
                if self.own.len() >= MAX_STORIES && !self.own.contains_key(&story) {
                    self.own.pop_first();
                }
                let began = *self.own.entry(story).or_insert(now);
                Some(Step { action, node, manager, at: now.since(began) })
            }
            Trace::Served(ticket) => {
                if let Some(served) = self.served.get_mut(&ticket)
                    && served.wants_steps
                    && served.steps.len() < MAX_STEPS
                {
                    served.steps.push(Step { action, node, manager, at: now.since(served.arrived) });
                }
                None
            }
        }
    }

    /// Stops collecting the steps for a request, and returns them for the response.
    pub(crate) fn take_steps(&mut self, ticket: Ticket) -> Vec<Step> {
        let Some(ServedRequest { crosses_border, mut steps, .. }) = self.served.remove(&ticket.0) else {
            return Vec::new();
        };
        if self.served.is_empty() {
            // An empty map would keep its memory.
            self.served = BTreeMap::new();
        }

        // Other domains must not learn the ids of this domain's nodes.
        if crosses_border {
            for step in &mut steps {
                if let StepNode::Node(node) = step.node {
                    step.node = StepNode::Behind(self.public_label(&node).to_owned());
                }
            }
        }
        steps
    }

    /// Returns the label that stands for a node of this domain in other domains: "SP" for the provider's supernode, "K"
    /// for a catalogue, and "P" for a provider.
    fn public_label(&self, node: &NodeId) -> &'static str {
        if *node != self.me {
            return "P";
        }
        match self.role {
            Role::Supernode => "SP",
            Role::Catalogue => "K",
            Role::Node => "P",
        }
    }

    /// Adds the steps that came with the response to a request that was `sent` at that time.
    ///
    /// If the story is this node's own, returns the steps, which the caller must pass to the orchestrator. Steps for
    /// another node's request are kept for the response to that request.
    pub(crate) fn add_response_steps(
        &mut self,
        now: Time,
        trace: Trace,
        sent: Time,
        mut steps: Vec<Step>,
    ) -> Vec<Step> {
        steps.truncate(MAX_STEPS);
        match trace {
            Trace::None => Vec::new(),
            Trace::Own(story) => {
                let Some(began) = self.own.get(&story) else { return Vec::new() };
                move_steps(&mut steps, *began, sent, now);
                steps
            }
            Trace::Served(ticket) => {
                if let Some(served) = self.served.get_mut(&ticket)
                    && served.wants_steps
                {
                    move_steps(&mut steps, served.arrived, sent, now);
                    served.steps.extend(steps);
                    served.steps.truncate(MAX_STEPS);
                }
                Vec::new()
            }
        }
    }
}

/// Converts the times of another node's steps, which count from the arrival of the request there, so that they count
/// from when the story `began` on this node. Each step ends up between the times when the request was `sent` and its
/// response was `received`.
fn move_steps(steps: &mut [Step], began: Time, sent: Time, received: Time) {
    for step in steps {
        step.at = (sent + step.at).min(received).since(began);
    }
}
