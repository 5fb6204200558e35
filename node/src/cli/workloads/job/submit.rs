//! Has the client plan and submit a job, and prints the outcome.

use anyhow::anyhow;
use client::{
    Client, Submission,
    handover::{Keeper, Obstacle},
    submission::{Plan, Submitted},
};
use orchestrator::intent::InvalidIntent;

use super::{handover, preview::note};
use crate::{
    cli::{Global, workloads::options::option_of},
    terminal::{self, Console},
};

/// Plans a job, and names the option that has an invalid value.
pub(super) async fn plan(submission: Submission, node: Option<&Client>) -> anyhow::Result<Plan> {
    submission.plan(node, &Console).await.map_err(|error| match error.downcast::<InvalidIntent>() {
        Ok(InvalidIntent { path, why }) => anyhow!("{}: {why}", option_of(&path)),
        Err(error) => error,
    })
}

/// Submits a job. If the command `detaches`, prints the job's name.
pub(super) async fn execute(global: &Global, plan: Plan, detaches: bool) -> anyhow::Result<Submitted> {
    let submitted = Box::pin(plan.execute(&global.client()?)).await?;
    let Submitted { intent, keeper, notes, response, .. } = &submitted;
    notes.iter().for_each(|text| note(&intent.name, text));

    // A shell has no tasks to retry, so only its lab is worth a word.
    let is_plain_shell = intent.is_shell() && *keeper == Keeper::Laptop(Obstacle::NoLab);
    let advises_now = handover::is_unexpected(keeper) || detaches && !is_plain_shell;
    if let Some(advice) = handover::advice(keeper).filter(|_| advises_now) {
        note(&intent.name, &advice);
    }
    if detaches {
        terminal::print_line(&if global.json() { response.to_string() } else { intent.name.clone() })?;
    }
    Ok(submitted)
}
