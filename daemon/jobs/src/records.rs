//! The records of jobs, which outlast their results. Each is the file `records/ID.NAME`, with JSON.
//!
//! While a job exists, its record is put together from its intent, its journal, and the parts in the file that its client has
//! described. The file gets the whole record before the job can expire.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use daemon_schema::{InputVersion, JobRecord, RecordBody, RecordStatus, TaskResult, TaskRuns, TaskUsage, ValueList};
use durable::SmallFile;
use kernel::{IntentId, Time};
use layout::{program, redact, spec};
use orchestrator::intent::Intent;
use tokio::task::spawn_blocking;
use worker::values::{List, Values};

use crate::{
    Jobs,
    after::describe_gathered,
    store::{Entry, Folder},
};

/// The most bytes of all records, beyond which the oldest are removed. That of a project with 500 files takes about 60 kB.
const MAX_BYTES: u64 = 1 << 30;
/// The most tasks whose use a record lists. A sweep's table has all of them.
const LISTED_USAGE: usize = 20;

impl Jobs {
    /// Returns the record of a job, even if that has expired.
    ///
    /// # Errors
    /// If the journal or the record can't be read.
    pub async fn record_of(&self, id: IntentId) -> io::Result<Option<JobRecord>> {
        Ok(match self.assemble(id, None).await? {
            Some((_, record)) => Some(record),
            None => self.stored_record(move |known, _| known == id).await?,
        })
    }

    /// Stores the current record of a job, with the parts that its client has `described`. Returns `false` if there is no such job.
    ///
    /// # Errors
    /// If the journal can't be read, or the record can't be written.
    pub async fn store_record(&self, id: IntentId, described: Option<RecordBody>) -> io::Result<bool> {
        let _turn = self.0.recording.lock().await;
        let Some((name, record)) = self.assemble(id, described).await? else { return Ok(false) };
        let folder = self.records();
        spawn_blocking(move || {
            SmallFile::new(folder.join(format!("{id}.{name}"))).update(&serde_json::to_vec(&record)?)?;
            prune(&folder);
            Ok(true)
        })
        .await?
    }

    /// Returns the newest stored record for whose job's id and full name `is_wanted` holds.
    ///
    /// # Errors
    /// If a record can't be read.
    pub async fn stored_record(
        &self,
        is_wanted: impl Fn(IntentId, &str) -> bool + Send + 'static,
    ) -> io::Result<Option<JobRecord>> {
        let mut record = self.read_record(is_wanted).await?;
        // The file may have been written under other rules.
        if let Some(record) = &mut record {
            redact(record);
        }
        Ok(record)
    }

    async fn read_record(
        &self,
        is_wanted: impl Fn(IntentId, &str) -> bool + Send + 'static,
    ) -> io::Result<Option<JobRecord>> {
        let folder = self.records();
        spawn_blocking(move || {
            let mut records = Vec::new();
            for (_, _, path) in list(&folder).filter(|(id, name, _)| is_wanted(*id, name)) {
                match serde_json::from_slice::<JobRecord>(&fs::read(&path)?) {
                    Ok(record) => records.push(record),
                    Err(_) => SmallFile::one_of(&folder, std::path::absolute(path)?).set_aside("it is no record"),
                }
            }
            Ok(records.into_iter().max_by(|one, other| one.status.submitted.cmp(&other.status.submitted)))
        })
        .await?
    }

    /// Removes the record of a job that its user has deleted or replaced.
    pub async fn remove_record(&self, id: IntentId) {
        let folder = self.records();
        let remove =
            move || list(&folder).filter(|(known, ..)| *known == id).try_for_each(|(.., path)| fs::remove_file(path));
        if let Ok(Err(error)) = spawn_blocking(remove).await {
            tracing::warn!(%id, %error, "cannot remove the record of a job");
        }
    }

    fn records(&self) -> PathBuf {
        self.0.parts.folder.with_file_name("records")
    }

    /// Returns the full name and the record of a job that exists.
    async fn assemble(&self, id: IntentId, described: Option<RecordBody>) -> io::Result<Option<(String, JobRecord)>> {
        let reading = self.0.parts.agent.read(move |managers, _| {
            managers.orchestrator.definition(&id).cloned().zip(managers.orchestrator.arrived(&id))
        });
        let Some((intent, arrived)) = reading.await.map_err(io::Error::other)? else { return Ok(None) };
        let Some((_, tasks)) = intent.job() else { return Ok(None) };
        let stored = self.read_record(move |known, _| known == id).await?;
        let mut status = stored.map_or_else(|| new_status(id, arrived), |record| record.status);

        if let Some(RecordBody { origin, input }) = described {
            let (version, commit) = match &tasks.worker {
                Some(worker) => (worker.replacements.saturating_add(1), worker.commit.clone()),
                None => (1, input.commit),
            };
            status.origin = origin.or(status.origin);
            status.inputs.retain(|earlier| earlier.version < version);
            status.inputs.push(InputVersion { version, commit, ..input });
        }
        status.sweep_of_one = tasks.sweep_of_one;
        status.after = intent.earlier_jobs().to_vec();
        status.after_any = intent.worker().map(|worker| worker.may_fail.clone()).unwrap_or_default();
        self.add_earlier_results(&intent, &mut status).await;
        // The stored values remain if the input is lost. Otherwise all secrets are hidden together, so that each gets its own name.
        if let Some(input) = intent.input()
            && let Ok(Values { lists, only }) = self.0.inputs.values(&input).await
            && (status.values.is_empty() || !lists.is_empty())
        {
            let lists = lists.into_iter();
            status.values =
                lists.map(|List { name, values, is_column }| ValueList { name, values, is_column }).collect();
            (status.task, status.of_tasks) = only.unzip();
        }
        let length = self.job(id).stored_beyond(0, Duration::ZERO).await;
        let folder = self.folder(id);
        let pinned = pinned_program(&intent);
        let (runs, usage) = spawn_blocking(move || runs(&folder, length, pinned.as_deref())).await??;
        status.runs = runs;
        status.most_used = usage.values().copied().reduce(TaskUsage::most).filter(|_| usage.len() > 1);
        status.usage = usage.into_iter().take(LISTED_USAGE).map(|(task, used)| (task.to_string(), used)).collect();

        let sources = status.inputs.last().map_or(&[][..], |input| &input.sources);
        let Some(spec) = spec(&intent, status.origin.as_ref(), sources) else { return Ok(None) };
        let metadata = BTreeMap::from([("name".to_owned(), intent.name.clone())]);
        let mut record = JobRecord { api_version: "tombolo/v1".into(), kind: "Intent".into(), metadata, spec, status };
        redact(&mut record);
        Ok(Some((intent.full_name(), record)))
    }

