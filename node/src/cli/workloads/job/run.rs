//! `tombolo job run`: the options of a job.

use std::{
    io::{self, IsTerminal as _},
    os::fd::AsFd,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use clap::{Arg, Args};
use client::{
    Submission,
    jobs::{Selection, defaults, follow::Follow, mounts::Mount},
    submission::{Gpus, Job, PackageChoice, Plan, Request, Shell, SubmitOptions, Submitted},
};
use kernel::{Digest, Quantity, Span};
use orchestrator::intent::{DEFAULT_SLOTS, MAX_SLOTS, NotifyOn, Out, OutKind, Priority};
use rear_proto::{Rate, Selector, tasks::MAX_TASKS};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    fs::{FileType, fstat},
    io::ioctl_fionread,
};

use super::{amounts, follow, handover, interrupts::Interrupt, preview, sources::SourceArgs, submit};
use crate::{
    cli::{
        Global,
        arguments::{complete, hosts::with_package_hosts},
        paths,
        process::background,
        workloads::options::{LocalImageArgs, LoginArgs, PortOption, Variables, constraints},
    },
    terminal::Console,
};

/// The headings of the help, each with the ids of its options. All others are main options.
const HEADINGS: [(&str, &[&str]); 4] = [
    ("Files", &["out_file", "mount", "resume", "after", "after_any", "stdin", "follow_links", "rm"]),
    ("Sweeps", &["at_once", "retries", "max_failures", "keep_order", "scatter", "shared_folder"]),
    ("Software", &["setup", "no_packages", "env_file", "use_entrypoint", "no_local_images", "with_registry_auth"]),
    ("Placement and network", &["place", "max_price", "priority", "wait", "away", "here", "reach", "port"]),
];

