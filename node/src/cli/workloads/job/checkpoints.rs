//! The checkpoints that the node has stored for a job's tasks.

use std::path::Path;

use client::{
    jobs::{Selection, stored, write_checkpoints},
    routes,
};
use daemon::api::schema::{Checkpoint, Intent, StoredResults};
use system::clock;

use super::preview::note;
use crate::{
    cells::{Cell as _, ago, size},
    cli::Global,
};

/// The most checkpoints that `job show` lists, as for failed tasks.
const LISTED: usize = 20;

/// Returns the lines for `job show`.
pub(super) fn details(job: &str, checkpoints: &[Checkpoint]) -> Vec<String> {
    let line =
        |checkpoint: &Checkpoint| format!("  {job}/{} has a checkpoint ({})", checkpoint.task, describe(checkpoint));
    let more = (checkpoints.len() > LISTED).then(|| format!("  {} more with a checkpoint", checkpoints.len() - LISTED));
    checkpoints.iter().take(LISTED).map(line).chain(more).collect()
}

fn describe(checkpoint: &Checkpoint) -> String {
    format!("{}, saved {}", size(checkpoint.size), ago(clock::wall().since(checkpoint.saved_at).as_secs()))
}

/// Writes the latest checkpoint of each selected task to `checkpoints/JOB/TASK`.
pub(super) async fn fetch(global: &Global, selection: Selection) -> anyhow::Result<()> {
    let client = global.client()?;
    let job: Intent = client.read(routes::intent(&selection.name)).await?;
    let id = job.id.to_string();
    let name = job.name.cell();
    let StoredResults { mut checkpoints, .. } = client.read(stored::route(&id, None)).await?;
    checkpoints.retain(|checkpoint| selection.has(checkpoint.task));
    anyhow::ensure!(
        !checkpoints.is_empty(),
        "no checkpoint found for {name}: tasks save checkpoints in $TOMBOLO_CHECKPOINT, and a checkpoint is removed \
         when its task succeeds"
    );
    let on_written = |checkpoint: &Checkpoint, folder: &Path| {
        note(&job.name, &format!("wrote {} ({})", folder.display(), describe(checkpoint)));
    };
    write_checkpoints(&client, &job, &checkpoints, on_written).await
}
