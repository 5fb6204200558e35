//! `tombolo slurm node`: a node for the time of a Slurm job.

use std::{path::PathBuf, time::Duration};

use anyhow::Context as _;
use clap::Args;
use daemon::{
    containers::{self, RUNTIME},
    host::AgentHandle,
    measure,
};
use futures::FutureExt as _;
use kernel::{Resources, Span, Time};
use manager_messages::allocations::Lifetime;
use slurm::{
    Progress, commands, relay,
    reports::Reports,
    scratch::{self, Scratch},
};
use system::clock::{self, Stopwatch};
use tokio::time::sleep;

use super::{
    AllocationArgs,
    temporary_node::{Description, TemporaryNode, check_membership, read_token},
};
use crate::cli::{paths, terminal};

/// How long before its time limit an allocation stops its tasks: their grace period, and as much again for their results.
const NOTICE: Duration = Duration::from_secs(60);
/// A short allocation gives up at most this part of its time for that.
const NOTICE_PARTS: u32 = 4;
/// An allocation without a time limit lasts longer than any task.
const UNLIMITED: Span = Span::secs(365 * 86_400);
/// The end of the time before SIGKILL, which is kept for removing the node's files.
const CLEANUP_GRACE: Duration = Duration::from_secs(3);
/// Time for the ends of the last contracts to reach their borrowers.
const FAREWELL_GRACE: Duration = Duration::from_millis(500);
const WORK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    #[command(flatten)]
    allocation: AllocationArgs,
    /// Reach the domain through `tombolo slurm auto --relay` at this address
    #[arg(long, value_name = "HOST:PORT")]
    relay: Option<String>,
    /// A folder on the shared disk, in which results wait while your machine is offline
    #[arg(long, value_name = "FOLDER", default_value = "~/tombolo-slurm/undelivered", value_parser = paths())]
    undelivered: PathBuf,
    /// The folder in which this job tells `tombolo slurm auto` its progress
    #[arg(long, hide = true)]
    reports: Option<PathBuf>,
}

impl NodeArgs {
    fn report(&self, job: u64, progress: Progress) -> anyhow::Result<()> {
        let Some(folder) = &self.reports else { return Ok(()) };
        Reports::new(folder.clone()).report(job, progress)
    }

    /// Returns the address of the relay, if the domain is to be reached through one.
    fn relay(&self) -> anyhow::Result<Option<String>> {
        let (None, Some(folder)) = (&self.relay, &self.reports) else { return Ok(self.relay.clone()) };
        let record = Reports::new(folder.clone()).record()?.unwrap_or_default();
        Ok(record.relay.map(|(host, port)| format!("{host}:{port}")))
    }
}

pub(super) async fn run(args: NodeArgs) -> anyhow::Result<()> {
    let job = std::env::var("SLURM_JOB_ID").ok().and_then(|id| id.parse().ok());
    let job =
        job.context("this command must run in a Slurm job: submit it with sbatch, or use `tombolo slurm auto`")?;
    match serve(&args, job).await {
        Ok(has_worked) => args.report(job, Progress::Left { has_worked }),
        Err(error) => {
            // The login machine reads the log as soon as it sees the report.
            terminal::eprint_line(&format!("tombolo: {error:#}"));
            let _ = args.report(job, Progress::Failed);
            Err(crate::cli::exit::AlreadyReported.into())
        }
    }
}