#[derive(Debug, Args)]
#[command(mut_args(with_heading))]
pub(crate) struct RunArgs {
    #[command(flatten)]
    sources: SourceArgs,
    /// A file, folder or pattern to copy back from the working folder. Use '.' for all new or changed files. Add :DIR
    /// to collect the results of all tasks in the local folder DIR. If PATH ends in /, that folder is created before
    /// the task starts
    #[arg(long, value_name = "PATH[:DIR]")]
    out: Vec<Out>,
    /// Run a task for each line of a file, each file of --in that matches a pattern, or each value of a list; repeat
    /// the option to run every combination. If the command contains a column name as {NAME}, a CSV or TSV file is read
    /// as a table, with one task per row
    #[arg(long, value_name = "FILE|'PATTERN'|NAME=A,B")]
    each: Vec<String>,
    /// Run a sweep of this many tasks, which {#} tells apart
    #[arg(long, value_name = "NUMBER", conflicts_with = "each", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_TASKS)))]
    tasks: Option<u32>,
    /// CPU cores for each task [default: 1, or the share that comes with its GPU]
    #[arg(long, alias = "cpus", value_name = "CORES", value_parser = amounts::cores)]
    cpu: Option<Quantity>,
    /// Memory for each task [default: 2Gi, or the share that comes with its GPU; doubles if a task runs out of it]
    #[arg(short, long, value_name = "BYTES", value_parser = amounts::bytes)]
    memory: Option<Quantity>,
    /// Number of GPUs for each task; with a fraction such as 0.25, four tasks share a card
    #[arg(long, alias = "gpus", default_value = "0", value_name = "NUMBER", value_parser = amounts::gpus_of_task)]
    gpu: Gpus,
    /// The disk space for the working folder and for results that haven't been collected yet [default: the size of --in
    /// plus 2Gi]
    #[arg(long, value_name = "BYTES", value_parser = amounts::bytes)]
    disk: Option<Quantity>,
    /// The time limit for each task; a task that exceeds it gets SIGTERM, and has 30 seconds to exit
    #[arg(long, value_name = "SPAN", value_parser = amounts::span)]
    time: Option<Span>,
    /// The container image: from a registry, built on this machine, or a `docker save` file [default: a Python, R or
    /// Node.js image if the command needs one, or otherwise Debian]
    #[arg(long)]
    image: Option<String>,
    /// Install the packages of this file on this machine, and send them with the job: requirements.txt, pyproject.toml,
    /// uv.lock, poetry.lock, a script with inline metadata, environment.yml or pixi.lock [default: such a file in the job's folder,
    /// unless you pass --image or --setup]
    #[arg(long, value_name = "FILE", value_parser = paths())]
    packages: Option<PathBuf>,
    #[command(flatten)]
    variables: Variables,
    /// The name of the job [default: the name of the script or program, followed by a number]
    #[arg(long)]
    pub(super) name: Option<String>,
    /// Print only the name of the job, and let it run in the background
    #[arg(short, long)]
    pub(super) detach: bool,
    /// When the node that manages the job sends a notification: end, fail or never. That node's operator decides where
    /// it goes [default: the node's setting `notify.jobs`, normally fail]
    #[arg(long, value_name = "WHEN")]
    notify: Option<NotifyOn>,
    /// Print what would be sent and the command of the first task, without sending or running anything
    #[arg(long)]
    pub(super) dry_run: bool,
    /// A file to copy back from the working folder, given as an exact name rather than a pattern
    #[arg(long, value_name = "NAME", value_parser = Out::file, allow_hyphen_values = true)]
    out_file: Vec<Out>,
    /// Mount files read-only at DIR in the container: a local folder or file (/data=./images), which providers keep for
    /// later jobs, a provider's data set (/data=data:imagenet), an item of the library
    /// (/models=library.internal/smollm2:1), or further packages, which aren't activated (/opt/tools=packages:tools.yml)
    #[arg(long, value_name = "DIR=SOURCE")]
    mount: Vec<Mount>,
    /// Save the working folder while a task runs, and let the task continue in it when it runs again, as with `sbatch
    /// --requeue`. The program must be able to pick up the files that it has written
    #[arg(long)]
    resume: bool,
    /// Start once this job has succeeded, with its results in the working folder; repeat the option to wait for
    /// several jobs
    #[arg(long, value_name = "NAME", add = complete::intents())]
    after: Vec<String>,
    /// Like --after, but start once this job has ended, even if it has failed or was stopped
    #[arg(long, value_name = "NAME", add = complete::intents())]
    after_any: Vec<String>,
    /// Read all of standard input before the job starts, and give each task a copy
    #[arg(long)]
    stdin: bool,
    /// Remove the job once it has ended and its output files have been copied back
    #[arg(long, conflicts_with = "detach")]
    rm: bool,
    /// The maximum number of tasks that run at once
    #[arg(long, value_name = "NUMBER", default_value_t = DEFAULT_SLOTS, value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_SLOTS)))]
    at_once: u16,
    /// How many times to retry a failed task
    #[arg(long, value_name = "NUMBER", default_value = "0")]
    retries: u32,
    /// Stop when more than this many tasks have failed [default: stop if the first 10 tasks all fail]
    #[arg(long, value_name = "NUMBER")]
    max_failures: Option<u32>,
    /// Print the output in the order of the tasks
    #[arg(short, long)]
    keep_order: bool,
    /// If an --each value is the path of a file or folder in --in, send that file or folder only to the tasks with that
    /// value, instead of to all tasks. The node that manages the job must stay online to send the files
    #[arg(long, requires_all = ["each", "in"])]
    scatter: bool,
    /// Don't reset the container between tasks, so that each task sees the files that earlier tasks left there, and
    /// the daemons that they started
    #[arg(long)]
    shared_folder: bool,
    /// A shell command that runs once in each of the job's containers, before its first task
    #[arg(long, value_name = "COMMAND")]
    setup: Option<String>,
    /// Don't look for a file that lists packages
    #[arg(long, conflicts_with = "packages")]
    no_packages: bool,
    /// Pass the command to the image's entrypoint, as `docker run` does, instead of skipping the entrypoint
    #[arg(long)]
    use_entrypoint: bool,
    #[command(flatten)]
    local: LocalImageArgs,
    #[command(flatten)]
    logins: LoginArgs,
    /// The name of a lab, or placement conditions such as 'domain=ben, gpu-memory>=24Gi'
    #[arg(long = "where", value_name = "SELECTOR", value_parser = crate::cli::workloads::options::parse_place)]
    place: Option<Selector>,
    /// The maximum price of each of the job's containers, such as 0.5EUR/h
    #[arg(long, value_name = "PRICE")]
    max_price: Option<Rate>,
    /// The job's priority in this node's queue: low, normal or high
    #[arg(long, default_value = "normal")]
    priority: Priority,
    /// How long to wait for capacity before the job first starts. A job that is interrupted later waits at least a
    /// week, so that it can finish its work [default: 1d]
    #[arg(long, value_name = "SPAN", value_parser = amounts::span)]
    wait: Option<Span>,
    /// How long the tasks keep running while this node is offline [default: 3d]
    #[arg(long, value_name = "SPAN", value_parser = amounts::span)]
    away: Option<Span>,
    /// Keep the job on this node, instead of handing it over to your lab's node
    #[arg(long)]
    here: bool,
    /// Internet hosts that the tasks may connect to, if their provider permits it. 'packages' stands for the usual
    /// package indexes and model hubs [default: none on a borrowed machine, and those in `runtime.own-reach` on your own]
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    reach: Vec<String>,
    /// A container port to make reachable on this machine, such as 8888 or 9000:8888
    #[arg(short, long, value_name = "[LOCAL:]PORT")]
    port: Vec<PortOption>,
    /// The program and its arguments, or a single string to run with bash. {} is replaced by the task's value from
    /// --each. If that value is a path, {.} removes its extension, {/} removes its folders, and {/.} removes both.
    /// {NAME} is replaced by the value from the list or column called NAME, and {#} by the task's number
    #[arg(trailing_var_arg = true, required_unless_present = "image")]
    command: Vec<String>,
    #[arg(skip)]
    shell: Option<Shell>,
}

