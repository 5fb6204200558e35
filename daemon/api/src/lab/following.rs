//! Brings the changes of a user's intents from the lab's node to the manager `handover` at the user's member.

use std::time::Duration;

use agent::{Command, Managers};
use daemon_http::body::UrlQuery;
use handover::{Job, Mark, Origin, Stage, Update};
use kernel::{IntentId, Key};
use schemars::JsonSchema;
use serde::Deserialize;
use system::clock::Stopwatch;
use tokio::time::{sleep, timeout};

use super::{
    calling::{LIST_TIMEOUT, LabError, LabNode},
    ports,
};
use crate::{
    State,
    answer::{Answer, MAX_WAIT},
    schema::{Intent, LabJobs, Phase},
};

/// The shortest pause between two requests. A running job changes all the time.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(2);
/// The bytes of JSON for each second of a pause, so that a job with many slots costs a laptop's link no more than a small one.
const BYTES_PER_SECOND: usize = 2 << 10;
/// The longest pause. Commands don't wait for it, since they ask for the changes themselves.
const LONGEST_PAUSE: Duration = Duration::from_mins(2);
/// The pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The time for a response: enough for the whole list over a slow link.
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(2);
/// The pause at the lab's node between two looks for one member, while the intents of others change.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ChangesQuery {
    /// As in the previous response.
    restore: Option<Key>,
    /// As in the previous response. Without it, the response has all intents.
    run: Option<u32>,
    /// As in the previous response.
    #[serde(default)]
    change: u64,
    /// How long to wait for a change in milliseconds, at most 30,000.
    #[serde(default)]
    wait_ms: u64,
}

/// `GET /v1/lab/jobs`, at the lab's node.
pub(crate) async fn changes(state: State, UrlQuery(query): UrlQuery<ChangesQuery>) -> Answer<LabJobs> {
    let user = state.user();
    let origin = Origin { node: state.0.id, restore: query.restore };
    let after = query.run.map(|run| Mark { origin, run, change: query.change });
    let wait = Duration::from_millis(query.wait_ms).min(MAX_WAIT);
    let begun = Stopwatch::start();
    let mut seen = state.0.seen.subscribe();
    let (changes, mark) = loop {
        let (changes, mark) = state.0.agent.read(move |managers, _| managers.changes_for_member(user, after)).await?;
        let has_news = changes.is_whole || !changes.changed.is_empty() || !changes.gone.is_empty();
        if has_news || begun.elapsed() >= wait {
            break (changes, mark);
        }
        let _ = timeout(wait.saturating_sub(begun.elapsed()), seen.changed()).await;
        sleep(LOOK_INTERVAL).await;
    };

    // Read afterwards, so that the entries are at least as new as the mark.
    let intents = state.0.reader.intents().await?;
    let jobs = changes.changed.iter().chain(&changes.waiting).filter_map(|id| intents.listed(id)).collect();
    let Mark { origin: Origin { restore, .. }, run, change } = mark;
    Ok(axum::Json(LabJobs { restore, run, change, whole: changes.is_whole, jobs, gone: changes.gone }))
}

/// At a member: keeps the copy current.
pub(crate) async fn follow(state: State) {
    if state.0.lab.hand_over_jobs.is_none() {
        return;
    }
    loop {
        let Some(lab) = LabNode::in_use(&state).await else {
            sleep(RETRY_PAUSE).await;
            continue;
        };
        let wait = if is_lab_away(&state).await { Duration::ZERO } else { MAX_WAIT };
        tokio::select! {
            result = update(&state, &lab, wait, RESPONSE_TIMEOUT) => sleep(result.unwrap_or(RETRY_PAUSE)).await,
            () = state.0.lab_failed.notified() => {}
        }
    }
}

/// Brings the copy up to date for a command, which must not hang.
pub(super) async fn refresh(state: &State, lab: &LabNode) -> Result<(), LabError> {
    update(state, lab, Duration::ZERO, LIST_TIMEOUT).await.map(drop).inspect_err(|_| state.0.lab_failed.notify_one())
}

