//! The table of a job's tasks: which have ended, which a slot has, and which is next.
//!
//! A task that waits takes no memory, and one that has succeeded a bit. A row of the ledger has a block of 1,024 tasks.

use std::collections::{BTreeMap, BTreeSet};

use rear_proto::{
    Record,
    tasks::{Attempt, Share},
    workload::Cause,
};
use serde::{Deserialize, Serialize};

/// Tasks in one row.
const BLOCK: u32 = 1024;
/// A task has failed when this many slots were lost with it: it may be the cause.
const MAX_LOSSES: u8 = 5;
/// The most ranges of a share, which each plan carries.
const MAX_RANGES: usize = 256;

/// The row of a block. Its type changes only with its version.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Block {
    succeeded: [u64; 16],
    /// The tasks that have failed or were lost, until they succeed.
    troubles: BTreeMap<u32, Trouble>,
}

impl Record for Block {}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Trouble {
    failures: u32,
    /// The failures that use up no retries: those before the user's latest retry, and those of a faulty provider.
    forgiven: u32,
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
    unsaved: BTreeSet<u32>,
    succeeded: u32,
    failed: u32,
    /// The slot of each task that has one.
    given: BTreeMap<u32, usize>,
    /// Open tasks below this one are in `reopened`.
    next: u32,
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
        self.failed += block.troubles.values().map(|trouble| u32::from(trouble.cause.is_some())).sum::<u32>();
        self.blocks.insert(number, block);
    }

    /// Returns the blocks that have changed since the last call.
    pub(crate) fn take_unsaved(&mut self) -> impl Iterator<Item = (u32, &Block)> {
        std::mem::take(&mut self.unsaved).into_iter().filter_map(|number| Some((number, self.blocks.get(&number)?)))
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
        troubles.filter_map(|(task, trouble)| Some((*task, trouble.cause?)))
    }

    /// Returns the tasks that have ended, each failed one with the number of its last attempt, or 0 if its result was lost.
    pub(crate) fn ended(&self) -> impl Iterator<Item = (u32, Option<u32>)> {
        let attempt = |task| self.trouble(task).map(|it| if self.is_result_lost(task) { 0 } else { it.failures });
        (1..=self.count).filter(|task| self.has_ended(*task)).map(move |task| (task, attempt(task)))
    }

    /// Returns whether a task has failed only because its stored result is gone.
    pub(crate) fn is_result_lost(&self, task: u32) -> bool {
        self.trouble(task).is_some_and(|trouble| trouble.cause.is_some() && trouble.failures == trouble.forgiven)
    }

    fn trouble(&self, task: u32) -> Option<&Trouble> {
        self.blocks.get(&(task / BLOCK))?.troubles.get(&task)
    }

    fn has_succeeded(&self, task: u32) -> bool {
        let (word, bit) = position(task);
        self.blocks.get(&(task / BLOCK)).is_some_and(|block| block.succeeded[word] & bit != 0)
    }

    /// Returns whether a task has succeeded or failed for good, or doesn't exist.
    pub(crate) fn has_ended(&self, task: u32) -> bool {
        self.has_succeeded(task)
            || self.trouble(task).is_some_and(|it| it.cause.is_some())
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
    pub(crate) fn holder(&self, task: u32) -> Option<usize> {
        self.given.get(&task).copied()
    }

    /// Gives the first open task to a slot. It gets those that it `avoids` last.
    pub(crate) fn take(&mut self, slot: usize, avoids: impl Fn(u32) -> bool) -> Option<u32> {
        while self.next <= self.count && !self.is_open(self.next) {
            self.next += 1;
        }
        let fresh = Some(self.next).filter(|next| *next <= self.count);
        let again = self.reopened.iter().copied().take(BLOCK as usize).find(|task| !avoids(*task));
        let task = again.or(fresh).or_else(|| self.reopened.first().copied())?;
        self.give(task, slot);
        Some(task)
    }

    /// Notes that a slot has a task.
    pub(crate) fn give(&mut self, task: u32, slot: usize) {
        self.reopened.remove(&task);
        self.given.insert(task, slot);
    }

    /// Takes a task from its slot.
    pub(crate) fn reopen(&mut self, task: u32) {
        self.given.remove(&task);
        if task < self.next && !self.has_ended(task) {
            self.reopened.insert(task);
        }
    }

    fn change(&mut self, task: u32) -> &mut Block {
        self.given.remove(&task);
        self.reopened.remove(&task);
        self.unsaved.insert(task / BLOCK);
        self.blocks.entry(task / BLOCK).or_default()
    }

    /// Notes the end of an attempt, and returns whether it counts. The first success counts, also after the last failure.
    pub(crate) fn end(&mut self, attempt: Attempt, failure: Option<Cause>) -> bool {
        let task = attempt.task;
        let had_failed = self.trouble(task).is_some_and(|trouble| trouble.cause.is_some());
        match failure {
            None if had_failed || !self.has_ended(task) => {
                let ((word, bit), block) = (position(task), self.change(task));
                block.succeeded[word] |= bit;
                block.troubles.remove(&task);
                self.succeeded += 1;
                self.failed -= u32::from(had_failed);
            }
            Some(cause) if self.is_wanted(attempt) => {
                let retries = self.retries;
                let trouble = self.change(task).troubles.entry(task).or_default();
                trouble.failures += 1;
                // A task that may have run must not run again, or has lost too many slots.
                let is_final = trouble.failures - trouble.forgiven > retries || cause == Cause::Lost;
                trouble.cause = is_final.then_some(cause);
                self.failed += u32::from(is_final);
                self.reopen(task);
            }
            None | Some(_) => return false,
        }
        true
    }

    /// Notes that a slot was lost while it ran a task, and returns whether that has happened too often.
    pub(crate) fn lose(&mut self, task: u32) -> bool {
        if self.has_ended(task) {
            return false;
        }
        let trouble = self.change(task).troubles.entry(task).or_default();
        trouble.losses = trouble.losses.saturating_add(1);
        let is_too_often = trouble.losses >= MAX_LOSSES;
        self.reopen(task);
        is_too_often
    }

    /// Forgets the losses of a task that has made progress since.
    pub(crate) fn forget_losses(&mut self, task: u32) {
        let trouble = self.blocks.get_mut(&(task / BLOCK)).and_then(|block| block.troubles.get_mut(&task));
        if trouble.is_some_and(|it| std::mem::take(&mut it.losses) > 0) {
            self.unsaved.insert(task / BLOCK);
        }
    }

    /// Opens the failed tasks again, with all their retries.
    pub(crate) fn retry(&mut self) {
        for (task, _) in self.failures().collect::<Vec<_>>() {
            let trouble = self.change(task).troubles.entry(task).or_default();
            *trouble = Trouble { forgiven: trouble.failures, losses: 0, cause: None, ..*trouble };
            self.reopen(task);
        }
        self.failed = 0;
    }

    /// Gives a task back the retries that these failures have used up.
    pub(crate) fn forgive(&mut self, task: u32, failures: u32) {
        let block = self.blocks.get_mut(&(task / BLOCK));
        let Some(trouble) = block.and_then(|block| block.troubles.get_mut(&task)) else { return };
        trouble.forgiven = (trouble.forgiven + failures).min(trouble.failures);
        self.unsaved.insert(task / BLOCK);
        if trouble.cause.take_if(|cause| *cause != Cause::Lost).is_some() {
            self.failed -= 1;
            self.reopen(task);
        }
    }

    /// Takes back the success of a task, and returns whether it had one. It has then failed, unless it `runs_again`.
    pub(crate) fn lose_result(&mut self, task: u32, runs_again: bool) -> bool {
        if !self.has_succeeded(task) {
            return false;
        }
        let ((word, bit), block) = (position(task), self.change(task));
        block.succeeded[word] &= !bit;
        // A worker would skip an attempt that it has just run.
        let cause = (!runs_again).then_some(Cause::Lost);
        block.troubles.insert(task, Trouble { failures: 1, forgiven: 1, losses: 0, cause });
        self.succeeded -= 1;
        self.failed += u32::from(!runs_again);
        self.reopen(task);
        true
    }

    /// Returns the tasks of one of `lanes` slots among those that have never been given.
    pub(crate) fn share(&self, lane: u32, lanes: u32) -> Share {
        // Beyond this one, all tasks are open.
        let last_ended = self.blocks.last_key_value().map_or(0, |(number, block)| {
            let word = block.succeeded.iter().zip(0..).filter(|(bits, _)| **bits != 0).last();
            let succeeded = word.map_or(0, |(bits, word): (&u64, u32)| number * BLOCK + word * 64 + bits.ilog2());
            block.troubles.last_key_value().map_or(0, |(task, _)| *task).max(succeeded)
        });
        let last_known = self.given.last_key_value().map_or(0, |(task, _)| *task).max(last_ended);
        let mut ranges: Vec<(u32, u32)> = Vec::new();
        let mut task = self.next + (lane + lanes - self.next % lanes) % lanes;
        while task <= self.count && ranges.len() < MAX_RANGES {
            let last = if task > last_known { self.count } else { task };
            if self.is_open(task) && self.trouble(task).is_none_or(|trouble| trouble.failures == 0) {
                match ranges.last_mut().filter(|(_, end)| end + lanes == task) {
                    Some((_, end)) => *end = last,
                    None => ranges.push((task, last)),
                }
            }
            task = last + lanes;
        }
        Share { step: lanes, ranges }
    }
}

/// Returns the word of a task in its block, and its bit there.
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
        assert!(table.end(Attempt::first(1), None) && !table.end(Attempt::first(1), None));
        assert!(!table.end(Attempt::first(1), FAILURE));
        assert!(table.end(Attempt::first(2), FAILURE) && !table.end(Attempt::first(2), FAILURE));
        assert_eq!((table.failed(), table.attempt(2).number), (0, 2));
        assert!(table.end(table.attempt(2), FAILURE));
        assert!(!table.end(Attempt::first(0), None) && !table.end(Attempt::first(4), None));
        assert_eq!((table.succeeded(), table.failed(), table.left()), (1, 1, 1));
        table.retry();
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
