//! The table of a job's tasks: which have ended, which a slot has, and which is next.
//!
//! Tasks are numbered from 1. A task is *open* if it has not ended and no slot has it. A task that has never run takes
//! no memory, and a task that has succeeded takes one bit. Each row of the ledger stores a block of 1,024 tasks.

use std::collections::{BTreeMap, BTreeSet};

use rear_proto::{
    Record,
    tasks::{Attempt, Share},
    workload::Cause,
};
use serde::{Deserialize, Serialize};

use crate::view::FailedTask;

/// Tasks in one row.
const BLOCK: u32 = 1024;
/// A task fails once this many slots were lost while they ran it, since the task may be the cause.
const MAX_LOSSES: u8 = 5;
/// The most ranges in a share. This bounds the size of a plan, which contains the share.
const MAX_RANGES: usize = 256;

/// The row of a block. Its type changes only with its version.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Block {
    /// One bit for each task of the block.
    succeeded: [u64; 16],
    /// The tasks that have failed or were lost, until they succeed.
    troubles: BTreeMap<u32, Trouble>,
}

impl Record for Block {}

/// The failures and losses of one task, which decide whether it runs again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Trouble {
    failures: u32,
    /// How many of the failures use up no retries, because they were before the user's latest retry, or at a faulty
    /// provider.
    forgiven: u32,
    /// How many slots were lost while they ran the task.
    losses: u8,
    /// Set once the task has failed permanently.
    cause: Option<Cause>,
}

/// The tasks of one job.
#[derive(Debug)]
pub(crate) struct TaskTable {
    count: u32,
    retries: u32,
    blocks: BTreeMap<u32, Block>,
    /// The numbers of the blocks whose rows are out of date.
    unsaved: BTreeSet<u32>,
    succeeded: u32,
    failed: u32,
    /// The slot of each task that has one.
    given: BTreeMap<u32, usize>,
    /// The task at which the search for an open task continues.
    next: u32,
    /// The open tasks below `next`.
    reopened: BTreeSet<u32>,
}

impl TaskTable {
    pub(crate) const fn new(count: u32, retries: u32) -> Self {
        Self {
            count,
            retries,
            blocks: BTreeMap::new(),
            unsaved: BTreeSet::new(),
            succeeded: 0,
            failed: 0,
            given: BTreeMap::new(),
            next: 1,
            reopened: BTreeSet::new(),
        }
    }

    /// Adds a stored block.
    pub(crate) fn restore(&mut self, number: u32, block: Block) {
        self.succeeded += block.succeeded.iter().map(|bits| bits.count_ones()).sum::<u32>();
        for trouble in block.troubles.values() {
            if trouble.cause.is_some() {
                self.failed += 1;
            }
        }
        self.blocks.insert(number, block);
    }

    /// Returns the blocks that have changed since the last call.
    pub(crate) fn take_unsaved(&mut self) -> impl Iterator<Item = (u32, &Block)> {
        let unsaved = std::mem::take(&mut self.unsaved);
        unsaved.into_iter().filter_map(|number| self.blocks.get(&number).map(|block| (number, block)))
    }

    /// Returns the numbers of the blocks that have a row.
    pub(crate) fn blocks(&self) -> impl Iterator<Item = u32> {
        self.blocks.keys().copied()
    }

    pub(crate) const fn count(&self) -> u32 {
        self.count
    }

    pub(crate) const fn succeeded(&self) -> u32 {
        self.succeeded
    }

    pub(crate) const fn failed(&self) -> u32 {
        self.failed
    }

    /// Returns the number of tasks that have not ended.
    pub(crate) const fn left(&self) -> u32 {
        self.count.saturating_sub(self.succeeded + self.failed)
    }

    /// Returns the tasks that have failed for good, each with the cause.
    pub(crate) fn failures(&self) -> impl Iterator<Item = (u32, Cause)> {
        let troubles = self.blocks.values().flat_map(|block| &block.troubles);
        troubles.filter_map(|(task, trouble)| trouble.cause.map(|cause| (*task, cause)))
    }

    /// Returns the same tasks, as a view shows them.
    pub(crate) fn failed_tasks(&self) -> impl Iterator<Item = FailedTask> {
        self.failures().map(|(task, cause)| FailedTask { task, cause, is_result_lost: self.is_result_lost(task) })
    }

