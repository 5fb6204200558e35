//! `tombolo delete`: ends intents.

use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use daemon::{
    api::schema::{ApiError, Intent},
    clock::Stopwatch,
};
use kernel::{IntentId, Span};
use serde_json::json;

use super::{
    Global,
    client::Client,
    complete,
    intents::{notes_of_kept, path, wait_for_change},
    response::read,
    terminal,
};

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// The intent's id, its start, or the intent's name
    #[arg(add = complete::intents())]
    id: String,
    /// Wait until all its resources are released
    #[arg(long)]
    wait: bool,
    /// How long to wait
    #[arg(long, default_value = "1m", value_name = "SPAN")]
    timeout: Span,
    /// Delete the data of its volumes, too; otherwise its providers keep it for a while
    #[arg(long)]
    delete_data: bool,
}

/// Deletes an intent, and waits until its resources are released if `--wait` is set.
pub(crate) async fn delete(global: &Global, args: &DeleteArgs) -> anyhow::Result<()> {
    let client = Client::find(global)?;
    let Intent { id, .. } = client.read(path(&args.id)?).await?;
    let (watch, timeout) = (Stopwatch::start(), args.timeout.to_std());
    // The daemon responds once the deletion is on its disk, which may be full.
    let mut call = path(&id.to_string())?;
    if args.delete_data {
        call = call.with_query("deleteData", "true")?;
    }
    let recorded = tokio::time::timeout(timeout, client.delete(call)).await;
    recorded.with_context(|| {
        format!(
            "the daemon did not respond within {timeout:?} while deleting intent {id}: `tombolo status` shows whether \
             its disk is full"
        )
    })??;
    if args.wait {
        wait_until_gone(&client, id, watch, timeout).await?;
    }
    let word = if args.wait { "deleted" } else { "deleting" };
    // Nodes keep only the most recently deleted intents, and all that have data.
    let deleted: Option<Intent> = client.read(path(&id.to_string())?).await.ok();
    if global.json() {
        let mut response = json!({ "id": id, "phase": word });
        if let Some(Intent { kept, .. }) = deleted.filter(|intent| !intent.kept.is_empty()) {
            response["kept"] = serde_json::to_value(kept)?;
        }
        return Ok(terminal::print_line(&response.to_string())?);
    }
    terminal::print_line(&format!("{id} {word}"))?;
    client.learn_names().await;
    let notes = deleted.as_ref().map(notes_of_kept).unwrap_or_default();
    notes.iter().for_each(|note| terminal::eprint_line(&format!("note: {note}")));
    Ok(())
}

/// Waits until all resources of an intent are released; fails after the timeout.
async fn wait_until_gone(client: &Client, id: IntentId, watch: Stopwatch, timeout: Duration) -> anyhow::Result<()> {
    let mut version = 0;
    loop {
        let remaining = timeout.saturating_sub(watch.elapsed());
        let intent: Intent = match wait_for_change(client, id, version, remaining).await {
            // Nodes keep only the most recently deleted intents, so this one has been deleted, too.
            Err(error) if error.downcast_ref::<ApiError>().is_some_and(|it| it.reason == "NotFound") => return Ok(()),
            response => read(&response?)?,
        };
        version = intent.version.unwrap_or(0);
        if intent.phase == "Deleted" {
            return Ok(());
        }
        if remaining.is_zero() {
            bail!("intent {id} is being deleted, but its resources were not released within {timeout:?}");
        }
    }
}
