//! The outcome of each intent: it ran, was refused, or failed; exactly one of them.

use std::collections::BTreeMap;

use kernel::IntentId;
use orchestrator::view::Obstacle;
use rear_proto::Code;

use crate::outcome::{Tally, is_intent_refused};

/// The outcome of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IntentOutcome {
    /// It ran at some time.
    Ran,
    /// It never ran, because no provider accepted it.
    Refused,
    /// It never ran for another reason.
    Failed,
}

/// Why an intent never ran.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// A refusal.
    Refused(Code),
    /// Its providers were lost again and again.
    Lost,
    /// Its workload failed.
    Workload,
    /// Its user deleted it before it ran.
    Deleted,
    /// The node was down when the user submitted it.
    Down,
    /// It had no outcome at the end of the run.
    Open,
}

/// The outcomes of all intents.
#[derive(Debug, Default)]
pub(super) struct IntentOutcomes {
    /// Intents without an outcome yet.
    open: BTreeMap<IntentId, Submission>,
    /// The submitted arrivals of the plan: a repeated submission does not count again.
    arrived: Vec<bool>,
    tally: Tally,
    reasons: BTreeMap<&'static str, u64>,
}

/// The time and place of an intent's submission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Submission {
    /// Milliseconds from the beginning.
    pub(super) at: u64,
    /// The domain.
    pub(super) domain: u32,
}

impl IntentOutcomes {
    /// Records a submission; returns whether the intent is new.
    pub(super) fn record_submission(&mut self, arrival: u32, intent: IntentId, submission: Submission) -> bool {
        let at = arrival as usize;
        if at >= self.arrived.len() {
            self.arrived.resize(at + 1, false);
        }
        if std::mem::replace(&mut self.arrived[at], true) {
            return false;
        }
        self.tally.total += 1;
        self.open.insert(intent, submission);
        true
    }

    /// Returns whether an intent has no outcome yet.
    pub(super) fn is_open(&self, intent: &IntentId) -> bool {
        self.open.contains_key(intent)
    }

    /// Records that an intent runs; returns its submission if it had no outcome yet.
    pub(super) fn ran(&mut self, intent: &IntentId) -> Option<Submission> {
        let submission = self.open.remove(intent)?;
        self.tally.running += 1;
        Some(submission)
    }

    /// Records that an intent was given up; returns its outcome and submission if it had no outcome yet.
    pub(super) fn ended(&mut self, intent: &IntentId, reason: Reason) -> Option<(IntentOutcome, Submission)> {
        let submission = self.open.remove(intent)?;
        let outcome = self.count(reason);
        Some((outcome, submission))
    }

    /// Ends the run; returns the submissions of all intents without an outcome.
    pub(super) fn close(&mut self) -> Vec<Submission> {
        let open: Vec<_> = std::mem::take(&mut self.open).into_values().collect();
        for _ in &open {
            self.count(Reason::Open);
        }
        open
    }

    fn count(&mut self, reason: Reason) -> IntentOutcome {
        let outcome = reason.intent_outcome();
        match outcome {
            IntentOutcome::Ran => self.tally.running += 1,
            IntentOutcome::Refused => self.tally.refused += 1,
            IntentOutcome::Failed => self.tally.failed += 1,
        }
        *self.reasons.entry(reason.name()).or_default() += 1;
        outcome
    }

    /// Returns the number of intents with each outcome.
    pub(super) const fn tally(&self) -> Tally {
        self.tally
    }

    /// Returns the reasons why intents never ran, with their numbers.
    pub(super) fn reasons(&self) -> BTreeMap<String, u64> {
        self.reasons.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
    }
}

impl Reason {
    /// Returns the reason of a failed intent; without an obstacle, a workload has failed.
    pub(super) const fn of(obstacle: Option<Obstacle>) -> Self {
        match obstacle {
            Some(Obstacle::Refused(code)) => Self::Refused(code),
            Some(Obstacle::Lost) => Self::Lost,
            None => Self::Workload,
        }
    }

    /// Returns the name in the report.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Refused(code) => code.name(),
            Self::Lost => "place lost",
            Self::Workload => "workload failed",
            Self::Deleted => "deleted before it ran",
            Self::Down => "node was down",
            Self::Open => "nothing by the end",
        }
    }

    /// Returns the outcome: refused if no provider accepted the intent, or else failed.
    pub(super) const fn intent_outcome(self) -> IntentOutcome {
        match self {
            Self::Refused(code) if is_intent_refused(code) => IntentOutcome::Refused,
            Self::Refused(_) | Self::Lost | Self::Workload | Self::Deleted | Self::Down | Self::Open => {
                IntentOutcome::Failed
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn id(number: u32) -> IntentId {
        IntentId::derive("test", &[&number.to_le_bytes()])
    }

    #[derive(Debug, Clone)]
    enum Step {
        Comes(u32),
        Runs(u32),
        Ends(u32, Reason),
    }

    fn step() -> impl Strategy<Value = Step> {
        let reasons = [
            Reason::Refused(Code::Unavailable),
            Reason::Refused(Code::Timeout),
            Reason::Lost,
            Reason::Workload,
            Reason::Deleted,
            Reason::Down,
        ];
        prop_oneof![
            (0..8u32).prop_map(Step::Comes),
            (0..8u32).prop_map(Step::Runs),
            (0..8u32, prop::sample::select(reasons.to_vec())).prop_map(|(intent, reason)| Step::Ends(intent, reason)),
        ]
    }

    proptest! {
        /// Each intent has exactly one outcome, the first, for all sequences of events.
        #[test]
        fn every_intent_has_exactly_one_outcome(steps in prop::collection::vec(step(), 0..60)) {
            let mut outcomes = IntentOutcomes::default();
            let mut first: BTreeMap<u32, Option<IntentOutcome>> = BTreeMap::new();
            let submission = Submission { at: 0, domain: 0 };
            for step in steps {
                match step {
                    Step::Comes(intent) => {
                        prop_assert_eq!(outcomes.record_submission(intent, id(intent), submission), !first.contains_key(&intent));
                        first.entry(intent).or_insert(None);
                    }
                    Step::Runs(intent) => {
                        let counts = first.get(&intent) == Some(&None);
                        prop_assert_eq!(outcomes.ran(&id(intent)).is_some(), counts);
                        if counts { first.insert(intent, Some(IntentOutcome::Ran)); }
                    }
                    Step::Ends(intent, reason) => {
                        let counts = first.get(&intent) == Some(&None);
                        prop_assert_eq!(outcomes.ended(&id(intent), reason).is_some(), counts);
                        if counts { first.insert(intent, Some(reason.intent_outcome())); }
                    }
                }
            }
            outcomes.close();
            let Tally { total, running, refused, failed } = outcomes.tally();
            let count = |outcome| first.values().filter(|known| known.unwrap_or(IntentOutcome::Failed) == outcome).count() as u64;
            prop_assert_eq!(total, first.len() as u64);
            prop_assert_eq!(total, running + refused + failed);
            prop_assert_eq!((running, refused, failed), (count(IntentOutcome::Ran), count(IntentOutcome::Refused), count(IntentOutcome::Failed)));
            prop_assert_eq!(outcomes.reasons().values().sum::<u64>(), refused + failed);
        }
    }
}
