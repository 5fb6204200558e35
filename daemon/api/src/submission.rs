//! Hands new and changed intents to the orchestrator.

use std::time::Duration;

use agent::Command;
use daemon_http::problem::Problem;
use kernel::{ContractId, IntentId};
use orchestrator::{Phase, intent::Intent, messages::Control};

use super::{State, posted_intent};

/// How long to follow an intent until it runs: enough to pull a large image.
const START_TIMEOUT: Duration = Duration::from_secs(3600);

/// Submits an intent, and returns its new id. With `deletes_data`, it doesn't take over the volumes of an ended one.
pub(super) async fn submit(
    state: &State,
    intent: Intent,
    contract: Option<ContractId>,
    deletes_data: bool,
) -> Result<IntentId, Problem> {
    if deletes_data {
        intent.check().map_err(|invalid| Problem::malformed(invalid.to_string()))?;
        let new = intent.clone();
        for earlier in state.0.agent.read(move |managers, _| managers.orchestrator.predecessors(&new)).await? {
            state.0.agent.command(Command::DeleteData(earlier)).await?;
        }
    }
    let id = IntentId(rand::random());
    state.0.agent.command(Command::Submit { id, intent: intent.clone(), contract }).await?;
    follow_images(state, id, intent);
    Ok(id)
}

/// Changes a live intent.
pub(super) async fn update(state: &State, id: IntentId, intent: Intent, deletes_data: bool) -> Result<(), Problem> {
    let command = if deletes_data {
        Command::Control(id, Control::UpdateDeletingData(Box::new(intent.clone())))
    } else {
        Command::Update { id, intent: intent.clone() }
    };
    state.0.agent.command(command).await?;
    follow_images(state, id, intent);
    Ok(())
}

/// Notes the images that this machine pulls for an intent, so that the next submission can tell a newer one from them.
fn follow_images(state: &State, id: IntentId, intent: Intent) {
    if posted_intent::lacks_images(&intent) {
        tokio::spawn(tokio::time::timeout(START_TIMEOUT, learn_images(state.clone(), id, intent)));
    }
}

async fn learn_images(state: State, id: IntentId, mut intent: Intent) -> Result<(), Problem> {
    loop {
        let version = state.0.seen.of(&id);
        match state.0.agent.read(move |managers, _| managers.orchestrator.phase(&id)).await? {
            Some(Phase::Running) => break,
            Some(phase) if !phase.has_ended() => state.0.seen.wait(&id, version, START_TIMEOUT).await,
            Some(_) | None => return Ok(()),
        };
    }
    posted_intent::note_images(&state, &mut intent).await?;
    state.0.agent.command(Command::Control(id, Control::LearnImages(Box::new(intent)))).await?;
    Ok(())
}
