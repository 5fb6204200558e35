//! Surveys the providers while jobs are in the queue, so that the orchestrator can say why they are waiting.

use std::{sync::Arc, time::Duration};

use agent::Command;
use daemon_http::problem::Problem;
use orchestrator::{messages::Control, survey::Provider};
use rear_proto::{Selector, limits::MAX_LIST};
use tokio::time::{sleep, timeout};

use super::State;

/// How old the reason for a wait can get. A survey costs about as much as a search.
const SURVEY_INTERVAL: Duration = Duration::from_secs(10);
/// The shortest time between two checks for new jobs, so that a burst of submissions shares a survey.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Asks other nodes for all their offers, including full ones.
pub(super) async fn take(state: &State) -> Result<Vec<Provider>, Problem> {
    let all = Command::Discover { selector: Selector::default(), k: MAX_LIST as usize, explain: true };
    state.0.agent.command(all).await?;
    Ok(state.0.agent.read(daemon_views::survey::providers).await?)
}

/// Runs until it is aborted.
pub(super) async fn follow(state: State) {
    loop {
        let _ = timeout(SURVEY_INTERVAL, wait_for_new_job(&state)).await;
        // The next round makes up for a failed one.
        let _ = report(&state).await;
        sleep(CHECK_INTERVAL).await;
    }
}

async fn wait_for_new_job(state: &State) -> Result<(), Problem> {
    let mut changes = state.0.seen.subscribe();
    loop {
        let jobs = state.0.agent.read(|managers, _| managers.orchestrator.jobs_to_survey()).await?;
        if jobs.iter().any(|(_, is_new)| *is_new) {
            return Ok(());
        }
        let _ = tokio::join!(changes.changed(), sleep(CHECK_INTERVAL));
    }
}

async fn report(state: &State) -> Result<(), Problem> {
    let jobs = state.0.agent.read(|managers, _| managers.orchestrator.jobs_to_survey()).await?;
    if jobs.is_empty() {
        return Ok(());
    }
    let providers: Arc<[Provider]> = take(state).await?.into();
    for (id, _) in jobs {
        state.0.agent.command(Command::Control(id, Control::Survey(Arc::clone(&providers)))).await?;
    }
    Ok(())
}
