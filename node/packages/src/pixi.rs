//! Installs the default environment of a pixi workspace.
//!
//! pixi installs into the workspace's own folder, where the user's environment is. It therefore gets a stand-in for that folder,
//! with copies of the manifest and the lock file, and links to everything else.

use std::{collections::BTreeMap, env, fs, os::unix::fs::symlink, path::Path, process::Command};

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use url::Url;

use crate::{
    conda,
    error::Error,
    local::WORKSPACE,
    platform,
    project::{self, PYPROJECT},
    source::Source,
    target::Target,
    tool::{self, Installed, Tool},
    used::UsedFiles,
};

const SETTINGS: &str = ".pixi/config.toml";
/// The first release that activates an environment without installing it.
const OLDEST: &str = "0.53";
/// Earlier releases ignore `PIXI_OVERRIDE_PLATFORM`.
const OLDEST_FOR_OTHER_PLATFORMS: &str = "0.68";
/// The lock file has chosen the packages already, so it may require any version of CUDA, even for a job without a GPU.
const ANY_CUDA: &str = "999";

#[derive(Deserialize)]
struct Activation {
    environment_variables: BTreeMap<String, String>,
}

/// An entry of `pixi list`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Package {
    name: String,
    kind: String,
    /// Its address, or a path on this machine.
    url: Option<String>,
    sha256: Option<String>,
    /// Its entry in the manifest, as a TOML value.
    requested_spec: Option<String>,
}

/// Returns everything that decides what gets installed.
pub(crate) fn inputs(source: &Source, _target: &Target) -> Result<Vec<Vec<u8>>, Error> {
    let mut files = Vec::from(["pixi.lock", "pixi.toml", PYPROJECT].map(str::to_owned));
    for manifest in ["pixi.toml", PYPROJECT] {
        let text = project::read(&source.folder().join(manifest)).unwrap_or_default();
        files.extend(activation_scripts(&text.parse().unwrap_or_default()));
    }
    let mut inputs = tool::variables(&["CONDA_OVERRIDE_"]);
    inputs.extend(files.iter().map(|name| fs::read(source.folder().join(name)).unwrap_or_default()));
    inputs.push(settings(source)?.to_string().into_bytes());
    Ok(inputs)
}

/// Installs the environment beside `folder`, and then moves it there.
pub(crate) fn install(source: &Source, target: &Target, folder: &Path) -> Result<Installed, Error> {
    let pixi = &source.tool;
    pixi.require(if target.is_native { OLDEST } else { OLDEST_FOR_OTHER_PLATFORMS })?;
    let workspace = folder.with_file_name(WORKSPACE);
    create_workspace(source.folder(), &workspace)?;

    let mut list = command(pixi, &workspace, target)?;
    let mut from_pypi: Vec<Package> = ask(pixi, list.args(["list", "--json", "--frozen", "--no-install"]))?;
    from_pypi.retain(|package| package.kind == "pypi");
    let local: Vec<_> = from_pypi.iter().filter(|package| package.is_local()).map(|package| &package.name).collect();

    let mut install = command(pixi, &workspace, target)?;
    if !target.is_native {
        // pixi would run the environment's Python to install these.
        install.arg("install").args(from_pypi.iter().flat_map(|package| ["--skip", &package.name]));
    } else if local.is_empty() {
        install.arg("install");
    } else {
        // Otherwise pixi would take an earlier build from its cache.
        install.arg("reinstall").args(local);
    }
    pixi.run(install.arg("--locked"))?;
    let variables = activate(pixi, &workspace, target)?;

    let prefix = workspace.join(".pixi/envs/default");
    fs::rename(&prefix, folder)?;
    if settings(source)?["run-post-link-scripts"] == "insecure" {
        platform::check_scripts(folder, target)?;
    }
    let mut paths = Vec::from_iter(target.place_of(source.folder()).map(|place| (workspace, place)));
    if !target.is_native && !from_pypi.is_empty() {
        let mut arguments = vec!["--no-deps".to_owned()];
        arguments.extend(from_pypi.iter().map(Package::requirement));
        paths.push(conda::add_with_uv(source, target, folder, &arguments)?);
    }
    Ok(Installed { prefix, variables, python: None, paths, used: UsedFiles::none() })
}

impl Package {
    fn address(&self) -> Option<Url> {
        Url::parse(self.url.as_ref()?.trim_start_matches("direct+")).ok()
    }

    fn is_local(&self) -> bool {
        self.url.is_some() && self.address().is_none_or(|address| address.scheme() == "file")
    }

