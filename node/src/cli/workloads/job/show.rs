//! `tombolo job show`: prints the state of a job, followed by its record.

use client::{
    PatientClient,
    jobs::{record, repetition::OMITTED, stored, usage},
    read, routes,
};
use daemon::api::schema::{ApiError, Intent, JobRecord, Tasks};
use serde_json::{Value, json};

use super::{checkpoints, progress};
use crate::{cells::Cell as _, cli::Global, terminal};

/// The most entries of a list that are printed as text, such as the files of the input.
const SHOWN: usize = 40;

pub(super) async fn show(global: &Global, name: &str) -> anyhow::Result<()> {
    let mut client = PatientClient::new(global.client()?);
    let stored = stored::parse(client.get(stored::route(name, None)).await)?;
    let job = client.get(routes::intent(name)).await;
    let record = match record::find(client.now(), name).await {
        // The token may only read the job's status, or the workload is no job.
        Err(error) if has_status(&error, &[403, 404]) => None,
        record => Some(record?),
    };
    let mut job = match job {
        Err(error) if record.is_some() && has_status(&error, &[404]) => Value::Null,
        job => job?,
    };
    // A workload without a record may have taken the name of an expired job.
    let record = record.filter(|record| job.is_null() || job["id"] == json!(record.status.id));

    if global.json() {
        if let Some(record) = &record {
            job["record"] = json!(record);
        }
        terminal::print_json(&job)?;
    } else {
        let mut lines = Vec::new();
        let mut tasks = None;
        if job.is_null() {
            lines.push(format!("{}: the job has expired, and only its record is left", name.cell()));
        } else {
            let intent: Intent = read(&job)?;
            client.now().learn_names_for(&intent).await;
            lines.extend(progress::details(&intent)?);
            lines.extend(checkpoints::details(&intent, &stored.checkpoints));
            tasks = intent.tasks;
        }
        if let Some(mut record) = record {
            lines.extend(take_usage(&mut record, tasks.as_ref()));
            lines.push(String::new());
            lines.extend(serde_saphyr::to_string(&shortened(record))?.lines().map(terminal::escape_controls));
        }
        lines.iter().try_for_each(|line| terminal::print_line(line))?;
    }
    stored::ensure_complete(&name.cell(), &stored.missing.unwrap_or_default())
}

/// Takes the figures on what the tasks have used out of a record, and returns them as lines.
fn take_usage(record: &mut JobRecord, tasks: Option<&Tasks>) -> Vec<String> {
    let mut listed = Vec::from_iter(std::mem::take(&mut record.status.usage));
    listed.sort_by_key(|(task, _)| task.parse::<u32>().ok());
    let mut lines: Vec<_> =
        listed.iter().map(|(task, used)| format!("task {} used {}", task.cell(), usage::describe(used))).collect();
    let most = record.status.most_used.take();
    lines.extend(most.map(|most| format!("the most of all tasks: {}", usage::describe(&most))));
    let most = most.or(listed.first().map(|(_, used)| *used));
    lines.extend(tasks.zip(most).and_then(|(tasks, most)| usage::advice(tasks, &most)));
    lines
}

fn has_status(error: &anyhow::Error, statuses: &[u16]) -> bool {
    error.downcast_ref::<ApiError>().is_some_and(|error| statuses.contains(&error.status))
}

/// Cuts the long lists of files and values short.
fn shortened(mut record: JobRecord) -> JobRecord {
    let rest = |length: usize| format!("{} {OMITTED}", length - SHOWN);
    let status = &mut record.status;
    let mounts = status.origin.iter_mut().flat_map(|origin| origin.mounts.values_mut()).map(|mount| &mut mount.files);
    for files in status.inputs.iter_mut().map(|input| &mut input.files).chain(mounts) {
        if files.len() > SHOWN {
            let last = ("…".to_owned(), rest(files.len()));
            *files = std::mem::take(files).into_iter().take(SHOWN).chain([last]).collect();
        }
    }
    for list in status.values.iter_mut().filter(|list| list.values.len() > SHOWN) {
        let last = format!("… {}", rest(list.values.len()));
        list.values.truncate(SHOWN);
        list.values.push(last);
    }
    record
}
