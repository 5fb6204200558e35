//! `tombolo wait`: waits until the jobs of an intent have ended, and ends with their result.

use std::time::Duration;

use clap::Args;
use client::{PatientClient, intents::next_change, names, read, routes};
use daemon::api::schema::{Intent, Phase};
use kernel::Span;
use system::clock::Stopwatch;
use tokio::time::timeout;

use super::{intents, volume::bring_home};
use crate::{
    cells::Cell,
    cli::{Global, arguments::complete},
    exit::{AlreadyReported, JobFailed},
    terminal::{self, BAD, GOOD},
};

/// How much later than demanded a response may come.
const MARGIN: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// The workload's name, id, or a prefix of its id
    #[arg(add = complete::intents())]
    id: String,
    /// How long to wait; without a limit by default
    #[arg(long, value_name = "SPAN")]
    timeout: Option<Span>,
}

/// Waits until an intent has ended. If a job has failed, the command ends with the job's exit code.
pub(crate) async fn wait(global: &Global, args: WaitArgs) -> anyhow::Result<()> {
    let mut client = PatientClient::expecting_lab(global.client()?);
    let watch = Stopwatch::start();
    // The name may mean another intent later.
    let Intent { id, .. } = client.read(routes::intent(&args.id)).await?;
    let mut after = 0;
    loop {
        let remaining = args.timeout.map_or(Duration::MAX, |timeout| timeout.to_std().saturating_sub(watch.elapsed()));
        let path = next_change(id, after, remaining);
        let response = match args.timeout {
            None => client.get(path).await?,
            Some(limit) => timeout(remaining + MARGIN, client.get(path))
                .await
                .map_err(|_| anyhow::anyhow!("the daemon still isn't responding after {limit}"))??,
        };
        let intent: Intent = read(&response)?;
        after = intent.version.unwrap_or(0);
        let has_ended = !intents::is_live(&intent);
        if has_ended {
            bring_home(global, id).await?;
        }
        if has_ended && global.json() {
            terminal::print_line(&response.to_string())?;
        }
        let name = intent.name.cell();
        let phase = intent.phase.name().to_lowercase();
        if intent.phase == Phase::Succeeded {
            return if global.json() {
                Ok(())
            } else {
                Ok(terminal::print_line(&format!("{name} {GOOD}{phase}{GOOD:#}"))?)
            };
        }
        if has_ended {
            if crate::cells::is_stopped_job(&intent) {
                terminal::eprint_line(&format!("tombolo: {name} was stopped"));
            } else {
                let reason = intent.reason.as_ref().map(|reason| format!(": {}", names::in_text(&reason.cell())));
                terminal::eprint_line(&format!("tombolo: {name} {BAD}{phase}{BAD:#}{}", reason.unwrap_or_default()));
            }
            let codes = intent.workloads.iter().filter_map(|workload| u8::try_from(workload.exit_code?).ok());
            return Err(codes
                .filter(|code| *code != 0)
                .max()
                .map_or(AlreadyReported.into(), |code| JobFailed(code).into()));
        }
        if remaining.is_zero() {
            anyhow::bail!("{name} is still {} after {}", intent.phase.cell(), args.timeout.unwrap_or_default());
        }
    }
}
