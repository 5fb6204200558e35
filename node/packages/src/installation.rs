//! Provides the packages of a source: from the cache where that has what the tool would install, and otherwise afresh.

use std::{
    fs::File,
    path::{Path, PathBuf},
    time::SystemTime,
};

use kernel::Digest;
use tempfile::TempDir;

use crate::{
    cache::{Record, Slot},
    conda,
    error::Error,
    local::{self, LocalPackage, LocalProject},
    pip, pixi,
    plan::Plan,
    relocation::Relocation,
    source::{Format, Source},
    target::Target,
    tool::Installer,
    uv::{self, Freshness, Uv},
    versions::Versions,
};

/// The first release that has all the options that we pass. It is only asked for after a failure, which it would explain.
const OLDEST_UV: &str = "0.7.21";

/// Packages that are ready to be packed. No other command changes them until this is dropped.
pub struct Installation {
    pub record: Record,
    /// The files of the packages that were built from folders of this machine, which complete those of the record. They are kept
    /// apart, so that an edit needs no new installation of the others.
    pub built: Option<TempDir>,
    /// The folders that they were built from.
    projects: Vec<PathBuf>,
    _slot: Slot,
    /// The lock of another project's slot.
    _shared: Option<File>,
}

/// What the user should know about.
#[derive(Debug)]
pub enum Event<'a> {
    Reusing,
    Installing,
    /// The installation is to have the recorded versions.
    InstallingRecorded,
    /// It has other versions or packages than the record, with the error if the recorded ones couldn't be installed.
    NotAsRecorded(Option<&'a Error>),
    /// The project's own package can't be built, and its list of requirements doesn't ask for it.
    ProjectLeftOut(&'a Error),
    /// An editable package is read from this folder, which the job lacks.
    Unsent(&'a Path),
    /// The job lacks the folder of an editable package, and gets a built copy instead.
    Copied(&'a Path),
}

impl Installation {
    /// Blocks until the packages are ready. `cache` is the folder for all installations.
    ///
    /// # Errors
    /// If the tool fails, or the packages wouldn't work in the target.
    pub fn prepare(cache: &Path, source: &Source, target: &Target, report: &dyn Fn(Event<'_>)) -> Result<Self, Error> {
        let usual = Target { recorded: None, ..target.clone() };
        let Some(mut recorded) = target.recorded.clone().filter(|_| !source.format.is_lock()) else {
            return Self::provide(cache, source, &usual, report);
        };
        if source.format == Format::Conda && recorded.conda.is_empty() {
            // Only an installation can show which of the record's Python packages come from conda.
            let current = Self::provide(cache, source, &usual, report)?;
            if recorded.include(&current.record.versions) {
                return Ok(current);
            }
            recorded.guess_conda(&current.record.versions);
        }

        let pinned = Target { recorded: Some(recorded), ..usual.clone() };
        match Self::provide(cache, source, &pinned, report) {
            Ok(installation) => {
                let is_equal = target.recorded.iter().all(|all| all.include(&installation.record.versions));
                if !is_equal {
                    report(Event::NotAsRecorded(None));
                }
                Ok(installation)
            }
            Err(error @ Error::ToolFailed { .. }) => {
                let installation = Self::provide(cache, source, &usual, report)?;
                report(Event::NotAsRecorded(Some(&error)));
                Ok(installation)
            }
            Err(error) => Err(error),
        }
    }

    fn provide(cache: &Path, source: &Source, target: &Target, report: &dyn Fn(Event<'_>)) -> Result<Self, Error> {
        let slot = Slot::open(cache, source, target)?;
        let installation = match source.format.installer() {
            Installer::Uv => {
                let installed = Self::with_uv(slot, source, target, report);
                if installed.is_err() {
                    source.tool.require(OLDEST_UV)?;
                }
                installed?
            }
            Installer::Conda | Installer::Pixi => Self::with_conda(slot, source, target, report)?,
        };
        for package in installation.record.local.iter().filter(|package| package.is_editable) {
            if package.place.is_none() {
                report(Event::Unsent(&package.path));
            }
        }
        Ok(installation)
    }

    pub fn versions(&self) -> Versions {
        let mut versions = self.record.versions.clone();
        if let Some(built) = &self.built {
            versions.python.extend(Versions::of(built.path()).python);
        }
        versions
    }

    /// Returns whether it was made from files of this machine that aren't in the folders that the job gets.
    pub fn has_unsent_sources(&self, target: &Target) -> bool {
        let is_sent = |path: &Path| target.place_of(path).is_some();
        let mut packages = self.projects.iter().chain(self.record.local.iter().map(|package| &package.path));
        !packages.all(|path| is_sent(path)) || !self.record.used.all(is_sent)
    }

    fn with_uv(slot: Slot, source: &Source, target: &Target, report: &dyn Fn(Event<'_>)) -> Result<Self, Error> {
        let uv = Uv::new(source, target)?;
        let key = |plan: &Plan| slot.key(&[vec![uv.minor_version], plan.description.clone().into_bytes()]);
        // Asking the indexes would take longer than the rest of a short job, so uv's cache may confirm an installation.
        let cached = uv.plan(Freshness::Offline).ok();
        let mut found = cached.as_ref().and_then(|plan| slot.find(key(plan), target));
        let mut plan = cached.unwrap_or_default();
        if found.is_none() {
            // The error may come from something that uv has cached, and that the user has corrected since.
            plan = uv.plan(Freshness::Usual).or_else(|error| uv.plan(Freshness::Refreshed).map_err(|_| error))?;
            found = slot.find(key(&plan), target);
        }
        report(if found.is_some() { Event::Reusing } else { installing(target) });
        let (record, shared) = match found {
            Some(found) => found,
            None => (slot.fill(source, target, key(&plan), |folder| uv.install(&plan, folder))?, None),
        };

        let mut built = build(&uv, &plan.projects, &record.folder, target);
        if let Err(error) = &built
            && source.format == Format::Requirements
            && uv.own_package().is_some()
        {
            plan.projects.retain(|project| project.folder != source.folder());
            let others = build(&uv, &plan.projects, &record.folder, target)?;
            report(Event::ProjectLeftOut(error));
            built = Ok(others);
        }
        for project in plan.projects.iter().filter(|project| project.is_editable) {
            if let Ok(folder) = project.folder.canonicalize()
                && target.place_of(&folder).is_none()
            {
                report(Event::Copied(&folder));
            }
        }
        let projects = plan.projects.iter().filter_map(|project| project.folder.canonicalize().ok()).collect();
        Ok(Self { record, built: built?, projects, _slot: slot, _shared: shared })
    }

    /// Solving takes conda too long, so the files and settings that it would read decide, and those that its script has read.
    fn with_conda(slot: Slot, source: &Source, target: &Target, report: &dyn Fn(Event<'_>)) -> Result<Self, Error> {
        let inputs = conda_inputs(&slot, source, target)?;
        let found = slot.find(inputs, target);
        report(if found.is_some() { Event::Reusing } else { installing(target) });
        let install = if source.format == Format::Pixi { pixi::install } else { conda::install };
        let (record, shared) = match found {
            Some(found) => found,
            None => (slot.fill(source, target, inputs, |folder| install(source, target, folder))?, None),
        };
        Ok(Self { record, built: None, projects: Vec::new(), _slot: slot, _shared: shared })
    }
}

const fn installing(target: &Target) -> Event<'static> {
    if target.recorded.is_some() { Event::InstallingRecorded } else { Event::Installing }
}

fn conda_inputs(slot: &Slot, source: &Source, target: &Target) -> Result<Digest, Error> {
    let mut inputs =
        if source.format == Format::Pixi { pixi::inputs(source, target)? } else { conda::inputs(source, target)? };
    if source.format == Format::Pixi {
        // Its variables name the project's folder.
        inputs.extend(target.place_of(source.folder()).map(|place| place.into_os_string().into_encoded_bytes()));
    }
    if source.format == Format::Conda || source.post_deploy_script().exists() {
        // Unlike a lock file, these may mean something else in another project.
        inputs.push(source.file.as_os_str().as_encoded_bytes().to_vec());
        inputs.push(format!("{:?}", pip::Settings::read(source.folder())).into_bytes());
    }
    Ok(slot.key(&inputs))
}

/// Builds projects, and returns a folder with their files as the container needs them.
fn build(uv: &Uv<'_>, projects: &[LocalProject], others: &Path, target: &Target) -> Result<Option<TempDir>, Error> {
    if projects.is_empty() {
        return Ok(None);
    }
    let folder = uv::private_folder()?;
    let prefix = folder.path().canonicalize()?;
    uv.build(projects, others, &prefix)?;
    let local = LocalPackage::take_all(&prefix, &prefix, target)?;
    local::remove_traces_of_build(&prefix)?;

    let place = PathBuf::from(&target.place);
    let paths = vec![(uv.python.clone(), place.join("bin/python")), (prefix.clone(), place)];
    Relocation::new(paths, LocalPackage::places(&local), SystemTime::UNIX_EPOCH).apply(&prefix)?;
    Ok(Some(folder))
}
