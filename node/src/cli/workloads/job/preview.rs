//! Tells the user what the tasks of a job will run, before it starts.

use anyhow::Context as _;
use client::{
    Reporter as _,
    events::Event,
    submission::{Plan, Preview},
};
use serde_json::json;
use worker::command::quoted;

use crate::{
    cells::count,
    cli::Global,
    terminal::{self, Console},
};

/// Prints a sentence about a job.
pub(super) fn note(job: &str, text: &str) {
    Console.report(Event::Job { name: job, text });
}

/// Prints the plan of a job that isn't submitted, with the command line's `own_notes`.
pub(super) async fn show(global: &Global, mut plan: Plan, own_notes: Vec<String>) -> anyhow::Result<()> {
    let Preview { tasks, mut notes } = Box::pin(plan.preview(&Console)).await?;
    let (tasks, command) = tasks.context("the workload has no tasks")?;
    notes.extend(own_notes);
    if global.json() {
        let plan = json!({ "tasks": tasks, "command": command, "notes": notes });
        return Ok(terminal::print_line(&plan.to_string())?);
    }
    let name = &plan.intent().name;
    notes.iter().for_each(|text| note(name, text));
    let first = if command.is_empty() { "runs the image's own command" } else { "is:" };
    note(name, &format!("would run {}; the first {first}", count(tasks as usize, "task")));
    let command = command.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ");
    Ok(command.lines().try_for_each(|line| terminal::print_line(&terminal::escape_controls(line)))?)
}