    /// Returns the argument with which uv installs exactly the locked file, commit or folder.
    fn requirement(&self) -> String {
        let Some(mut address) = self.address() else {
            let path = Path::new(".").join(self.url.as_deref().unwrap_or_default());
            let entry = self.requested_spec.as_ref().and_then(|text| text.parse::<toml::Value>().ok());
            let is_editable = entry.is_some_and(|entry| entry.get("editable") == Some(&true.into()));
            return format!("{}{}", if is_editable { "--editable=" } else { "" }, path.display());
        };
        if address.scheme().starts_with("git+") {
            // A lock file has the commit in the fragment, and the folder in the query.
            let folder = address.query_pairs().find(|(key, _)| key == "subdirectory");
            let folder = folder.map(|(key, value)| format!("{key}={value}"));
            address.set_path(&format!("{}@{}", address.path(), address.fragment().unwrap_or("HEAD")));
            address.set_query(None);
            address.set_fragment(folder.as_deref());
        } else if let Some(digest) = self.sha256.as_ref().filter(|_| address.fragment().is_none()) {
            address.set_fragment(Some(&format!("sha256={digest}")));
        }
        format!("{} @ {address}", self.name)
    }
}

fn command(pixi: &Tool, workspace: &Path, target: &Target) -> Result<Command, Error> {
    let mut command = pixi.command(workspace);
    // Inside `pixi shell`, these would choose the user's own workspace and environment.
    command.env_remove("PIXI_PROJECT_MANIFEST").env_remove("PIXI_ENVIRONMENT_NAME").env_remove("PIXI_IN_SHELL");
    conda::describe_machine(&mut command, target).env("CONDA_OVERRIDE_CUDA", ANY_CUDA);
    command.env("PIXI_OVERRIDE_PLATFORM", platform::conda_name(target)?);
    Ok(command)
}

fn ask<T: DeserializeOwned>(pixi: &Tool, command: &mut Command) -> Result<T, Error> {
    serde_json::from_str(&pixi.read(command)?).map_err(|error| Error::invalid("the output of pixi", error))
}

/// Returns the settings of the user and the project, such as mirrors.
fn settings(source: &Source) -> Result<Value, Error> {
    let mut command = source.tool.command(source.folder());
    ask(&source.tool, command.args(["config", "list", "--json"]).env_remove("PIXI_PROJECT_MANIFEST"))
}

fn activate(pixi: &Tool, workspace: &Path, target: &Target) -> Result<BTreeMap<String, String>, Error> {
    let mut command = pixi.command(workspace);
    // pixi leaves out the variables that its caller has already, as she does inside `pixi shell`.
    command.env_clear().envs(env::vars_os().filter(|(name, _)| name == "HOME" || name == "PATH"));
    command.env("PIXI_OVERRIDE_PLATFORM", platform::conda_name(target)?);
    let activation: Activation = ask(pixi, command.args(["shell-hook", "--json", "--frozen", "--no-install"]))?;
    let mut variables = activation.environment_variables;
    variables.retain(|name, _| name == "PIXI_PROJECT_ROOT" || !name.starts_with("PIXI_"));
    Ok(variables)
}

/// Returns the scripts that a manifest runs on activation, for any feature and platform.
fn activation_scripts(table: &toml::Table) -> Vec<String> {
    let own = table.get("activation").and_then(|activation| activation.get("scripts")?.as_array());
    let own = own.into_iter().flatten().filter_map(toml::Value::as_str).map(str::to_owned);
    own.chain(table.values().filter_map(toml::Value::as_table).flat_map(activation_scripts)).collect()
}

fn create_workspace(project: &Path, workspace: &Path) -> Result<(), Error> {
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
        settings =
            project::read(&own_settings)?.parse().map_err(|error: toml::de::Error| Error::invalid(SETTINGS, error))?;
    }
    settings.insert("detached-environments".to_owned(), false.into());
    Ok(fs::write(workspace.join(SETTINGS), settings.to_string())?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn locked_packages_become_exact_requirements() {
        for (entry, expected) in [
            (json!({"url": "https://example.org/a.whl", "sha256": "12"}), "a @ https://example.org/a.whl#sha256=12"),
            (json!({"url": "direct+https://example.org/a.whl"}), "a @ https://example.org/a.whl"),
            (
                json!({"url": "git+https://example.org/a.git?subdirectory=lib&branch=main#c0ffee"}),
                "a @ git+https://example.org/a.git@c0ffee#subdirectory=lib",
            ),
            (json!({"url": "lib", "requested_spec": "{ path = 'lib', editable = true }"}), "--editable=./lib"),
            (json!({"url": "/wheels/a.whl", "requested_spec": null}), "/wheels/a.whl"),
        ] {
            let package = Package { name: "a".to_owned(), ..serde_json::from_value(entry).unwrap() };
            assert_eq!(package.requirement(), expected);
        }
    }

    #[test]
    fn activation_scripts_are_found_in_every_table() {
        let manifest = "[activation]\nscripts = ['a.sh']\n[tool.pixi.target.linux-64.activation]\nscripts = ['b.sh']";
        assert_eq!(activation_scripts(&manifest.parse().unwrap()), ["a.sh", "b.sh"]);
    }
}
