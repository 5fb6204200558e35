//! A command to run as a job.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use kernel::{Digest, IntentId, Quantity, Resources, Span};
use layout::program;
use orchestrator::{
    intent::{
        Component, Constraints, DEFAULT_SLOTS, Image, Intent, MAX_SLOTS, NotifyOn, Out, PACKAGES_FOLDER, Port,
        Priority, TASK_CPU, TASK_MEMORY, Tasks, WORKER_STORAGE, Worker, Workload,
    },
    local_images::escaped,
};
use rear_proto::Rate;
use worker::bash;

use super::draft::{Draft, JobDraft, TaskValues};
use crate::{
    Client,
    jobs::{
        after::{self, EarlierJobs},
        defaults,
        input::Sources,
        mounts::Mount,
        packages::{self, DefaultImage},
        record,
    },
    packages::Packages,
};

/// The characters that make a single word a script, as in `sort<a`. The names of programs don't have them.
const SHELL_SYNTAX: [char; 7] = ['|', '&', ';', '<', '>', '$', '`'];

/// A job, in the terms of `tombolo job run`. Paths are relative to the current folder.
#[derive(Debug, Clone)]
pub struct Job {
    /// A program with its arguments, a single script for bash, or a `.wasm` file with its arguments.
    pub command: Vec<String>,
    /// The default is that of the program, with a number.
    pub name: Option<String>,
    /// The default is an image that suits the command and its packages.
    pub image: Option<String>,
    /// Whether the command is passed to the image's entrypoint.
    pub uses_entrypoint: bool,
    /// Whether it runs as root, instead of the image's user.
    pub runs_as_root: bool,
    pub variables: BTreeMap<String, String>,
    pub packages: PackageChoice,
    pub setup: Option<String>,
    /// `None` unless the job is a terminal.
    pub shell: Option<Shell>,

    pub sources: Sources,
    pub mounts: Vec<Mount>,
    /// The names of the jobs whose results it gets.
    pub after: Vec<String>,
    /// The same for jobs that only have to end.
    pub after_any: Vec<String>,
    /// Whether a task that runs again continues in its working folder.
    pub resume: bool,
    /// Whether each task gets a copy of this process's standard input.
    pub stdin: bool,
    pub out: Vec<Out>,

    /// The sources of the tasks' values: files, patterns or lists.
    pub each: Vec<String>,
    /// The number of tasks of a sweep without values.
    pub tasks: Option<u32>,
    pub scatter: bool,
    pub shared_folder: bool,
    pub at_once: u16,
    pub retries: u32,
    pub max_failures: Option<u32>,

    /// The default is one core, or the share that comes with a GPU.
    pub cpu: Option<Quantity>,
    /// The default doubles if a task runs out of it.
    pub memory: Option<Quantity>,
    pub gpus: Gpus,
    /// The default grows with the input.
    pub disk: Option<Quantity>,
    pub time: Option<Span>,
    pub reach: Vec<String>,
    /// The container's ports, each with the local port that the user has chosen.
    pub ports: Vec<(Port, Option<u16>)>,

    pub place: Constraints,
    pub max_price: Option<Rate>,
    pub priority: Priority,
    pub wait: Option<Span>,
    pub away: Option<Span>,
    /// The default is a setting of the node that manages the job.
    pub notify: Option<NotifyOn>,
}

/// The GPUs that a container asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Gpus {
    /// A whole number, or a part of one.
    Amount(Quantity),
    /// All that its machine has.
    All,
}

impl Gpus {
    /// Returns the amount until the node has looked at the providers.
    pub const fn least(self) -> Quantity {
        match self {
            Self::Amount(amount) => amount,
            Self::All => Quantity::units(1),
        }
    }
}

/// The packages that a job gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PackageChoice {
    /// Those that its project lists, unless it has an image or a setup of its own.
    OfProject,
    File(PathBuf),
    None,
}

#[derive(Debug, Clone, Copy)]
pub struct Shell {
    /// How long it may be idle.
    pub idle: Span,
    /// Whether it gets the usual programs of a server.
    pub brings_tools: bool,
}

