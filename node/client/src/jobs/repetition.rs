//! Reads a record as a job to run again. Anybody may have written it, so it only gets to name paths in the user's project.

mod file;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Component, Path},
};

use anyhow::{Context as _, bail, ensure};
use daemon_schema::{InputVersion, JobOrigin, JobRecord, TaskRuns};
use layout::{Destinations, UNNAMED_LOGIN, hidden_names, name_text, recorded_values, restore, value_digest};
use orchestrator::{
    intent::{Intent, LocalBuild, MAX_SLOTS, Out, OutKind, PACKAGES_FOLDER, Worker},
    parse::{self, Parsed},
};
use rear_proto::{library::Reference, tasks::MAX_TASKS};
use serde_json::json;
use system::home;
use worker::values::Values;

pub use self::file::{OMITTED, read_file};
use super::{Selection, claim::RERUNS, commit, input::Sources, record};
use crate::{packing::listing::Listing, text::listed};

/// A recorded job, or one of its tasks.
pub struct Repetition {
    pub record: JobRecord,
    pub origin: JobOrigin,
    /// The task to run, unless all are to run.
    task: Option<u32>,
    /// What made the results of the tasks to run.
    runs: Vec<TaskRuns>,
    /// The hidden values that the user has supplied, and that aren't the recorded ones.
    changed_secrets: Vec<String>,
}

/// A value that a record lacks, and that the user must supply.
pub struct Missing {
    pub name: String,
    /// The word that has its marker, such as a URL. `None` for a variable.
    pub place: Option<String>,
}

