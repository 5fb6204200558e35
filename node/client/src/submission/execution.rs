//! Carries out a plan. Every workload takes the same steps, in the same order.

use daemon_schema::{Applied, Created, RecordBody};
use documents::Origin;
use kernel::IntentId;
use layout::program;
use orchestrator::intent::Intent;
use serde_json::Value;

use super::{draft::Draft, options::SubmitOptions, plan::Plan};
use crate::{
    Client,
    handover::Keeper,
    intents::delete_data,
    jobs::{packages::DefaultImage, record, results, tools},
    read, routes,
    text::Cell as _,
    volumes::fetch,
};

/// A workload whose files are at the node that is to manage it.
pub struct Uploaded {
    draft: Draft,
    options: SubmitOptions,
    keeper: Keeper,
    /// The client for that node.
    client: Client,
    record: Option<RecordBody>,
}

/// A workload that a node has accepted.
pub struct Submitted {
    pub id: IntentId,
    /// As it was submitted, but with the name that the node has given it.
    pub intent: Intent,
    pub keeper: Keeper,
    /// What the node says about the workload.
    pub notes: Vec<String>,
    /// Whether an application was created, changed or left unchanged.
    pub applied: Option<Applied>,
    /// The node's whole response.
    pub response: Value,
}

impl Plan {
    /// Uploads the files, and submits the workload.
    pub async fn execute(self, own: &Client) -> anyhow::Result<Submitted> {
        Box::pin(self.upload(own)).await?.submit().await
    }

    /// Only installs the packages, to learn whether that works.
    pub async fn install(mut self, own: &Client) -> anyhow::Result<()> {
        let client = self.keeper(own).await?.client(own);
        Box::pin(self.add_packages(&client)).await
    }

    /// Does everything but the submission, so that a caller with several workloads submits none if one of them fails.
    pub async fn upload(mut self, own: &Client) -> anyhow::Result<Uploaded> {
        fetch::check_paths(&self.draft.sent.writable)?;
        let keeper = self.keeper(own).await?;
        let client = keeper.client(own);

        Box::pin(self.add_packages(&client)).await?;
        let replaces = self.options.replaces(&self.draft.origin);
        Box::pin(std::mem::take(&mut self.images).apply(&client, &mut self.draft.intent, replaces)).await?;
        Box::pin(self.compare_with_record(&client)).await?;

        self.options.logins.attach(&client, &mut self.draft.intent).await;
        for bytes in std::mem::take(&mut self.draft.components) {
            client.upload(routes::modules(), bytes).await?;
        }
        Box::pin(self.upload_large_mounts(&client)).await?;
        let record = Box::pin(self.upload_job(&client)).await?;
        // Last, because the node only keeps an unused bundle for an hour.
        for bytes in std::mem::take(&mut self.draft.bundles) {
            client.upload(routes::bundles(), bytes).await?;
        }
        Ok(Uploaded { draft: self.draft, options: self.options, keeper, client, record })
    }

    async fn keeper(&self, own: &Client) -> anyhow::Result<Keeper> {
        let keeper = self.options.keeper(own, &self.draft.intent, &self.draft.origin).await?;
        match &self.job {
            Some(job) => Ok(job.draft.earlier.keeper(keeper)?),
            None => Ok(keeper),
        }
    }

    /// Installs and uploads all packages, and gives a job the default image that suits them.
    async fn add_packages(&mut self, client: &Client) -> anyhow::Result<()> {
        let Draft { intent, packages, folder, .. } = &mut self.draft;
        let mut environment = None;
        let mut were_found = false;
        if let Some(packages) = packages.take() {
            were_found = !packages.is_required;
            let installed = packages.prepare(client, intent, |text| client.job_note(&intent.name, text)).await?;
            installed.add_to(intent)?;
            environment = Some(installed);
        }

        let Some(job) = &mut self.job else { return Ok(()) };
        let installs = environment.is_some() || job.mounts.has_packages();
        if let Some(environment) = &environment {
            environment.describe(&mut job.draft.record);
        }
        if let Some(default) = &job.draft.default_image {
            let image = default.choose(environment.as_ref(), were_found)?;
            intent.image_names_mut().for_each(|(reference, _)| reference.clone_from(&image));
            client.job_note(&intent.name, &DefaultImage::note(&image));
        }
        job.mounts.add_packages(client, intent, &mut job.draft.record).await?;
        if job.draft.brings_tools {
            tools::bring(client, intent, job.draft.default_image.is_some()).await;
        }
        // An installation may write into the project, as setuptools does with a file of its version.
        if installs {
            job.refresh_input(folder, &*client.reporter)?;
        }
        Ok(())
    }

