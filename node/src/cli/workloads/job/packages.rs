//! `job run --packages`: decides which packages a job gets.

use std::path::{Path, PathBuf};

use anyhow::{anyhow, bail};
use clap::Args;
use client::{Client, jobs::input::Sources, packages::Packages};
use daemon::api::schema::JobOrigin;
use orchestrator::intent::{Intent, PACKAGES_FOLDER};
use packages::{Search, SentFolder};

use super::{
    defaults::{self, Interpreter},
    preview,
};
use crate::cli::paths;

/// Debian with a C compiler, on which the full images for Python are built.
const IMAGE_WITH_COMPILER: &str = "buildpack-deps:stable";

#[derive(Debug, Args)]
pub(super) struct PackageArgs {
    /// Install the packages of this file on this machine, and send them with the job: requirements.txt, pyproject.toml,
    /// uv.lock, poetry.lock, a script with inline metadata, environment.yml or pixi.lock [default: such a file in the job's folder,
    /// unless you pass --image or --setup]
    #[arg(long, value_name = "FILE", value_parser = paths())]
    packages: Option<PathBuf>,
    /// Don't look for a file that lists packages
    #[arg(long, conflicts_with = "packages")]
    no_packages: bool,
}

impl PackageArgs {
    pub(super) const fn are_wanted(&self, may_search: bool) -> bool {
        self.packages.is_some() || may_search && !self.no_packages
    }

    /// Returns the packages of a job. If it `may_search`, the user needn't name their file.
    pub(super) fn find(
        &self,
        command: &[String],
        sources: &Sources,
        image: Option<&str>,
        may_search: bool,
    ) -> anyhow::Result<Option<Packages>> {
        if let Some(file) = &self.packages {
            return Packages::named(file, PACKAGES_FOLDER, image, sources.folders()?).map(Some);
        }
        if self.are_wanted(may_search) { search(command, sources) } else { Ok(None) }
    }
}

/// Returns the packages that a job's project lists.
pub(super) fn search(command: &[String], sources: &Sources) -> anyhow::Result<Option<Packages>> {
    let sent = sources.folders()?;
    let folders = project_folders(&sent)?;
    let script = defaults::python_script(command);
    let is_other_language = matches!(defaults::interpreter(command), Some(Interpreter::R | Interpreter::Node));
    let found = Search { folders: &folders, script, is_other_language }.find().map_err(|error| {
        anyhow!("{:#}, or pass --no-packages to run without its packages", anyhow::Error::new(error))
    })?;
    let place = PACKAGES_FOLDER.to_owned();
    Ok(found.map(|source| Packages { source, image: None, is_required: false, is_built_in: false, sent, place }))
}

/// Returns the folders in which the job's project may be.
fn project_folders(sent: &[SentFolder]) -> anyhow::Result<Vec<PathBuf>> {
    // The project is what becomes the job's working folder, unless that is only a part of the current folder.
    let here = Path::new(".").canonicalize()?;
    let mut folders = Vec::new();
    for folder in sent.iter().filter(|folder| folder.name.is_empty()) {
        folders.push(folder.root.strip_prefix(&here).unwrap_or(&folder.root).to_owned());
    }
    if folders.iter().all(|folder| folder.is_relative()) {
        folders.push(PathBuf::new());
    }

    Ok(folders)
}

/// Returns the default image of a job whose packages don't choose one.
pub(super) fn usual_image(command: &[String], sources: &Sources) -> anyhow::Result<String> {
    if defaults::interpreter(command) == Some(Interpreter::Python)
        && let Some(version) =
            project_folders(&sources.folders()?)?.iter().find_map(|folder| packages::pinned_python(folder))
    {
        return Ok(format!("python:{version}-slim"));
    }
    Ok(defaults::image(command).to_owned())
}

/// Adds the packages to a job, and returns the default image that suits them and its command.
pub(super) async fn bring(
    client: &Client,
    packages: Option<Packages>,
    command: &[String],
    usual: &str,
    job: &mut Intent,
    origin: &mut JobOrigin,
) -> anyhow::Result<String> {
    let Some(packages) = packages else { return Ok(usual.to_owned()) };
    // Only the default images are known to have no such tool.
    let runner = defaults::environment_runner(command).filter(|_| !packages.is_required);
    let environment = packages.prepare(client, job, |text| preview::note(&job.name, text)).await?;
    if let Some(tool) = runner.filter(|tool| !environment.has_program(tool)) {
        bail!(
            "the job has no {tool}, since its packages are active already: pass the command that `{tool} run` would \
             start, such as `python train.py`"
        );
    }
    environment.add_to(job)?;
    environment.describe(origin);
    if let Some(version) = environment.python() {
        let variant = if environment.needs_compiler() { "" } else { "-slim" };
        return Ok(format!("python:{version}{variant}"));
    }
    if defaults::interpreter(command).is_some_and(|needed| !environment.has_program(needed.program())) {
        return Ok(usual.to_owned());
    }
    Ok(if environment.needs_compiler() { IMAGE_WITH_COMPILER } else { defaults::PLAIN_IMAGE }.to_owned())
}
