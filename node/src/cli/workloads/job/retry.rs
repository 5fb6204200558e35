//! `tombolo job retry`: runs the tasks that haven't succeeded, optionally with new files or limits.

use anyhow::{Context as _, ensure};
use clap::Args;
use client::{
    handover::Keeper,
    jobs::{
        Selection,
        follow::{Follow, count_results},
        record,
        retry::{self, NewInput},
        stored,
    },
    routes,
};
use daemon::api::schema::{Intent, RecordBody, RetryBody};
use kernel::{Quantity, Span};
use orchestrator::intent::LocalBuild;

use super::{amounts, follow, interrupts::Interrupt, preview::note, sources::SourceArgs};
use crate::{
    cli::{Global, arguments::complete, workloads::options::LoginArgs},
    terminal,
};

#[derive(Debug, Args)]
#[command(mut_arg("in", |arg| arg.help("Replace all of the job's input files, using the same syntax as `job run --in`; the tasks keep their --each values and standard input")))]
pub(crate) struct RetryArgs {
    /// The job
    #[arg(add = complete::intents())]
    name: String,
    /// Only retry tasks that have not succeeded; this is the default
    #[arg(long)]
    failed: bool,
    #[command(flatten)]
    sources: SourceArgs,
    /// A new number of CPU cores for each task
    #[arg(long, alias = "cpus", value_name = "CORES", value_parser = amounts::cores)]
    cpu: Option<Quantity>,
    /// A new number of GPUs for each task, or a fraction such as 0.25
    #[arg(long, alias = "gpus", value_name = "NUMBER", value_parser = amounts::gpu_amount)]
    gpu: Option<Quantity>,
    /// A new memory limit for each task
    #[arg(short, long, value_name = "BYTES", value_parser = amounts::bytes)]
    memory: Option<Quantity>,
    /// A new time limit for each task
    #[arg(long, value_name = "SPAN", value_parser = amounts::span)]
    time: Option<Span>,
    /// A new limit for the disk space, including the working folder
    #[arg(long, value_name = "BYTES", value_parser = amounts::bytes)]
    disk: Option<Quantity>,
    /// Let the tasks continue in the working folders that they have left, now and whenever they run again
    #[arg(long, conflicts_with = "from_start")]
    resume: bool,
    /// Delete the checkpoints instead of resuming from them
    #[arg(long)]
    from_start: bool,
    #[command(flatten)]
    logins: LoginArgs,
    /// Remove the job once it has ended and its output files have been copied back
    #[arg(long, conflicts_with = "detach")]
    rm: bool,
    /// Let the job run in the background
    #[arg(short, long)]
    detach: bool,
}

pub(super) async fn retry(global: &Global, args: RetryArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    let name = &args.name;
    let job: Intent = client.read(routes::intent(name)).await?;
    let id = job.id.to_string();
    let client = Keeper::of(job.lab.clone()).client(&client);
    let tasks = job.tasks.clone().with_context(|| format!("{name} has no tasks to retry"))?;
    ensure!(
        !tasks.has_local_folder || !tasks.gpu.is_zero() || args.gpu.is_none_or(|gpu| gpu.is_zero()),
        "the packages and the image of {name} were chosen for a machine without a GPU: start a new job with --gpu"
    );
    let sources = args.sources.parsed();
    let listing = retry::list(&client, &tasks, &sources)?;
    ensure!(
        listing.is_none() || tasks.ended || tasks.waiting,
        "cannot change the files of {name} while it is running: run `tombolo job stop {name}` first"
    );
    ensure!(
        listing.is_none() || args.sources.paths.len() >= tasks.sources.len(),
        "--in replaces the whole working folder of {name}, so you must list all of its sources again: --in {}",
        Vec::from_iter(tasks.sources.iter().map(|source| worker::command::quoted(source))).join(" --in ")
    );
    let mut checkpoints = stored::parse(client.get(stored::route(&id, None)).await)?.checkpoints;
    checkpoints.retain(|checkpoint| !checkpoint.succeeded && !args.from_start);
    let mut version = None;
    let mut reference = None;
    let resumes = checkpoints.iter().any(|checkpoint| checkpoint.resumes || args.resume);
    if let Some(listing) = listing {
        if resumes {
            retry::ensure_outputs_unedited(&client, &job, &tasks, &listing).await?;
        }
        let input = NewInput::upload(&client, &job, &sources, listing).await?;
        // Once this job has succeeded, it would be too late.
        if tasks.succeeded < tasks.count {
            input.share(&client, job.id, sources.follow_links).await?;
        }
        version = Some(input.version);
        reference = input.reference;
    }
    let mut body = RetryBody {
        input: reference,
        commit: version.as_ref().and_then(|version| version.commit.clone()),
        cpu: args.cpu,
        memory: args.memory,
        gpu: args.gpu,
        time: args.time,
        storage: args.disk,
        from_start: args.from_start,
        resume: args.resume,
        ..RetryBody::default()
    };
    args.logins.parsed().refresh(&client, &tasks, &mut body).await;
    let printed = count_results(&client, &id).await?;
    let response = client.post(routes::retry_job(&id), &body).await?;
    retry::observe(job.id, &tasks);
    if let Some(input) = version {
        record::send(&client, job.id, name, &RecordBody { origin: None, input }).await;
        note(name, "retrying with the new copy of the input; tasks that have succeeded keep their results");
    } else if tasks.input.is_some() {
        note(name, "retrying with the copy of the input that was sent earlier; pass --in to send changed files");
    }
    if tasks.has_local_folder {
        note(name, "retrying with the mounts and packages that were sent earlier; start a new job to use changed ones");
    }
    if tasks.imported {
        note(name, "retrying with the copy of the image that was sent earlier; start a new job to use a rebuilt one");
    } else if tasks.images.iter().any(|image| LocalBuild::parse(image).is_some()) {
        note(
            name,
            "retrying with the image as it was when the job was submitted; start a new job to use a rebuilt one",
        );
    }
    if resumes {
        note(name, "resuming from checkpoints; to start over, stop the job and retry it with --from-start");
    } else if args.resume {
        note(name, "no task has left any files, so each starts from the beginning");
    }
    if args.detach {
        return Ok(terminal::print_line(&if global.json() { response.to_string() } else { args.name })?);
    }
    let all = Follow::of(Selection::all(id));
    let plan = Follow { prints: true, printed, writes: true, waits: true, removes: args.rm, ..all };
    follow::run(global, plan, Interrupt::Stops).await
}
