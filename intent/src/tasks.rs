//! The tasks of a job: their number and limits, and the workloads that its slots run.

use kernel::{IntentId, Key, Quantity, Span};
use rear_proto::{
    library::Reference,
    limits::MAX_ARGUMENT,
    pod::{Mount, Value, Variable, Volume, VolumeSource},
    tasks::{
        Attempt, Brief, COMMIT_VARIABLE, COUNT_VARIABLE, INPUT_FOLDER, JOB_FOLDER, KEY_VARIABLE, MAX_TASKS,
        NUMBER_PLACEHOLDER, REPLACEMENTS_VARIABLE, SHARED_FOLDER_VARIABLE, TASK_VARIABLE, TEMPLATES_VARIABLE,
        WORKER_PORT,
    },
    workload::{Purpose, Restart},
};
use serde::{Deserialize, Serialize};

use super::{
    Component, Deployment, Image, Intent, MAX_WORDS, Out, WORKER_STORAGE, Workload,
    check::{Checked, most, wrong},
};

/// The most slots of a job.
pub const MAX_SLOTS: u16 = 256;
/// The most retries of a task.
pub const MAX_RETRIES: u32 = 1000;
/// The most jobs whose results one job gets. Each adds an archive to its input, which has room for 256 files.
pub const MAX_EARLIER_JOBS: usize = 500;
/// The most characters in the name of a job whose tasks add their number and that of their attempt.
const MAX_NAME: usize = 50;
/// The variable with the number of a task, from 0, as Kubernetes names it.
pub const INDEX_VARIABLE: &str = "JOB_COMPLETION_INDEX";

/// The tasks of a workload. Its replicas are slots, which open one by one; each runs one task after another.
///
/// Rows contain it as JSON, so new fields must be optional.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Tasks {
    /// Their number. Each has the workload's `retries`, none by default, and its `wall`.
    pub count: u32,
    /// Whether its only task is a [sweep](Self::is_sweep).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub sweep_of_one: bool,
    /// The job stops when more tasks than these have failed for good.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_failures: Option<u32>,
    /// The job stops when more attempts than these have failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backoff_limit: Option<u32>,
    /// The job stops after this time from its first start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Span>,
    /// Whether tasks get [`INDEX_VARIABLE`], and a host name with it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub indexed: bool,
    /// Whether the user has named no number of cores. Tasks with GPUs then get their share of a provider's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub default_cpu: bool,
    /// The same for memory, which also doubles for tasks that run out of it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub default_memory: bool,
    /// Set if the tasks of a slot share a container. Otherwise each task is a new pod or component.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worker: Option<Worker>,
}

impl Tasks {
    /// Returns whether its results get numbered folders and a table, rather than the paths that they had in the task.
    pub const fn is_sweep(&self) -> bool {
        self.count > 1 || self.sweep_of_one
    }

    /// Makes it a sweep of so many tasks.
    pub const fn make_sweep(&mut self, count: u32) {
        self.count = count;
        self.sweep_of_one = count == 1;
    }
}

/// The files and the preparation of tasks that share a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Worker {
    /// The reference of the packed working folder, with the values of the tasks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub input: Option<String>,
    /// How often retries have replaced the input.
    #[serde(skip_serializing_if = "is_zero")]
    pub replacements: u32,
    /// The Git commit of the input, followed by `-dirty` if there were uncommitted changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// Where the user took the input from, if it has several sources.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<String>,
    /// The parts of the working folder that come back.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub out: Vec<Out>,
    /// A shell command that runs once in each slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub setup: Option<String>,
    /// Whether a task sees what the earlier ones in its slot have left.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shared_folder: bool,
    /// Whether a task that runs again continues in its working folder.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub resume: bool,
    /// Whether the input has a file for the standard input of the tasks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stdin: bool,
    /// Whether the values include several columns of one table.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub columns: bool,
    /// The names of the variables in which each task replaces placeholders.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub templates: Vec<String>,
    /// Whether the input files that the values name are only sent to their own tasks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub scatter: bool,
    /// The jobs that must succeed before this one starts, unless they may fail. Their results become part of its input.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<IntentId>,
    /// Those of these jobs that only have to end.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub may_fail: Vec<IntentId>,
    /// The paths and patterns that were read on the user's machine, for the values or a mount. The results must not change them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub read_early: Vec<String>,
    /// Whether the node has added those results to `input`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_earlier_results: bool,
    /// The input without those results, which takes the place of `input` again when the job has succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub own_input: Option<OwnInput>,
    /// The bytes that the node has added to the job's storage for those results.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier_size: Option<u64>,
}

