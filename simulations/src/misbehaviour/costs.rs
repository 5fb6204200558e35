//! The costs of misbehaviour for honest nodes, and the comparison with a run without it.

use std::{collections::BTreeMap, fmt};

use kernel::Span;

use crate::outcome::{Costs, Violation};

/// An intent counts as delayed beyond this time; two runs differ by less through chance alone.
const NOTICEABLE: Span = Span::secs(1);

/// The times of an intent of an honest node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IntentTime {
    /// The time of its submission.
    pub at: Span,
    /// The time until its deletion.
    pub lives: Span,
    /// The time until it ran.
    pub ran_after: Option<Span>,
}

impl Costs {
    /// Compares the intents of a run of this length, by their numbers, with those of the run without misbehaviour. Returns a
    /// violation for the first one that took longer than the bound.
    pub fn compare(
        &mut self,
        with: &BTreeMap<u32, IntentTime>,
        without: &BTreeMap<u32, IntentTime>,
        length: Span,
    ) -> Option<Violation> {
        let mut violation = None;
        for (number, intent) in with {
            let Some(usual) = without.get(number).and_then(|intent| intent.ran_after) else { continue };
            let delay = intent.ran_after.unwrap_or(intent.lives).minus(usual);
            self.compared += 1;
            if delay > NOTICEABLE || intent.ran_after.is_none() {
                self.delayed += 1;
                self.delayed_late += u64::from(intent.at > length.divided(2));
                self.longest_delay = self.longest_delay.max(delay);
            }
            if delay > self.bound && violation.is_none() {
                let bound = self.bound;
                let at_ms = intent.at.plus(usual).plus(self.bound).0;
                let how = if intent.ran_after.is_some() { "ran" } else { "had not run" };
                let detail = format!(
                    "intent-{number} {how} {delay} later than in a run with only honest nodes; \
                         the limit is {bound}"
                );
                violation = Some(Violation { what: "delay".to_owned(), at_ms, node: String::new(), detail });
            }
        }
        violation
    }
}

impl fmt::Display for Costs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { compared, delayed, delayed_late, longest_delay, bound, .. } = self;
        write!(
            f,
            "{delayed} of {compared} intents of honest nodes were delayed, including {delayed_late} in the second half \
             of the run"
        )?;
        write!(f, "; the longest delay was {longest_delay}, and the limit is {bound}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_intent_must_run_within_the_bound_unless_its_user_deletes_it_before() {
        let compare = |ran_after: Option<u64>, lives| {
            let time = |ran_after: Option<u64>| {
                let lives = Span::secs(lives);
                let ran_after = ran_after.map(Span::secs);
                BTreeMap::from([(7, IntentTime { at: Span::ZERO, lives, ran_after })])
            };
            let mut costs = Costs { bound: Span::secs(10), ..Costs::default() };
            (costs.compare(&time(ran_after), &time(Some(2)), Span::secs(60)).is_some(), costs.delayed)
        };
        assert_eq!(
            [compare(Some(3), 60), compare(Some(12), 60), compare(None, 12)],
            [(false, 0), (false, 1), (false, 1)]
        );
        assert_eq!([compare(Some(13), 60), compare(None, 13)], [(true, 1); 2]);
    }
}
