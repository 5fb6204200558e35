//! The commands for backups of volumes, which the daemon makes and stores.

use std::num::NonZeroU16;

use anyhow::bail;
use clap::Args;
use client::{
    routes,
    volumes::{backup, meter},
};
use daemon::api::schema::{ApplicationBackups, Backup, BackupBody};
use jiff::{Timestamp, tz::TimeZone};
use kernel::Span;
use serde_json::{Value, json};

use super::report;
use crate::{
    cells::{Cell as _, count, size},
    cli::{
        Global,
        arguments::complete,
        output::{response, tables},
    },
    terminal::{self, Narrowing},
};

#[derive(Debug, Args)]
pub(super) struct BackupArgs {
    /// The workload's name
    #[arg(value_name = "APP", add = complete::intents())]
    application: String,
    /// Repeat the backup at this interval, such as 1d
    #[arg(long, value_name = "SPAN")]
    every: Option<Span>,
    /// How many scheduled backups to keep, and how many of those made by hand; the default is the number that you last set, or 7
    #[arg(long, value_name = "NUMBER")]
    keep: Option<NonZeroU16>,
    /// Turn off scheduled backups instead of making a backup
    #[arg(long, conflicts_with_all = ["every", "keep"])]
    stop: bool,
}

#[derive(Debug, Args)]
pub(super) struct DeleteArgs {
    /// The workload's name
    #[arg(value_name = "APP", add = complete::intents())]
    application: String,
    /// The backups to delete, by their numbers in `tombolo volume backups`
    #[arg(required = true, value_name = "BACKUP")]
    backups: Vec<u64>,
}

pub(super) async fn back_up(global: &Global, args: &BackupArgs) -> anyhow::Result<()> {
    let name = &args.application;
    let client = global.client()?;
    if args.stop {
        let state = client.delete(routes::backup_schedule(name)).await?;
        return report(
            global,
            &state,
            &format!("{name} is no longer backed up on a schedule; its existing backups are kept"),
        );
    }
    let body = BackupBody { every: args.every, keep: args.keep };
    let (earlier, state) = backup::back_up(&client, name, &body).await?;
    schedule(&state).iter().for_each(|text| terminal::eprint_line(&format!("note: {text}")));
    let Some(backup) = state.backups.last().filter(|last| !earlier.contains(&last.number)) else {
        let reason = state.failure.as_deref().unwrap_or("it was interrupted");
        bail!("the backup of {name} has failed: {reason}");
    };
    for number in earlier {
        if !state.backups.iter().any(|kept| kept.number == number) {
            terminal::eprint_line(&format!("note: deleted backup {number}, since --keep is {}", state.keep));
        }
    }
    let volumes = count(backup.volumes.len(), "volume");
    let text = format!("saved backup {} of {name} ({volumes}, {})", backup.number, size(backup.bytes));
    report(global, &json!(backup), &text)
}

pub(super) async fn list(global: &Global) -> anyhow::Result<()> {
    let print = async |value: &Value| {
        let all: Vec<ApplicationBackups> = response::read(value)?;
        let rows: Vec<_> = all
            .iter()
            .flat_map(|schedule| schedule.backups.iter().map(|one| row(&schedule.application, one)))
            .collect();
        if rows.is_empty() {
            terminal::print_line("there are no backups: make one with `tombolo volume backup APP`")?;
        } else {
            let headings = ["APPLICATION", "BACKUP", "TIME", "SIZE", "VOLUMES", "KIND"];
            terminal::table(&headings, &rows, &[Narrowing::Cut("VOLUMES", 12)], terminal::width())?;
        }
        for state in &all {
            let name = &state.application;
            let running = state.running.map(|progress| meter::describe(&format!("backing up {name}"), progress));
            let failure = state.failure.as_ref().map(|why| format!("warning: the last backup of {name} failed: {why}"));
            [schedule(state), running, failure]
                .iter()
                .flatten()
                .try_for_each(|line| terminal::print_line(&line.cell()))?;
        }
        Ok(())
    };
    tables::follow(global, routes::backups(), false, print).await
}

pub(super) async fn delete(global: &Global, DeleteArgs { application, backups }: &DeleteArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    for number in backups {
        backup::find(&client, application, *number).await?;
    }
    for number in backups {
        let state =
            meter::waiting(&client, "freeing space", client.delete(routes::delete_backup(application, number))).await?;
        report(global, &state, &format!("deleted backup {number} of {application}"))?;
    }
    Ok(())
}

fn row(application: &str, backup: &Backup) -> Vec<String> {
    let time = Timestamp::from_millisecond(backup.at.0.cast_signed()).unwrap_or_default().to_zoned(TimeZone::system());
    let time = time.strftime("%Y-%m-%d %H:%M").to_string();
    let kind = if backup.scheduled { "scheduled" } else { "manual" };
    vec![application.cell(), backup.number.cell(), time, size(backup.bytes), backup.volumes.cell(), kind.to_owned()]
}

fn schedule(ApplicationBackups { application, every, keep, .. }: &ApplicationBackups) -> Option<String> {
    every.map(|every| format!("{application} is backed up every {every}, keeping {}", count((*keep).into(), "backup")))
}
