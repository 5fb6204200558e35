//! Describes what a job gets from this machine, for its record, and compares that with the record of an earlier job.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use daemon_schema::{ApiError, InputVersion, JobOrigin, JobRecord, RecordBody, RecordedMount};
use kernel::{IntentId, Key};
use layout::value_digest;
use orchestrator::intent::Intent;

use crate::{
    Client, Reporter,
    events::{Event, Silent},
    packing::{file_digests, listing::File, mount::LocalMount},
    routes,
};

/// Follows a commit if there were uncommitted changes, as in `git describe --dirty`.
const DIRTY: &str = "-dirty";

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
    let (recorded, parts) = tokio::try_join!(of_mount(&Silent, mount, salt), mount.upload_for(client, job))?;
    Ok((recorded, mount.finish(client, job, parts).await?))
}

/// Returns a path without the current folder at its start, so that it also holds in another copy of the project.
pub fn portable(path: &Path) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    let inside = path.strip_prefix(here).unwrap_or(path);
    if inside.is_empty() { ".".to_owned() } else { inside.display().to_string() }
}

/// Returns the commit of the repository that has a folder. A file that Git neither tracks nor ignores only makes it dirty if it is
/// `sent`, so that earlier results don't.
pub(super) fn commit(folder: &Path, sent: &[File]) -> Option<String> {
    let found = git(folder, &["rev-parse", "HEAD", "--show-toplevel"])?;
    let mut lines = found.strip_suffix(b"\n")?.splitn(2, |byte| *byte == b'\n');
    let commit = String::from_utf8_lossy(lines.next()?);
    let top = PathBuf::from(OsStr::from_bytes(lines.next()?));

    let changes = git(&top, &["status", "--porcelain", "-z", "--untracked-files=no"])?;
    let untracked = git(&top, &["ls-files", "-z", "--others", "--exclude-standard"])?;
    let untracked: BTreeSet<_> =
        untracked.split(|byte| *byte == 0).map(|name| top.join(OsStr::from_bytes(name))).collect();
    let is_dirty = !changes.is_empty() || sent.iter().any(|file| !file.is_folder && untracked.contains(&file.path));
    Some(format!("{commit}{}", if is_dirty { DIRTY } else { "" }))
}

fn git(folder: &Path, arguments: &[&str]) -> Option<Vec<u8>> {
    let mut command = Command::new("git");
    // A repository's settings can name a program that watches its files.
    command.args(["--no-optional-locks", "-c", "core.fsmonitor=false"]).args(arguments).current_dir(folder);
    let output = command.stdin(Stdio::null()).output().ok()?;
    output.status.success().then_some(output.stdout)
}

/// Completes the record of a job that has just been submitted or retried. The job runs even if that fails.
pub async fn send(client: &Client, id: IntentId, name: &str, body: &RecordBody) {
    if let Err(error) = client.put(routes::update_record(id), body).await {
        let text = format!("warning: the job's record lacks its files, packages and commit: {error:#}");
        client.reporter.report(Event::Job { name, text: &text });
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
        let [then, now] = [then, now].map(|packages| packages.cloned().unwrap_or_default().versions);
        for (name, then, now) in pairs(&then, &now) {
            lines.push(match (then, now) {
                (Some(then), Some(now)) => format!("the package {name} is {now}, but was {then}"),
                (Some(then), None) => format!("the package {name} {then} is missing"),
                (None, _) => format!("the package {name} is new"),
            });
        }
    }
    for (target, then, now) in pairs(&recorded.mounts, &now.mounts) {
        let [then, now] = [then, now].map(|mount| mount.cloned().unwrap_or_default().files);
        for (name, then, now) in pairs(&then, &now) {
            let path: PathBuf = Path::new(target).join(name).components().collect();
            lines.push(format!("the mounted file {} {}", path.display(), change(then, now)));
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

/// Does the same for the commit and the files of the working folder.
pub fn input_differences(recorded: &InputVersion, now: &InputVersion) -> Vec<String> {
    let mut lines = Vec::new();
    // The files show whether the uncommitted changes are the same.
    let [then, current] =
        [recorded, now].map(|input| input.commit.as_ref().map_or("unknown", |commit| commit.trim_end_matches(DIRTY)));
    if recorded.commit.is_some() && then != current {
        lines.push(format!("the commit is {current}, but was {then}"));
    }
    for (name, then, now) in pairs(&recorded.files, &now.files) {
        lines.push(format!("the file {name} {}", change(then, now)));
    }
    lines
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