/// Runs the node. Returns `false` if it has left because no work ever came.
async fn serve(node_args: &NodeArgs, job: u64) -> anyhow::Result<bool> {
    let args = &node_args.allocation;
    let signal = crate::signals::termination()?.map(drop).shared();
    let since_start = Stopwatch::start();
    let (time_left, kill_wait) = tokio::join!(commands::time_left(job), commands::kill_wait());
    let working_time = time_left?.map_or(UNLIMITED.to_std(), |left| left - notice(left));
    let end = clock::wall() + Span::from_std(working_time.saturating_sub(since_start.elapsed()));

    let relay = node_args.relay()?;
    let node = tokio::select! {
        node = start(node_args, job, relay.as_deref(), end) => node?,
        () = signal.clone() => return Ok(true),
    };
    node_args.report(job, Progress::Joined)?;

    let agent = node.agent();
    // If Slurm ends the job, that says nothing about whether work would have come.
    let mut is_unused = false;
    let working = async {
        let reason = tokio::select! {
            () = signal.clone() => "Slurm is ending the job",
            () = sleep(working_time.saturating_sub(since_start.elapsed())) => "the time limit is near",
            has_worked = until_idle(&agent, args.idle.to_std()) => {
                is_unused = !has_worked?;
                "there is no work"
            }
        };
        terminal::eprint_line(&format!("leaving: {reason}"));
        tokio::select! {
            () = drain(&agent) => {}
            () = signal.clone().then(|()| sleep(kill_wait.saturating_sub(CLEANUP_GRACE))) => {}
        }
        Ok(())
    };
    node.run_during(working).await?;
    Ok(!is_unused)
}

fn notice(time_limit: Duration) -> Duration {
    NOTICE.min(time_limit / NOTICE_PARTS)
}

/// Returns the time that tasks can count on in a future allocation. Its start may take as long as its end.
pub(super) fn expected_lifetime(time_limit: Span) -> Lifetime {
    let notice = Span::from_std(notice(time_limit.to_std()));
    Lifetime { length: time_limit.minus(notice.times(2)), end: None }
}

/// Starts the node, which runs tasks until `end`.
async fn start(node_args: &NodeArgs, job: u64, relay: Option<&str>, end: Time) -> anyhow::Result<TemporaryNode> {
    let args = &node_args.allocation;
    let mut token = read_token(&args.invitation)?;
    if let Some(relay) = relay {
        token.issuer.addresses = relay::addresses_of(relay)?;
    }
    let parent = scratch::parent_folder(args.scratch.as_deref())?;
    let scratch = Scratch::create(&parent, &measure::full_host_name().unwrap_or_default()).with_context(|| {
        format!("cannot create a folder in {} (choose another one with --scratch)", parent.display())
    })?;

    let runtimes = vec!["wasm".to_owned(), RUNTIME.to_owned()];
    let mut machine = measure::machine(scratch.path(), None)?;
    if system::files::is_in_memory(scratch.path()) {
        scratch::divide_memory(&mut machine.free);
        terminal::eprint_line(&format!(
            "{} is in memory, so files get a part of the job's memory, and {} of storage is offered; --scratch can name a disk",
            parent.display(),
            machine.free.storage
        ));
    }
    let gpus = containers::find_granted_gpus().await?;
    let mut offers = machine.offers(&runtimes, &gpus);
    for offer in &mut offers {
        Lifetime { length: clock::wall().until(end), end: Some(end) }.write(&mut offer.properties);
    }
    let name = format!("{}-{job}", measure::host_name());
    let domain = token.domain.name.clone();
    let description = Description { name, offers, runtimes, undelivered: node_args.undelivered.clone() };
    let node = TemporaryNode::start(scratch, token, description, args).await?;
    let Resources { cpu, memory, .. } = machine.free;
    terminal::eprint_line(&format!("joined {domain} with cpu {cpu}, memory {memory}, gpu {}", gpus.len()));
    Ok(node)
}

/// Waits until nothing has run on this node for some time. Returns whether anything has run before that.
async fn until_idle(agent: &AgentHandle, idle: Duration) -> anyhow::Result<bool> {
    let mut has_worked = false;
    let mut since_work = Stopwatch::start();
    while since_work.elapsed() < idle {
        sleep(WORK_INTERVAL).await;
        check_membership(agent).await?;
        // Contracts stay in the table for a while after their end, so even a short one is noticed.
        let (has_any, has_live) = agent
            .read(|managers, _| {
                let has_any = managers.contract.contracts().next().is_some();
                (has_any, managers.contract.contracts().any(|contract| contract.state.is_live()))
            })
            .await?;
        has_worked |= has_any;
        if has_live {
            since_work = Stopwatch::start();
        }
    }
    Ok(has_worked)
}

/// Stops all tasks, and waits until their borrowers have their results and checkpoints.
async fn drain(agent: &AgentHandle) {
    daemon::shutdown::drain(agent).await;
    sleep(FAREWELL_GRACE).await;
}
