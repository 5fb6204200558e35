//! The mounts of a job: items of the library, providers' data sets, packages, and folders of this machine.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    str::FromStr,
};

use anyhow::{Context as _, bail, ensure};
use compose::SINGLE_FILE;
use daemon_schema::JobOrigin;
use orchestrator::intent::{Image, Intent, Workload};
use rear_proto::{folders::DATA_SET, library::Reference, tasks::JOB_FOLDER};
use system::home;

use super::{input::Sources, record};
use crate::{
    Client, Reporter,
    packages::Packages,
    packing::{
        decisions::Undecided,
        listing::{Purpose, RULES},
        mount::LocalMount,
    },
};

/// One `DIR=SOURCE`.
#[derive(Debug, Clone)]
pub struct Mount {
    pub(crate) target: String,
    source: Source,
}

impl Mount {
    /// Returns the mount of a file or a folder of this machine at an absolute path in the container.
    pub const fn local(target: String, path: String) -> Self {
        Self { target, source: Source::Local(path) }
    }

    /// Returns the path on this machine that it names.
    pub fn local_path(&self) -> Option<&Path> {
        match &self.source {
            Source::Local(path) | Source::Packages(path) => Some(Path::new(path)),
            Source::Reference(_) => None,
        }
    }
}

#[derive(Debug, Clone)]
enum Source {
    Reference(Reference),
    /// A path on this machine, as the user has written it.
    Local(String),
    /// The packages of a file, which aren't activated.
    Packages(String),
}

/// The mounts of a job.
#[derive(Default)]
pub(crate) struct Mounts {
    /// The reference at each path in the container.
    references: BTreeMap<String, String>,
    local: Vec<(String, LocalMount)>,
    packages: Vec<Packages>,
}

impl FromStr for Mount {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        // Docker's form is a list that starts with a key, such as type=bind,source=.,target=/app.
        let Some((target, source)) = text.split_once('=').filter(|(target, _)| target.starts_with('/')) else {
            bail!("write the absolute path in the container first, and then its source, as in /data=./images");
        };
        let target = Path::new(target).components().collect::<PathBuf>().display().to_string();
        ensure!(
            !Path::new(&target).starts_with(JOB_FOLDER),
            "{JOB_FOLDER} is for the job's own files: mount it at /data and, if your program expects it in the working folder, \
         start your command with `ln -s /data data &&`"
        );
        // All of a job's mounts are read-only.
        let source = source.strip_suffix(":ro").filter(|_| !Reference::is_one(source)).unwrap_or(source);
        let source = if Reference::is_one(source) || source.starts_with(DATA_SET) {
            Source::Reference(Reference::of_mount(source).map_err(|refusal| anyhow::anyhow!("{}", refusal.text()))?)
        } else if let Some(file) = source.strip_prefix("packages:") {
            Source::Packages(file.to_owned())
        } else {
            Source::Local(source.to_owned())
        };
        Ok(Self { target, source })
    }
}

impl Mounts {
    /// Lists the files of the local mounts, with the options of the job's `sources`.
    pub(crate) fn list(args: &[Mount], sources: &Sources, undecided: &mut Undecided) -> anyhow::Result<Self> {
        let mut mounts = Self::default();
        for (position, Mount { target, source }) in args.iter().enumerate() {
            ensure!(
                args[..position].iter().all(|earlier| earlier.target != *target),
                "--mount names {target} twice: give each mount a path of its own"
            );
            let reference = match source {
                Source::Reference(reference) => reference.to_string(),
                Source::Packages(file) => {
                    mounts.packages.push(Packages::named(&home::expand(Path::new(file)), target, None, Vec::new())?);
                    continue;
                }
                Source::Local(written) => {
                    let path = home::expand(Path::new(written));
                    ensure!(
                        path.exists(),
                        "--mount: there is no '{written}' on this machine. For a provider's data set, write \
                         {DATA_SET}NAME, and for an item of the library, library.internal/NAME:REVISION"
                    );
                    let mount = LocalMount::list(&path, written.clone(), sources.walk(Purpose::Mount, undecided))
                        .with_context(|| format!("cannot mount {written}"))?;
                    ensure!(
                        !mount.listing.files.is_empty() || mount.listing.left_out.is_empty(),
                        "cannot mount {written}, because all of its files are left out: include them with a line such as \
                         '!*' in {written}/{RULES}"
                    );
                    let reference = mount.reference.clone();
                    mounts.local.push((target.clone(), mount));
                    reference
                }
            };
            mounts.references.insert(target.clone(), reference);
        }
        Ok(mounts)
    }

    pub(crate) fn add_to(&self, workload: &mut Workload) -> anyhow::Result<()> {
        if !self.references.is_empty() {
            workload.mount(self.references.clone());
        }
        for (target, file) in self.local.iter().filter(|(_, mount)| mount.is_file) {
            let Image::Pod(pod) = &mut workload.image else {
                bail!("a WebAssembly component can only mount folders: mount the one that contains {}", file.shown);
            };
            let mounts = pod.containers.iter_mut().flat_map(|container| &mut container.mounts);
            for mount in mounts.filter(|mount| mount.path == *target) {
                mount.sub_path = Some(SINGLE_FILE.to_owned());
            }
        }
        Ok(())
    }

    /// Returns a line about each local mount that starts with `verb`, with its notes.
    pub(crate) fn summary(&self, verb: &str) -> Vec<String> {
        let mut lines = Vec::new();
        for (target, mount) in &self.local {
            lines.push(format!("{verb} {} at {target}: {}", mount.shown, mount.listing.describe(&[])));
            lines.extend(mount.listing.notes.iter().cloned());
        }
        lines
    }

    pub(crate) const fn has_packages(&self) -> bool {
        !self.packages.is_empty()
    }

    /// Asks for the versions of packages that an earlier job had.
    pub(crate) fn repeat_packages(&mut self, earlier: &JobOrigin) {
        self.packages.iter_mut().for_each(|packages| packages.repeat(earlier));
    }

    /// Adds the packages to the job, and describes them for its record.
    pub(crate) async fn add_packages(
        &mut self,
        client: &Client,
        job: &mut Intent,
        origin: &mut JobOrigin,
    ) -> anyhow::Result<()> {
        for packages in std::mem::take(&mut self.packages) {
            let environment = packages.prepare(client, job, |text| client.job_note(&job.name, text)).await?;
            environment.add_to(job)?;
            environment.describe(origin);
        }
        Ok(())
    }

    /// Describes the local mounts for the job's record, before anything is stored.
    pub(crate) async fn describe(&self, origin: &mut JobOrigin, user: &dyn Reporter) -> anyhow::Result<()> {
        for (target, mount) in &self.local {
            let recorded = record::of_mount(user, mount, &origin.salt).await?;
            origin.mounts.insert(target.clone(), recorded);
        }
        Ok(())
    }

    /// Stores the local mounts, makes the job refer to them, and describes them for its record.
    pub(crate) async fn store_for(
        self,
        client: &Client,
        job: &mut Intent,
        origin: &mut JobOrigin,
    ) -> anyhow::Result<()> {
        self.summary("mounting").iter().for_each(|line| client.job_note(&job.name, line));
        for (target, mount) in &self.local {
            let (recorded, warning) = record::store_mount(client, mount, job, &origin.salt).await?;
            origin.mounts.insert(target.clone(), recorded);
            if let Some(warning) = warning {
                client.warn(&warning);
            }
        }
        Ok(())
    }
}
