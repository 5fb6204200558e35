//! The intents that this member's user has at the lab's node, as a copy that follows their changes.

use std::{path::Path, sync::atomic::Ordering, time::Duration};

use agent::{Managers, Watch};
use daemon_files::system;
use durable::{SmallFile, inventory::LAB_JOBS};
use futures::StreamExt as _;
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{sleep, timeout},
};

use super::{
    calling::{LIST_TIMEOUT, LabError, LabNode},
    ports, serving,
};
use crate::{
    State,
    answer::Answer,
    schema::{Condition, HandoverState, Intent, Lab, Phase, RunningWorkload},
    supernode::is_supernode,
};

/// The shortest time between two copies of the list. A running job changes all the time.
const COPY_INTERVAL: Duration = Duration::from_secs(1);
/// The pause before the next attempt to follow the lab's events.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// `ps` measures the workloads first.
const PS_TIMEOUT: Duration = Duration::from_secs(10);

/// The latest copy of the list.
pub(crate) type LabIntents = watch::Sender<Vec<Intent>>;

/// Returns the copy from the node's last run, so that a laptop that starts offline doesn't give the same names to new jobs.
pub(crate) fn restore(data: &Path) -> LabIntents {
    LabIntents::new(SmallFile::new(data.join(LAB_JOBS)).json_or_default())
}

async fn store(state: &State) {
    let Some(around) = &state.0.surroundings else { return };
    let _turn = state.0.storing_lab_intents.lock().await;
    let intents = state.0.lab_intents.borrow().clone();
    let file = SmallFile::new(around.data.join(LAB_JOBS));
    if let Ok(Err(error)) = spawn_blocking(move || file.write_json(&intents)).await {
        tracing::warn!(%error, "cannot store the list of the jobs at the lab's node");
    }
}

/// Adapts an intent of the lab's node to the member that shows it.
pub(super) async fn localise(state: &State, lab: &LabNode, intent: &mut Intent) {
    intent.lab = Some(lab.name.clone());
    ports::localise(state, lab, intent).await;
}

/// Returns the user's intents at the lab's node, or the last known ones if it doesn't respond.
pub(crate) async fn current(state: &State) -> Vec<Intent> {
    let Some(lab) = LabNode::in_use(state).await else { return Vec::new() };
    // Commands for this node's own workloads must not keep waiting for an absent lab. `follow` notices its return.
    if !state.0.is_lab_away.load(Ordering::Relaxed) {
        // A failure shows in the rows.
        let _ = refresh(state, &lab).await;
    }
    state.0.lab_intents.borrow().clone()
}

/// Copies the list again, and tells the clients of this node what has changed.
async fn refresh(state: &State, lab: &LabNode) -> Result<(), LabError> {
    let listed = timeout(LIST_TIMEOUT, lab.read::<Vec<Intent>>(state, "/v1/intents")).await;
    let listed = listed.unwrap_or_else(|elapsed| Err(lab.unreachable(elapsed)));
    let (intents, result) = match listed {
        Ok(mut intents) => {
            for intent in &mut intents {
                localise(state, lab, intent).await;
            }
            (intents, Ok(()))
        }
        Err(error) => {
            let (LabError::Unreachable(problem) | LabError::Refused(problem)) = &error;
            let mut intents = state.0.lab_intents.borrow().clone();
            for intent in intents.iter_mut().filter(|intent| !intent.phase.has_ended()) {
                intent.state = Condition::Silent;
                intent.problem = Some(problem.clone());
            }
            (intents, Err(error))
        }
    };

    state.0.is_lab_away.store(result.is_err(), Ordering::Relaxed);
    let before = state.0.lab_intents.send_replace(intents.clone());
    let changed = intents.iter().filter(|intent| !before.contains(intent));
    let gone = before.iter().filter(|old| intents.iter().all(|intent| intent.id != old.id));
    gone.clone().for_each(|intent| ports::close(state, intent.id));
    for intent in changed.chain(gone) {
        state.0.seen.record(Watch::Intent(intent.id));
    }
    let phase = |intent: &Intent| (intent.id, intent.phase.clone());
    if !before.iter().map(phase).eq(intents.iter().map(phase)) {
        store(state).await;
    }
    result
}

/// Keeps the copy current.
pub(crate) async fn follow(state: State) {
    if state.0.lab.hand_over_jobs.is_none() {
        return;
    }
    loop {
        if let Some(lab) = LabNode::in_use(&state).await {
            if let Ok(events) = lab.get(&state, "/v1/events").await {
                follow_events(&state, &lab, events).await;
            }
            let _ = refresh(&state, &lab).await;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Copies the list after each batch of events, until their stream ends.
async fn follow_events(state: &State, lab: &LabNode, events: axum::body::Body) {
    // A line that starts with a colon only keeps the stream alive.
    let events = events.into_data_stream().take_while(|chunk| std::future::ready(chunk.is_ok()));
    let events = events.filter(|chunk| std::future::ready(chunk.as_ref().is_ok_and(|line| !line.starts_with(b":"))));
    let mut batches = events.ready_chunks(1024);
    while refresh(state, lab).await.is_ok() {
        sleep(COPY_INTERVAL).await;
        if batches.next().await.is_none() {
            return;
        }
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
    let intents = state.0.lab_intents.borrow();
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
            let misses_jobs = has_jobs && state.0.is_lab_away.load(Ordering::Relaxed);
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
    let (listed, asked) = tokio::join!(refresh(state, lab), timeout(LIST_TIMEOUT, lab.get(state, "/v1/lab")));
    listed?;
    asked.map_err(|elapsed| lab.unreachable(elapsed))?.map(drop)
}

fn has_members(managers: &Managers) -> bool {
    is_supernode(managers) && managers.federation.members().next().is_some()
}
