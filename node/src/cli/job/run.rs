//! `tombolo job run`: makes an intent of the arguments, and submits it.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::Args;
use daemon::api::schema::{self, SubmitBody, Submitted};
use kernel::{Digest, Quantity, Resources, Span};
use orchestrator::intent::{
    Component, DEFAULT_SLOTS, DEFAULT_TERM, Image, Intent, MAX_SLOTS, Out, Port, Priority, Tasks, WORKER_STORAGE,
    Worker, Workload,
};
use rear_proto::{Rate, Selector, library::Reference, tasks::MAX_TASKS};

use super::{Selection, defaults, follow::Follow, interrupts::Interrupt, packing::Input};
use crate::cli::{
    Global,
    client::Client,
    options::{Variables, constraints, option_of},
    paths,
    response::read,
    terminal,
};

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// The container image [default: one for Python, R or Node.js if the command needs it, else Debian]
    #[arg(long)]
    image: Option<String>,
    /// The cores of each task
    #[arg(long, default_value = "1", value_name = "CORES")]
    cpu: Quantity,
    /// The memory of each task
    #[arg(long, default_value = "2Gi", value_name = "BYTES")]
    memory: Quantity,
    /// The GPUs of each task
    #[arg(long, default_value = "0", value_name = "NUMBER")]
    gpu: u16,
    /// The disk space for the working folder and for results that wait [default: the size of --in, and 2Gi]
    #[arg(long, value_name = "BYTES")]
    disk: Option<Quantity>,
    /// The folder whose copy is the working folder there; hidden files and those in .tomboloignore stay here
    #[arg(long = "in", value_name = "DIR", value_parser = paths())]
    folder: Option<PathBuf>,
    /// A file, folder or pattern of the working folder that comes back, or . for all new files; with :DIR, all tasks write to DIR
    #[arg(long, value_name = "PATH[:DIR]")]
    out: Vec<Out>,
    /// A folder in which the program sees files of the library, such as /models=library.internal/smollm2:1
    #[arg(long, value_name = "DIR=REFERENCE", value_parser = mount)]
    mount: Vec<(String, String)>,
    /// Run a task for each line of a file, each file of --in that matches a pattern, or each value of a list; several make all
    /// combinations
    #[arg(long, value_name = "FILE|'PATTERN'|NAME=A,B")]
    each: Vec<String>,
    /// Run this number of tasks
    #[arg(long, value_name = "NUMBER", conflicts_with = "each", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_TASKS)))]
    tasks: Option<u32>,
    /// The most tasks that run at once
    #[arg(long, value_name = "NUMBER", default_value_t = DEFAULT_SLOTS, value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_SLOTS)))]
    at_once: u16,
    /// How often a failed task runs again
    #[arg(long, value_name = "NUMBER", default_value = "0")]
    retries: u32,
    /// Stop when more tasks than these have failed [default: when the first 10 have]
    #[arg(long, value_name = "NUMBER")]
    max_failures: Option<u32>,
    /// A command for sh that runs once in each place, before its first task
    #[arg(long, value_name = "COMMAND")]
    setup: Option<String>,
    /// Let each task see the files and daemons that earlier tasks have left in its container, instead of undoing their changes
    #[arg(long)]
    shared_folder: bool,
    /// The longest time of a task; it then gets SIGTERM, and 30 seconds to exit
    #[arg(long, value_name = "SPAN")]
    time: Option<Span>,
    /// How long to wait for the first place [default: 1d]
    #[arg(long, value_name = "SPAN")]
    wait: Option<Span>,
    /// How long the tasks go on without this node [default: 3d]
    #[arg(long, value_name = "SPAN")]
    away: Option<Span>,
    /// low, normal or high, among the waiting intents of this node
    #[arg(long, default_value = "normal")]
    priority: Priority,
    /// Conditions on the place, such as 'domain=ben, gpu-memory>=24Gi'
    #[arg(long = "where", value_name = "SELECTOR")]
    place: Option<Selector>,
    /// The highest price of each place, such as 0.5EUR/h
    #[arg(long, value_name = "PRICE")]
    max_price: Option<Rate>,
    /// Hosts of the internet that the tasks may open, if their provider permits it
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    reach: Vec<String>,
    /// A port of the program to open on this machine
    #[arg(long, value_name = "NUMBER")]
    port: Vec<u16>,
    #[command(flatten)]
    variables: Variables,
    /// The name of the job [default: that of the script or program, and a number]
    #[arg(long)]
    name: Option<String>,
    /// Print the output in the order of the tasks
    #[arg(short, long)]
    keep_order: bool,
    /// Print only the name of the job, and let it run
    #[arg(short, long)]
    detach: bool,
    /// The program and its arguments, or one text for sh. {} stands for the value of the task, {.} for that without its ending, {/}
    /// without folders, {/.} without both, {NAME} for the value of a list, and {#} for the number of the task
    #[arg(trailing_var_arg = true, required_unless_present = "image")]
    command: Vec<String>,
}

