//! Describes what a job gets from this machine, for its record, and compares that with the record of an earlier job.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use daemon_schema::{ApiError, InputVersion, JobOrigin, JobRecord, RecordBody, RecordedMount};
use kernel::{IntentId, Key};
use layout::value_digest;
use orchestrator::intent::Intent;

use super::commit;
use crate::{
    Client, Reporter,
    events::Silent,
    packing::{file_digests, mount::LocalMount},
    routes,
};

/// Returns the start of a new job's description.
pub fn new_origin(program: String, each: Vec<String>, variables: BTreeMap<String, String>) -> JobOrigin {
    with_variables(JobOrigin { program, each, salt: new_salt(), ..JobOrigin::default() }, variables)
}

/// Completes a description with the names of these variables, and the digests of their values.
pub(super) fn with_variables(mut origin: JobOrigin, variables: BTreeMap<String, String>) -> JobOrigin {
    for (name, value) in variables {
        // With the name, equal values of two variables have different digests.
        origin.variable_digests.insert(name.clone(), value_digest(&format!("{name}={value}"), &origin.salt));
        origin.variables.insert(name);
    }
    origin
}

pub fn new_salt() -> String {
    Key(rand::random()).to_string()
}

/// Returns a job's variables, before its packages have added theirs.
pub fn variables(job: &Intent) -> BTreeMap<String, String> {
    job.job().map(|(component, _)| layout::variables(&component.workload)).unwrap_or_default()
}

/// Describes the files of a mount.
pub async fn of_mount(user: &dyn Reporter, mount: &LocalMount, salt: &str) -> anyhow::Result<RecordedMount> {
    let mut files = file_digests::of(user, &mount.listing.files, salt).await?;
    if mount.is_file {
        files = files.into_values().map(|digest| (".".to_owned(), digest)).collect();
    }
    Ok(RecordedMount { source: portable(Path::new(&mount.shown)), files })
}

/// Stores a mount for a job, and describes it meanwhile. Also returns a warning if its files have changed.
pub async fn store_mount(
    client: &Client,
    mount: &LocalMount,
    job: &mut Intent,
    salt: &str,
) -> anyhow::Result<(RecordedMount, Option<String>)> {
    let (recorded, reference) = tokio::try_join!(of_mount(&Silent, mount, salt), mount.upload_for(client, job))?;
    Ok((recorded, mount.finish(job, &reference).await?))
}

/// Returns a path without the current folder at its start, so that it also holds in another copy of the project.
pub fn portable(path: &Path) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    let inside = path.strip_prefix(here).unwrap_or(path);
    if inside.is_empty() { ".".to_owned() } else { inside.display().to_string() }
}

/// Completes the record of a job that has just been submitted or retried. The job runs even if that fails.
pub async fn send(client: &Client, id: IntentId, name: &str, body: &RecordBody) {
    if let Err(error) = client.put(routes::update_record(id), body).await {
        client.warn(&format!("the record of {name} lacks its files, packages and commit: {error:#}"));
    }
}

/// Returns the record of a job. That of an expired one may be at the client's own node, or at its lab's.
pub async fn find(client: &Client, name: &str) -> anyhow::Result<JobRecord> {
    match client.read(routes::record(name)).await {
        Err(error) if error.downcast_ref::<ApiError>().is_some_and(|error| error.status == 404) => {
            let own = client.read(routes::stored_record(name)).await;
            let at_lab = client.clone().for_lab().read(routes::stored_record(name)).await;
            let found = own.into_iter().chain(at_lab);
            found.max_by(|one, other| one.status.submitted.cmp(&other.status.submitted)).ok_or(error)
        }
        result => result,
    }
}

/// Returns a sentence about each package, mounted file and other part of a job that isn't as it was recorded.
pub fn origin_differences(recorded: &JobOrigin, now: &JobOrigin) -> Vec<String> {
    let mut lines = Vec::new();
    for (_, then, now) in pairs(&recorded.packages, &now.packages) {
        let [then, now] = [then, now].map(|packages| packages.cloned().unwrap_or_default());
        lines.extend(version_differences("package", &then.versions, &now.versions));
        // Some records only have the Python packages of a conda environment.
        if !then.conda.is_empty() {
            lines.extend(version_differences("conda package", &then.conda, &now.conda));
        }
    }
    for (target, then, now) in pairs(&recorded.mounts, &now.mounts) {
        let [then, now] = [then, now].map(|mount| mount.cloned().unwrap_or_default().files);
        for (name, then, now) in pairs(&then, &now) {
            let path: PathBuf = Path::new(target).join(name).components().collect();
            lines.push(format!("the mounted file {} {}", path.display(), file_change(name, then, now)));
        }
    }
    if recorded.stdin != now.stdin {
        lines.push(format!("standard input {}", change(recorded.stdin.as_ref(), now.stdin.as_ref())));
    }
    for name in now.variables.difference(&recorded.variables) {
        lines.push(format!("the variable {name} is new"));
    }
    for (name, then, now) in pairs(&recorded.variable_digests, &now.variable_digests) {
        if then.is_some() {
            lines.push(format!("the variable {name} {}", change(then, now)));
        }
    }
    lines
}

fn version_differences(kind: &str, then: &BTreeMap<String, String>, now: &BTreeMap<String, String>) -> Vec<String> {
    let lines = pairs(then, now).map(|(name, then, now)| match (then, now) {
        (Some(then), Some(now)) => format!("the {kind} {name} is {now}, but was {then}"),
        (Some(then), None) => format!("the {kind} {name} {then} is missing"),
        (None, _) => format!("the {kind} {name} is new"),
    });
    lines.collect()
}

/// Returns a sentence about each file of the working folder that isn't as it was recorded.
pub fn input_differences(recorded: &InputVersion, now: &InputVersion) -> Vec<String> {
    let changed = pairs(&recorded.files, &now.files);
    changed.map(|(name, then, now)| format!("the file {name} {}", file_change(name, then, now))).collect()
}

/// Returns a sentence about the commit, unless it is the recorded one. The files show whether uncommitted changes are the same.
pub fn commit_difference(recorded: &InputVersion, now: &InputVersion) -> Option<String> {
    let then = commit::hash(recorded.commit.as_ref()?);
    let current = now.commit.as_deref().map_or("unknown", commit::hash);
    (then != current).then(|| format!("the commit is {current}, but was {then}"))
}

fn file_change(name: &str, then: Option<&String>, now: Option<&String>) -> &'static str {
    // In some records, this character stands for any bytes that aren't UTF-8, so that one name may stand for several files.
    if now.is_none() && name.contains(char::REPLACEMENT_CHARACTER) {
        return "can't be compared, because the record lacks its exact name";
    }
    change(then, now)
}

/// Returns the keys whose values differ, with both values.
fn pairs<'a, T: PartialEq>(
    then: &'a BTreeMap<String, T>,
    now: &'a BTreeMap<String, T>,
) -> impl Iterator<Item = (&'a String, Option<&'a T>, Option<&'a T>)> {
    let keys: BTreeSet<_> = then.keys().chain(now.keys()).collect();
    keys.into_iter().map(|key| (key, then.get(key), now.get(key))).filter(|(_, then, now)| then != now)
}

const fn change(then: Option<&String>, now: Option<&String>) -> &'static str {
    match (then, now) {
        (Some(_), Some(_)) => "has changed",
        (Some(_), None) => "is missing",
        (None, _) => "is new",
    }
}