/// What the user has sent for a job that waits for others.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OwnInput {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
}

impl Worker {
    /// The ending of the input's archives with scattered files. They stay at the borrower, which sends each task its part.
    pub const SCATTERED: &str = ".scattered";

    /// Returns whether the job has succeeded with the results of earlier jobs, and no longer has them.
    pub fn has_released_results(&self) -> bool {
        self.own_input.as_ref().is_some_and(|own| own.reference == self.input)
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// The order of waiting intents: those with a higher priority start first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Priority {
    Low,
    #[default]
    Normal,
    High,
}

impl Priority {
    pub const fn is_normal(&self) -> bool {
        matches!(self, Self::Normal)
    }
}

impl std::str::FromStr for Priority {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match &*text.to_lowercase() {
            "low" => Ok(Self::Low),
            "normal" => Ok(Self::Normal),
            "high" => Ok(Self::High),
            _ => Err("unknown priority: use low, normal or high".to_owned()),
        }
    }
}

impl Intent {
    /// Returns the workload that has tasks, with them.
    pub fn job(&self) -> Option<(&Component, &Tasks)> {
        self.workloads.iter().find_map(|component| Some((component, component.tasks.as_ref()?)))
    }

    /// Returns how long a place must last for one of its tasks, if its user has said so.
    pub fn task_time(&self) -> Option<Span> {
        let (job, _) = self.job()?;
        // A shell always continues in the next allocation.
        if self.is_shell() { None } else { job.workload.wall }
    }

    /// Returns the settings of its workers.
    pub fn worker(&self) -> Option<&Worker> {
        self.job()?.1.worker.as_ref()
    }

    /// Returns the settings of its workers, to complete them.
    pub fn worker_mut(&mut self) -> Option<&mut Worker> {
        self.workloads.iter_mut().find_map(|component| component.tasks.as_mut()?.worker.as_mut())
    }

    /// Returns whether its job has workers, but no files or setup, which would need them.
    pub fn can_do_without_worker(&self) -> bool {
        let worker = self.job().and_then(|(_, tasks)| tasks.worker.clone());
        worker.is_some_and(|worker| Worker { commit: None, ..worker } == Worker::default())
    }

    /// Makes each task a pod of its own, which any provider of containers can run.
    pub fn drop_worker(&mut self) {
        for Component { workload, tasks, .. } in &mut self.workloads {
            let had_worker = tasks.as_mut().and_then(|tasks| tasks.worker.take()).is_some();
            if had_worker && workload.resources.storage == Quantity::bytes(WORKER_STORAGE) {
                workload.resources.storage = Quantity::ZERO;
            }
        }
    }

    /// Returns the reference of the job's input.
    pub fn input(&self) -> Option<Reference> {
        self.worker()?.input.as_ref()?.parse().ok()
    }

    /// Returns the references of the job's input, with and without the results of earlier jobs.
    pub fn inputs(&self) -> impl Iterator<Item = Reference> + use<> {
        let own = self.worker().and_then(|worker| worker.own_input.as_ref()?.reference.as_ref()?.parse().ok());
        self.input().into_iter().chain(own)
    }

    /// Returns the jobs that must end before its job starts.
    pub fn earlier_jobs(&self) -> &[IntentId] {
        self.worker().map_or(&[], |worker| worker.after.as_slice())
    }

    /// Returns those of its earlier jobs that must succeed, rather than only end.
    pub fn required_jobs(&self) -> impl Iterator<Item = &IntentId> {
        let may_fail = self.worker().map_or(&[][..], |worker| &worker.may_fail);
        self.earlier_jobs().iter().filter(|job| !may_fail.contains(job))
    }

    /// Returns whether its job can't start, because its input still lacks the results of earlier jobs.
    pub fn awaits_jobs(&self) -> bool {
        self.worker().is_some_and(|worker| !worker.after.is_empty() && !worker.has_earlier_results)
    }

