//! The owners of lent machines, who change their notice, pause lending, and run programs outside Tombolo.
//!
//! Each habit has its own random generator, so it keeps its times in a trimmed run.

use agent::{Command, Event};
use kernel::{Key, Resources, Rng, Span};
use rear::{Lending, LendingChange};
use vfabric::messages::{OutsideUse, RuntimeEvent};

use super::{ScheduledEvent, World};
use crate::{
    plan::NodeNo,
    scenario::{LendingSpec, Periods, Range, Scenario},
};

/// The time between two reports of outside use, as in the daemon.
const SAMPLE_INTERVAL: Span = Span::secs(5);

/// Something that the owner of a machine does again and again.
#[derive(Debug)]
pub(super) struct Habit {
    node: NodeNo,
    rng: Rng,
    next: Step,
}

#[derive(Debug, Clone, Copy)]
enum Step {
    ChangeNotice { notice: Range<Span>, every: Range<Span> },
    Pause(Periods),
    Resume(Periods),
    Sample { periods: Periods, is_busy: bool, left: Span },
}

impl World {
    /// Gives machines their terms and their owners, before the first event.
    pub(super) fn plan_lending(&mut self, scenario: &Scenario, specs: &[LendingSpec], seed: u64) {
        for node in 0..self.count() {
            let plan = &self.plan.nodes[node as usize];
            let spec = specs.iter().find(|spec| spec.who.has_named(scenario, &plan.name, plan.role));
            let Some(spec) = spec.filter(|_| !plan.offers.is_empty()) else { continue };
            let key = Key::derive("owner", &[plan.name.as_bytes(), &seed.to_le_bytes()]);
            let mut rng = Rng::from_number(u128::from_le_bytes(key.0) as u64);
            let notice = spec.notice.map(|notice| notice.draw(&mut rng));
            self.lending.insert(node, Lending { notice, hours: spec.hours.clone(), ..Lending::default() });
            let steps = [
                spec.notice.zip(spec.change_every).map(|(notice, every)| Step::ChangeNotice { notice, every }),
                spec.pause.map(Step::Resume),
                spec.outside_use.map(|periods| Step::Sample { periods, is_busy: true, left: Span::ZERO }),
            ];
            for next in steps.into_iter().flatten() {
                let habit = Box::new(Habit { node, rng: rng.fork(), next });
                self.queue.push(self.plan_start, ScheduledEvent::Owner(habit));
            }
        }
    }

    pub(crate) fn has_lending_terms(&self, node: NodeNo) -> bool {
        self.lending.contains_key(&node)
    }

    /// Returns whether owners, and nothing else, can end the tasks of this world early.
    pub(crate) fn has_only_interruptions(&self) -> bool {
        let is_reliable = self.links.inside.lost == 0 && self.links.between.lost == 0 && self.pool.is_none();
        !self.lending.is_empty() && self.plan.acts.is_empty() && self.misbehaving.is_empty() && is_reliable
    }

    /// Carries out the next step of a habit, and schedules the one after it.
    pub(super) fn follow_habit(&mut self, mut habit: Box<Habit>) {
        let Habit { node, rng, next } = &mut *habit;
        let is_over = self.age() >= self.plan.length;
        let pause = match *next {
            Step::ChangeNotice { .. } | Step::Pause(_) if is_over => return,
            Step::ChangeNotice { notice, every } => {
                self.change_lending(*node, LendingChange::Notice(Some(notice.draw(rng))));
                every.draw(rng)
            }
            Step::Pause(periods) => {
                // Half of the pauses end by themselves, and the others early, by a command.
                let lasts = periods.lasts.draw(rng);
                if rng.below(2) == 0 {
                    self.change_lending(*node, LendingChange::Pause(Some(lasts)));
                    lasts.plus(periods.after.draw(rng))
                } else {
                    self.change_lending(*node, LendingChange::Pause(Some(lasts.times(2))));
                    *next = Step::Resume(periods);
                    lasts
                }
            }
            Step::Resume(periods) => {
                self.change_lending(*node, LendingChange::Resume);
                *next = Step::Pause(periods);
                periods.after.draw(rng)
            }
            Step::Sample { periods, mut is_busy, mut left } => {
                if left == Span::ZERO || is_over {
                    is_busy = !is_busy && !is_over;
                    left = if is_busy { periods.lasts } else { periods.after }.draw(rng);
                }
                self.report_outside_use(*node, is_busy);
                *next = Step::Sample { periods, is_busy, left: left.minus(SAMPLE_INTERVAL) };
                SAMPLE_INTERVAL
            }
        };
        self.schedule_after(pause, ScheduledEvent::Owner(habit));
    }

    /// Passes an owner's command to a node, unless the node is down or suspended.
    fn change_lending(&mut self, node: NodeNo, change: LendingChange) {
        self.note(|world| format!("the owner of {} runs a command: {change:?}", world.name(node)));
        let state = &mut self.nodes[node as usize];
        let ticket = state.ticket();
        let Some(agent) = state.agent.as_mut().filter(|_| state.sleep.is_none()) else { return };
        state.running.commands.insert(ticket, None);
        let event = Event::Command { ticket, command: Box::new(Command::Lending(change)) };
        let batch = agent.handle(state.clock.read_and_store(self.now), event);
        self.apply_batch(node, "lending", batch);
    }

    fn report_outside_use(&mut self, node: NodeNo, is_busy: bool) {
        let Some(offer) = self.plan.nodes[node as usize].offers.first().filter(|_| !self.is_asleep(node)) else {
            return;
        };
        let machine = Resources { cpu: offer.base.cpu, memory: offer.base.memory, ..Resources::default() };
        let used = if is_busy { machine } else { Resources::default() };
        let sample = OutsideUse { machine, used, is_memory_low: is_busy, gpus: Vec::new() };
        self.handle_event(node, Event::Runtime(RuntimeEvent::OutsideUse(Box::new(sample))));
    }
}
