//! `tombolo job run`: makes an intent of the arguments, and submits it.

use std::{
    collections::BTreeMap,
    io::{self, IsTerminal as _},
    os::fd::AsFd,
    path::Path,
};

use anyhow::{Context as _, ensure};
use clap::Args;
use client::{
    handover::{Keeper, Obstacle},
    jobs::{Selection, after::EarlierJobs, follow::Follow, packing::Input, record},
    local_images::{Plan, Replaces},
    packing::decisions::with_decisions,
    read, routes,
};
use daemon::{
    api::schema::{Created, RecordBody, SubmitBody},
    layout::program,
};
use kernel::{Digest, IntentId, Quantity, Resources, Span};
use orchestrator::intent::{
    Component, DEFAULT_SLOTS, Image, Intent, MAX_SLOTS, Out, OutKind, Priority, TASK_CPU, TASK_MEMORY, Tasks,
    WORKER_STORAGE, Worker, Workload,
};
use rear_proto::{Rate, Selector, tasks::MAX_TASKS};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    fs::{FileType, fstat},
    io::ioctl_fionread,
};

use super::{
    amounts, defaults, follow, handover,
    interrupts::Interrupt,
    mounts::{self, MountArg, Mounts},
    packages::{self, PackageArgs},
    preview,
    sources::SourceArgs,
    tools,
};
use crate::{
    cli::{
        Global,
        arguments::{complete, hosts::with_package_hosts},
        process::background,
        workloads::options::{LocalImageArgs, LoginArgs, PortOption, Variables, constraints, option_of},
    },
    terminal::{self, Console},
};

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// The container image: from a registry, built on this machine, or a `docker save` file [default: a Python, R or
    /// Node.js image if the command needs one, or otherwise Debian]
    #[arg(long)]
    image: Option<String>,
    #[command(flatten)]
    local: LocalImageArgs,
    #[command(flatten)]
    logins: LoginArgs,
    /// Pass the command to the image's entrypoint, as `docker run` does, instead of skipping the entrypoint
    #[arg(long)]
    use_entrypoint: bool,
    #[command(flatten)]
    packages: PackageArgs,
    /// CPU cores for each task
    #[arg(long, alias = "cpus", default_value_t = TASK_CPU, value_name = "CORES", value_parser = amounts::cores)]
    cpu: Quantity,
    /// Memory for each task
    #[arg(short, long, default_value_t = TASK_MEMORY, value_name = "BYTES", value_parser = amounts::bytes)]
    memory: Quantity,
    /// Number of GPUs for each task
    #[arg(long, alias = "gpus", default_value = "0", value_name = "NUMBER", value_parser = amounts::gpus)]
    gpu: u16,
    /// The disk space for the working folder and for results that haven't been collected yet [default: the size of --in
    /// plus 2Gi]
    #[arg(long, value_name = "BYTES", value_parser = amounts::bytes)]
    disk: Option<Quantity>,
    #[command(flatten)]
    sources: SourceArgs,
    /// Start once this job has succeeded, with its results in the working folder; repeat the option to wait for
    /// several jobs
    #[arg(long, value_name = "NAME", add = complete::intents())]
    after: Vec<String>,
    /// Read all of standard input before the job starts, and give each task a copy
    #[arg(long)]
    stdin: bool,
    /// A file, folder or pattern to copy back from the working folder. Use '.' for all new or changed files. Add :DIR
    /// to collect the results of all tasks in the local folder DIR. If PATH ends in /, that folder is created before
    /// the task starts
    #[arg(long, value_name = "PATH[:DIR]")]
    out: Vec<Out>,
    /// A file to copy back from the working folder, given as an exact name rather than a pattern
    #[arg(long, value_name = "NAME", value_parser = Out::file, allow_hyphen_values = true)]
    out_file: Vec<Out>,
    /// Mount files read-only at DIR in the container: a local folder or file (/data=./images), which providers keep for
    /// later jobs, a provider's data set (/data=data:imagenet), an item of the library
    /// (/models=library.internal/smollm2:1), or further packages, which aren't activated (/opt/tools=packages:tools.yml)
    #[arg(long, value_name = "DIR=SOURCE", value_parser = mounts::parse)]
    mount: Vec<MountArg>,
    /// Run a task for each line of a file, each file of --in that matches a pattern, or each value of a list; repeat
    /// the option to run every combination. If the command contains a column name as {NAME}, a CSV or TSV file is read
    /// as a table, with one task per row
    #[arg(long, value_name = "FILE|'PATTERN'|NAME=A,B")]
    each: Vec<String>,
    /// If an --each value is the path of a file or folder in --in, send that file or folder only to the tasks with that
    /// value, instead of to all tasks. The node that looks after the job must stay online to send the files
    #[arg(long, requires_all = ["each", "in"])]
    scatter: bool,
    /// The number of tasks to run
    #[arg(long, value_name = "NUMBER", conflicts_with = "each", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_TASKS)))]
    tasks: Option<u32>,
    /// The maximum number of tasks that run at once
    #[arg(long, value_name = "NUMBER", default_value_t = DEFAULT_SLOTS, value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_SLOTS)))]
    at_once: u16,
    /// How many times to retry a failed task
    #[arg(long, value_name = "NUMBER", default_value = "0")]
    retries: u32,
    /// Stop when more than this many tasks have failed [default: stop if the first 10 tasks all fail]
    #[arg(long, value_name = "NUMBER")]
    max_failures: Option<u32>,
    /// A shell command that runs once in each of the job's containers, before its first task
    #[arg(long, value_name = "COMMAND")]
    setup: Option<String>,
    /// Don't reset the container between tasks, so that each task sees the files that earlier tasks left there, and
    /// the daemons that they started
    #[arg(long)]
    shared_folder: bool,
    /// The time limit for each task; a task that exceeds it gets SIGTERM, and has 30 seconds to exit
    #[arg(long, value_name = "SPAN", value_parser = amounts::span)]
    time: Option<Span>,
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
    /// The job's priority in this node's queue: low, normal or high
    #[arg(long, default_value = "normal")]
    priority: Priority,
    /// The name of a lab, or placement conditions such as 'domain=ben, gpu-memory>=24Gi'
    #[arg(long = "where", value_name = "SELECTOR", value_parser = crate::cli::workloads::options::parse_place)]
    place: Option<Selector>,
    /// The maximum price of each of the job's containers, such as 0.5EUR/h
    #[arg(long, value_name = "PRICE")]
    max_price: Option<Rate>,
    /// Internet hosts that the tasks may connect to, if their provider permits it. 'packages' stands for the usual
    /// package indexes and model hubs [default: none on a borrowed machine, and those in `runtime.own-reach` on your own]
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    reach: Vec<String>,
    /// A container port to make reachable on this machine, such as 8888 or 9000:8888
    #[arg(short, long, value_name = "[LOCAL:]PORT")]
    port: Vec<PortOption>,
    #[command(flatten)]
    variables: Variables,
    /// The name of the job [default: the name of the script or program, followed by a number]
    #[arg(long)]
    pub(super) name: Option<String>,
    /// Print the output in the order of the tasks
    #[arg(short, long)]
    keep_order: bool,
    /// Print only the name of the job, and let it run in the background
    #[arg(short, long)]
    pub(super) detach: bool,
    /// Remove the job once it has ended and its output files have been copied back
    #[arg(long, conflicts_with = "detach")]
    rm: bool,
    /// Print the command of the first task, without sending or running anything
    #[arg(long)]
    pub(super) dry_run: bool,
    /// The program and its arguments, or a single string to run with sh. {} is replaced by the task's value from
    /// --each. If that value is a path, {.} removes its extension, {/} removes its folders, and {/.} removes both.
    /// {NAME} is replaced by the value from the list or column called NAME, and {#} by the task's number
    #[arg(trailing_var_arg = true, required_unless_present = "image")]
    command: Vec<String>,
    /// For a shell: how long it may be idle.
    #[arg(skip)]
    idle: Option<Span>,
    #[arg(skip)]
    brings_tools: bool,
    /// Whether to stop once the job has been checked and its packages have been installed.
    #[arg(skip)]
    pub(super) only_prepares: bool,
}

