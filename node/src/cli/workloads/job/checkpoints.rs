//! The checkpoints that the node has stored for a job's tasks.

use std::path::Path;

use client::{
    jobs::{self, Selection, stored},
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
pub(super) fn details(job: &Intent, checkpoints: &[Checkpoint]) -> Vec<String> {
    let is_running = job.tasks.as_ref().is_some_and(|tasks| !tasks.ended);
    let job = job.name.cell();
    let stop = if is_running { format!("after `tombolo job stop {job}`, ") } else { String::new() };
    let line = |checkpoint: &Checkpoint| {
        let task = format!("{job}/{}", checkpoint.task);
        if checkpoint.succeeded {
            let files = stored::describe(&checkpoint.unique);
            format!("  {task} has left {files} besides its outputs, which `tombolo job fetch {job} --all` downloads")
        } else if checkpoint.resumes {
            format!("  {task} has a checkpoint ({})", describe(checkpoint))
        } else {
            let kept = describe(checkpoint);
            format!(
                "  {task} starts over when it runs again, but {stop}`tombolo job retry {job} --resume` continues from \
                 its files ({kept})"
            )
        }
    };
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
        "no checkpoint found for {name}: a task has one if it saves files in $TOMBOLO_CHECKPOINT, has --resume, or leaves \
         files besides its outputs"
    );
    let on_written = |checkpoint: &Checkpoint, folder: &Path| {
        note(&job.name, &format!("wrote {} ({})", folder.display(), describe(checkpoint)));
    };
    jobs::checkpoints::write(&client, &job, &checkpoints, on_written).await
}
