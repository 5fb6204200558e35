//! Checks the line of each node: no intent gets its first place before one with the same user and need that waited when it arrived.
//!
//! Intents that search at the same time, as all do after a restart, may find their places in any order.

use std::{
    collections::BTreeMap,
    mem::{Discriminant, discriminant},
};

use agent::{Batch, Command, Event, Output, Watch};
use kernel::{IntentId, Key, Span};
use orchestrator::{
    Intent,
    intent::{Image, Priority},
};

use super::{Checked, failed};
use crate::{plan::NodeNo, world::World};

/// The intents that have had no place yet, by node.
#[derive(Debug, Default)]
pub(super) struct Lines {
    unplaced: BTreeMap<(NodeNo, IntentId), Unplaced>,
}

#[derive(Debug)]
struct Unplaced {
    need: (Discriminant<Image>, Key),
    priority: Priority,
    /// The last intent in the line that it must not pass.
    behind: Option<IntentId>,
}

/// Returns a key that is equal only for intents with the same need; `None` for those that the check leaves out.
fn need(intent: &Intent) -> Option<(Discriminant<Image>, Key)> {
    let [component] = &intent.workloads[..] else { return None };
    let is_single = component.replicas == 1 || component.tasks.is_some();
    let is_plain = intent.within.is_none() && intent.uses.is_empty() && intent.wait != Some(Span::ZERO);
    let Intent { user, place, ceiling, gpu_ceiling, term, .. } = intent;
    let workload = &component.workload;
    let has_worker = component.tasks.as_ref().is_some_and(|tasks| tasks.worker.is_some());
    let terms =
        || serde_json::json!([user, has_worker, workload.resources, place, ceiling, gpu_ceiling, term]).to_string();
    (is_single && is_plain).then(|| (discriminant(&workload.image), Key::derive("need", &[terms().as_bytes()])))
}

impl Lines {
    /// Notes the intent behind which a new one must wait.
    pub(super) fn record_event(&mut self, world: &World, node: NodeNo, event: &Event) {
        let (Event::Command { command, .. }, Some(managers)) = (event, world.managers(node)) else { return };
        match &**command {
            Command::Submit { id, intent, contract: None } if managers.orchestrator.phase(id).is_none() => {
                let (Some(need), priority) = (need(intent), intent.priority) else { return };
                let is_ahead = |other: &IntentId| {
                    self.unplaced
                        .get(&(node, *other))
                        .is_some_and(|waiting| waiting.need == need && waiting.priority >= priority)
                };
                let ahead = managers.orchestrator.positions().into_iter().filter(|(other, _)| is_ahead(other));
                let behind = ahead.max_by_key(|(_, position)| position.number).map(|(other, _)| other);
                self.unplaced.insert((node, *id), Unplaced { need, priority, behind });
            }
            Command::Update { id, .. } | Command::Delete(id) | Command::DeleteWithData(id) => {
                self.unplaced.remove(&(node, *id));
            }
            _ => {}
        }
    }

    /// Checks the intents that have got their first place.
    pub(super) fn check_batch(&mut self, world: &World, node: NodeNo, batch: &Batch) -> Checked {
        let Some(orchestrator) = world.managers(node).map(|managers| &managers.orchestrator) else { return Ok(()) };
        let mut passed = Vec::new();
        for output in &batch.outputs {
            if let Output::Changed(Watch::Intent(id)) = output
                && self.unplaced.contains_key(&(node, *id))
                && orchestrator.workloads(id).iter().any(|workload| workload.node.is_some())
            {
                passed.extend(self.unplaced.remove(&(node, *id)).and_then(|waiting| Some((*id, waiting.behind?))));
            }
        }
        let waits =
            |id: &IntentId| self.unplaced.contains_key(&(node, *id)) && orchestrator.positions().contains_key(id);
        passed.into_iter().find(|(_, ahead)| waits(ahead)).map_or(Ok(()), |(id, ahead)| {
            let detail = format!(
                "intent {id} was placed before {ahead}, which is ahead of it in the queue for the same resources"
            );
            failed("line", node, detail)
        })
    }

    pub(super) fn record_stop(&mut self, node: NodeNo) {
        self.unplaced.retain(|(at, _), _| *at != node);
    }
}