pub(super) async fn run(global: &Global, args: RunArgs) -> anyhow::Result<()> {
    let plan = Follow {
        prints: true,
        writes: true,
        waits: true,
        removes: args.rm,
        keep_order: args.keep_order,

        ..Follow::of(Selection::all(String::new()))
    };
    let detaches = args.detach;
    match submit(global, args).await?.filter(|_| !detaches) {
        Some((id, keeper)) => {
            let selection = Selection::all(id.to_string());
            follow::run(global, Follow { selection, advice: handover::later_advice(&keeper), ..plan }, Interrupt::Stops)
                .await
        }
        None => Ok(()),
    }
}

/// Submits a job. Returns `None` after a dry run, or if it `only_prepares`.
pub(super) async fn submit(global: &Global, args: RunArgs) -> anyhow::Result<Option<(IntentId, Keeper)>> {
    ensure!(
        !args.stdin || !args.each.iter().any(|source| matches!(&**source, "-" | "/dev/stdin")),
        "--stdin and --each cannot both read standard input: put the values into a file"
    );
    if !args.dry_run {
        background::start_for_person(global).await?;
    }
    let client = (!args.dry_run).then(|| global.client()).transpose()?;
    let name = match (args.name.clone(), &client) {
        (Some(name), _) => name,
        (None, Some(client)) => defaults::name(&args.name_source(), &client.read(routes::intents()).await?),
        (None, None) => defaults::name(&args.name_source(), &[]),
    };
    let earlier = match &client {
        Some(client) => EarlierJobs::find(client, &args.after).await?,
        None => EarlierJobs::default(),
    };
    let mounted = args.mount.iter().filter_map(MountArg::local_path);
    earlier.check(&Vec::from_iter(args.each.iter().map(Path::new).chain(mounted)))?;
    let (mut workload, component) = args.workload(&name)?;
    let sources = args.sources.parsed();
    let is_image_default = args.image.is_none() && component.is_none();
    let finds_packages = is_image_default && args.setup.is_none();
    let mut packages = args.packages.find(&args.command, &sources, args.image.as_deref(), finds_packages)?;
    let mut image = packages::usual_image(&args.command, &sources)?;
    let is_sweep = !args.each.is_empty() || args.tasks > Some(1);
    let earlier_out = if is_sweep { &args.out[..] } else { &[] };
    // An installation may write into the project, so the input is listed afterwards.
    let installs = packages.is_some() && client.is_some();
    let (mut mounts, mut listing) = with_decisions(&Console, |undecided| {
        let listing = if installs { Ok(None) } else { sources.list_with(Path::new(""), earlier_out, undecided) };
        Ok((Mounts::list(&args.mount, args.sources.follow_links, undecided)?, listing?))
    })?;
    mounts.add_to(&mut workload)?;
    ensure!(
        !args.stdin || component.is_none(),
        "--stdin needs a container: for a WebAssembly component, pass the data with --mount"
    );
    let mut intent = args.intent(&name, workload, earlier.named.clone())?;
    let keeper = match &client {
        Some(client) if !args.here => Keeper::choose(client, &intent).await?,
        Some(_) | None => Keeper::Here,
    };
    let keeper = earlier.keeper(keeper)?;
    let client = client.map(|own| keeper.client(&own));
    let mut origin = record::new_origin(String::new(), args.each.clone(), record::variables(&intent));
    origin.here = args.here;
    if let Some(client) = client.as_ref().filter(|_| installs) {
        check(&intent)?;
        image = packages::bring(client, packages.take(), &args.command, &image, &mut intent, &mut origin).await?;
        listing = sources.list(Path::new(""), earlier_out, &Console)?;
    }
    let mut input = Input::read(Path::new(""), &sources, listing, &args.each, &mut intent, args.disk.is_none())?;
    input.notes.extend(args.unsent(component.is_none()));
    // Before anything is uploaded.
    check(&intent)?;
    let images = match args.image {
        Some(_) => args.local.plan(&intent, &[], Path::new("")).await?,
        None => Plan::default(),
    };
    let Some(client) = client else {
        match &packages {
            Some(packages) => input.notes.push(format!("would bring the packages of {}", packages.source.shown)),
            None if is_image_default => note_image(&name, &image),
            None => {}
        }
        input.notes.extend(mounts.summary("would mount"));
        input.notes.extend(images.preview());
        return preview::show(global, &intent, &input.values, &input.summary("would send")).map(|()| None);
    };
    if args.only_prepares {
        return Ok(None);
    }
    if args.brings_tools {
        tools::bring(&client, &mut intent, is_image_default).await;
    }
    if is_image_default {
        intent.image_names_mut().for_each(|(reference, _)| reference.clone_from(&image));
        note_image(&name, &image);
    }
    origin.program = if component.is_some() { record::portable(Path::new(&args.command[0])) } else { program(&intent) };
    images.apply(&client, &mut intent, Replaces::Nothing).await?;
    args.logins.parsed().attach(&client, &mut intent).await;
    if let Some(bytes) = component {
        client.upload(routes::modules(), bytes).await?;
    }
    mounts.prepare(&client, &mut intent, &mut origin).await?;
    mounts.store_for(&client, &mut intent, &mut origin).await?;
    input.announce(&client, &name, "sending");
    let version = input.upload_for(&client, &mut intent, Path::new(""), &sources, &mut origin).await?;
    let described = RecordBody { origin: Some(origin), input: version };
    let manner = Manner { may_rename: args.name.is_none(), detaches: args.detach };
    let id = create(global, &keeper, intent, &described, manner).await?;
    Ok(Some((id, keeper)))
}

