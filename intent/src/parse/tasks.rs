//! Reads the tasks of a workload, and the files that travel with them.

use kernel::Quantity;
use rear_proto::{
    library::Reference,
    pod::Value,
    tasks::{MAX_TASKS, NUMBER_PLACEHOLDER},
};

use super::{
    ParseError, read_path,
    reader::{MapReader, ValueReader},
};
use crate::{Component, DEFAULT_SLOTS, Image, MAX_RETRIES, MAX_SLOTS, Out, Tasks, WORKER_STORAGE, Worker};

/// The input of a job as its document names it, relative to that.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JobFiles {
    /// The contents of the working folder, each as `SOURCE[:PATH]`.
    pub sources: Vec<String>,
    pub follows_links: bool,
    /// The sources of the tasks' values: files, patterns or lists.
    pub each: Vec<String>,
    /// Whether the document leaves the storage to the size of the folder.
    pub needs_storage: bool,
}

impl JobFiles {
    pub const fn is_empty(&self) -> bool {
        self.sources.is_empty() && self.each.is_empty()
    }
}

/// Makes a workload a job with tasks, if it has one of their keys.
pub(super) fn read_tasks(
    fields: &MapReader<'_>,
    component: &mut Component,
    files: &mut JobFiles,
) -> Result<(), ParseError> {
    if ["tasks", "in", "followLinks", "out", "outFile", "setup"].iter().all(|key| fields.optional(key).is_none()) {
        return Ok(());
    }
    if let Some(at) = fields.optional("replicas") {
        return Err(at.fail(
            "a workload with tasks or files can't set 'replicas': to run several tasks, use 'tasks: { count: 8, \
             atOnce: 4 }'",
        ));
    }
    let mut tasks = Tasks { count: 1, ..Tasks::default() };
    let mut out = one_or_more(fields, "out", |at| {
        let out = at.text()?.parse::<Out>().and_then(|out| out.check_placeholders(&[]).map(|()| out));
        out.map_err(|why| at.fail(why))
    })?;
    out.extend(one_or_more(fields, "outFile", |at| Out::file(at.scalar()?).map_err(|why| at.fail(why)))?);
    let setup = fields.optional("setup").map(|at| at.text().map(str::to_owned)).transpose()?;
    let mut worker = Worker { out, setup, ..Worker::default() };
    match &*one_or_more(fields, "in", read_path)? {
        [reference] if Reference::is_one(reference) => worker.input = Some(reference.clone()),
        sources => files.sources = sources.to_vec(),
    }
    files.follows_links = fields.optional("followLinks").map_or(Ok(false), |at| at.boolean())?;
    if let Some(at) = fields.optional("tasks") {
        let limits =
            at.map(&["count", "each", "atOnce", "retries", "maxFailures", "resume", "sharedFolder", "scatter"])?;
        if let Some(at) = limits.optional("resume") {
            worker.resume = at.boolean()?;
        }
        if let Some(at) = limits.optional("sharedFolder") {
            worker.shared_folder = at.boolean()?;
        }
        let number = |key, least, most: u32| {
            let read = limits.optional(key).map(|at| at.whole(least, most.into())).transpose()?;
            Ok::<_, ParseError>(read.and_then(|number| u32::try_from(number).ok()))
        };
        files.each = one_or_more(&limits, "each", read_path)?;
        let has_count = limits.optional("count").is_some();
        let has_values = !files.each.is_empty();
        let lacks_tasks = !has_count && !has_values && limits.optional("atOnce").is_some();
        if has_count && has_values || lacks_tasks {
            return Err(at.fail("tasks need either 'count' or 'each'"));
        }
        if let Some(at) = limits.optional("scatter") {
            worker.scatter = at.boolean()?;
            if worker.scatter && (files.each.is_empty() || files.sources.is_empty()) {
                return Err(at.fail(
                    "there are no files to scatter across the tasks: send the input files with 'in', and list the \
                     ones to divide among the tasks in 'each'",
                ));
            }
        }
        if let Some(count) = number("count", 1, MAX_TASKS)? {
            tasks.make_sweep(count);
        }
        tasks.max_failures = number("maxFailures", 0, MAX_TASKS)?;
        component.workload.retries = number("retries", 0, MAX_RETRIES)?.or(component.workload.retries);
        let at_once = number("atOnce", 1, MAX_SLOTS.into())?.unwrap_or_else(|| DEFAULT_SLOTS.into());
        // The number of values is not known yet.
        let at_once = if files.each.is_empty() { at_once.min(tasks.count) } else { at_once };
        component.replicas = u16::try_from(at_once).unwrap_or(MAX_SLOTS);
    }
    let is_component = matches!(component.workload.image, Image::Wasm { .. });
    if !is_component || worker != Worker::default() || !files.is_empty() {
        files.needs_storage = component.workload.resources.storage == Quantity::ZERO;
        if files.needs_storage {
            component.workload.resources.storage = Quantity::bytes(WORKER_STORAGE);
        }
        if tasks.is_sweep() {
            worker.templates = variables_with_number(component);
        }
        tasks.worker = Some(worker);
    }
    component.tasks = Some(tasks);
    Ok(())
}

/// Returns the names of the variables with `{#}`. Only the client, which reads the values, knows the other placeholders.
fn variables_with_number(component: &Component) -> Vec<String> {
    let mut workload = component.workload.clone();
    let containers = workload.make_pod().into_iter().flat_map(|pod| &pod.containers);
    containers
        .flat_map(|container| &container.env)
        .filter(|variable| matches!(&variable.value, Value::Text(text) if text.contains(NUMBER_PLACEHOLDER)))
        .map(|variable| variable.name.clone())
        .collect()
}

/// Reads a single value, or a list of them.
fn one_or_more<T>(
    fields: &MapReader<'_>,
    key: &str,
    read: impl Fn(&ValueReader<'_>) -> Result<T, ParseError>,
) -> Result<Vec<T>, ParseError> {
    match fields.optional(key) {
        Some(at) if at.list().is_err() => Ok(vec![read(&at)?]),
        Some(_) | None => fields.each(key, read),
    }
}
