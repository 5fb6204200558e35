//! The commands for backups of volumes, which the daemon makes and stores.

use std::{
    io::{self, Read},
    num::NonZeroU16,
    sync::atomic::Ordering::Relaxed,
    time::Duration,
};

use anyhow::{Context as _, bail};
use clap::Args;
use daemon::api::schema::{ApplicationBackups, Backup, BackupBody};
use jiff::{Timestamp, tz::TimeZone};
use kernel::Span;
use serde_json::{Value, json};
use volume_sync::{Holes, Progress};

use super::{meter, remote::Patience};
use crate::{
    cells::{Cell as _, count, size},
    cli::{
        Global,
        client::{BlockingBody, Client, api_path::ApiPath, complete, response},
        output::tables,
        terminal::{self, Narrowing},
    },
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Enough for the daemon to restart.
const PATIENCE: Patience = Patience { timeout: Span::secs(60) };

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
    let client = Client::find(global)?;
    if args.stop {
        let state = client.delete(path(name)?.push("schedule")).await?;
        return meter::report(
            global,
            &state,
            &format!("{name} is no longer backed up on a schedule; its existing backups are kept"),
        );
    }
    let body = BackupBody { every: args.every, keep: args.keep };
    let attempt = async |client: &Client, progress: &Progress| {
        let finish = async |mut state: ApplicationBackups| {
            while let Some(running) = state.running {
                progress.total.store(running.total_bytes, Relaxed);
                progress.compared.store(running.done_bytes, Relaxed);
                tokio::time::sleep(POLL_INTERVAL).await;
                state = client.read(path(name)?).await?;
            }
            anyhow::Ok(state)
        };
        // A backup that is already running may lack the latest writes.
        let all: Vec<ApplicationBackups> = client.read("/v1/backups").await?;
        let earlier: Vec<_> = match all.into_iter().find(|state| state.application == *name) {
            Some(state) => finish(state).await?.backups.iter().map(|backup| backup.number).collect(),
            None => Vec::new(),
        };
        let state = finish(response::read(&client.post(path(name)?, &body).await?)?).await?;
        Ok((earlier, state))
    };
    let (earlier, state) = PATIENCE.retry(global, &format!("backing up {name}"), attempt).await?;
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
    meter::report(global, &json!(backup), &text)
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
    tables::follow(global, "/v1/backups".into(), false, print).await
}

pub(super) async fn delete(global: &Global, DeleteArgs { application, backups }: &DeleteArgs) -> anyhow::Result<()> {
    let client = Client::find(global)?;
    for number in backups {
        find(&client, application, *number).await?;
    }
    for number in backups {
        let state = meter::waiting("freeing space", client.delete(path_of(application, *number)?)).await?;
        meter::report(global, &state, &format!("deleted backup {number} of {application}"))?;
    }
    Ok(())
}

pub(super) async fn find(client: &Client, application: &str, number: u64) -> anyhow::Result<Backup> {
    let ApplicationBackups { backups, .. } = client.read(path(application)?).await?;
    let found = backups.into_iter().find(|backup| backup.number == number);
    found.with_context(|| format!("{application} has no backup {number}: see `tombolo volume backups`"))
}

/// Returns a volume of a backup as a tar archive.
pub(super) async fn archive(
    client: &Client,
    application: &str,
    number: u64,
    volume: &str,
    holes: Holes,
) -> anyhow::Result<Archive> {
    let mut path = path_of(application, number)?.with_query("volume", volume)?;
    if holes == Holes::LeftOut {
        path = path.with_query("sparse", "true")?;
    }
    client.reader(path).await.map(Archive)
}

/// The daemon can only report a failure by cutting the archive off.
pub(super) struct Archive(BlockingBody);

impl Read for Archive {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let text = "the backup is damaged, or the daemon has stopped: check the daemon's log, and try another backup if this one is \
            damaged";
        self.0.read(buffer).map_err(|_| io::Error::other(text))
    }
}

fn path(application: &str) -> anyhow::Result<ApiPath> {
    Ok(ApiPath::from("/v1/backups").push_name("APP", application)?)
}

pub(crate) fn path_of(application: &str, number: u64) -> anyhow::Result<ApiPath> {
    Ok(path(application)?.push_name("BACKUP", &number.to_string())?)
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