/// How a job is submitted.
#[derive(Clone, Copy)]
pub(super) struct Manner {
    /// Whether it gets the next number if its name has been taken meanwhile.
    pub(super) may_rename: bool,
    pub(super) detaches: bool,
}

/// Submits a job whose files have been uploaded, and completes its record.
pub(super) async fn create(
    global: &Global,
    keeper: &Keeper,
    intent: Intent,
    described: &RecordBody,
    manner: Manner,
) -> anyhow::Result<IntentId> {
    let client = keeper.client(&global.client()?);
    let name = intent.name.clone();
    // A shell has no tasks to retry, so only its lab is worth a word.
    let is_plain_shell = intent.is_shell() && *keeper == Keeper::Laptop(Obstacle::NoLab);
    let body = SubmitBody { intent: serde_json::to_value(intent)?, contract: None };
    let response = client.post(routes::intents().with_query("uniqueName", manner.may_rename), &body).await?;
    let Created { id, name: given, notes } = read(&response)?;
    if let Some(given) = given.as_ref().filter(|given| **given != name) {
        preview::note(&name, &format!("another job has taken this name meanwhile, so this one is called {given}"));
    }
    let name = given.unwrap_or(name);
    record::send(&client, id, &name, described).await;
    notes.iter().for_each(|note| preview::note(&name, note));
    let advises_now = handover::is_unexpected(keeper) || manner.detaches && !is_plain_shell;
    if let Some(advice) = handover::advice(keeper).filter(|_| advises_now) {
        preview::note(&name, &advice);
    }
    if manner.detaches {
        terminal::print_line(&if global.json() { response.to_string() } else { name })?;
    }
    Ok(id)
}