/// Asks for changes, and reports the outcome to the manager. Returns the pause that the size of the response calls for.
async fn update(state: &State, lab: &LabNode, wait: Duration, limit: Duration) -> Result<Duration, LabError> {
    let after = state.0.agent.read(|managers: &Managers, _| managers.handover.mark()).await.unwrap_or_default();
    let asked = timeout(limit, ask(state, lab, after, wait)).await;
    let (response, bytes) = match asked.unwrap_or_else(|elapsed| Err(lab.unreachable(elapsed))) {
        Ok(response) => response,
        Err(error) => {
            let (LabError::Unreachable(reason) | LabError::Refused(reason)) = &error;
            state.0.agent.report(Command::Handover(handover::Command::Fail(reason.clone()))).await;
            return Err(error);
        }
    };

    let LabJobs { restore, run, change, whole, jobs, gone } = response;
    let mark = Mark { origin: Origin { node: lab.id, restore }, run, change };
    let jobs = jobs.iter().filter_map(copy_of).collect();
    let live_before = live_jobs(state).await;
    let update = Update { after, mark, is_whole: whole, jobs, gone };
    state.0.agent.report(Command::Handover(handover::Command::Update(update))).await;
    follow_ports(state, lab, &live_before).await;

    let paced = if whole { 0 } else { bytes / BYTES_PER_SECOND };
    Ok(Duration::from_secs(paced as u64).clamp(FOLLOW_INTERVAL, LONGEST_PAUSE))
}

/// Returns the response, with its size.
async fn ask(state: &State, lab: &LabNode, after: Option<Mark>, wait: Duration) -> Result<(LabJobs, usize), LabError> {
    let mut query = vec![format!("waitMs={}", wait.as_millis())];
    if let Some(Mark { origin, run, change }) = after.filter(|mark| mark.origin.node == lab.id) {
        query.push(format!("run={run}&change={change}"));
        query.extend(origin.restore.map(|restore| format!("restore={restore}")));
    }
    let json = lab.bytes(lab.get(state, &format!("/v1/lab/jobs?{}", query.join("&"))).await?).await?;
    Ok((serde_json::from_slice(&json).map_err(|error| lab.unreachable(error))?, json.len()))
}

/// Opens the ports of the live jobs, and closes those of the jobs that have ended.
async fn follow_ports(state: &State, lab: &LabNode, live_before: &[Job]) {
    let live = live_jobs(state).await;
    let ids: Vec<IntentId> = live.iter().map(|job| job.id).collect();
    for ended in live_before.iter().filter(|job| !ids.contains(&job.id)) {
        ports::close(state, ended.id);
    }
    for mut intent in live.iter().filter_map(|job| serde_json::from_str(&job.entry).ok()) {
        ports::localise(state, lab, &mut intent).await;
    }
}

/// Returns whether the latest attempt to update the copy has failed.
pub(super) async fn is_lab_away(state: &State) -> bool {
    state.0.agent.read(|managers, _| managers.handover.failure().is_some()).await.unwrap_or_default()
}

async fn live_jobs(state: &State) -> Vec<Job> {
    let read =
        |managers: &Managers, _| managers.handover.jobs().filter(|job| job.stage == Stage::Live).cloned().collect();
    state.0.agent.read(read).await.unwrap_or_default()
}

/// Returns the copy of an entry in the list of the lab's node.
pub fn copy_of(intent: &Intent) -> Option<Job> {
    let stage = if intent.phase == Phase::Deleted {
        Stage::Deleted
    } else if !intent.phase.has_ended() {
        Stage::Live
    } else if intent.tasks.as_ref().is_some_and(|tasks| tasks.unfetched) {
        Stage::Unfetched
    } else {
        Stage::Fetched
    };
    Some(Job { id: intent.id, stage, entry: serde_json::to_string(intent).ok()? })
}