    /// Returns the tasks that have ended. A failed task comes with the number of its last attempt, or with 0 if its
    /// result was lost.
    pub(crate) fn ended(&self) -> impl Iterator<Item = (u32, Option<u32>)> {
        (1..=self.count).filter(|task| self.has_ended(*task)).map(|task| (task, self.last_failed_attempt(task)))
    }

    fn last_failed_attempt(&self, task: u32) -> Option<u32> {
        let trouble = self.trouble(task)?;
        Some(if self.is_result_lost(task) { 0 } else { trouble.failures })
    }

    /// Returns whether a task has failed only because its stored result is gone.
    pub(crate) fn is_result_lost(&self, task: u32) -> bool {
        self.trouble(task).is_some_and(|trouble| trouble.cause.is_some() && trouble.failures == trouble.forgiven)
    }

    fn trouble(&self, task: u32) -> Option<&Trouble> {
        self.blocks.get(&(task / BLOCK))?.troubles.get(&task)
    }

    fn trouble_mut(&mut self, task: u32) -> Option<&mut Trouble> {
        self.blocks.get_mut(&(task / BLOCK))?.troubles.get_mut(&task)
    }

    fn has_succeeded(&self, task: u32) -> bool {
        let (word, bit) = position(task);
        self.blocks.get(&(task / BLOCK)).is_some_and(|block| block.succeeded[word] & bit != 0)
    }

    /// Returns whether a task has succeeded or failed for good, or doesn't exist.
    pub(crate) fn has_ended(&self, task: u32) -> bool {
        self.has_succeeded(task)
            || self.trouble(task).is_some_and(|trouble| trouble.cause.is_some())
            || !(1..=self.count).contains(&task)
    }

    /// Returns whether any task waits for a slot.
    pub(crate) fn has_open(&self) -> bool {
        self.left() as usize > self.given.len()
    }

    fn is_open(&self, task: u32) -> bool {
        !self.has_ended(task) && !self.given.contains_key(&task)
    }

    /// Returns the present attempt of a task.
    pub(crate) fn attempt(&self, task: u32) -> Attempt {
        Attempt { task, number: self.trouble(task).map_or(0, |trouble| trouble.failures).saturating_add(1) }
    }

    /// Returns whether the result of an attempt is still needed.
    pub(crate) fn is_wanted(&self, attempt: Attempt) -> bool {
        !self.has_ended(attempt.task) && self.attempt(attempt.task) == attempt
    }

    /// Returns the slot that has a task.
    pub(crate) fn slot_of(&self, task: u32) -> Option<usize> {
        self.given.get(&task).copied()
    }

    /// Gives an open task to a slot, and returns that task. Reopened tasks come before tasks that have never been
    /// given, except that the slot gets the reopened tasks that it `avoids` last.
    pub(crate) fn take(&mut self, slot: usize, avoids: impl Fn(u32) -> bool) -> Option<u32> {
        while self.next <= self.count && !self.is_open(self.next) {
            self.next += 1;
        }

        let reopened = self.reopened.iter().copied().take(BLOCK as usize).find(|task| !avoids(*task));
        let task = match reopened {
            Some(task) => task,
            None if self.next <= self.count => self.next,
            None => *self.reopened.first()?,
        };
        self.give(task, slot);
        Some(task)
    }

    /// Notes that a slot has a task.
    pub(crate) fn give(&mut self, task: u32, slot: usize) {
        self.reopened.remove(&task);
        self.given.insert(task, slot);
    }

    /// Takes a task from its slot. The task is then open again, unless it has ended.
    pub(crate) fn reopen(&mut self, task: u32) {
        self.given.remove(&task);
        if task < self.next && !self.has_ended(task) {
            self.reopened.insert(task);
        }
    }

    /// Prepares a change to a task: takes the task from its slot, and returns its block, which is marked as unsaved.
    fn change(&mut self, task: u32) -> &mut Block {
        self.given.remove(&task);
        self.reopened.remove(&task);
        self.unsaved.insert(task / BLOCK);
        self.blocks.entry(task / BLOCK).or_default()
    }

    /// Notes the end of an attempt, and returns whether it counts. The first success of a task always counts, even if
    /// the task has already failed permanently.
    pub(crate) fn end(&mut self, attempt: Attempt, failure: Option<Cause>) -> bool {
        match failure {
            None => self.succeed(attempt.task),
            Some(cause) => self.fail(attempt, cause),
        }
    }

