//! Checks notices: a guest gets the time in its contract and no more, and a closed machine takes no guests.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Managers, Output};
use kernel::{AllocationId, FlavourId, Span, Time};
use rear::{Allocation, Status};
use rear_proto::lending::NoticeCause;
use vfabric::messages::RuntimeCommand;

use super::{Checked, failed};
use crate::{plan::NodeNo, world::World};

/// The time after a deadline within which the capacity must be free.
const SLACK: Span = Span::secs(5);

/// The guests of one node.
#[derive(Debug, Default)]
pub(super) struct Notices {
    guests: BTreeMap<AllocationId, Option<Deadline>>,
    /// The offers of the guests that have no notice.
    staying: BTreeMap<AllocationId, FlavourId>,
}

#[derive(Debug, Clone, Copy)]
struct Deadline {
    /// In the world's time.
    at: Time,
    /// How far the node's clock was ahead when the deadline was set.
    ahead: i64,
    /// Whether it would survive a crash.
    is_stored: bool,
    period: Span,
    /// The last moment at which the node couldn't act on time.
    absent_at: Option<Time>,
}

impl Deadline {
    fn note_absence(&mut self, now: Time) {
        self.at = self.at.max(now);
        self.absent_at = Some(now);
    }
}

/// What an event has changed about a node's guests.
#[derive(Debug, Default)]
pub(super) struct Changes<'a> {
    pub(super) arrived: Vec<&'a Allocation>,
    /// The guests with a new notice, and its deadline.
    pub(super) noticed: Vec<(&'a Allocation, NoticeCause, Time)>,
    /// The offers on which a guest may have given up its turn. One without workloads is gone before its notice can be seen.
    pub(super) ended_turns: BTreeSet<FlavourId>,
}

impl Notices {
    pub(super) fn record_start(&mut self, world: &World, node: NodeNo, managers: &Managers) {
        self.guests.retain(|_, deadline| deadline.is_some_and(|deadline| deadline.is_stored));
        self.update(world, node, managers);
        self.guests.values_mut().flatten().for_each(|deadline| deadline.note_absence(world.now()));
    }

    pub(super) fn update<'a>(&mut self, world: &World, node: NodeNo, managers: &'a Managers) -> Changes<'a> {
        let before = std::mem::take(&mut self.guests);
        let staying = std::mem::take(&mut self.staying);
        let mut changes = Changes::default();
        for allocation in managers.rear.guests() {
            changes.arrived.extend((!before.contains_key(&allocation.id)).then_some(allocation));
            let deadline = before.get(&allocation.id).copied().flatten().or_else(|| {
                let notice = allocation.guest?.leaving?;
                changes.noticed.push((allocation, notice.cause, notice.deadline));
                // A clock that was set back a little stands still until it has caught up.
                let ahead = world.clock_ahead(node);
                let at = world.now().max(Time(notice.deadline.0.saturating_add_signed(-ahead)));
                Some(Deadline {
                    at,
                    ahead,
                    is_stored: false,
                    period: notice.deadline.since(notice.given),
                    absent_at: None,
                })
            });
            self.guests.insert(allocation.id, deadline);
            self.staying.extend(
                allocation.role.flavour().filter(|_| deadline.is_none()).map(|flavour| (allocation.id, flavour)),
            );
        }
        let turns = changes.noticed.iter().filter(|(_, cause, _)| *cause == NoticeCause::Turn);
        let gone = staying.into_iter().filter(|(id, _)| !self.guests.contains_key(id)).map(|(_, flavour)| flavour);
        changes.ended_turns = turns.filter_map(|(guest, ..)| guest.role.flavour()).chain(gone).collect();
        changes
    }

    /// Checks that the grace period of a workload doesn't outlast its notice, unless the node is making up for its own absence.
    pub(super) fn check_output(&mut self, world: &World, node: NodeNo, output: &Output) -> Checked {
        let Output::Runtime(RuntimeCommand::Stop { instance, grace, .. }) = output else { return Ok(()) };
        let Some(Some(deadline)) = self.guests.get_mut(&instance.allocation) else { return Ok(()) };
        let has_jumped = deadline.ahead != world.clock_ahead(node);
        if has_jumped || deadline.absent_at.is_some_and(|at| world.now() <= at + SLACK) {
            deadline.at = deadline.at.max(world.now() + deadline.period.min(*grace));
        }
        if *grace > world.now().until(deadline.at).plus(SLACK) && !has_jumped {
            return failed(
                "owner",
                node,
                format!("{instance} was given {grace} to stop, which is longer than the rest of its notice period"),
            );
        }
        Ok(())
    }

    /// Checks that guests are gone at their deadlines. A node that is suspended or waits for its disk can't end anything.
    pub(super) fn sweep(&mut self, world: &World, node: NodeNo) -> Checked {
        for (id, deadline) in self.guests.iter_mut().filter_map(|(id, deadline)| Some((id, deadline.as_mut()?))) {
            deadline.is_stored |= world.is_synced(node);
            let ahead = world.clock_ahead(node);
            if ahead > deadline.ahead {
                deadline.absent_at = Some(world.now());
            }
            let set_back = std::mem::replace(&mut deadline.ahead, ahead).saturating_sub(ahead);
            deadline.at = deadline.at + Span(set_back.try_into().unwrap_or(0));
            if world.is_asleep(node) || !world.is_synced(node) {
                deadline.note_absence(world.now());
            }
            if world.now() > deadline.at + SLACK {
                return failed(
                    "owner",
                    node,
                    format!("the borrower's allocation {id} still holds capacity {SLACK} after its deadline to leave"),
                );
            }
        }
        Ok(())
    }
}