pub(super) async fn run(global: &Global, args: RunArgs) -> anyhow::Result<()> {
    let client = Client::find(global)?;
    let name = match args.name.clone() {
        Some(name) => name,
        None => defaults::name(&args.command, &client.read::<Vec<schema::Intent>>("/v1/intents").await?),
    };
    let input = Input::read(Path::new(""), args.folder.as_deref(), &args.each, &args.out)?;
    let mut intent = args.intent(&name, args.workload(&client, &name).await?)?;
    // Before anything is uploaded.
    intent.check().map_err(|invalid| anyhow::anyhow!("{}: {}", option_of(&invalid.path), invalid.why))?;
    input.upload(&client, &mut intent, args.disk.is_none()).await?;
    let body = SubmitBody { intent: serde_json::to_value(intent)?, contract: None };
    let response = client.post("/v1/intents", &body).await?;
    if args.detach {
        return Ok(terminal::print_line(&if global.json() { response.to_string() } else { name })?);
    }
    let Submitted { id } = read(&response)?;
    let (keep_order, interrupt) = (args.keep_order, Interrupt::Stops);
    let all = Follow::of(Selection::all(id.to_string()));
    Follow { prints: true, writes: true, waits: true, keep_order, interrupt, ..all }.run(global).await
}

fn mount(text: &str) -> anyhow::Result<(String, String)> {
    let (folder, reference) = text.split_once('=').context("write DIR=REFERENCE")?;
    reference.parse::<Reference>().map_err(|refusal| anyhow::anyhow!("{}", refusal.text()))?;
    Ok((folder.to_owned(), reference.to_owned()))
}

impl RunArgs {
    /// Returns the program with its settings, and uploads it if it is a component.
    async fn workload(&self, client: &Client, name: &str) -> anyhow::Result<Workload> {
        let gpu = Quantity::units(self.gpu.into());
        let resources = Resources {
            cpu: self.cpu,
            memory: self.memory,
            gpu,
            storage: self.disk.unwrap_or_default(),
            ..Resources::default()
        };
        let with = |image, env| Workload {
            ports: self.port.iter().map(|port| Port::tcp(format!("port-{port}"), *port)).collect(),
            env,
            wall: self.time,
            reach: self.reach.clone(),
            retries: Some(self.retries),
            ..Workload::new(name, image, resources)
        };
        if let (None, Some((file, args))) =
            (&self.image, self.command.split_first().filter(|(file, _)| file.ends_with(".wasm")))
        {
            let bytes = std::fs::read(file).with_context(|| format!("cannot read {file}"))?;
            let image = Image::Wasm { digest: Digest::of(&bytes), size: bytes.len() as u64, mounts: BTreeMap::new() };
            client.upload("/v1/modules", bytes).await?;
            return Ok(Workload { args: args.to_vec(), ..with(image, self.variables.read()?) });
        }
        let image = self.image.clone().unwrap_or_else(|| {
            let image = defaults::image(&self.command);
            terminal::eprint_line(&format!("{name}: using the image {image}; --image names another"));
            image.to_owned()
        });
        // In a pod, `$(NAME)` would stand for a variable.
        let literal = |text: &String| text.replace('$', "$$");
        let env = self.variables.read()?.into_iter().map(|(name, value)| (name, literal(&value))).collect();
        let mut workload = with(Image::Oci(image), env);
        let is_script = matches!(&*self.command, [only] if only.contains(char::is_whitespace));
        let shell = ["sh", "-c"].into_iter().filter(|_| is_script).map(str::to_owned);
        let command: Vec<_> = shell.chain(self.command.iter().map(literal)).collect();
        let containers = workload.make_pod().into_iter().flat_map(|pod| &mut pod.containers);
        containers.for_each(|container| container.command.clone_from(&command));
        Ok(workload)
    }

    fn intent(&self, name: &str, mut workload: Workload) -> anyhow::Result<Intent> {
        if !self.mount.is_empty() {
            workload.mount(self.mount.iter().cloned().collect());
        }
        let has_files = self.folder.is_some() || !self.each.is_empty() || !self.out.is_empty() || self.setup.is_some();
        let has_worker = has_files || !matches!(workload.image, Image::Wasm { .. });
        if has_worker && self.disk.is_none() {
            workload.resources.storage = Quantity::bytes(WORKER_STORAGE);
        }
        let count = self.tasks.unwrap_or(1);
        let worker = has_worker.then(|| Worker {
            input: None,
            out: self.out.clone(),
            setup: self.setup.clone(),
            shared_folder: self.shared_folder,
        });
        let tasks = Tasks { count, max_failures: self.max_failures, worker, ..Tasks::default() };
        // The number of values comes with the input.
        let slots = if self.each.is_empty() {
            self.at_once.min(u16::try_from(count).unwrap_or(MAX_SLOTS))
        } else {
            self.at_once
        };
        Ok(Intent {
            name: name.to_owned(),
            workloads: vec![Component { tasks: Some(tasks), ..Component::new(workload, slots) }],
            place: self.place.clone().map(constraints).transpose()?.unwrap_or_default(),
            ceiling: self.max_price,
            gpu_ceiling: None,
            term: DEFAULT_TERM,
            wait: self.wait,
            priority: self.priority,
            away: self.away,
            services: Vec::new(),
            namespace: None,
            capacity: None,
            within: None,
            schedules: Vec::new(),
            run: None,
            uses: Vec::new(),
        })
    }
}
