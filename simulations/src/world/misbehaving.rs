//! Carries out the misbehaviour of nodes.

use agent::Output;
use kernel::Rng;

use super::{ScheduledEvent, World};
use crate::{
    misbehaviour::{Byzantine, Misbehaving},
    plan::NodeNo,
};

impl World {
    /// Returns the nodes that misbehave.
    pub const fn misbehaving(&self) -> &Misbehaving {
        &self.misbehaving
    }

    /// Wraps the agent of a node that starts, if the node misbehaves.
    pub(super) fn start_misbehaving(&mut self, node: NodeNo) {
        let Some(all) = self.misbehaving.of(node) else { return };
        let during = self.plan_start..self.plan_start + self.plan.length;
        let byzantine = Byzantine::new(all, during, Rng::fork(&mut self.rng));
        self.node_mut(node).running.byzantine = Some(Box::new(byzantine));
        self.schedule_after(Byzantine::TICK, ScheduledEvent::Misbehave { node, run: self.node(node).starts });
    }

    /// Returns the output that really leaves a node now.
    pub(super) fn pass_output(&mut self, node: NodeNo, output: Output) -> Option<Output> {
        let now = self.now;
        match &mut self.node_mut(node).running.byzantine {
            Some(byzantine) => byzantine.pass(now, output),
            None => Some(output),
        }
    }

    /// Sends the late messages of a misbehaving node, and gives its commands.
    pub(super) fn misbehave(&mut self, node: NodeNo, run: u32) {
        let now = self.now;
        let state = &mut self.nodes[node as usize];
        let (Some(byzantine), Some(agent)) = (&mut state.running.byzantine, &state.agent) else { return };
        if state.starts != run || byzantine.is_over(now) {
            return;
        }
        if state.sleep.is_none() {
            let outputs = byzantine.due(now);
            let commands = byzantine.commands(now, agent.managers());
            outputs.into_iter().for_each(|output| self.perform(node, output));
            for command in commands {
                self.command(node, command, None);
            }
        }
        self.schedule_after(Byzantine::TICK, ScheduledEvent::Misbehave { node, run });
    }
}