pub(super) async fn run(global: &Global, args: RunArgs) -> anyhow::Result<()> {
    if args.dry_run {
        return args.preview(global).await;
    }
    let Submitted { id, keeper, .. } = submit::execute(global, args.plan(global).await?, args.detach).await?;
    if args.detach {
        return Ok(());
    }
    let plan = Follow {
        prints: true,
        writes: true,
        waits: true,
        removes: args.rm,
        keep_order: args.keep_order,
        advice: handover::later_advice(&keeper),
        ..Follow::of(Selection::all(id.to_string()))
    };
    follow::run(global, plan, Interrupt::Stops).await
}

fn with_heading(option: Arg) -> Arg {
    match HEADINGS.iter().find(|(_, ids)| ids.contains(&option.get_id().as_str())) {
        Some((heading, _)) => option.help_heading(heading),
        None => option,
    }
}

impl RunArgs {
    /// Plans the job at the user's node, which is started if necessary.
    pub(super) async fn plan(&self, global: &Global) -> anyhow::Result<Plan> {
        let job = self.job()?;
        let notes = self.unsent(&job);
        background::start_for_person(global).await?;
        let plan = submit::plan(self.submission(job), Some(&global.client()?)).await?;
        notes.iter().for_each(|note| preview::note(&plan.intent().name, note));
        Ok(plan)
    }

    /// Prints the plan, for which no node is needed.
    pub(super) async fn preview(&self, global: &Global) -> anyhow::Result<()> {
        let job = self.job()?;
        let notes = self.unsent(&job);
        preview::show(global, submit::plan(self.submission(job), None).await?, notes).await
    }

    fn submission(&self, job: Job) -> Submission {
        let options = SubmitOptions {
            here: self.here,
            local_images: self.local.parsed(),
            logins: self.logins.parsed(),
            ..SubmitOptions::default()
        };
        Submission { request: Request::Job(Box::new(job)), options }
    }

    fn job(&self) -> anyhow::Result<Job> {
        Ok(Job {
            command: self.command.clone(),
            name: self.name.clone(),
            image: self.image.clone(),
            uses_entrypoint: self.use_entrypoint,
            runs_as_root: false,
            variables: self.variables.read()?,
            packages: match &self.packages {
                Some(file) => PackageChoice::File(file.clone()),
                None if self.no_packages => PackageChoice::None,
                None => PackageChoice::OfProject,
            },
            setup: self.setup.clone(),
            shell: self.shell,
            sources: self.sources.parsed(),
            mounts: self.mount.clone(),
            after: self.after.clone(),
            after_any: self.after_any.clone(),
            resume: self.resume,
            stdin: self.stdin,
            out: [&*self.out, &self.out_file].concat(),
            each: self.each.clone(),
            tasks: self.tasks,
            scatter: self.scatter,
            shared_folder: self.shared_folder,
            at_once: self.at_once,
            retries: self.retries,
            max_failures: self.max_failures,
            cpu: self.cpu,
            memory: self.memory,
            gpus: self.gpu,
            disk: self.disk,
            time: self.time,
            reach: with_package_hosts(&self.reach),
            ports: self.port.iter().map(|option| (option.to_port(), option.local)).collect(),
            place: self.place.clone().map(constraints).transpose()?.unwrap_or_default(),
            max_price: self.max_price,
            priority: self.priority,
            wait: self.wait,
            away: self.away,
            notify: self.notify,
        })
    }

