//! The story of an intent: the steps taken for it, with their numbers in the story tables.
//!
//! Managers report steps without numbers. All steps of one attempt together determine which story it is, and so each
//! step's number.

mod attempt;
mod check;
#[cfg(test)]
mod reference;
mod table;

use std::collections::BTreeMap;

use kernel::{NodeId, Span};
use rear_proto::{Action, story::StepNode};

use self::attempt::Attempt;
use crate::view::StepView;

pub use check::check_story;

/// Maximum number of steps stored for one intent: five complete stories over a border, which have 46 steps each.
pub const MAX_STEPS: usize = 256;
/// Longest role letter of a party behind a border, in characters; those in use have at most two.
const MAX_LETTER: usize = 8;

/// A recorded step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RecordedStep {
    /// Index of the replica among all replicas of the intent.
    pub(crate) replica: u16,
    /// Number of the attempt to find a place for the replica.
    pub(crate) attempt: u32,
    /// Whether that attempt left this node.
    pub(crate) is_remote: bool,
    pub(crate) action: Action,
    pub(crate) node: StepNode,
    /// Time since the intent arrived.
    pub(crate) at: Span,
}

/// Steps of one intent.
#[derive(Debug, Clone, Default)]
pub(crate) struct Steps(Vec<RecordedStep>);

impl Steps {
    pub(crate) const fn restored(steps: Vec<RecordedStep>) -> Self {
        Self(steps)
    }

    pub(crate) fn recorded_steps(&self) -> &[RecordedStep] {
        &self.0
    }

    /// Adds a step recorded for node `me`, unless [`MAX_STEPS`] is reached.
    ///
    /// Steps in one reply arrive in the order in which they were done, one hop after the other. Each hop measures time
    /// by itself, so this moves a step to the time of its predecessor if it seems earlier.
    pub(crate) fn add_step(&mut self, me: &NodeId, mut recorded: RecordedStep) {
        if self.0.len() >= MAX_STEPS {
            return;
        }
        let elsewhere = |recorded: &RecordedStep| recorded.node != StepNode::Node(*me);
        // Nodes of this node's domain end their reply to LIST_FLAVOURS with this step; several are asked at the same
        // time.
        let ends_reply = |recorded: &RecordedStep| {
            recorded.action == Action::ListAnswered && matches!(recorded.node, StepNode::Node(_))
        };
        let of_this = |other: &&RecordedStep| (other.replica, other.attempt) == (recorded.replica, recorded.attempt);
        if let Some(before) = self.0.iter().rev().find(of_this)
            && elsewhere(before)
            && elsewhere(&recorded)
            && !ends_reply(before)
        {
            recorded.at = recorded.at.max(before.at);
        }
        if let StepNode::Behind(letter) = &mut recorded.node {
            *letter = letter.chars().filter(|c| !c.is_control()).take(MAX_LETTER).collect();
        }
        self.0.push(recorded);
    }

    /// Marks the recorded steps of an attempt as part of a request that left this node.
    pub(crate) fn mark_remote(&mut self, replica: usize, attempt: u32) {
        let of_this =
            |recorded: &&mut RecordedStep| usize::from(recorded.replica) == replica && recorded.attempt == attempt;
        self.0.iter_mut().filter(of_this).for_each(|recorded| recorded.is_remote = true);
    }

    /// Removes a replica's steps from before this attempt, to make room for the latest.
    pub(crate) fn remove_before(&mut self, replica: usize, attempt: u32) {
        self.0.retain(|recorded| usize::from(recorded.replica) != replica || recorded.attempt >= attempt);
    }

    /// Removes all steps of a replica except the intent's arrival, which becomes the start of this attempt. So an
    /// intent that waited for capacity tells the same story as one that found some at once.
    pub(crate) fn start_over(&mut self, replica: usize, attempt: u32) {
        let of_this = |recorded: &RecordedStep| usize::from(recorded.replica) == replica;
        self.0.retain(|recorded| {
            !of_this(recorded) || matches!(recorded.action, Action::IntentArrived | Action::IntentTranslated)
        });
        for recorded in self.0.iter_mut().filter(|recorded| of_this(recorded)) {
            (recorded.attempt, recorded.is_remote) = (attempt, false);
        }
    }

    /// Groups the recorded steps into attempts, by replica and attempt.
    fn attempts(&self, me: &NodeId) -> BTreeMap<(u16, u32), Attempt<'_>> {
        let mut attempts = BTreeMap::<_, Attempt<'_>>::new();
        for recorded in &self.0 {
            attempts.entry((recorded.replica, recorded.attempt)).or_default().add_step(me, recorded);
        }
        attempts
    }

    /// Returns the number of the intent's story: that of the latest attempt, and of several replicas the highest one.
    pub(crate) fn story(&self, me: &NodeId) -> u8 {
        // A replica's attempts are in order, so `collect` keeps the latest.
        let attempts = self.attempts(me).into_iter().map(|((replica, _), attempt)| (replica, attempt.story()));
        attempts.collect::<BTreeMap<_, _>>().into_values().max().unwrap_or(0)
    }

    /// Returns the views of all steps by time. Simultaneous steps keep the order in which they were recorded.
    pub(crate) fn views(&self, me: &NodeId, name: impl Fn(usize) -> Option<String>) -> Vec<StepView> {
        let attempts = self.attempts(me);
        let number = |recorded: &RecordedStep| {
            let attempt = attempts.get(&(recorded.replica, recorded.attempt));
            attempt.map_or((0, 0), |attempt| attempt.number(me, recorded.action, &recorded.node))
        };
        let mut sorted: Vec<_> = self.0.iter().collect();
        sorted.sort_by_key(|recorded| recorded.at);
        sorted
            .into_iter()
            .map(|recorded| (number(recorded), recorded))
            .map(|((story, step), recorded)| StepView {
                step,
                story,
                node: recorded.node.to_string(),
                manager: recorded.action.manager(),
                at_ms: recorded.at.0,
                workload: match recorded.action {
                    Action::IntentArrived | Action::IntentTranslated => None,
                    _ => name(usize::from(recorded.replica)),
                },
                action: recorded.action,
            })
            .collect()
    }
}

#[cfg(test)]
pub(crate) mod tests;
