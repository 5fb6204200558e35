//! Resolves a draft: lists the files that it names, reads its tasks' values, and checks the intent.

use std::path::Path;

use anyhow::{Context as _, bail};
use compose::{LargeMount, Sent};
use daemon_schema::{InputVersion, JobOrigin};
use orchestrator::intent::{Intent, Out};
use worker::command::Task;

use super::{
    draft::{Draft, JobDraft, TaskValues},
    options::SubmitOptions,
};
use crate::{
    Reporter,
    jobs::{mounts::Mounts, packages::DefaultImage, packing::Input},
    local_images,
    packing::{
        decisions::{Undecided, with_decisions},
        listing::Listing,
        mount::LocalMount,
    },
    text::size,
    volumes::fetch,
};

/// A workload with everything that it would get from this machine.
pub struct Plan {
    /// Without its job.
    pub(super) draft: Draft,
    pub(super) options: SubmitOptions,
    pub(super) images: local_images::Plan,
    pub(super) large_mounts: Vec<LocalMount>,
    pub(super) job: Option<JobPlan>,
}

pub(super) struct JobPlan {
    pub(super) draft: JobDraft,
    pub(super) mounts: Mounts,
    pub(super) input: Input,
    /// The folders in which an earlier sweep may have left its tasks' results, which are no input.
    sweep_outs: Vec<Out>,
}

/// What carrying out a plan would do.
#[derive(Debug)]
pub struct Preview {
    /// The number of a job's tasks, and the command of the first one, which is empty if it is the image's own.
    pub tasks: Option<(u32, Vec<String>)>,
    /// Sentences on what would be installed, built and uploaded.
    pub notes: Vec<String>,
}

impl Plan {
    pub(super) async fn new(mut draft: Draft, mut options: SubmitOptions, user: &dyn Reporter) -> anyhow::Result<Self> {
        let mut job = None;
        if let Some((mut job_draft, values)) = draft.job.take() {
            // A repeated job stays where the recorded one did.
            options.here |= job_draft.record.here;
            job_draft.record.here = options.here;
            job = Some(JobPlan::new(job_draft, values, &mut draft.intent, &draft.folder, user)?);
            draft.intent.check()?;
        }
        let images = if draft.uses_local_images {
            local_images::Plan::of(&draft.intent, &draft.sent.builds, &draft.folder, options.local_images, user).await?
        } else {
            local_images::Plan::default()
        };
        let large_mounts = list_large_mounts(&mut draft.sent, user)?;
        Ok(Self { draft, options, images, large_mounts, job })
    }

    /// Returns the intent, which doesn't refer to its packages and uploads yet.
    pub const fn intent(&self) -> &Intent {
        &self.draft.intent
    }

    /// Returns the files and variables that a compose file takes from this machine.
    pub const fn sent(&self) -> &Sent {
        &self.draft.sent
    }

    /// Describes the plan. Fails for a repeated job whose files or variables would be refused.
    pub async fn preview(&mut self, user: &dyn Reporter) -> anyhow::Result<Preview> {
        let Draft { intent, packages, folder, .. } = &self.draft;
        let mut notes = Vec::new();
        if let Some(packages) = packages {
            let versions = if packages.recorded.is_some() { ", in their recorded versions" } else { "" };
            notes.push(format!("would install and send the packages of {}{versions}", packages.source.shown));
        }
        notes.extend(self.images.preview());
        let Some(job) = &mut self.job else { return Ok(Preview { tasks: None, notes }) };

        if let Some(image) = job.draft.default_image.as_ref().filter(|_| packages.is_none()) {
            notes.push(DefaultImage::note(&image.usual));
        }
        notes.extend(job.mounts.summary("would mount"));
        notes.extend(job.input.summary("would send"));
        if job.draft.comparison.is_some() {
            notes.extend(job.preview_comparison(intent, folder, user).await?);
        }
        let (component, tasks) = intent.job().context("the workload has no tasks")?;
        let task = Task { number: 1, values: job.input.values.of(1) };
        let command = task.preview(&task.complete(&component.command(), &job.input.templates))?;
        Ok(Preview { tasks: Some((tasks.count, command)), notes })
    }
}