impl Job {
    /// Returns a job of one task, with the default of every setting.
    pub fn new(command: Vec<String>) -> Self {
        Self {
            command,
            name: None,
            image: None,
            uses_entrypoint: false,
            runs_as_root: false,
            variables: BTreeMap::new(),
            packages: PackageChoice::OfProject,
            setup: None,
            shell: None,
            sources: Sources::default(),
            mounts: Vec::new(),
            after: Vec::new(),
            after_any: Vec::new(),
            resume: false,
            stdin: false,
            out: Vec::new(),
            each: Vec::new(),
            tasks: None,
            scatter: false,
            shared_folder: false,
            at_once: DEFAULT_SLOTS,
            retries: 0,
            max_failures: None,
            cpu: None,
            memory: None,
            gpus: Gpus::Amount(Quantity::ZERO),
            disk: None,
            time: None,
            reach: Vec::new(),
            ports: Vec::new(),
            place: Constraints::default(),
            max_price: None,
            priority: Priority::default(),
            wait: None,
            away: None,
            notify: None,
        }
    }

    /// Returns the file of the WebAssembly component that it runs, if it runs one.
    pub fn component(&self) -> Option<&Path> {
        self.command.first().filter(|file| self.image.is_none() && file.ends_with(".wasm")).map(Path::new)
    }

    pub(super) async fn draft(self, node: Option<&Client>) -> anyhow::Result<Draft> {
        ensure!(
            !self.stdin || !self.each.iter().any(|source| matches!(&**source, "-" | "/dev/stdin")),
            "--stdin and --each cannot both read standard input: put the values into a file"
        );
        ensure!(
            !self.stdin || self.component().is_none(),
            "--stdin needs a container: for a WebAssembly component, pass the data with --mount"
        );
        ensure!(
            !self.resume || self.component().is_none(),
            "--resume needs a container: a WebAssembly component has no working folder"
        );
        let name = match (&self.name, self.shell) {
            (Some(name), _) => name.clone(),
            (None, Some(_)) => defaults::next_name(node, &["shell".to_owned()]).await?,
            (None, None) => defaults::next_name(node, &self.command).await?,
        };
        let earlier = match node {
            Some(node) => EarlierJobs::find(node, &[&*self.after, &self.after_any].concat()).await?,
            None => EarlierJobs::default(),
        };
        let mounted = Vec::from_iter(self.mounts.iter().filter_map(Mount::local_path));
        earlier.check(&Vec::from_iter(self.each.iter().map(Path::new).chain(mounted.iter().copied())))?;
        let read_early = after::read_early(&self.each, &mounted);

        let mut components = Vec::new();
        let mut default_image = None;
        let workload = match (self.component(), &self.image) {
            (Some(file), _) => {
                let bytes = fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
                let workload = self.component_workload(&name, &bytes);
                components.push(bytes);
                workload
            }
            (None, Some(image)) => self.container_workload(&name, image),
            (None, None) => {
                let image = default_image.insert(DefaultImage::new(&self.command, &self.sources)?);
                self.container_workload(&name, &image.usual)
            }
        };
        let packages = match &self.packages {
            PackageChoice::File(file) => {
                Some(Packages::named(file, PACKAGES_FOLDER, self.image.as_deref(), self.sources.folders()?)?)
            }
            PackageChoice::OfProject if default_image.is_some() && self.setup.is_none() => {
                packages::search(&self.command, &self.sources)?
            }
            PackageChoice::OfProject | PackageChoice::None => None,
        };
        let mut intent = self.intent(&name, workload, earlier.named.clone());
        if let Some(worker) = intent.worker_mut().filter(|worker| !worker.after.is_empty()) {
            let (required, others) = earlier.named.split_at(self.after.len());
            worker.may_fail = others.iter().filter(|job| !required.contains(job)).copied().collect();
            worker.read_early = read_early;
        }

        let written = match self.component() {
            Some(file) => record::portable(file),
            None if self.image.is_some() => program(&intent),
            None => String::new(),
        };
        let job = JobDraft {
            record: record::new_origin(written, self.each, record::variables(&intent)),
            sources: self.sources,
            mounts: self.mounts,
            earlier,
            default_image,
            brings_tools: self.shell.is_some_and(|shell| shell.brings_tools),
            comparison: None,
        };
        Ok(Draft {
            may_rename: self.name.is_none(),
            uses_local_images: self.image.is_some(),
            packages,
            components,
            job: Some((job, TaskValues::Each { needs_storage: self.disk.is_none() })),
            ..Draft::new(intent)
        })
    }

