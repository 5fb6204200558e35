//! The story of an intent: the steps taken for it, with their numbers in the story tables.
//!
//! A *story* is one of five workflows that place a workload, numbered from 0 to 4 (`story/table.rs`). Managers report
//! steps without numbers. All steps of one attempt to place a replica together determine which story the attempt
//! follows, and so each step's number.
//!
//! A *border* separates two domains. Nodes behind a border are only known by the letter of their role.

mod attempt;
mod check;
#[cfg(test)]
mod reference;
mod table;

use std::collections::BTreeMap;

use kernel::{NodeId, Span};
use rear_proto::{
    Action,
    story::{StepDetails, StepNode},
};

use self::attempt::Attempt;
use crate::view::StepView;

pub use check::check_story;

/// Maximum number of steps stored for one intent: five complete stories over a border, which have 46 steps each.
pub const MAX_STEPS: usize = 256;
/// Longest role letter of a party behind a border, in characters. The letters in use have at most two.
const MAX_LETTER: usize = 8;

/// What a step has sent or received: names with their values.
pub(crate) type Details = Vec<(String, String)>;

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
    pub(crate) details: Details,
}

impl RecordedStep {
    /// Returns whether another node than `me` has done the step.
    fn is_elsewhere(&self, me: &NodeId) -> bool {
        self.node != StepNode::Node(*me)
    }

    /// Returns whether this is the step with which a node of this domain ends its reply to LIST_FLAVOURS.
    fn ends_reply(&self) -> bool {
        self.action == Action::ListAnswered && matches!(self.node, StepNode::Node(_))
    }

    /// Returns whether the step belongs to the intent's arrival, and so concerns all replicas.
    const fn is_arrival(&self) -> bool {
        matches!(self.action, Action::IntentArrived | Action::IntentTranslated)
    }

    fn is_of(&self, replica: usize) -> bool {
        usize::from(self.replica) == replica
    }
}

/// Steps of one intent.
#[derive(Debug, Clone, Default)]
pub(crate) struct Steps(Vec<RecordedStep>);

impl Steps {
    /// Restores the steps, and the details that [`Self::stored_details`] has returned for them.
    pub(crate) fn restored(mut steps: Vec<RecordedStep>, details: Vec<(usize, Details)>) -> Self {
        for (index, values) in details {
            if let Some(recorded) = steps.get_mut(index) {
                recorded.details = values;
            }
        }
        Self(steps)
    }

    /// Returns the details of the steps that have some, each with the index of its step.
    pub(crate) fn stored_details(&self) -> Vec<(usize, Details)> {
        let detailed = self.0.iter().enumerate().filter(|(_, recorded)| !recorded.details.is_empty());
        detailed.map(|(index, recorded)| (index, recorded.details.clone())).collect()
    }

    pub(crate) fn recorded_steps(&self) -> &[RecordedStep] {
        &self.0
    }

    /// Adds a step recorded for node `me`, unless [`MAX_STEPS`] is reached.
    pub(crate) fn add_step(&mut self, me: &NodeId, mut recorded: RecordedStep) {
        if self.0.len() >= MAX_STEPS {
            return;
        }

        // Steps in one reply arrive in the order in which they were done, one hop after the other. Each hop measures
        // time by itself, so move a step to the time of its predecessor if it seems earlier. That doesn't apply across
        // replies to LIST_FLAVOURS, since several nodes are asked at the same time.
        let previous =
            self.0.iter().rfind(|other| other.replica == recorded.replica && other.attempt == recorded.attempt);
        if let Some(previous) = previous
            && previous.is_elsewhere(me)
            && recorded.is_elsewhere(me)
            && !previous.ends_reply()
        {
            recorded.at = recorded.at.max(previous.at);
        }

        // The letter comes from another domain, so bound it before it is stored and shown.
        if let StepNode::Behind(letter) = &mut recorded.node {
            *letter = letter.chars().filter(|character| !character.is_control()).take(MAX_LETTER).collect();
        }
        self.0.push(recorded);
    }

