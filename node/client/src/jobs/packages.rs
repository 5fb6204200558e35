//! Finds the packages of a job's project, and the default image that suits them.

use std::path::{Path, PathBuf};

use anyhow::{anyhow, bail};
use orchestrator::intent::PACKAGES_FOLDER;
use packages::{Search, SentFolder};

use super::{
    defaults::{self, Interpreter},
    input::Sources,
};
use crate::packages::{Environment, Packages};

/// Debian with a C compiler, on which the full images for Python are built.
const IMAGE_WITH_COMPILER: &str = "buildpack-deps:stable";

/// The image of a job whose user has named none.
pub(crate) struct DefaultImage {
    /// The image unless the packages choose another one.
    pub(crate) usual: String,
    command: Vec<String>,
}

impl DefaultImage {
    pub(crate) fn new(command: &[String], sources: &Sources) -> anyhow::Result<Self> {
        let mut usual = defaults::image(command).to_owned();
        if defaults::interpreter(command) == Some(Interpreter::Python)
            && let Some(version) =
                project_folders(&sources.folders()?)?.iter().find_map(|folder| packages::pinned_python(folder))
        {
            usual = format!("python:{version}-slim");
        }
        if defaults::interpreter(command) == Some(Interpreter::Node)
            && let Some(version) = project_folders(&sources.folders()?)?.iter().find_map(|folder| pinned_node(folder))
        {
            usual = format!("node:{version}-slim");
        }
        Ok(Self { usual, command: command.to_vec() })
    }

    /// Returns the image that suits the command and its packages, which `were_found` unless the user has named their file.
    pub(crate) fn choose(&self, environment: Option<&Environment>, were_found: bool) -> anyhow::Result<String> {
        let Some(environment) = environment else { return Ok(self.usual.clone()) };
        if were_found
            && let Some(tool) = defaults::environment_runner(&self.command)
            && !environment.has_program(tool)
        {
            bail!(
                "the job has no {tool}, since its packages are active already: pass the command that `{tool} run` would \
                 start, such as `python train.py`"
            );
        }
        if let Some(version) = environment.python() {
            let variant = if environment.needs_compiler() { "" } else { "-slim" };
            return Ok(format!("python:{version}{variant}"));
        }
        if defaults::interpreter(&self.command).is_some_and(|needed| !environment.has_program(needed.program())) {
            return Ok(self.usual.clone());
        }
        Ok(if environment.needs_compiler() { IMAGE_WITH_COMPILER } else { defaults::PLAIN_IMAGE }.to_owned())
    }

    /// Returns the sentence that tells the user of the choice.
    pub(crate) fn note(image: &str) -> String {
        format!("using the image {image}; pass --image to use a different one")
    }
}

/// Returns the packages that a job's project lists.
pub(crate) fn search(command: &[String], sources: &Sources) -> anyhow::Result<Option<Packages>> {
    let sent = sources.folders()?;
    let folders = project_folders(&sent)?;
    let script = defaults::python_script(command);
    let is_other_language = matches!(defaults::interpreter(command), Some(Interpreter::R | Interpreter::Node));
    let found = Search { folders: &folders, script, is_other_language }.find().map_err(|error| {
        anyhow!("{:#}, or pass --no-packages to run without its packages", anyhow::Error::new(error))
    })?;
    let place = PACKAGES_FOLDER.to_owned();
    Ok(found.map(|source| Packages {
        source,
        image: None,
        is_required: false,
        is_built_in: false,
        sent,
        place,
        recorded: None,
    }))
}

/// Returns the version of Node.js that a project pins by its number.
fn pinned_node(folder: &Path) -> Option<String> {
    let text = [".nvmrc", ".node-version"].iter().find_map(|name| std::fs::read_to_string(folder.join(name)).ok())?;
    let version = text.trim().trim_prefix("v");
    version.split('.').all(|number| number.parse::<u32>().is_ok()).then(|| version.to_owned())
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