/// How a job can get the recorded image.
#[derive(Debug, PartialEq, Eq)]
pub enum RecordedImage<'a> {
    /// By this reference, which has a digest.
    Pinned(&'a str),
    /// From this machine. The copy that was sent had this reference.
    Sent(&'a str),
    /// By its tag. Only the provider can tell whether that still means this digest.
    AtProvider(&'a str),
    /// The tasks had several images, or their provider didn't report one.
    Unknown,
    /// No task has run.
    Unused,
}

/// Fails unless a path of a record is in the current folder, and isn't hidden. The user can name any other with `option`.
pub fn check_in_project(path: &Path, option: &str) -> anyhow::Result<()> {
    let shown = path.display();
    let real = home::expand(path).canonicalize().with_context(|| {
        format!("cannot find {shown}: run this command in the project's folder, or name your copy with {option}")
    })?;
    let here = Path::new(".").canonicalize()?;
    ensure!(
        real.strip_prefix(here).is_ok_and(is_plain),
        "the record names {shown}, which is hidden or outside this folder: to send it, pass it with {option}"
    );
    Ok(())
}

/// Returns whether a path stays below its start, and has no hidden part.
fn is_plain(path: &Path) -> bool {
    path.components().all(|part| match part {
        Component::CurDir => true,
        Component::Normal(name) => !name.as_encoded_bytes().starts_with(b"."),
        Component::ParentDir | Component::RootDir | Component::Prefix(_) => false,
    })
}

impl Repetition {
    pub fn new(record: JobRecord, task: Option<u32>) -> anyhow::Result<Self> {
        let Some(origin) = record.status.origin.clone().filter(|_| !record.status.inputs.is_empty()) else {
            bail!(
                "the record doesn't say where the job's files came from: use a complete copy if it is cut off, or else \
                 start the job again as you did the first time"
            );
        };
        ensure!(
            !record.spec.to_string().contains(UNNAMED_LOGIN),
            "the record hides a login as {UNNAMED_LOGIN}: put it back in a copy of the record, and pass that file"
        );
        let mut runs = record.status.runs.clone();
        if let Some(task) = task {
            runs.retain(|run| format!("/{}", run.tasks).parse::<Selection>().is_ok_and(|tasks| tasks.has(task)));
        }
        Ok(Self { record, origin, task, runs, changed_secrets: Vec::new() })
    }

    /// Returns the variables and the hidden values that the tasks to run need, and that aren't `given`.
    pub fn missing(&self, given: &BTreeMap<String, String>) -> Vec<Missing> {
        let variables = self.origin.variables.iter().map(|name| Missing { name: name.clone(), place: None });
        let secrets = self.secrets().into_iter().map(|(name, place)| Missing { name, place: Some(place) });
        variables.chain(secrets).filter(|missing| !given.contains_key(&missing.name)).collect()
    }

    /// Puts the hidden values back, and returns the rest of the `given` ones, which are variables. The user must name each one,
    /// since a record could otherwise ask for any secret in her shell.
    pub fn supply(&mut self, mut given: BTreeMap<String, String>) -> anyhow::Result<BTreeMap<String, String>> {
        let (secrets, variables): (Vec<_>, Vec<_>) =
            self.missing(&given).into_iter().partition(|missing| missing.place.is_some());
        let mut lacks = Vec::new();
        for (kind, missing) in [("variables", variables), ("hidden values", secrets)] {
            let names: Vec<_> = missing.into_iter().map(|missing| missing.name).collect();
            if !names.is_empty() {
                lacks.push(format!("{kind} {}", listed(&names)));
            }
        }
        ensure!(
            lacks.is_empty(),
            "the record lacks the job's {}: pass each with -e NAME to take it from your shell, with -e NAME=VALUE, or in \
             an --env-file",
            lacks.join(", and its ")
        );

        let needed = self.secrets();
        let status = &self.record.status;
        for (name, value) in given.iter().filter(|(name, _)| needed.contains_key(*name)) {
            if status.hidden.get(name).is_some_and(|digest| *digest != value_digest(value, &status.id.to_string())) {
                self.changed_secrets.push(name.clone());
            }
        }
        restore(&mut self.record, &given);
        if let Some(origin) = &self.record.status.origin {
            self.origin.each.clone_from(&origin.each);
        }
        let is_secret = |name: &String| needed.contains_key(name) || self.record.status.hidden.contains_key(name);
        given.retain(|name, _| self.origin.variables.contains(name) || !is_secret(name));
        Ok(given)
    }

    /// Returns the name of each hidden value that the tasks to run need, with the first word that has it.
    fn secrets(&self) -> BTreeMap<String, String> {
        let workload = &self.record.spec["workloads"][0];
        let words = ["command", "args"].into_iter().filter_map(|field| workload[field].as_array()).flatten();
        let mut texts: Vec<_> = words.chain([&workload["setup"]]).filter_map(|word| word.as_str()).collect();
        let values = recorded_values(&self.record.status);
        match self.task.or(self.record.status.task) {
            Some(task) => texts.extend(values.of(task).into_iter().map(|(_, value)| value)),
            None => texts.extend(values.lists.iter().flat_map(|list| &list.values).map(String::as_str)),
        }
        let mut secrets = BTreeMap::new();
        for word in texts.into_iter().flat_map(str::split_whitespace) {
            for name in hidden_names(word) {
                secrets.entry(name.to_owned()).or_insert_with(|| word.to_owned());
            }
        }
        secrets
    }

    /// Returns the start of the new job's description. It has the recorded salt, so that its digests can be compared.
    pub fn new_origin(&self, program: String, variables: BTreeMap<String, String>) -> JobOrigin {
        let JobOrigin { each, salt, here, .. } = self.origin.clone();
        record::with_variables(JobOrigin { program, each, salt, here, ..JobOrigin::default() }, variables)
    }

    /// Returns the job under a new name, without its mounts.
    pub fn parse(&self, name: &str) -> anyhow::Result<Parsed> {
        let JobRecord { api_version, kind, spec, .. } = &self.record;
        let mut file = json!({ "apiVersion": api_version, "kind": kind, "metadata": { "name": name }, "spec": spec });
        let workloads = file.pointer_mut("/spec/workloads").and_then(|workloads| workloads.as_array_mut());
        let Some([serde_json::Value::Object(workload)]) = workloads.map(Vec::as_mut_slice) else {
            bail!("the record must have a single workload");
        };
        workload.insert("name".to_owned(), name.into());
        workload.remove("mounts");
        parse::parse(&file.to_string())
            .map_err(|error| anyhow::anyhow!("invalid record: {}: {}", error.path, error.why))
    }

    /// Returns each mount as `DIR=SOURCE`.
    pub fn mounts(&self) -> Vec<String> {
        let shared = self.record.spec["workloads"][0]["mounts"].as_object().into_iter().flatten();
        let shared = shared.map(|(target, source)| format!("{target}={}", source.as_str().unwrap_or_default()));
        let local = self.origin.mounts.iter().map(|(target, mount)| format!("{target}={}", mount.source));
        let packages = self.origin.packages.iter().filter(|(target, _)| *target != PACKAGES_FOLDER);
        let packages = packages.map(|(target, packages)| format!("{target}=packages:{}", packages.file));
        shared.chain(local).chain(packages).collect()
    }

    /// Returns the versions of the input that the tasks had, or else the latest one.
    fn inputs(&self) -> Vec<&InputVersion> {
        let all = &self.record.status.inputs;
        let used = all.iter().filter(|input| self.runs.iter().any(|run| run.input == input.version));
        if self.runs.is_empty() { all.last().into_iter().collect() } else { used.collect() }
    }

    /// Expects the results of the earlier jobs among the user's own files, because those jobs aren't available. Returns `false` if
    /// the record doesn't list these results.
    pub fn expect_earlier_results_here(&mut self) -> bool {
        let are_listed = self.inputs().iter().all(|input| input.earlier_results.is_some());
        for input in &mut self.record.status.inputs {
            input.files.extend(input.earlier_results.take().unwrap_or_default());
        }
        are_listed
    }

    /// Returns the sources of the working folder, which must be in the project.
    pub fn sources(&self, follow_links: bool) -> anyhow::Result<Sources> {
        let paths = self.inputs().last().into_iter().flat_map(|input| &input.sources).map(Into::into).collect();
        let sources = Sources { paths, follow_links, ..Sources::default() };
        for path in sources.without_destinations() {
            check_in_project(path, "--in")?;
        }
        Ok(sources)
    }

    pub fn image(&self) -> RecordedImage<'_> {
        let images: BTreeSet<_> = self.runs.iter().map(|run| run.image.as_deref()).collect();
        let is_named_by_user = |image: &str| Reference::is_one(image) && Reference::is_one(&self.origin.program);
        match *Vec::from_iter(images) {
            [] => RecordedImage::Unused,
            [Some(image)] if image.starts_with("sha256:") => RecordedImage::AtProvider(image),
            [Some(image)] if is_named_by_user(image) => RecordedImage::Pinned(image),
            [Some(image)] if Reference::is_one(image) || LocalBuild::parse(image).is_some() => {
                RecordedImage::Sent(image)
            }
            [Some(image)] => RecordedImage::Pinned(image),
            _ => RecordedImage::Unknown,
        }
    }

    /// Sets the number of a job's tasks and the places of their results, and returns their values.
    pub fn values_for(&self, job: &mut Intent) -> anyhow::Result<Values> {
        ensure!(!job.is_shell(), "a shell can't run again from its record: start a new one with `tombolo shell`");
        let mut values = recorded_values(&self.record.status);
        ensure!(self.origin.each.is_empty() || !values.lists.is_empty(), "the record lacks the values of the tasks");
        let component = job.workloads.first_mut().context("the record has no workload")?;
        let tasks = component.tasks.as_mut().context("the record has no tasks")?;
        if values.only.is_some() {
            tasks.count = 1;
        } else if !values.lists.is_empty() {
            tasks.count = u32::try_from(values.count()).unwrap_or(MAX_TASKS + 1);
        }
        // Older records of plain jobs have `count: 1`, too.
        tasks.sweep_of_one = self.record.status.sweep_of_one;
        if let Some(task) = self.task {
            ensure!((1..=tasks.count).contains(&task), "the job has no task {task}: use 1 to {}", tasks.count);
            if tasks.is_sweep() {
                let worker = tasks.worker.as_mut().context("the tasks of a component can only run again together")?;
                put_beside_task(worker, task, &job.name);
                values.only = Some((task, tasks.count));
                tasks.count = 1;
                tasks.sweep_of_one = false;
            }
        }
        component.replicas = component.replicas.min(u16::try_from(tasks.count).unwrap_or(MAX_SLOTS));
        // Results must not become hidden settings, or land outside the project.
        for out in tasks.worker.iter_mut().flat_map(|worker| &mut worker.out) {
            if !is_plain(Path::new(out.shared.as_ref().unwrap_or(&out.path))) {
                out.shared = Some(job.name.clone());
                out.kind = OutKind::Any;
            }
        }
        Ok(values)
    }

    /// Removes what jobs have brought here: the files among `outs` that weren't the recorded job's input, those that it gets from
    /// earlier jobs, and the record's `own_file`.
    pub fn leave_out_results(&self, listing: &mut Listing, outs: &[Out], own_file: Option<&Path>) {
        let recorded: BTreeSet<_> = self.inputs().into_iter().flat_map(|input| input.files.keys()).collect();
        let recorded: BTreeSet<_> = recorded.into_iter().flat_map(|name| Path::new(name).ancestors()).collect();
        let earlier = self.inputs().into_iter().flat_map(|input| input.earlier_results.iter().flatten());
        let earlier: BTreeSet<_> = earlier.map(|(name, _)| Path::new(name)).collect();
        let here = Path::new(".").canonicalize().unwrap_or_default();
        let own_file = own_file.and_then(|path| path.canonicalize().ok());
        let destinations = Destinations::new(outs.to_vec(), true);
        let folders: Vec<_> = outs.iter().map(|out| here.join(destinations.folder_of(out))).collect();
        listing.files.retain(|file| {
            let matches_out = !outs.is_empty() && destinations.matching(&file.name, false).next().is_some();
            let is_in_results = folders.iter().any(|folder| file.path.starts_with(folder));
            let is_own_result =
                is_in_results || matches_out && !file.is_folder || own_file.as_ref() == Some(&file.path);
            let name = name_text(&file.name);
            let is_result = is_own_result || earlier.contains(Path::new(&name));
            !is_result || recorded.contains(Path::new(&name))
        });
    }

    /// Returns a sentence about each commit of the tasks that isn't that of `input`.
    pub fn commit_differences(&self, input: &InputVersion) -> Vec<String> {
        let lines = self.inputs().into_iter().filter_map(|recorded| record::commit_difference(recorded, input));
        Vec::from_iter(lines.collect::<BTreeSet<_>>())
    }

    /// Returns whether the record ends as that of `input` would if it had lost its last lines.
    pub fn may_be_cut_off(&self, input: &InputVersion) -> bool {
        let Some(last) = self.record.status.inputs.last() else { return false };
        last.files.len() < input.files.len() && input.files.iter().take(last.files.len()).eq(&last.files)
    }

    /// Returns the commit of the tasks' latest input, unless the record has something else in its place.
    pub fn commit(&self) -> Option<&str> {
        let recorded = self.inputs().pop()?.commit.as_deref()?;
        let hash = commit::hash(recorded);
        // Git's hashes are SHA-1 or SHA-256.
        let is_hash = matches!(hash.len(), 40 | 64) && hash.bytes().all(|digit| digit.is_ascii_hexdigit());
        is_hash.then_some(recorded)
    }

    /// Returns a sentence about each difference between the record and what a new job would get, except for the commit.
    pub fn differences(&self, origin: &JobOrigin, input: &InputVersion) -> Vec<String> {
        let mut lines = record::origin_differences(&self.origin, origin);
        lines.extend(self.changed_secrets.iter().map(|name| format!("the hidden value {name} has changed")));
        let inputs = self.inputs();
        for recorded in &inputs {
            let tasks: Vec<_> =
                self.runs.iter().filter(|run| run.input == recorded.version).map(|run| &*run.tasks).collect();
            let start = if inputs.len() > 1 { format!("for tasks {}, ", tasks.join(",")) } else { String::new() };
            lines.extend(record::input_differences(recorded, input).iter().map(|line| format!("{start}{line}")));
        }
        for run in self.runs.iter().filter(|run| inputs.iter().all(|input| input.version != run.input)) {
            lines.push(format!("the record doesn't say which files tasks {} had", run.tasks));
        }
        lines
    }
}

/// Has the results of one task written to `results/reruns/17.NAME`, where `results/*/FILE` doesn't count the task twice.
fn put_beside_task(worker: &mut Worker, task: u32, name: &str) {
    let destinations = Destinations::new(worker.out.clone(), true);
    // The literal name of a file can't have a folder of its own.
    for out in worker.out.iter_mut().filter(|out| out.kind != OutKind::File) {
        out.shared =
            Some(destinations.folder_of(out).join(RERUNS).join(format!("{task}.{name}")).display().to_string());
    }
}
