//! The events of an intent, as sentences.

use agent::Managers;
use daemon_schema::IntentEvent;
use kernel::{IntentId, NodeId, Time};
use orchestrator::view::{Change, Event};

use crate::providers::Names;

/// Returns the latest events of an intent, oldest first.
pub fn of_intent(managers: &Managers, now: Time, id: &IntentId) -> Vec<IntentEvent> {
    let Some(view) = managers.orchestrator.intent(id) else { return Vec::new() };
    let names = Names::new(managers, now);
    let provider = |node: &NodeId| names.or_id(node);
    let shown = |Event { at, replica, change, count }: &Event| {
        let name = replica.as_deref().unwrap_or(&view.name);
        let (kind, warning, text) = match change {
            Change::Submitted => ("submitted", false, format!("{name} was submitted")),
            Change::Resumed => ("resumed", false, "this node restarted; earlier events were not kept".to_owned()),
            Change::Changed => ("changed", false, format!("{name} was changed")),
            Change::Waiting(text) => ("waiting", true, text.clone()),
            Change::Placed(node) => ("placed", false, format!("{name} was placed on {}", provider(node))),
            Change::Moved(node) => ("moved", false, format!("{name} moved to {}", provider(node))),
            Change::Started => ("started", false, format!("{name} started")),
            Change::Ended(text) => ("ended", true, text.clone()),
            Change::Done => ("done", false, format!("{name} finished successfully")),
            Change::Lost(text) => ("lost", true, text.clone()),
            Change::Silent(node) => {
                ("silent", true, format!("{}, which runs {name}, is not responding", provider(node)))
            }
            Change::Heard => ("heard", false, format!("the provider of {name} is reachable again")),
            // The text names the workload, which often has the name of its intent.
            Change::Failed(text) if text.starts_with(&format!("{name} failed")) => ("failed", true, text.clone()),
            Change::Failed(text) => ("failed", true, format!("{name} failed: {text}")),
            Change::Deleted => ("deleted", false, format!("{name} was deleted")),
        };
        IntentEvent { at: *at, kind: kind.into(), workload: replica.clone(), text, warning, count: *count }
    };
    let events: Vec<&Event> = managers.orchestrator.events(id).collect();
    let mut sentences: Vec<_> = events.iter().copied().map(shown).collect();

    // The end of a stopped job has the kind `failed`, like its phase, but it is nothing to warn people about.
    let is_stopped_job = view.tasks.as_ref().is_some_and(|tasks| tasks.is_stopped);
    let end = events.iter().rposition(|event| matches!(event.change, Change::Failed(_)));
    if is_stopped_job && let Some(end) = end {
        sentences[end].text = format!("{} was stopped", view.name);
        sentences[end].warning = false;
    }
    sentences
}
