//! Shows the intents that this member's user has at the lab's node, from the copy in the manager `handover`.

use std::{path::Path, time::Duration};

use agent::Managers;
use daemon_files::system;
use handover::Stage;
use tokio::time::timeout;

use super::{
    calling::{LIST_TIMEOUT, LabError, LabNode},
    following::{is_lab_away, refresh},
    ports, serving,
};
use crate::{
    State,
    answer::Answer,
    schema::{Condition, HandoverState, Intent, Lab, Phase, RunningWorkload},
    supernode::is_supernode,
};

/// `ps` measures the workloads first.
const PS_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the user's intents at the lab's node, or the last known ones if it doesn't respond.
pub(crate) async fn current(state: &State) -> Vec<Intent> {
    let Some(lab) = LabNode::in_use(state).await else { return Vec::new() };
    // Commands for this node's own workloads must not keep waiting for an absent lab. Its follower notices its return.
    if !is_lab_away(state).await {
        // A failure shows in the entries.
        let _ = refresh(state, &lab).await;
    }
    known(state).await
}

/// Returns the last known intents of the user at the lab's node.
pub(crate) async fn known(state: &State) -> Vec<Intent> {
    let Some(lab) = LabNode::in_use(state).await else { return Vec::new() };
    let read = |managers: &Managers, _| {
        (Vec::from_iter(managers.handover.jobs().cloned()), managers.handover.failure().map(str::to_owned))
    };
    let (jobs, failure) = state.0.agent.read(read).await.unwrap_or_default();

    let mut intents = Vec::new();
    for job in jobs {
        let Ok(mut intent) = serde_json::from_str::<Intent>(&job.entry) else { continue };
        if job.stage == Stage::Lost {
            show_as_lost(&lab, &mut intent);
        }
        ports::localise(state, &lab, &mut intent).await;
        if job.stage == Stage::Live && failure.is_some() {
            intent.state = Condition::Silent;
            intent.problem.clone_from(&failure);
        }
        intents.push(intent);
    }
    intents
}

fn show_as_lost(lab: &LabNode, intent: &mut Intent) {
    let reason = format!(
        "lost when {}, your lab's node, was restored from an earlier backup: submit it again, and delete this entry",
        lab.name
    );
    intent.lost = true;
    intent.phase = Phase::Failed;
    intent.state = Condition::Failed;
    intent.problem = Some(reason.clone());
    intent.reason = Some(reason);
    intent.position = None;
    intent.workloads.clear();
    intent.addresses.clear();
    if let Some(tasks) = &mut intent.tasks {
        tasks.ended = true;
        tasks.unfetched = false;
        tasks.waiting = false;
        tasks.results_size = 0;
        tasks.remaining_ms = None;
        tasks.running.clear();
    }
}

/// Returns the running workloads of the user's intents at the lab's node.
pub(crate) async fn running(state: &State) -> Vec<RunningWorkload> {
    let Some(lab) = LabNode::in_use(state).await else { return Vec::new() };
    if refresh(state, &lab).await.is_err() {
        return Vec::new();
    }
    let Ok(Ok(mut rows)) = timeout(PS_TIMEOUT, lab.read::<Vec<RunningWorkload>>(state, "/v1/ps")).await else {
        return Vec::new();
    };
    let intents = known(state).await;
    rows.retain(|row| intents.iter().any(|intent| row.intent == Some(intent.id)));
    rows
}

/// `GET /v1/lab`.
pub(crate) async fn status(state: State) -> Answer<Lab> {
    serving::check_acceptance(&state)?;
    let (lab, has_members) = state.0.agent.read(|managers, _| (LabNode::of(managers), has_members(managers))).await?;
    let (lab_state, reason) = match LabNode::in_use(&state).await {
        None if lab.is_none() => (HandoverState::NoLab, None),
        None => (HandoverState::Off, None),
        Some(lab) if state.0.lab.hand_over_jobs == Some(false) => {
            let has_jobs = current(&state).await.iter().any(|intent| intent.phase != Phase::Deleted);
            let misses_jobs = has_jobs && is_lab_away(&state).await;
            (HandoverState::Off, misses_jobs.then(|| format!("cannot reach {}, your lab's node", lab.name)))
        }
        Some(lab) => match ask_for_acceptance(&state, &lab).await {
            Ok(()) => (HandoverState::Ready, None),
            Err(LabError::Unreachable(reason)) => (HandoverState::Unreachable, Some(reason)),
            Err(LabError::Refused(reason)) => (HandoverState::Refused, Some(reason)),
        },
    };
    let is_of_system = state.0.surroundings.as_ref().is_some_and(|around| around.data == Path::new(system::DATA));
    let is_server = has_members || is_of_system || state.user().is_some();
    Ok(axum::Json(Lab { node: lab.map(|lab| lab.name), state: lab_state, reason, is_server }))
}

/// Fails unless the lab's node takes new jobs now.
async fn ask_for_acceptance(state: &State, lab: &LabNode) -> Result<(), LabError> {
    // A list that takes too long on a slow link is no reason to keep a job here.
    let (_, asked) = tokio::join!(refresh(state, lab), timeout(LIST_TIMEOUT, lab.get(state, "/v1/lab")));
    asked.map_err(|elapsed| lab.unreachable(elapsed))?.map(drop)
}

fn has_members(managers: &Managers) -> bool {
    is_supernode(managers) && managers.federation.members().next().is_some()
}
