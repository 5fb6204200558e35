//! A new job from the record of an earlier one.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow};
use kernel::Digest;
use layout::program;
use orchestrator::{
    intent::{Constraints, Intent, NotifyOn, PACKAGES_FOLDER},
    local_images::{Source, escaped, unescaped},
};

use super::{
    comparison::{Comparison, add_variables},
    draft::{Draft, JobDraft, TaskValues},
};
use crate::{
    Client, Reporter,
    events::Event,
    jobs::{
        after::EarlierJobs,
        defaults,
        input::Sources,
        mounts::Mount,
        packages,
        repetition::{RecordedImage, Repetition, check_in_project},
    },
    packages::Packages,
    text::listed,
};

/// A recorded job, with the parts that the user replaces.
pub struct Rerun {
    pub recorded: Repetition,
    /// The file that has the record, which is no part of the input.
    pub file: Option<PathBuf>,
    /// The values of the job's variables, and those that the record hides.
    pub values: BTreeMap<String, String>,
    /// Whether it runs even if something differs from the record.
    pub force: bool,
    pub name: Option<String>,
    /// Without paths, the recorded ones count.
    pub sources: Sources,
    pub mounts: Vec<Mount>,
    pub packages: Option<PathBuf>,
    pub image: Option<String>,
    pub place: Option<Constraints>,
    pub notify: Option<NotifyOn>,
}

impl Rerun {
    pub(super) async fn draft(mut self, node: Option<&Client>, user: &dyn Reporter) -> anyhow::Result<Draft> {
        let variables = self.recorded.supply(std::mem::take(&mut self.values))?;
        let name = match &self.name {
            Some(name) => name.clone(),
            None => {
                let recorded = self.recorded.record.metadata.get("name").map_or("job", String::as_str);
                defaults::next_name(node, &[format!("{recorded}-rerun")]).await?
            }
        };
        let (mut intent, components) = self.intent(&name)?;
        let earlier = earlier_jobs(node, &mut self.recorded, &name, user).await?;
        if let Some(worker) = intent.worker_mut() {
            worker.after.clone_from(&earlier.named);
            let may_fail = &self.recorded.record.status.after_any;
            worker.may_fail = earlier.named.iter().filter(|job| may_fail.contains(job)).copied().collect();
        }
        let outs = intent.worker().map(|worker| worker.out.clone()).unwrap_or_default();
        let values = self.recorded.values_for(&mut intent)?;
        let sources = if self.sources.paths.is_empty() {
            self.recorded.sources(self.sources.follow_links)?
        } else {
            self.sources.clone()
        };
        let mounts = self.mounts()?;
        let mut packages = self.packages(&intent, &sources)?;
        if let Some(packages) = &mut packages {
            packages.repeat(&self.recorded.origin);
        }
        let written = self.image.as_ref().unwrap_or(&self.recorded.origin.program);
        let record = self.recorded.new_origin(written.clone(), variables.clone());
        add_variables(&mut intent, &variables);

        let image = self.recorded.image();
        if let RecordedImage::Pinned(image) = image
            && self.image.is_none()
        {
            set_image(&mut intent, image);
        }
        // An image of this machine with the same tag must not stand in for one that a provider had.
        let uses_local_images = self.image.is_some() || matches!(image, RecordedImage::Sent(_) | RecordedImage::Unused);

        let values = TaskValues::Recorded { values, has_stdin: self.recorded.origin.stdin.is_some() };
        let comparison = Comparison {
            recorded: self.recorded,
            file: self.file,
            outs,
            earlier_outs: earlier.outs(),
            force: self.force,
        };
        let job = JobDraft { sources, mounts, earlier, record, comparison: Some(comparison), ..JobDraft::default() };
        Ok(Draft {
            may_rename: self.name.is_none(),
            uses_local_images,
            packages,
            components,
            job: Some((job, values)),
            ..Draft::new(intent)
        })
    }