    /// Adds details to the latest step with their action that `me` has done in an attempt, unless it has some already.
    pub(crate) fn add_details(&mut self, me: &NodeId, replica: usize, attempt: u32, details: StepDetails) {
        if let Some(index) = self.latest_own(me, replica, attempt, details.action)
            && self.0[index].details.is_empty()
        {
            self.0[index].details = details.values;
        }
    }

    /// Returns the index of the latest step with this action that `me` has done in an attempt.
    fn latest_own(&self, me: &NodeId, replica: usize, attempt: u32, action: Action) -> Option<usize> {
        self.0.iter().rposition(|recorded| {
            let is_of_attempt = recorded.is_of(replica) && recorded.attempt == attempt;
            is_of_attempt && recorded.action == action && !recorded.is_elsewhere(me)
        })
    }

    /// Returns the details to show for a step.
    fn details_of(&self, me: &NodeId, recorded: &RecordedStep) -> Details {
        // LIST_FLAVOURS carries the selector with which the known offers were searched, and that is only stored once.
        if recorded.action == Action::ListSent
            && !recorded.is_elsewhere(me)
            && let Some(index) =
                self.latest_own(me, usize::from(recorded.replica), recorded.attempt, Action::CandidatesLookedUp)
        {
            return self.0[index].details.clone();
        }
        recorded.details.clone()
    }

    /// Marks the recorded steps of an attempt as part of a request that left this node.
    pub(crate) fn mark_remote(&mut self, replica: usize, attempt: u32) {
        for recorded in &mut self.0 {
            if recorded.is_of(replica) && recorded.attempt == attempt {
                recorded.is_remote = true;
            }
        }
    }

    /// Removes a replica's steps from before this attempt, to make room for its latest steps.
    pub(crate) fn remove_before(&mut self, replica: usize, attempt: u32) {
        self.0.retain(|recorded| !recorded.is_of(replica) || recorded.attempt >= attempt);
    }

    /// Removes all steps of a replica except the intent's arrival, which becomes the start of this attempt. An intent
    /// that has waited for capacity then tells the same story as an intent that found capacity at once.
    pub(crate) fn start_over(&mut self, replica: usize, attempt: u32) {
        self.0.retain(|recorded| !recorded.is_of(replica) || recorded.is_arrival());
        for recorded in self.0.iter_mut().filter(|recorded| recorded.is_of(replica)) {
            recorded.attempt = attempt;
            recorded.is_remote = false;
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

    /// Returns the number of the intent's story: the highest number among the latest attempts of its replicas.
    pub(crate) fn story(&self, me: &NodeId) -> u8 {
        let mut stories = BTreeMap::new();
        // A replica's attempts are in order, so its latest attempt overwrites the earlier ones.
        for ((replica, _), attempt) in self.attempts(me) {
            stories.insert(replica, attempt.story());
        }
        stories.into_values().max().unwrap_or(0)
    }

    /// Returns the views of all steps by time. Simultaneous steps keep the order in which they were recorded. `name`
    /// returns the name of the replica with an index.
    pub(crate) fn views(&self, me: &NodeId, name: impl Fn(usize) -> Option<String>) -> Vec<StepView> {
        let attempts = self.attempts(me);
        let mut sorted: Vec<_> = self.0.iter().collect();
        sorted.sort_by_key(|recorded| recorded.at);

        let mut views = Vec::with_capacity(sorted.len());
        for recorded in sorted {
            let (story, step) = match attempts.get(&(recorded.replica, recorded.attempt)) {
                Some(attempt) => attempt.number(me, recorded.action, &recorded.node),
                None => (0, 0),
            };
            let Span(at_ms) = recorded.at;
            views.push(StepView {
                step,
                story,
                node: recorded.node.to_string(),
                manager: recorded.action.manager(),
                at_ms,
                workload: if recorded.is_arrival() { None } else { name(usize::from(recorded.replica)) },
                action: recorded.action,
                details: self.details_of(me, recorded),
            });
        }
        views
    }
}

#[cfg(test)]
pub(crate) mod tests;
