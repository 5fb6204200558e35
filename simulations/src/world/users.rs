//! The users of nodes, who submit the plan's intents, change some, and delete them later.

use agent::{Command, Event};
use kernel::{Digest, Span, Ticket};
use orchestrator::{
    intent::{Image, Intent},
    messages::UserCommand,
};

use super::{ScheduledEvent, World, observe::WorldEvent, retries::PendingStep};
use crate::{
    plan::NodeNo,
    scenario::{Program, Range},
};

/// The time between two commands for a database: some arrive before the previous one has taken effect.
const CHANGE_INTERVAL: Range<Span> = Range { least: Span::ZERO, most: Span::secs(40) };

impl World {
    /// Passes a command to a node; returns `None` if the node is down.
    pub(super) fn command(&mut self, node: NodeNo, command: Command, setup: Option<PendingStep>) -> Option<Ticket> {
        self.node(node).agent.as_ref()?;
        let state = self.node_mut(node);
        let ticket = state.ticket();
        state.running.commands.insert(ticket, setup);
        self.handle_event(node, Event::Command { ticket, command: Box::new(command) });
        Some(ticket)
    }

    pub(super) fn submit(&mut self, number: u32) {
        let Some(arrival) = self.plan.arrivals.get(number as usize) else { return };
        let node = arrival.node;
        let lives = arrival.lives;
        let id = Self::intent(number);
        let intent = arrival.intent(&format!("intent-{number}"), self.plan.domain_of(node));
        let is_changed = arrival.program == Program::Database && number % 3 == 1;
        let taken = self.node(node).agent.is_some();
        self.notify_observers(&WorldEvent::Submitted { node, arrival: number, intent: id, taken });
        if taken {
            self.node_mut(node).modules.extend(components(&intent));
            self.command(node, Command::Submit { id, intent, contract: None }, None);
            let remaining = self.plan.length.minus(self.age());
            self.schedule_after(lives.min(remaining.plus(Span::secs(5))), ScheduledEvent::Delete { number });
            if is_changed {
                self.plan_change(number);
            }
        }
    }

    fn plan_change(&mut self, number: u32) {
        let pause = CHANGE_INTERVAL.draw(&mut self.rng);
        let arrival = &self.plan.arrivals[number as usize];
        if self.age().plus(pause) < arrival.at.plus(arrival.lives).min(self.plan.length) {
            self.schedule_after(pause, ScheduledEvent::Change { number });
        }
    }

    /// Stops a database, starts it, or enlarges its volume.
    pub(super) fn change_database(&mut self, number: u32) {
        let node = self.plan.arrivals[number as usize].node;
        let id = Self::intent(number);
        let volume = self.managers(node).and_then(|managers| managers.orchestrator.volumes_of(&id).pop());
        let control = match (self.rng.below(4), volume) {
            (0, _) => UserCommand::Stop(Vec::new()),
            (1, Some(volume)) => UserCommand::ResizeVolume {
                place: volume.place,
                key: volume.key,
                size: volume.size.unwrap_or(0) + (1 << 20),
            },
            _ => UserCommand::Start(Vec::new()),
        };
        if !self.is_asleep(node) {
            self.command(node, Command::Control(id, control.into()), None);
        }
        self.plan_change(number);
    }

    /// Deletes an intent for its user; retries while the node is down, or if it crashed before it responded.
    pub(super) fn delete(&mut self, number: u32) {
        let Some(arrival) = self.plan.arrivals.get(number as usize) else { return };
        let node = arrival.node;
        let intent = Self::intent(number);
        let command =
            if arrival.is_deleted_with_data() { Command::DeleteWithData(intent) } else { Command::Delete(intent) };
        if self.node(node).gone {
            return;
        }
        if self.node(node).agent.is_none() {
            return self.schedule_after(Span::secs(1), ScheduledEvent::Delete { number });
        }
        self.notify_observers(&WorldEvent::Deleted { node, intent });
        self.command(node, command, Some(PendingStep::Deleted { number }));
    }

    /// Deletes the intents of a node that has come back, whose users gave up while it was gone.
    pub(super) fn delete_late(&mut self, node: NodeNo) {
        let its = (0..).zip(&self.plan.arrivals).filter(|(_, arrival)| arrival.node == node);
        let its: Vec<u32> =
            its.filter(|(_, arrival)| self.plan_start + arrival.at <= self.now).map(|(at, _)| at).collect();
        its.into_iter().for_each(|number| self.schedule_after(Span::secs(60), ScheduledEvent::Delete { number }));
    }
}

/// Returns the components that an intent needs.
pub(super) fn components(intent: &Intent) -> impl Iterator<Item = Digest> {
    let scheduled = intent.schedules.iter().flat_map(|schedule| &schedule.workloads);
    intent.workloads.iter().chain(scheduled).filter_map(|workload| match workload.workload.image {
        Image::Wasm { digest, .. } => Some(digest),
        Image::Oci(_) | Image::Pod(_) => None,
    })
}