    /// Checks the workload that has tasks.
    pub(super) fn check_tasks(&self) -> Checked {
        let mut scheduled = self.schedules.iter().flat_map(|schedule| &schedule.workloads);
        if scheduled.any(|component| component.tasks.is_some()) {
            return wrong("schedules", "a workload with a schedule cannot have tasks");
        }
        let mut jobs = self
            .workloads
            .iter()
            .enumerate()
            .filter_map(|(at, component)| Some((at, component, component.tasks.as_ref()?)));
        let Some((at, component, tasks)) = jobs.next() else { return Ok(()) };
        if let Some((at, ..)) = jobs.next() {
            let why = "only one workload of an intent can have tasks: submit the others as separate intents";
            return wrong(format!("spec.workloads[{at}].tasks"), why);
        }
        if self.within.is_some() {
            return wrong(
                "within",
                "a job with tasks can't run on capacity that was reserved in advance: remove 'within'",
            );
        }
        let after = format!("spec.workloads[{at}].after");
        most(&after, "jobs", self.earlier_jobs().len(), MAX_EARLIER_JOBS)?;
        let is_alone = self.workloads.len() == 1 && self.uses.is_empty() && self.schedules.is_empty();
        if !self.earlier_jobs().is_empty() && !is_alone {
            return wrong(after, "a job that waits for other jobs must be the only workload of its intent");
        }
        if !self.earlier_jobs().is_empty() && matches!(component.workload.image, Image::Wasm { .. }) {
            return wrong(after, "a WebAssembly component has no working folder for the results of other jobs");
        }
        component.check_job(&format!("spec.workloads[{at}]"), tasks)
    }
}

impl Component {
    /// Returns the command of its tasks, with its placeholders, and without the parts that the image adds.
    pub fn command(&self) -> Vec<String> {
        let mut workload = self.workload.clone();
        let Some(pod) = workload.make_deployed_pod() else { return workload.args };
        let words = pod.containers.iter().take(1).flat_map(|container| container.command.iter().chain(&container.args));
        words.map(|word| word.replace("$$", "$")).collect()
    }

    fn check_job(&self, path: &str, tasks: &Tasks) -> Checked {
        let workload = &self.workload;
        if !(1..=MAX_TASKS).contains(&tasks.count) {
            let why = format!("invalid number of tasks {}: it must be from 1 to {MAX_TASKS}", tasks.count);
            return wrong(format!("{path}.tasks.count"), why);
        }
        if !(1..=MAX_SLOTS).contains(&self.replicas) {
            let why = format!("{} tasks cannot run at once: use 1 to {MAX_SLOTS}", self.replicas);
            return wrong(format!("{path}.tasks.atOnce"), why);
        }
        most(&format!("{path}.name"), "characters", workload.name.len(), MAX_NAME)?;
        most(&format!("{path}.retries"), "retries", workload.retries.unwrap_or(0) as usize, MAX_RETRIES as usize)?;
        if workload.restart == Restart::Always {
            return wrong(
                format!("{path}.restart"),
                "tasks run to completion, so 'restart' cannot be 'always': use on-failure or never",
            );
        }
        if workload.all_ports || !self.shared.is_empty() {
            return wrong(
                format!("{path}.ports"),
                "tasks cannot open all ports or share a port with other workloads: list the ports, without 'share'",
            );
        }
        if matches!(&workload.image, Image::Pod(pod) if pod.keeps_data()) {
            return wrong(path, "tasks cannot have persistent volumes: return their files with 'out'");
        }
        let Some(worker) = &tasks.worker else { return Ok(()) };
        most(&format!("{path}.out"), "paths", worker.out.len(), MAX_WORDS)?;
        most(&format!("{path}.setup"), "bytes", worker.setup.as_ref().map_or(0, String::len), MAX_ARGUMENT)?;
        if let Some(Err(refusal)) = worker.input.as_ref().map(|input| input.parse::<Reference>()) {
            return wrong(format!("{path}.in"), refusal.text());
        }
        if workload.ports.iter().any(|port| port.port == WORKER_PORT) {
            return wrong(
                format!("{path}.ports"),
                format!("port {WORKER_PORT} is reserved for the worker that runs the tasks: choose another one"),
            );
        }
        if workload.resources.storage == Quantity::ZERO {
            return wrong(
                format!("{path}.resources.storage"),
                "must be greater than zero: tasks need this space for their files and output",
            );
        }
        match &workload.image {
            Image::Wasm { .. } => {
                wrong(path, "WebAssembly components have no working folder: remove 'in', 'out', 'each' and 'setup'")
            }
            Image::Pod(pod) if pod.containers.len() > 1 => {
                wrong(path, "tasks with files can only have a single container in their pod")
            }
            Image::Oci(_) | Image::Pod(_) => {
                let pod = self.worker_pod(worker, Key([0; 16]));
                super::check::check_image(path, &pod.image)
            }
        }
    }