    fn workload(&self, name: &str, image: Image) -> Workload {
        let resources = Resources {
            cpu: self.cpu.unwrap_or(TASK_CPU),
            memory: self.memory.unwrap_or(TASK_MEMORY),
            gpu: self.gpus.least(),
            storage: self.disk.unwrap_or_default(),
            ..Resources::default()
        };
        Workload {
            ports: self.ports.iter().map(|(port, _)| port.clone()).collect(),
            wall: self.time,
            reach: self.reach.clone(),
            retries: Some(self.retries),
            ..Workload::new(name, image, resources)
        }
    }

    fn component_workload(&self, name: &str, bytes: &[u8]) -> Workload {
        let image = Image::Wasm { digest: Digest::of(bytes), size: bytes.len() as u64, mounts: BTreeMap::new() };
        let args = self.command.iter().skip(1).cloned().collect();
        Workload { args, env: self.variables.clone(), ..self.workload(name, image) }
    }

    fn container_workload(&self, name: &str, image: &str) -> Workload {
        let env = self.variables.iter().map(|(name, value)| (name.clone(), literal(value))).collect();
        let mut workload = Workload { env, ..self.workload(name, Image::Oci(escaped(image))) };

        let is_script =
            matches!(&*self.command, [only] if only.contains(char::is_whitespace) || only.contains(SHELL_SYNTAX));
        let mut command = if is_script { bash::PREFIX.map(str::to_owned).into() } else { Vec::new() };
        command.extend(self.command.iter().map(|word| literal(word)));
        if let Some(shell) = self.shell {
            let ports: Vec<_> = self.ports.iter().map(|(port, _)| port.port).collect();
            command = worker::session::serve_command(shell.idle, &ports, &command);
        }
        for container in workload.make_pod().into_iter().flat_map(|pod| &mut pod.containers) {
            let words = if self.uses_entrypoint { &mut container.args } else { &mut container.command };
            words.clone_from(&command);
            container.user = self.runs_as_root.then_some(0);
        }
        workload
    }

    fn intent(&self, name: &str, mut workload: Workload, after: Vec<IntentId>) -> Intent {
        let has_files =
            !self.sources.paths.is_empty() || !self.each.is_empty() || !self.out.is_empty() || self.setup.is_some();
        let has_worker = has_files || !after.is_empty() || self.component().is_none();
        if has_worker && self.disk.is_none() {
            workload.resources.storage = Quantity::bytes(WORKER_STORAGE);
        }
        let count = self.tasks.unwrap_or(1);
        let worker = has_worker.then(|| Worker {
            out: self.out.clone(),
            setup: self.setup.as_ref().map(|script| format!("{}{script}", bash::SETUP_LINE)),
            shared_folder: self.shared_folder,
            resume: self.resume,
            stdin: self.stdin,
            scatter: self.scatter,
            after,
            ..Worker::default()
        });
        let mut tasks = Tasks {
            count,
            max_failures: self.max_failures,
            default_cpu: self.cpu.is_none(),
            default_memory: self.memory.is_none(),
            worker,
            ..Tasks::default()
        };
        if self.tasks.is_some() {
            tasks.make_sweep(count);
        }
        // The number of values comes with the input.
        let slots = if self.each.is_empty() {
            self.at_once.min(u16::try_from(count).unwrap_or(MAX_SLOTS))
        } else {
            self.at_once
        };
        let local = self.ports.iter().filter_map(|(port, local)| Some((port.name.clone(), (*local)?))).collect();
        let all_gpus = Vec::from_iter((self.gpus == Gpus::All).then(|| name.to_owned()));
        Intent {
            place: self.place.clone(),
            ceiling: self.max_price,
            wait: self.wait,
            priority: self.priority,
            away: self.away,
            notify: self.notify,
            ..Intent::new(
                name,
                vec![Component { tasks: Some(tasks), local, all_gpus, ..Component::new(workload, slots) }],
            )
        }
    }
}

/// Escapes a text for a pod, in which `$(NAME)` would stand for a variable.
fn literal(text: &str) -> String {
    text.replace('$', "$$")
}
