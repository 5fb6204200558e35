//! Surveys the providers while intents are in the queue, so that the orchestrator can say why they are waiting.

use std::{sync::Arc, time::Duration};

use agent::{Command, Managers};
use daemon_http::problem::Problem;
use daemon_views::survey::Terms;
use kernel::Time;
use orchestrator::{
    intent::Intent,
    messages::ExecutorReport,
    survey::{Access, Provider},
};
use rear_proto::{Selector, limits::MAX_LIST};
use tokio::time::{sleep, timeout};

use crate::{State, supernode};

/// How old the reason for a wait can get. A survey costs about as much as a search.
const SURVEY_INTERVAL: Duration = Duration::from_secs(10);
/// The shortest time between two checks for new intents, so that a burst of submissions shares a survey.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How soon the reason for a wait follows the end of a loan, which changes no intent.
const ACCESS_INTERVAL: Duration = Duration::from_millis(500);

/// How long a call waits for current offers. After that, the known ones will do.
pub(crate) const SURVEY_TIMEOUT: Duration = Duration::from_secs(3);

/// Asks other nodes for all their offers, including full ones.
pub(crate) async fn ask(state: &State) -> Result<(), Problem> {
    let all = Command::Discover { selector: Selector::default(), k: MAX_LIST as usize, explain: true };
    state.0.agent.command(all).await?;
    Ok(())
}

/// Returns all providers, with their current offers.
pub(crate) async fn take(state: &State) -> Result<Vec<Provider>, Problem> {
    ask(state).await?;
    known(state).await
}

/// Returns all providers, with the offers that have arrived in time.
pub(crate) async fn current(state: &State) -> Result<Vec<Provider>, Problem> {
    // After a failure, the known offers will do.
    let _ = timeout(SURVEY_TIMEOUT, ask(state)).await;
    known(state).await
}

/// Returns all providers, with the offers that this node already knows.
pub(crate) async fn known(state: &State) -> Result<Vec<Provider>, Problem> {
    let reported = reported_terms(state).await;
    Ok(state.0.agent.read(move |managers, now| daemon_views::survey::providers(managers, now, &reported)).await?)
}

/// Returns what this node's supernode knows about the providers.
pub(crate) async fn reported_terms(state: &State) -> Vec<Terms> {
    supernode::report(state).await.map(|report| report.providers).unwrap_or_default()
}

/// Returns the known offers. Other nodes are only asked if a provider that is online has none among them.
pub(crate) async fn recall(state: &State) -> Result<Vec<Provider>, Problem> {
    let known = known(state).await?;
    let is_unknown =
        |provider: &Provider| !provider.is_this_node && provider.access == Access::Open && provider.offers.is_empty();
    if known.iter().any(is_unknown) { take(state).await } else { Ok(known) }
}

/// Names the providers that could get data of an intent, and that would delete it after a period.
pub(crate) async fn retention_notices(state: &State, intent: &Intent) -> Result<Vec<String>, Problem> {
    if daemon_views::machines::replicas_with_data(intent).is_empty() {
        return Ok(Vec::new());
    }
    // Jobs arrive in bursts, which must not use up the providers' limits for queries.
    let recalled = if intent.job().is_some() { None } else { timeout(SURVEY_TIMEOUT, recall(state)).await.ok() };
    let providers = match recalled {
        Some(Ok(providers)) => providers,
        Some(Err(_)) | None => known(state).await?,
    };
    Ok(daemon_views::machines::retention_notices(intent, &providers).into_iter().collect())
}

/// Runs until it is aborted.
pub(crate) async fn follow(state: State) {
    let mut lost = 0;
    loop {
        let _ = timeout(SURVEY_INTERVAL, wait_for_news(&state, &mut lost)).await;
        // The next round makes up for a failed one.
        let _ = report(&state).await;
        sleep(CHECK_INTERVAL).await;
    }
}

/// Waits for a new intent, or until a partner takes away or restores access while intents are waiting. `lost` counts those partners.
async fn wait_for_news(state: &State, lost: &mut usize) -> Result<(), Problem> {
    let mut changes = state.0.seen.subscribe();
    let read = |managers: &Managers, now: Time| {
        (managers.orchestrator.intents_to_survey(), daemon_views::lost_access::warnings(managers, now).count())
    };
    loop {
        let (intents, now_lost) = state.0.agent.read(read).await?;
        if std::mem::replace(lost, now_lost) != now_lost || intents.iter().any(|(_, is_new)| *is_new) {
            return Ok(());
        }
        let longest = if intents.is_empty() { SURVEY_INTERVAL } else { ACCESS_INTERVAL };
        let _ = tokio::join!(timeout(longest, changes.changed()), sleep(CHECK_INTERVAL));
    }
}

async fn report(state: &State) -> Result<(), Problem> {
    let intents = state.0.agent.read(|managers, _| managers.orchestrator.intents_to_survey()).await?;
    if intents.is_empty() {
        return Ok(());
    }
    let providers: Arc<[Provider]> = take(state).await?.into();
    for (id, _) in intents {
        state.0.agent.command(Command::Control(id, ExecutorReport::Survey(Arc::clone(&providers)).into())).await?;
    }
    Ok(())
}
