//! Finds intents by their names, and waits for their changes.

use std::time::Duration;

use anyhow::bail;
use daemon_schema::{ApiError, Intent, Phase};
use kernel::{IntentId, Span};
use rear_proto::Code;
use system::clock::Stopwatch;

use crate::{
    Client,
    routes::{self, Get, Route},
};

/// The longest time for which a request lets the daemon wait for a change.
const LONG_POLL: Duration = Duration::from_secs(5);

/// Returns the intents of this name.
pub async fn named(client: &Client, name: &str) -> anyhow::Result<Vec<Intent>> {
    client.read(routes::intents().with_query("name", name)).await
}

pub fn is_deleted(intent: &Intent) -> bool {
    intent.phase == Phase::Deleted || intent.deleting
}

pub fn is_live(intent: &Intent) -> bool {
    !intent.phase.has_ended()
}

/// Returns whether a live intent has this name.
pub async fn is_taken(client: &Client, name: &str) -> anyhow::Result<bool> {
    Ok(named(client, name).await?.iter().any(is_live))
}

/// Returns the route that responds with an intent once its version exceeds `after`, or after a while, but within `remaining`.
pub fn next_change(id: IntentId, after: u64, remaining: Duration) -> Route<Get, Intent> {
    routes::intent(id).with_query("after", after).with_query("waitMs", remaining.min(LONG_POLL).as_millis())
}

pub async fn wait_until_stopped(client: &Client, id: IntentId, limit: Span) -> anyhow::Result<Intent> {
    let timeout = limit.to_std();
    let mut intent: Intent = client.read(routes::intent(id)).await?;
    let stopped = async {
        while intent.stopping {
            intent = client.read(next_change(id, intent.version.unwrap_or(0), timeout)).await?;
        }
        anyhow::Ok(intent)
    };
    let Ok(intent) = tokio::time::timeout(timeout, stopped).await else {
        bail!("the services are still shutting down after {limit}: run this command again to keep waiting")
    };
    intent
}

/// Waits until all resources of an intent are released; fails after the timeout.
pub async fn wait_until_gone(client: &Client, id: IntentId, watch: Stopwatch, timeout: Duration) -> anyhow::Result<()> {
    let mut version = 0;
    loop {
        let remaining = timeout.saturating_sub(watch.elapsed());
        let intent: Intent = match client.read(next_change(id, version, remaining)).await {
            // Nodes keep only the most recently deleted intents, so this one has been deleted, too.
            Err(error) if error.downcast_ref().and_then(ApiError::code) == Some(Code::NotFound) => return Ok(()),
            intent => intent?,
        };
        version = intent.version.unwrap_or(0);
        if intent.phase == Phase::Deleted {
            return Ok(());
        }
        if remaining.is_zero() {
            bail!("workload {id} is being deleted, but its resources were not released within {timeout:?}");
        }
    }
}

/// Deletes the data for which workloads of an intent wait, if any does.
pub async fn delete_data(client: &Client, id: IntentId) -> anyhow::Result<()> {
    match client.delete(routes::intent_data(id)).await {
        Err(error) if error.downcast_ref().and_then(ApiError::code) == Some(Code::NotFound) => Ok(()),
        deleted => deleted.map(drop),
    }
}
