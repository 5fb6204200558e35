//! Simulated users, who submit the plan's intents, follow their state, and delete them.
//!
//! Intents are identified by their names, which come from the plan. If a daemon ends during a submission, the user does
//! not learn the intent's id, but the intent may exist.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use daemon::api::schema::{ApiError, Intent, Phase, SubmitBody, Submitted};
use kernel::{Digest, IntentId, Quantity, Span};
use rear_proto::Code;
use serde::Deserialize as _;
use simulations::{
    outcome::{Tally, is_intent_refused},
    plan::{Arrival, Plan},
};

use tombolo::sandbox::ApiClient;

/// The component that all workloads run; it serves a page.
pub(crate) const COMPONENT: &[u8] = include_bytes!("../../../../examples/hello.wasm");

/// The state of all submitted intents.
#[derive(Debug, Default)]
pub(crate) struct SimulatedUsers {
    intents: BTreeMap<String, TrackedIntent>,
}

/// A submitted intent.
#[derive(Debug, Default)]
struct TrackedIntent {
    /// The node to which it was submitted.
    node: usize,
    /// When it was submitted.
    submitted_at: Span,
    /// When the daemon accepted it; from then on it must not lose the intent.
    accepted_at: Option<Span>,
    /// The id, once known.
    id: Option<IntentId>,
    /// Whether the user has deleted it.
    deleted: bool,
    /// Its phase, once the daemon has stated one.
    phase: Option<Phase>,
    /// The reason for the phase, if the daemon gives one.
    reason: String,
    /// The last reason why it did not run.
    failed_for: String,
    /// Time from its submission until it was first seen running.
    ran_after: Option<Span>,
}

/// A violation: the node, and a sentence about an intent that is lost, or should have ended.
pub(crate) type IntentViolation = (usize, String);

impl TrackedIntent {
    fn phase_name(&self) -> &str {
        self.phase.as_ref().map_or("unreported", Phase::name)
    }
}

impl SimulatedUsers {
    /// Records an intent that is about to be submitted.
    pub(crate) fn record_submission(&mut self, name: String, node: usize, at: Span) {
        let tracked = TrackedIntent { node, submitted_at: at, ..TrackedIntent::default() };
        self.intents.insert(name, tracked);
    }

    /// Records the daemon's response: the intent's id, or an error.
    pub(crate) fn record_response(&mut self, name: &str, result: anyhow::Result<IntentId>, at: Span) {
        let Some(tracked) = self.intents.get_mut(name) else { return };
        match result {
            Ok(id) => (tracked.id, tracked.accepted_at) = (Some(id), Some(at)),
            Err(error) => tracked.failed_for = format!("{error:#}"),
        }
    }

    /// Records that the user deletes an intent. Returns its node and id, if the id is known.
    pub(crate) fn record_deletion(&mut self, name: &str) -> Option<(usize, IntentId)> {
        let tracked = self.intents.get_mut(name)?;
        tracked.deleted = true;
        tracked.id.map(|id| (tracked.node, id))
    }

    /// Returns the names and nodes of all intents that may still exist.
    pub(crate) fn remaining(&self) -> Vec<(String, usize)> {
        let remaining =
            self.intents.iter().filter(|(_, tracked)| tracked.id.is_some() && tracked.phase != Some(Phase::Deleted));
        remaining.map(|(name, tracked)| (name.clone(), tracked.node)).collect()
    }

    /// Records a node's list of intents, requested at `asked` and received at `at`. Returns the intents that the node
    /// has lost.
    pub(crate) fn record_list(
        &mut self,
        node: usize,
        list: &[Intent],
        requested_at: Span,
        at: Span,
    ) -> Vec<IntentViolation> {
        let mut listed = BTreeSet::new();
        for intent in list {
            let Some(tracked) = self.intents.get_mut(&intent.name).filter(|tracked| tracked.node == node) else {
                continue;
            };
            tracked.id = Some(intent.id);
            tracked.phase = Some(intent.phase.clone());
            tracked.reason = intent.reason.clone().unwrap_or_default();
            // Deleted intents no longer give a reason, so keep the last one.
            if !matches!(intent.phase, Phase::Deleted | Phase::Running | Phase::Succeeded) && !tracked.reason.is_empty()
            {
                tracked.failed_for.clone_from(&tracked.reason);
            }
            if intent.phase == Phase::Running {
                tracked.ran_after.get_or_insert(at.minus(tracked.submitted_at));
            }
            listed.insert(&intent.name);
        }
        let mut forgotten = Vec::new();
        for (name, tracked) in
            self.intents.iter_mut().filter(|(name, tracked)| tracked.node == node && !listed.contains(name))
        {
            if tracked.deleted {
                // Nodes list deleted intents only for a while.
                tracked.phase = Some(Phase::Deleted);
            } else if tracked.accepted_at.is_some_and(|taken| taken < requested_at) {
                forgotten.push((node, format!("intent {name} was accepted, but no longer exists")));
            }
        }
        forgotten
    }