/// Checks new notices against the signed contracts.
pub(super) fn check_notices(world: &World, node: NodeNo, managers: &Managers, changes: &Changes<'_>) -> Checked {
    for (Allocation { id, contract, .. }, cause, deadline) in &changes.noticed {
        let Some(contract) = contract.and_then(|contract| managers.contract.contract(&contract)) else { continue };
        let Some(signed) = contract.notice else {
            return failed(
                "notice",
                node,
                format!(
                    "the borrower's allocation {id} was told to leave, although its contract does not allow preemption"
                ),
            );
        };
        let given = world.clock(node).until(*deadline);
        if *cause == NoticeCause::Turn && world.runs_task(node, *id) {
            return failed(
                "turns",
                node,
                format!("allocation {id} was told to make way for another borrower while it was running a task"),
            );
        }
        if *cause != NoticeCause::Turn && given != signed {
            return failed(
                "notice",
                node,
                format!(
                    "the borrower's allocation {id} was given {given} to leave, but its contract specifies {signed}"
                ),
            );
        }
    }
    Ok(())
}

/// Checks that during a pause and outside the lending hours, no guest arrives, and all that can be sent away are leaving.
pub(super) fn check_closed(world: &World, node: NodeNo, managers: &Managers, changes: &Changes<'_>) -> Checked {
    let now = world.clock(node);
    let lending = managers.rear.lending();
    let is_paused = lending.pause.is_some_and(|pause| pause.until.is_none_or(|until| now < until));
    if !is_paused && lending.hours.as_ref().is_none_or(|hours| hours.next_open(now) == now) {
        return Ok(());
    }
    if let Some(guest) = changes.arrived.first() {
        return failed(
            "pause",
            node,
            format!("the borrower's allocation {} was accepted while the machine was not being lent", guest.id),
        );
    }
    let stays = |allocation: &&Allocation| {
        allocation.status != Status::Released && allocation.guest.is_some_and(|guest| guest.leaving.is_none())
    };
    // After a jump of its clock, a node may handle other events before its timers.
    match managers.rear.guests().find(stays).filter(|_| world.jumped(node) < now) {
        Some(guest) => failed(
            "pause",
            node,
            format!(
                "the borrower's allocation {} was not told to leave, although the machine is not being lent",
                guest.id
            ),
        ),
        None => Ok(()),
    }
}