    /// Notes the success of a task, and returns whether it counts.
    fn succeed(&mut self, task: u32) -> bool {
        let had_failed = self.trouble(task).is_some_and(|trouble| trouble.cause.is_some());
        if self.has_ended(task) && !had_failed {
            return false;
        }

        let (word, bit) = position(task);
        let block = self.change(task);
        block.succeeded[word] |= bit;
        block.troubles.remove(&task);
        self.succeeded += 1;
        if had_failed {
            self.failed -= 1;
        }
        true
    }

    /// Notes the failure of an attempt, and returns whether it counts.
    fn fail(&mut self, attempt: Attempt, cause: Cause) -> bool {
        if !self.is_wanted(attempt) {
            return false;
        }

        let retries = self.retries;
        let trouble = self.change(attempt.task).troubles.entry(attempt.task).or_default();
        trouble.failures += 1;
        // An attempt only ends as lost if its task must not run again, or has lost too many slots.
        let is_final = trouble.failures - trouble.forgiven > retries || matches!(cause, Cause::Lost | Cause::CutOff);
        if is_final {
            trouble.cause = Some(cause);
            self.failed += 1;
        }
        self.reopen(attempt.task);
        true
    }

    /// Notes that slots were lost while they ran a task, and returns whether that has happened too often.
    pub(crate) fn lose(&mut self, task: u32, losses: u8) -> bool {
        if self.has_ended(task) {
            return false;
        }
        let trouble = self.change(task).troubles.entry(task).or_default();
        trouble.losses = trouble.losses.saturating_add(losses);
        let is_too_often = trouble.losses >= MAX_LOSSES;
        self.reopen(task);
        is_too_often
    }

    /// Forgets the lost slots of a task, because the task has made progress since.
    pub(crate) fn forget_losses(&mut self, task: u32) {
        if let Some(trouble) = self.trouble_mut(task)
            && trouble.losses > 0
        {
            trouble.losses = 0;
            self.unsaved.insert(task / BLOCK);
        }
    }

    /// Opens the tasks again that have failed for some causes, with all their retries. Returns their number.
    pub(crate) fn retry(&mut self, is_meant: impl Fn(Cause) -> bool) -> u32 {
        let failed_before = self.failed;
        for (task, _) in self.failures().filter(|(_, cause)| is_meant(*cause)).collect::<Vec<_>>() {
            let trouble = self.change(task).troubles.entry(task).or_default();
            *trouble = Trouble { forgiven: trouble.failures, losses: 0, cause: None, ..*trouble };
            self.reopen(task);
            self.failed -= 1;
        }
        failed_before - self.failed
    }

    /// Gives a task back the retries that a number of `failures` have used up. If the task had run out of retries, it
    /// is open again.
    pub(crate) fn forgive(&mut self, task: u32, failures: u32) {
        let Some(trouble) = self.trouble_mut(task) else { return };
        trouble.forgiven = (trouble.forgiven + failures).min(trouble.failures);
        let ran_out_of_retries = trouble.cause.is_some_and(|cause| cause != Cause::Lost);
        if ran_out_of_retries {
            trouble.cause = None;
            self.failed -= 1;
            self.reopen(task);
        }
        self.unsaved.insert(task / BLOCK);
    }

    /// Takes back the success of a task, and returns whether the task had succeeded. The task is then open if it
    /// `runs_again`, and has failed otherwise.
    pub(crate) fn lose_result(&mut self, task: u32, runs_again: bool) -> bool {
        if !self.has_succeeded(task) {
            return false;
        }

        let (word, bit) = position(task);
        let block = self.change(task);
        block.succeeded[word] &= !bit;
        let cause = if runs_again { None } else { Some(Cause::Lost) };
        // A forgiven failure gives the next attempt a new number. A worker would skip an attempt that it has just run.
        block.troubles.insert(task, Trouble { failures: 1, forgiven: 1, losses: 0, cause });

        self.succeeded -= 1;
        if !runs_again {
            self.failed += 1;
        }
        self.reopen(task);
        true
    }

    /// Divides the tasks that have never been given among `lanes` slots, and returns the share of slot number `lane`:
    /// the tasks whose number leaves the remainder `lane` when divided by `lanes`.
    pub(crate) fn share(&self, lane: u32, lanes: u32) -> Share {
        let last_touched = self.last_touched();
        let mut ranges: Vec<(u32, u32)> = Vec::new();
        // Begin with the lane's first task from `next` on.
        let mut task = self.next + (lane + lanes - self.next % lanes) % lanes;
        while task <= self.count && ranges.len() < MAX_RANGES {
            // The untouched tasks at the end are all open, so one range covers them.
            let last = if task > last_touched { self.count } else { task };
            if self.is_open(task) && self.trouble(task).is_none_or(|trouble| trouble.failures == 0) {
                match ranges.last_mut() {
                    Some((_, end)) if *end + lanes == task => *end = last,
                    _ => ranges.push((task, last)),
                }
            }
            task = last + lanes;
        }
        Share { step: lanes, ranges }
    }