    /// Returns the recorded job without its files, and the component that it runs.
    fn intent(&self, name: &str) -> anyhow::Result<(Intent, Vec<Vec<u8>>)> {
        let mut components = Vec::new();
        let mut intent = self.recorded.parse(name)?.resolve(|path| {
            check_in_project(Path::new(path), "`tombolo job run`")?;
            let bytes = fs::read(path).with_context(|| format!("cannot read {path}"))?;
            let component = (Digest::of(&bytes), bytes.len() as u64);
            components.push(bytes);
            anyhow::Ok(component)
        })?;
        intent.notify = self.notify.or(intent.notify);
        if let Some(place) = &self.place {
            intent.place = place.clone();
        }
        if let Some(image) = &self.image {
            set_image(&mut intent, &escaped(image));
        } else if let Source::Archive(path) = Source::of(&program(&intent)) {
            check_in_project(Path::new(&unescaped(path)), "--image")?;
        }
        Ok((intent, components))
    }

    fn mounts(&self) -> anyhow::Result<Vec<Mount>> {
        let replaced: BTreeSet<_> = self.mounts.iter().map(|mount| &mount.target).collect();
        let mut all = self.mounts.clone();
        for text in self.recorded.mounts() {
            let mount: Mount = text.parse().with_context(|| format!("the record has an invalid mount {text}"))?;
            if replaced.contains(&mount.target) {
                continue;
            }
            if let Some(path) = mount.local_path() {
                check_in_project(path, &format!("--mount {}=PATH", mount.target))?;
            }
            all.push(mount);
        }
        Ok(all)
    }

    fn packages(&self, job: &Intent, sources: &Sources) -> anyhow::Result<Option<Packages>> {
        let image = program(job);
        let file = match (&self.packages, self.recorded.origin.packages.get(PACKAGES_FOLDER)) {
            (Some(file), _) => file.as_path(),
            (None, None) => return Ok(None),
            (None, Some(recorded)) => {
                let file = Path::new(&recorded.file);
                // The usual search also finds the file of a workspace above this folder, and knows which member this is.
                let command = job.job().map(|(component, _)| component.command()).unwrap_or_default();
                if let Ok(Some(found)) = packages::search(&command, sources)
                    && Path::new(&found.source.shown).file_name() == file.file_name()
                    && (found.source.shown == recorded.file || file.is_absolute())
                {
                    return Ok(Some(Packages { image: Some(image), is_required: true, ..found }));
                }
                check_in_project(file, "--packages")?;
                file
            }
        };
        Packages::named(file, PACKAGES_FOLDER, Some(&image), sources.folders()?).map(Some)
    }
}

/// Finds the jobs whose results the recorded one got with `--after`. If they are gone, the user's folder must have those results.
async fn earlier_jobs(
    node: Option<&Client>,
    recorded: &mut Repetition,
    name: &str,
    user: &dyn Reporter,
) -> anyhow::Result<EarlierJobs> {
    let ids: Vec<_> = recorded.record.status.after.iter().map(ToString::to_string).collect();
    if ids.is_empty() {
        return Ok(EarlierJobs::default());
    }
    let found = match node {
        Some(node) => EarlierJobs::find(node, &ids).await,
        None => Err(anyhow!("there is no node to ask")),
    };
    let error = match found {
        Ok(jobs) => {
            let text = format!("using the stored results of {}, rather than your copies", listed(&jobs.names()));
            user.report(Event::Job { name, text: &text });
            return Ok(jobs);
        }
        Err(error) => error,
    };
    let are_listed = recorded.expect_earlier_results_here();
    if !are_listed {
        return Err(error.context("cannot find a job that this one waited for: start it again with `tombolo job run`"));
    }
    let text = "the jobs that it waited for aren't available, so their results must be among the files of --in";
    user.report(Event::Job { name, text });
    Ok(EarlierJobs::default())
}

fn set_image(job: &mut Intent, image: &str) {
    job.image_names_mut().for_each(|(reference, _)| image.clone_into(reference));
}
