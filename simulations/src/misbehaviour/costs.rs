//! The costs of misbehaviour for honest nodes, and the comparison with a run without it.

use std::{collections::BTreeMap, fmt};

use kernel::Span;
use serde::Serialize;

use crate::outcome::Violation;

/// An intent counts as delayed beyond this time; two runs differ by less through chance alone.
const NOTICEABLE: Span = Span::secs(1);

/// The costs of all misbehaviour in a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Costs {
    /// The nodes that misbehaved.
    pub nodes: Vec<NodeCosts>,
    /// Intents of honest nodes that ran in the run without misbehaviour.
    pub compared: u64,
    /// Those of them that took over a second longer, or never ran.
    pub delayed: u64,
    /// The delayed ones that arrived in the second half of the run, when the misbehaviour was known.
    pub delayed_late: u64,
    /// The longest of these delays.
    pub longest_delay: Span,
    /// The longest delay that the scenario allows.
    pub bound: Span,
}

/// The things that honest nodes kept for one misbehaving node, and their opinion of it. Counts are the highest at any one of them.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeCosts {
    /// Its name.
    pub node: String,
    /// Its kinds of misbehaviour.
    pub kinds: Vec<&'static str>,
    /// Its offers in an index.
    pub offers: usize,
    /// Its holds and unused contracts.
    pub unused: usize,
    /// The mean share of the honest nodes' processors that these took without a relay, from 0 to 1.
    pub unused_share: f64,
    /// Rows that name it, at the end.
    pub rows: usize,
    /// Its lowest rating, from 0 to 1; an unknown node has a half.
    pub rating: Option<f64>,
    /// The number of honest nodes that tried an offer of it last at some time.
    pub tried_last_by: usize,
}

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