    /// Returns the intents without a definite state: they neither run nor have ended or been refused. An intent that
    /// has lost its provider searches for another one as long as it exists, and reports refusals meanwhile. Such a
    /// refusal counts as definite only if `fits` returns `false`, which means that there is no capacity for the intent
    /// with this name.
    pub(crate) fn without_result(&self, fits: impl Fn(&str) -> bool) -> Vec<IntentViolation> {
        let mut undecided = Vec::new();
        for (name, tracked) in self.intents.iter().filter(|(_, tracked)| tracked.id.is_some() && !tracked.deleted) {
            let is_stated = match tracked.phase {
                Some(Phase::Running | Phase::Succeeded | Phase::Deleted) => true,
                Some(Phase::Failed) => !tracked.reason.is_empty(),
                _ => is_refusal(&tracked.reason) && !fits(name),
            };
            if !is_stated {
                undecided
                    .push((tracked.node, format!("intent {name} is {}: {}", tracked.phase_name(), tracked.reason)));
            }
        }
        undecided
    }

    /// Returns the intents that were deleted but still exist.
    pub(crate) fn undeleted(&self) -> Vec<IntentViolation> {
        let undeleted = self
            .intents
            .iter()
            .filter(|(_, intent)| intent.deleted && intent.id.is_some() && intent.phase != Some(Phase::Deleted));
        undeleted
            .map(|(name, intent)| {
                (intent.node, format!("intent {name} was deleted, but is {}: {}", intent.phase_name(), intent.reason))
            })
            .collect()
    }

    /// Counts the outcomes of all intents.
    pub(crate) fn tally(&self) -> Tally {
        let mut tally = Tally::default();
        for tracked in self.intents.values() {
            tally.total += 1;
            if tracked.ran_after.is_some() {
                tally.running += 1;
            } else if is_refusal(&tracked.failed_for) {
                tally.refused += 1;
            } else {
                tally.failed += 1;
            }
        }
        tally
    }

    /// Returns for each intent its node, when it was submitted, and after which time it ran, if it did.
    pub(crate) fn times(&self) -> impl Iterator<Item = (usize, Span, Option<Span>)> {
        self.intents.values().map(|tracked| (tracked.node, tracked.submitted_at, tracked.ran_after))
    }

    /// Counts why intents did not run, by the name of the refusal or another reason.
    pub(crate) fn refusals(&self) -> BTreeMap<String, u64> {
        let mut refusals = BTreeMap::new();
        for tracked in self.intents.values().filter(|tracked| tracked.ran_after.is_none()) {
            let name = match code(&tracked.failed_for) {
                Some(code) => code.name(),
                None if tracked.id.is_none() => "node was down",
                None if tracked.deleted => "deleted before it ran",
                None => "lost",
            };
            *refusals.entry(name.to_owned()).or_insert(0) += 1;
        }
        refusals
    }
}

/// Returns the refusal code in a reason, such as `workload 'web': Unavailable: there is no room`.
fn code(reason: &str) -> Option<Code> {
    reason.split(": ").find_map(Code::from_name)
}

/// Returns whether a reason means that no provider accepts the intent.
fn is_refusal(reason: &str) -> bool {
    code(reason).is_some_and(is_intent_refused)
}

/// Submits an intent, and returns its id.
pub(crate) async fn submit(client: &ApiClient, intent: &orchestrator::intent::Intent) -> anyhow::Result<IntentId> {
    let response =
        client.post("/v1/intents", &SubmitBody { intent: serde_json::to_value(intent)?, contract: None }).await?;
    let Submitted { id } = Submitted::deserialize(&response)
        .with_context(|| format!("unexpected response to a submission: {response}"))?;
    Ok(id)
}

/// Deletes an intent; succeeds if it does not exist.
pub(crate) async fn delete(client: &ApiClient, id: IntentId) -> anyhow::Result<()> {
    match client.delete(&format!("/v1/intents/{id}")).await {
        Err(error) if error.downcast_ref().and_then(ApiError::code) == Some(Code::NotFound) => Ok(()),
        other => other.map(drop),
    }
}

/// Converts an arrival of a plan into an intent whose workloads serve pages.
pub(crate) fn intent(plan: &Plan, arrival: &Arrival, name: &str) -> orchestrator::intent::Intent {
    let mut intent =
        arrival.intent_for(name, plan.domain_of(arrival.node), Digest::of(COMPONENT), COMPONENT.len() as u64);
    for component in &mut intent.workloads {
        // The daemon adds one pod for each replica by itself.
        component.workload.resources.pods = Quantity::ZERO;
    }
    intent
}