    async fn compare_with_record(&mut self, client: &Client) -> anyhow::Result<()> {
        let Some(job) = self.job.as_mut().filter(|job| job.draft.comparison.is_some()) else { return Ok(()) };
        let Draft { intent, folder, .. } = &mut self.draft;
        job.input.announce(client, &intent.name, "comparing");
        let (origin, version) = job.describe(folder, &*client.reporter).await?;
        let Some(comparison) = &job.draft.comparison else { return Ok(()) };

        let image = comparison.compare_image(intent);
        let is_equal = comparison.check(&intent.name, &origin, &version, image, &*client.reporter)?;
        if is_equal {
            client.job_note(&intent.name, "the files and packages are as recorded");
            job.input.recorded_commit = comparison.recorded.commit().map(str::to_owned);
        }
        comparison.notes(intent, &origin).iter().for_each(|note| client.job_note(&intent.name, note));
        Ok(())
    }

    async fn upload_large_mounts(&mut self, client: &Client) -> anyhow::Result<()> {
        let Draft { intent, sent, .. } = &mut self.draft;
        for mount in &mut self.large_mounts {
            fetch::remember_sent(&intent.name, &sent.writable, mount)?;
            let _lists = fetch::add_lists(client, &intent.name, &sent.writable, mount).await?;
            let warning = mount.store_for(client, intent).await?;
            if let Some(warning) = warning {
                client.warn(&warning.cell());
            }
        }
        Ok(())
    }

    /// Uploads a job's mounts and input, and returns their description for its record.
    async fn upload_job(&mut self, client: &Client) -> anyhow::Result<Option<RecordBody>> {
        let Some(job) = self.job.take() else { return Ok(None) };
        let Draft { intent, folder, .. } = &mut self.draft;
        let mut origin = job.draft.record;
        if origin.program.is_empty() {
            origin.program = program(intent);
        }
        job.mounts.store_for(client, intent, &mut origin).await?;
        if job.draft.comparison.is_none() {
            job.input.announce(client, &intent.name, "sending");
        }
        let input = job.input.upload_for(client, intent, folder, &job.draft.sources, &mut origin).await?;
        // A record only has the job's own workload, which can't run again without the others.
        let is_alone = intent.workloads.len() == 1 && intent.uses.is_empty();
        Ok(Some(RecordBody { origin: is_alone.then_some(origin), input }))
    }
}

impl Uploaded {
    /// Submits the workload, and completes its record.
    pub async fn submit(self) -> anyhow::Result<Submitted> {
        let Self { draft, options, keeper, client, record } = self;
        let Draft { mut intent, origin, may_rename, sent, .. } = draft;
        let response = options.send(&client, &intent, &origin, may_rename).await?;
        let is_applied =
            matches!(origin, Origin::Application { .. }) && options.contract.is_none() && options.backup.is_none();
        let applied = is_applied.then(|| read(&response)).transpose()?;

        let Created { id, name, notes } = read(&response)?;
        if let Some(given) = name.filter(|given| may_rename && *given != intent.name) {
            let text = format!("another job has taken this name meanwhile, so this one is called {given}");
            client.job_note(&intent.name, &text);
            intent.name = given;
        }
        if let Some(record) = &record {
            record::send(&client, id, &intent.name, record).await;
        }
        fetch::remember(id, sent.writable)?;
        results::note_submission(id, &intent);
        if options.deletes_data {
            delete_data(&client, id).await?;
        }
        Ok(Submitted { id, intent, keeper, notes, applied, response })
    }
}
