//! Gives new files to a job, and to the jobs that wait for it.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use daemon_schema::{InputVersion, Intent, JobOrigin, RecordBody, RetryBody, Tasks};
use kernel::IntentId;
use layout::Destinations;

use super::{after::outs, input::Sources, packing::Input, record, scattering};
use crate::{
    Client,
    delivery::{NAMED, history::History, list as list_paths},
    intents::is_deleted,
    packing::listing::Listing,
    routes,
    text::full_name,
};

/// An input in the node's library, for a retry.
pub struct NewInput {
    pub reference: Option<String>,
    pub version: InputVersion,
    /// The files that differ from the job's previous input.
    changed: BTreeSet<String>,
}

/// Lists the files for a job's working folder; `None` without sources.
pub fn list(client: &Client, tasks: &Tasks, sources: &Sources) -> anyhow::Result<Option<Listing>> {
    let outs: Vec<_> = tasks.out.iter().filter(|_| tasks.is_sweep).filter_map(|out| out.parse().ok()).collect();
    sources.list(Path::new(""), &outs, &*client.reporter)
}

/// Notes the user's files, so that the new run of a plain job takes their names, as a local run would.
pub fn observe(id: IntentId, tasks: &Tasks) {
    let outs = outs(tasks);
    if !tasks.is_sweep && !tasks.is_shell && !outs.is_empty() {
        History::of_job(id).observe(Destinations::new(outs, false).places(None));
    }
}

/// Fails if the user has edited an output of a task that is going to resume, and would send it. The task would never see the edit.
pub async fn ensure_outputs_unedited(
    client: &Client,
    job: &Intent,
    tasks: &Tasks,
    listing: &Listing,
) -> anyhow::Result<()> {
    // A sweep's outputs aren't part of its input.
    if tasks.is_sweep || tasks.is_shell {
        return Ok(());
    }
    let history = History::of_job(job.id);
    let sent = BTreeSet::from_iter(listing.files.iter().map(|file| &file.name));
    let mut edited = history.edited_failures(1);
    edited.retain(|path| sent.contains(path));
    if tasks.out == ["."] && !edited.is_empty() {
        // The worker then prefers the new version of a file that was already an input.
        let previous = client.read(routes::record(job.id)).await?.status.inputs.pop().unwrap_or_default();
        edited.retain(|path| !previous.files.contains_key(&layout::name_text(path)));
    }
    let Some(edited) = list_paths("you have changed", edited, NAMED) else { return Ok(()) };
    anyhow::bail!(
        "{edited}, but {} would resume with its own versions of its outputs: add --from-start to run it in a copy of \
         your folder, or move those files away to resume without your changes",
        full_name(job)
    )
}

impl NewInput {
    pub async fn upload(
        client: &Client,
        job: &Intent,
        sources: &Sources,
        mut listing: Listing,
    ) -> anyhow::Result<Self> {
        let id = job.id.to_string();
        let paths = scattering::paths_of(client, &id).await?;
        let mut scattered = Vec::new();
        if !paths.is_empty() {
            scattered = scattering::take(&mut listing, &paths)?;
            scattering::missing(&scattered, &paths).inspect(|text| client.job_note(&job.name, text));
        }
        let input = Input { listing: Some(listing), scattered, ..Input::default() };
        input.announce(client, &job.name, "sending");
        let mut status = client.read(routes::record(&id)).await?.status;
        let mut origin =
            status.origin.unwrap_or_else(|| JobOrigin { salt: record::new_salt(), ..JobOrigin::default() });
        let stored = input.upload(client, &job.name, Path::new(""), sources, &mut origin).await?;

        let old = status.inputs.pop().unwrap_or_default().files;
        let new = &stored.version.files;
        let changed = old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name)).cloned().collect();
        Ok(Self { reference: stored.reference, version: stored.version, changed })
    }

    /// Sends the current files of each job that waits for this one, and has a file that it corrects.
    pub async fn share(&self, client: &Client, job: IntentId, follow_links: bool) -> anyhow::Result<()> {
        if self.changed.is_empty() {
            return Ok(());
        }
        for later in waiting_for(client, job).await? {
            let Some(old) = client.read(routes::record(later.id)).await?.status.inputs.pop() else { continue };
            let is_affected =
                old.sources == self.version.sources || self.changed.iter().any(|name| old.files.contains_key(name));
            let Some(tasks) = later.tasks.as_ref().filter(|_| is_affected) else { continue };
            let name = full_name(&later);
            if !History::of_job(later.id).is_submitted() {
                let options =
                    Vec::from_iter(old.sources.iter().map(|source| worker::command::quoted(source))).join(" --in ");
                client.warn(&format!(
                    "{name} waits for this job, but was started in another folder, so it keeps its files: to replace \
                     them, run `tombolo job retry {name} --detach --in {options}` there"
                ));
                continue;
            }
            let sources =
                Sources { paths: old.sources.iter().map(PathBuf::from).collect(), follow_links, ..Sources::default() };
            let Some(listing) = list(client, tasks, &sources)? else { continue };
            let Self { reference, version, .. } = Self::upload(client, &later, &sources, listing).await?;
            let body = RetryBody { input: reference, commit: version.commit.clone(), ..RetryBody::default() };
            client.post(routes::retry_job(later.id), &body).await?;
            record::send(client, later.id, &name, &RecordBody { origin: None, input: version }).await;
            client.job_note(&name, "this waiting job gets the new files too");
        }
        Ok(())
    }
}

/// Returns the jobs that wait for a job, directly or through others.
async fn waiting_for(client: &Client, job: IntentId) -> anyhow::Result<Vec<Intent>> {
    let mut others: Vec<Intent> = client.read(routes::intents()).await?;
    others.retain(|other| !is_deleted(other) && other.tasks.as_ref().is_some_and(|tasks| tasks.waiting));
    let mut found = Vec::new();
    let mut earlier = vec![job];
    while let Some(id) = earlier.pop() {
        for later in others.extract_if(.., |other| other.tasks.as_ref().is_some_and(|tasks| tasks.after.contains(&id)))
        {
            earlier.push(later.id);
            found.push(later);
        }
    }
    Ok(found)
}