pub(super) fn check(intent: &Intent) -> anyhow::Result<()> {
    intent.check().map_err(|invalid| anyhow::anyhow!("{}: {}", option_of(&invalid.path), invalid.why))
}

fn note_image(job: &str, image: &str) {
    preview::note(job, &format!("using the image {image}; pass --image to use a different one"));
}

impl RunArgs {
    /// Turns the job into a terminal with the command, or else with the image's shell.
    pub(super) fn into_shell(mut self, idle: Span, brings_tools: bool) -> anyhow::Result<Self> {
        ensure!(
            self.each.is_empty() && self.tasks.is_none() && !self.stdin && !self.use_entrypoint && self.retries == 0,
            "a shell is a single task: for --each, --tasks, --stdin, --retries and --use-entrypoint, use `tombolo job run`"
        );
        ensure!(self.after.is_empty(), "a shell can't wait for a job: run `tombolo job attach` first");
        // The files go back to where they came from, wherever the user attaches.
        let mut shared = None;
        if !self.sources.paths.is_empty() {
            let sent = self.sources.parsed().folders()?.into_iter().find(|folder| folder.name.is_empty());
            let home = sent.map_or_else(std::env::current_dir, |folder| Ok(folder.root))?;
            shared = Some(home.to_str().context("the folder's path is not valid UTF-8: rename it")?.to_owned());
        }
        self.out.push(Out { path: ".".to_owned(), shared, kind: OutKind::Any });
        self.brings_tools = brings_tools;
        self.idle = Some(idle);
        Ok(self)
    }

    /// Returns whether the working folder is a copy of one local folder, which then gets all of a shell's changes.
    pub(super) fn mirrors_folder(&self) -> bool {
        let is_whole = |folders: Vec<::packages::SentFolder>| folders.iter().any(|folder| folder.name.is_empty());
        self.sources.paths.len() == 1 && self.sources.parsed().folders().is_ok_and(is_whole)
    }

    /// Returns whether it gets the packages that its project lists.
    pub(super) const fn takes_packages(&self) -> bool {
        self.packages.are_wanted(self.image.is_none() && self.setup.is_none())
    }

    pub(super) fn variables_digest(&self) -> anyhow::Result<Digest> {
        Ok(Digest::of(&serde_json::to_vec(&self.variables.read()?)?))
    }

    /// Returns a digest of the names, sizes and modification times of the working folder's files.
    pub(super) fn files_digest(&self) -> anyhow::Result<Digest> {
        self.sources.parsed().list(Path::new(""), &[], &Console)?.unwrap_or_default().digest()
    }