    /// Adds the results of earlier jobs to the current version of the input, once the job has them.
    async fn add_earlier_results(&self, intent: &Intent, status: &mut RecordStatus) {
        let Some(worker) =
            intent.worker().filter(|worker| worker.has_earlier_results && !worker.has_released_results())
        else {
            return;
        };
        let current = worker.replacements.saturating_add(1);
        if let Some(version) = status.inputs.iter_mut().find(|input| input.version == current)
            && version.earlier_results.is_none()
            && let Some(origin) = &status.origin
            && let Some(library) = &self.0.parts.library
            && let Some(input) = intent.input()
            && let Err(error) = describe_gathered(library, &input, version, &origin.salt).await
        {
            tracing::warn!(job = intent.name, "cannot read the results of earlier jobs for a record: {error:#}");
        }
    }
}

fn new_status(id: IntentId, arrived: Time) -> RecordStatus {
    let time = jiff::Timestamp::from_millisecond(arrived.0.try_into().unwrap_or_default()).unwrap_or_default();
    RecordStatus {
        id,
        submitted: format!("{time:.3}"),
        after: Vec::new(),
        after_any: Vec::new(),
        values: Vec::new(),
        sweep_of_one: false,
        hidden: BTreeMap::new(),
        task: None,
        of_tasks: None,
        runs: Vec::new(),
        usage: BTreeMap::new(),
        most_used: None,
        origin: None,
        inputs: Vec::new(),
    }
}

/// Returns the job's image or component, if the intent names it by its digest.
fn pinned_program(intent: &Intent) -> Option<String> {
    Some(program(intent)).filter(|program| program.starts_with("sha256:") || program.contains("@sha256:"))
}

/// Groups the tasks by the input, the image and the GPUs of their latest results, and returns what each has used.
fn runs(folder: &Folder, length: u64, pinned: Option<&str>) -> io::Result<(Vec<TaskRuns>, BTreeMap<u32, TaskUsage>)> {
    let mut latest = BTreeMap::new();
    let mut usage = BTreeMap::new();
    for found in folder.entries(0..length)? {
        let (_, Some(mut entry)) = found? else { continue };
        // No worker has reported the end of a task that was lost, or that couldn't start.
        if entry.outcome.archive.is_some() || entry.outcome.end.failure.is_none() {
            let details = &mut entry.outcome.details;
            let image = pinned.map(str::to_owned).or(details.image.take());
            let card = details.card.clone().unwrap_or_default();
            let result = TaskResult::from(Entry { inline: Vec::new(), ..entry });
            latest.insert(result.task, (result.input, image, card.model, card.driver));
            usage.insert(result.task, result.usage());
        }
    }
    let mut groups: BTreeMap<_, Vec<u32>> = BTreeMap::new();
    for (task, made_with) in latest {
        groups.entry(made_with).or_default().push(task);
    }
    let runs = groups.into_iter().map(|((input, image, gpu, driver), tasks)| TaskRuns {
        tasks: ranges(&tasks),
        input,
        image,
        gpu,
        driver,
    });
    Ok((runs.collect(), usage))
}

/// Writes ascending numbers as `1-4,7`.
fn ranges(tasks: &[u32]) -> String {
    let ranges = tasks.chunk_by(|task, next| task + 1 == *next).map(|range| match range {
        [first, .., last] => format!("{first}-{last}"),
        single => single.iter().map(u32::to_string).collect(),
    });
    ranges.collect::<Vec<_>>().join(",")
}

/// Returns the job's id, its full name and the path of each record.
fn list(folder: &Path) -> impl Iterator<Item = (IntentId, String, PathBuf)> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().filter_map(|entry| {
        let file = entry.file_name();
        let (id, name) = file.to_str()?.split_once('.')?;
        Some((id.parse().ok()?, name.to_owned(), entry.path()))
    })
}

fn prune(folder: &Path) {
    let mut files = Vec::new();
    for (.., path) in list(folder) {
        if let Ok(metadata) = path.metadata() {
            files.push((metadata.modified().ok(), metadata.len(), path));
        }
    }
    files.sort();
    let mut bytes = 0;
    for (_, size, path) in files.into_iter().rev() {
        bytes += size;
        if bytes > MAX_BYTES {
            // The next record tries again.
            let _ = fs::remove_file(path);
        }
    }
}
