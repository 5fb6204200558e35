//! Tells the user what the tasks of a job will run, before it starts.

use anyhow::Context as _;
use client::{Reporter as _, events::Event};
use orchestrator::intent::Intent;
use serde_json::json;
use worker::{
    command::{Task, quoted},
    values::Values,
};

use crate::{
    cells::count,
    cli::Global,
    terminal::{self, Console},
};

/// Prints a sentence about a job.
pub(super) fn note(job: &str, text: &str) {
    Console.report(Event::Job { name: job, text });
}

/// Prints the first task of a job that isn't submitted.
pub(super) fn show(global: &Global, intent: &Intent, values: &Values, notes: &[String]) -> anyhow::Result<()> {
    let (component, tasks) = intent.job().context("the workload has no tasks")?;
    let command = Task { number: 1, values: values.of(1) }.preview(&component.command())?;
    if global.json() {
        let plan = json!({ "tasks": tasks.count, "command": command, "notes": notes });
        return Ok(terminal::print_line(&plan.to_string())?);
    }
    notes.iter().for_each(|text| note(&intent.name, text));
    let first = if component.command().is_empty() { "runs the image's own command" } else { "is:" };
    note(&intent.name, &format!("would run {}; the first {first}", count(tasks.count as usize, "task")));
    let command = command.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ");
    Ok(command.lines().try_for_each(|line| terminal::print_line(&terminal::escape_controls(line)))?)
}