    /// Returns the words after which the job is named.
    fn name_source(&self) -> Vec<String> {
        if self.idle.is_some() { vec!["shell".to_owned()] } else { self.command.clone() }
    }

    /// Returns notes on what a local run would have, but the job lacks.
    fn unsent(&self, is_container: bool) -> Vec<String> {
        let mut notes = Vec::new();
        if let [program] = &*self.command
            && defaults::is_interactive(program)
            && self.idle.is_none()
            && !self.stdin
            && io::stdin().is_terminal()
        {
            notes.push(format!("a job has no terminal, so {program} will end at once: use `tombolo shell` instead"));
        }
        if !self.stdin && self.idle.is_none() && may_have_data(io::stdin()) {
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

    /// Returns the program with its settings, and its bytes if it is a component.
    fn workload(&self, name: &str) -> anyhow::Result<(Workload, Option<Vec<u8>>)> {
        let gpu = Quantity::units(self.gpu.into());
        let resources = Resources {
            cpu: self.cpu,
            memory: self.memory,
            gpu,
            storage: self.disk.unwrap_or_default(),
            ..Resources::default()
        };
        let with = |image, env| Workload {
            ports: self.port.iter().map(|option| option.to_port()).collect(),
            env,
            wall: self.time,
            reach: with_package_hosts(&self.reach),
            retries: Some(self.retries),
            ..Workload::new(name, image, resources)
        };
        if let (None, Some((file, args))) =
            (&self.image, self.command.split_first().filter(|(file, _)| file.ends_with(".wasm")))
        {
            let bytes = std::fs::read(file).with_context(|| format!("cannot read {file}"))?;
            let image = Image::Wasm { digest: Digest::of(&bytes), size: bytes.len() as u64, mounts: BTreeMap::new() };
            return Ok((Workload { args: args.to_vec(), ..with(image, self.variables.read()?) }, Some(bytes)));
        }
        let image = self.image.as_deref().unwrap_or_else(|| defaults::image(&self.command));
        // In a pod, `$(NAME)` would stand for a variable.
        let literal = |text: &String| text.replace('$', "$$");
        let env = self.variables.read()?.into_iter().map(|(name, value)| (name, literal(&value))).collect();
        let mut workload = with(Image::Oci(orchestrator::local_images::escaped(image)), env);
        let is_script = matches!(&*self.command, [only] if only.contains(char::is_whitespace));
        let shell = ["sh", "-c"].into_iter().filter(|_| is_script).map(str::to_owned);
        let mut command: Vec<_> = shell.chain(self.command.iter().map(literal)).collect();
        if let Some(idle) = self.idle {
            let ports: Vec<_> = self.port.iter().map(|option| option.to_port().port).collect();
            command = worker::session::serve_command(idle, &ports, &command);
        }
        for container in workload.make_pod().into_iter().flat_map(|pod| &mut pod.containers) {
            let words = if self.use_entrypoint { &mut container.args } else { &mut container.command };
            words.clone_from(&command);
        }
        Ok((workload, None))
    }

    fn intent(&self, name: &str, mut workload: Workload, after: Vec<IntentId>) -> anyhow::Result<Intent> {
        let out = [&*self.out, &self.out_file].concat();
        let has_files =
            !self.sources.paths.is_empty() || !self.each.is_empty() || !out.is_empty() || self.setup.is_some();
        let has_worker = has_files || !after.is_empty() || !matches!(workload.image, Image::Wasm { .. });
        if has_worker && self.disk.is_none() {
            workload.resources.storage = Quantity::bytes(WORKER_STORAGE);
        }
        let count = self.tasks.unwrap_or(1);
        let worker = has_worker.then(|| Worker {
            out,
            setup: self.setup.clone(),
            shared_folder: self.shared_folder,
            stdin: self.stdin,
            scatter: self.scatter,
            after,
            ..Worker::default()
        });
        let tasks = Tasks { count, max_failures: self.max_failures, worker, ..Tasks::default() };
        // The number of values comes with the input.
        let slots = if self.each.is_empty() {
            self.at_once.min(u16::try_from(count).unwrap_or(MAX_SLOTS))
        } else {
            self.at_once
        };
        let local = self.port.iter().filter_map(|option| Some((option.to_port().name, option.local?))).collect();
        Ok(Intent {
            place: self.place.clone().map(constraints).transpose()?.unwrap_or_default(),
            ceiling: self.max_price,
            wait: self.wait,
            priority: self.priority,
            away: self.away,
            ..Intent::new(name, vec![Component { tasks: Some(tasks), local, ..Component::new(workload, slots) }])
        })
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