    /// Returns the workload of a slot whose tasks share a container.
    fn worker_pod(&self, worker: &Worker, key: Key) -> Workload {
        // The worker limits the time of each task.
        let mut workload = Workload { wall: None, ..self.workload.clone() };
        workload.share_gpu();
        let size = workload.resources.storage.to_units();
        let Some(pod) = workload.make_deployed_pod() else { return workload };
        // A slot closes when nobody needs its task any more.
        pod.grace_seconds = Some(0);
        let input = worker.input.clone().map(|reference| (INPUT_FOLDER, VolumeSource::Library { reference }));
        let volumes = [(JOB_FOLDER, VolumeSource::Kept { size })].into_iter().chain(input);
        for ((path, source), name) in volumes.zip(["tombolo-job", "tombolo-input"]) {
            let mount = Mount { volume: name.to_owned(), path: path.to_owned(), ..Mount::default() };
            pod.containers.iter_mut().for_each(|container| container.mounts.push(mount.clone()));
            pod.volumes.push(Volume { name: name.to_owned(), source });
        }
        for container in &mut pod.containers {
            container.worker = true;
            container.env.push(Variable { name: KEY_VARIABLE.to_owned(), value: Value::Text(key.to_string()) });
            let optional = [
                (SHARED_FOLDER_VARIABLE, worker.shared_folder.then(|| "1".to_owned())),
                (COMMIT_VARIABLE, worker.commit.clone()),
                (TEMPLATES_VARIABLE, (!worker.templates.is_empty()).then(|| worker.templates.join("="))),
                (REPLACEMENTS_VARIABLE, (worker.replacements > 0).then(|| worker.replacements.to_string())),
            ];
            for (name, text) in optional {
                container.env.extend(text.map(|text| Variable { name: name.to_owned(), value: Value::Text(text) }));
            }
        }
        workload
    }

    /// Returns the workload of a slot before it has a task.
    pub fn slot(&self, intent: IntentId, number: u16) -> Deployment {
        let name = self.replica_name(number);
        let Some(worker) = self.tasks.as_ref().and_then(|tasks| tasks.worker.as_ref()) else {
            let mut workload = self.workload.clone();
            workload.share_gpu();
            return workload.deploy(name);
        };
        let key = key(intent);
        Deployment { purpose: Purpose::Worker { key }, ..self.worker_pod(worker, key).deploy(name) }
    }

    /// Returns the workload of a task that has a pod or a component of its own.
    pub fn task(&self, tasks: &Tasks, Attempt { task, number }: Attempt) -> Deployment {
        let mut workload = self.workload.clone();
        workload.share_gpu();
        let stem = format!("{}-{}", workload.name, task - u32::from(tasks.indexed));
        let index = tasks.indexed.then(|| (INDEX_VARIABLE, task - 1));
        let variables = [(TASK_VARIABLE, task), (COUNT_VARIABLE, tasks.count)].into_iter().chain(index);
        let variables = variables.map(|(name, number)| (name.to_owned(), number.to_string()));
        let fill = |text: &mut String| *text = text.replace(NUMBER_PLACEHOLDER, &task.to_string());
        workload.args.iter_mut().for_each(fill);
        if tasks.is_sweep() {
            workload.env.values_mut().for_each(fill);
        }
        match workload.make_deployed_pod() {
            None => workload.env.extend(variables),
            Some(pod) => {
                pod.hostname = pod.hostname.take().or_else(|| tasks.indexed.then(|| stem.clone()));
                for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
                    container.command.iter_mut().chain(&mut container.args).for_each(fill);
                    container.prepend_variables(
                        variables.clone().map(|(name, text)| Variable { name, value: Value::Text(text) }),
                    );
                }
            }
        }
        // Its provider must not take it for the attempt before.
        let name = if number == 1 { stem } else { format!("{stem}-{number}") };
        Deployment { purpose: Purpose::Task, ..workload.deploy(name) }
    }

    /// Returns the settings for its workers; `None` if it has none.
    pub fn brief(&self, intent: IntentId, lease: Span) -> Option<Brief> {
        let tasks = self.tasks.as_ref()?;
        let Worker { out, setup, resume, .. } = tasks.worker.as_ref()?;
        let command = self.command();
        Some(Brief {
            key: key(intent),
            count: tasks.count,
            out: out.iter().map(|out| out.for_worker(&command)).collect(),
            setup: setup.clone(),
            time: self.workload.wall,
            resumes: *resume,
            storage: self.workload.resources.storage.to_units(),
            lease,
            return_address: None,
        })
    }
}

/// Returns the key of a job's workers. Providers never learn the id of an intent.
fn key(intent: IntentId) -> Key {
    Key::derive("key of workers", &[intent.as_bytes()])
}