    /// Returns a task beyond which no task has succeeded, has had trouble, or is with a slot.
    fn last_touched(&self) -> u32 {
        let last_given = self.given.last_key_value().map_or(0, |(task, _)| *task);
        let Some((number, block)) = self.blocks.last_key_value() else { return last_given };

        let last_troubled = block.troubles.last_key_value().map_or(0, |(task, _)| *task);
        let last_word = block.succeeded.iter().zip(0_u32..).filter(|(bits, _)| **bits != 0).last();
        let last_succeeded = last_word.map_or(0, |(bits, word)| number * BLOCK + word * 64 + bits.ilog2());
        last_given.max(last_troubled).max(last_succeeded)
    }
}

/// Returns the index of the word in [`Block::succeeded`] that has a task's bit, and the mask of that bit.
const fn position(task: u32) -> (usize, u64) {
    ((task % BLOCK / 64) as usize, 1 << (task % 64))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use proptest::prelude::*;

    use super::*;

    const FAILURE: Option<Cause> = Some(Cause::Exited(1));

    #[test]
    fn each_end_counts_once() {
        let mut table = TaskTable::new(3, 1);
        assert!(table.end(Attempt::first(1), None));
        assert!(!table.end(Attempt::first(1), None));
        assert!(!table.end(Attempt::first(1), FAILURE));
        assert!(table.end(Attempt::first(2), FAILURE));
        assert!(!table.end(Attempt::first(2), FAILURE));
        assert_eq!((table.failed(), table.attempt(2).number), (0, 2));
        assert!(table.end(table.attempt(2), FAILURE));
        assert!(!table.end(Attempt::first(0), None));
        assert!(!table.end(Attempt::first(4), None));
        assert_eq!((table.succeeded(), table.failed(), table.left()), (1, 1, 1));
        table.retry(|_| true);
        assert_eq!((table.take(0, |_| false), table.attempt(2).number), (Some(2), 3));
    }

    #[test]
    fn waiting_tasks_have_no_rows() {
        let mut table = TaskTable::new(100_000, 0);
        let task = table.take(0, |_| false).unwrap();
        assert_eq!(table.take_unsaved().count(), 0);
        table.end(Attempt::first(task), None);
        assert_eq!(table.take_unsaved().count(), 1);
        assert_eq!(table.share(3, 8), Share { step: 8, ranges: vec![(3, 100_000)] });
    }

    #[test]
    fn row_of_a_block_keeps_its_bytes() {
        let mut table = TaskTable::new(3, 0);
        table.end(Attempt::first(1), None);
        table.end(Attempt::first(2), Some(Cause::Exited(3)));
        let bytes = rear_proto::wire::codec::encode(table.take_unsaved().next().unwrap().1);
        assert_eq!(hex::encode(bytes), "020000000000000000000000000000000102010000010206");
    }

    proptest! {
        #[test]
        fn shares_divide_the_open_tasks_also_after_a_restart(
            count in 1..2500_u32,
            lanes in 1..9_u32,
            ended in proptest::collection::btree_set(1..2500_u32, 0..200),
            taken in 0..20_usize,
        ) {
            let mut before = TaskTable::new(count, 0);
            for task in &ended {
                before.end(Attempt::first(*task), if task % 3 == 0 { FAILURE } else { None });
            }
            let mut table = TaskTable::new(count, 0);
            before.take_unsaved().for_each(|(number, block)| table.restore(number, block.clone()));
            prop_assert_eq!((table.succeeded(), table.failed()), (before.succeeded(), before.failed()));
            let mut seen: Vec<_> = (0..taken).filter_map(|slot| table.take(slot, |_| false)).collect();
            for lane in 0..lanes {
                let mut share = table.share(lane, lanes);
                seen.extend(std::iter::from_fn(|| share.pop()));
            }
            seen.sort_unstable();
            prop_assert_eq!(seen, (1..=count).filter(|task| !ended.contains(task)).collect::<Vec<_>>());
        }
    }
}
