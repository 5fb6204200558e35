//! Installs the default environment of a pixi workspace.
//!
//! pixi installs into the workspace's own folder, where the user's environment is. It therefore gets a stand-in for that folder,
//! with copies of the manifest and the lock file, and links to everything else.

use std::{collections::BTreeMap, fs, os::unix::fs::symlink, path::Path};

use anyhow::Context as _;
use serde::Deserialize;

use super::{
    Target, conda,
    local::place_in_job,
    source::{self, PYPROJECT, Source},
    tool::Installed,
};

const SETTINGS: &str = ".pixi/config.toml";
/// The name of the stand-in, beside the installation.
pub(super) const WORKSPACE: &str = "workspace";

#[derive(Deserialize)]
struct Activation {
    environment_variables: BTreeMap<String, String>,
}

/// Installs the environment beside `folder`, and then moves it there.
pub(super) fn install(source: &Source, target: &Target, folder: &Path) -> anyhow::Result<Installed> {
    let workspace = folder.with_file_name(WORKSPACE);
    create_workspace(source.folder(), &workspace)?;

    let pixi = &source.tool;
    let mut install = pixi.command(&workspace);
    let mut activate = pixi.command(&workspace);
    install.args(["install", "--locked"]);
    activate.args(["shell-hook", "--json", "--frozen"]);
    for command in [&mut install, &mut activate] {
        // Inside `pixi shell`, these would choose the user's own workspace and environment.
        command.env_remove("PIXI_PROJECT_MANIFEST").env_remove("PIXI_ENVIRONMENT_NAME").env_remove("PIXI_IN_SHELL");
        conda::describe_machine(command, target).env("PIXI_OVERRIDE_PLATFORM", conda::platform(target)?);
    }
    pixi.run(&mut install)?;
    let activation: Activation =
        serde_json::from_str(&pixi.read(&mut activate)?).context("cannot read the output of `pixi shell-hook`")?;
    let mut variables = activation.environment_variables;
    variables.retain(|name, _| name == "PIXI_PROJECT_ROOT" || !name.starts_with("PIXI_"));

    let prefix = workspace.join(".pixi/envs/default");
    fs::rename(&prefix, folder)?;
    let paths = Vec::from_iter(place_in_job(source.folder(), &target.sent).map(|place| (workspace, place)));
    Ok(Installed { prefix, variables, python: None, paths })
}

fn create_workspace(project: &Path, workspace: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(workspace.join(".pixi"))?;
    for entry in fs::read_dir(project)? {
        let entry = entry?;
        let stand_in = workspace.join(entry.file_name());
        match entry.file_name().to_str() {
            Some(".pixi") => {}
            Some("pixi.toml" | "pixi.lock" | PYPROJECT) => drop(fs::copy(entry.path(), stand_in)?),
            Some(_) | None => symlink(entry.path(), stand_in)?,
        }
    }

    let own_settings = project.join(SETTINGS);
    let mut settings = toml::Table::new();
    if own_settings.exists() {
        settings = source::read(&own_settings)?.parse().with_context(|| format!("{SETTINGS} is not valid TOML"))?;
    }
    settings.insert("detached-environments".to_owned(), false.into());
    Ok(fs::write(workspace.join(SETTINGS), settings.to_string())?)
}