impl JobPlan {
    fn new(
        draft: JobDraft,
        values: TaskValues,
        intent: &mut Intent,
        folder: &Path,
        user: &dyn Reporter,
    ) -> anyhow::Result<Self> {
        let is_counted = intent.job().is_some_and(|(_, tasks)| tasks.is_sweep());
        let is_sweep = match &values {
            TaskValues::Each { .. } => is_counted || !draft.record.each.is_empty(),
            TaskValues::Recorded { values, .. } => is_counted || values.only.is_some(),
        };
        let sweep_outs = match (&draft.comparison, intent.worker()) {
            (Some(comparison), _) if is_sweep => comparison.outs.clone(),
            (None, Some(worker)) if is_sweep => worker.out.clone(),
            _ => Vec::new(),
        };
        // One question covers both.
        let (mut mounts, listing) = with_decisions(user, |undecided| {
            let listing = list_input(&draft, folder, &sweep_outs, undecided);
            Ok((Mounts::list(&draft.mounts, &draft.sources, undecided)?, listing?))
        })?;
        if let Some(comparison) = &draft.comparison {
            mounts.repeat_packages(&comparison.recorded.origin);
        }
        if let Some(component) = intent.workloads.iter_mut().find(|component| component.tasks.is_some()) {
            mounts.add_to(&mut component.workload)?;
        }
        let input = match values {
            TaskValues::Each { needs_storage } => {
                Input::read(folder, &draft.sources, listing, &draft.record.each, intent, needs_storage)?
            }
            TaskValues::Recorded { values, has_stdin } => {
                Input::repeating(listing, values, has_stdin, &draft.sources, intent)?
            }
        };
        Ok(Self { draft, mounts, input, sweep_outs })
    }

    /// Lists the input again.
    pub(super) fn refresh_input(&mut self, folder: &Path, user: &dyn Reporter) -> anyhow::Result<()> {
        let listing = with_decisions(user, |undecided| list_input(&self.draft, folder, &self.sweep_outs, undecided))?;
        self.input.replace_listing(listing)
    }

    /// Reads the mounts and the input, and returns the description that a record would have.
    pub(super) async fn describe(
        &mut self,
        folder: &Path,
        user: &dyn Reporter,
    ) -> anyhow::Result<(JobOrigin, InputVersion)> {
        let record = &mut self.draft.record;
        self.mounts.describe(record, user).await?;
        let version = self.input.describe(user, folder, &self.draft.sources, record).await?;
        Ok((record.clone(), version))
    }

    /// Compares a repeated job with its record, as far as that needs no installation or import.
    async fn preview_comparison(
        &mut self,
        intent: &Intent,
        folder: &Path,
        user: &dyn Reporter,
    ) -> anyhow::Result<Vec<String>> {
        let (mut origin, version) = self.describe(folder, user).await?;
        let Some(comparison) = &self.draft.comparison else { return Ok(Vec::new()) };
        origin.packages.clone_from(&comparison.recorded.origin.packages);
        let is_equal = comparison.check(&intent.name, &origin, &version, None, user)?;
        let mut notes = comparison.notes(intent, &origin);
        if is_equal {
            notes.push("the files are as recorded; the packages and the image are compared when the job runs".into());
        }
        Ok(notes)
    }
}

fn list_input(
    job: &JobDraft,
    folder: &Path,
    sweep_outs: &[Out],
    undecided: &mut Undecided,
) -> anyhow::Result<Option<Listing>> {
    let mut listing = job.sources.list_with(folder, sweep_outs, undecided)?;
    if let (Some(comparison), Some(listing)) = (&job.comparison, &mut listing) {
        comparison.leave_out_results(listing);
    }
    Ok(listing)
}

/// Lists the files of a compose file's mounts that are uploaded to the library, and adds their sizes to what is sent.
fn list_large_mounts(sent: &mut Sent, user: &dyn Reporter) -> anyhow::Result<Vec<LocalMount>> {
    let mut mounts = Vec::new();
    for LargeMount { path, shown, volume_size, permitted } in sent.large_mounts.values() {
        let mount = with_decisions(user, |undecided| fetch::list(path, shown.clone(), permitted, undecided))?;
        let bytes = mount.listing.bytes();
        if let Some(room) = volume_size.filter(|room| bytes > *room) {
            bail!(
                "{shown} has {}, but its writable copy only gets a volume of {}: mount it with ':ro', or set a larger \
                 size with 'x-tombolo: {{ size: … }}' or --volume-size",
                size(bytes),
                size(room)
            );
        }
        sent.files.insert(shown.clone(), bytes);
        mounts.push(mount);
    }
    Ok(mounts)
}