    /// Turns the job into a terminal with the command, or else with the image's shell.
    pub(super) fn into_shell(mut self, idle: Span, brings_tools: bool) -> anyhow::Result<Self> {
        ensure!(
            self.each.is_empty() && self.tasks.is_none() && !self.stdin && !self.use_entrypoint && self.retries == 0,
            "a shell is a single task: for --each, --tasks, --stdin, --retries and --use-entrypoint, use `tombolo job run`"
        );
        ensure!(
            self.after.is_empty() && self.after_any.is_empty(),
            "a shell can't wait for a job: run `tombolo job attach` first"
        );
        // The files go back to where they came from, wherever the user attaches.
        let mut shared = None;
        if !self.sources.paths.is_empty() {
            let sent = self.sources.parsed().folders()?.into_iter().find(|folder| folder.name.is_empty());
            let home = sent.map_or_else(std::env::current_dir, |folder| Ok(folder.root))?;
            shared = Some(home.to_str().context("the folder's path is not valid UTF-8: rename it")?.to_owned());
        }
        self.out.push(Out { path: ".".to_owned(), shared, kind: OutKind::Any });
        // A shell makes its checkpoints by itself.
        self.resume = false;
        self.shell = Some(Shell { idle, brings_tools });
        Ok(self)
    }

    /// Returns whether the working folder is a copy of one local folder, which then gets all of a shell's changes.
    pub(super) fn mirrors_folder(&self) -> bool {
        let is_whole = |folders: Vec<::packages::SentFolder>| folders.iter().any(|folder| folder.name.is_empty());
        self.sources.paths.len() == 1 && self.sources.parsed().folders().is_ok_and(is_whole)
    }

    /// Returns whether it gets the packages that its project lists.
    pub(super) const fn takes_packages(&self) -> bool {
        self.packages.is_some() || self.image.is_none() && self.setup.is_none() && !self.no_packages
    }

    pub(super) fn variables_digest(&self) -> anyhow::Result<Digest> {
        Ok(Digest::of(&serde_json::to_vec(&self.variables.read()?)?))
    }

    /// Returns a digest of the names, sizes and modification times of the working folder's files.
    pub(super) fn files_digest(&self) -> anyhow::Result<Digest> {
        self.sources.parsed().list(Path::new(""), &[], &Console)?.unwrap_or_default().digest()
    }

    /// Returns notes on what a local run would have, but the job lacks.
    fn unsent(&self, job: &Job) -> Vec<String> {
        let is_container = job.component().is_none();
        let mut notes = Vec::new();
        if let [program] = &*self.command
            && defaults::is_interactive(program)
            && self.shell.is_none()
            && !self.stdin
            && io::stdin().is_terminal()
        {
            notes.push(format!("a job has no terminal, so {program} will end at once: use `tombolo shell` instead"));
        }
        let reads_stdin = self.stdin || self.each.iter().any(|source| matches!(&**source, "-" | "/dev/stdin"));
        if !reads_stdin && self.shell.is_none() && may_have_data(io::stdin()) {
            let remedy = if is_container { "; pass --stdin to send it" } else { "" };
            notes.push(format!("standard input is ignored{remedy}"));
        }
        let program = defaults::local_program(&self.command).filter(|_| is_container && self.sources.paths.is_empty());
        notes.extend(
            program
                .map(|file| format!("{} is not sent with the job; pass `--in .` to send this folder", file.display())),
        );
        notes
    }
}

/// Returns whether standard input has data, or is a pipe that may still get some. Never reads or waits, because the input may belong
/// to a loop around the command.
fn may_have_data(stdin: impl AsFd) -> bool {
    let has_data = || ioctl_fionread(&stdin).is_ok_and(|bytes| bytes != 0);
    match fstat(&stdin).map(|stat| FileType::from_raw_mode(stat.st_mode)) {
        Ok(FileType::RegularFile | FileType::Socket) => has_data(),
        Ok(FileType::Fifo) => {
            poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&Timespec::default())) == Ok(0) || has_data()
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use std::{fs::File, io};

    use super::*;

    #[test]
    fn data_is_noticed_without_reading_it() {
        let (reader, mut writer) = io::pipe().unwrap();
        assert!(may_have_data(&reader));
        writer.write_all(b"data").unwrap();
        drop(writer);
        assert!(may_have_data(&reader));
        assert_eq!(io::read_to_string(reader).unwrap(), "data");
        assert!(!may_have_data(File::open("/dev/null").unwrap()));
        assert!(!may_have_data(tempfile::tempfile().unwrap()));
    }
}
