//! Installs a conda environment with micromamba, mamba or conda, and finds the variables that activate it.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs, io,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use serde_json::Value;
use url::Url;

use crate::{
    error::Error,
    local::{entries, path_of_url, read_json},
    platform, project,
    source::{self, Format, Source},
    target::{GLIBC, Target},
    tool::{self, Installed, Installer, Tool},
    used::{self, UsedFiles},
    uv,
};

/// What the solver should assume about the provider, unless the user says otherwise. Drivers for a newer CUDA run this one too.
const CUDA: &str = "12.9";
const LINUX: &str = "5.10";

const PIP_PINS: &str = "PIP_CONSTRAINT";

/// Runs the scripts that `conda activate` runs, and prints the variables.
const ACTIVATION: &str = r#"for script in "$CONDA_PREFIX"/etc/conda/activate.d/*.sh; do
    if [ -e "$script" ]; then . "$script" >&2; fi
done
exec /usr/bin/env -0"#;

/// Returns everything that decides what gets installed.
pub(crate) fn inputs(source: &Source, _target: &Target) -> Result<Vec<Vec<u8>>, Error> {
    let mut inputs = source::with_included_files(&source.file)?;
    inputs.extend(fs::read(source.post_deploy_script()));
    inputs.extend(tool::variables(&["CONDA_OVERRIDE_"]));
    inputs.push(settings(source).into_bytes());
    Ok(inputs)
}

/// Returns the tool's own account of its channels, mirrors and other settings.
fn settings(source: &Source) -> String {
    let tool = &source.tool;
    // mamba took over micromamba's commands in its second version, and had conda's before.
    if tool.name != "conda"
        && let Ok(settings) = tool.read(tool.command(source.folder()).args(["config", "list"]))
    {
        return settings;
    }
    tool.read(tool.command(source.folder()).args(["config", "--show-sources"])).unwrap_or_default()
}

pub(crate) fn install(source: &Source, target: &Target, prefix: &Path) -> Result<Installed, Error> {
    let mut file = source.file.clone();
    let mut pip_arguments = Vec::new();
    if source.format == Format::Conda && !target.is_native {
        let mut document: Value =
            serde_saphyr::from_str(&project::read(&file)?).map_err(|error| Error::invalid("its YAML", error))?;
        pip_arguments = take_pip_arguments(&mut document)?;
        if !pip_arguments.is_empty() {
            file = prefix.with_file_name("environment.yml");
            // JSON is YAML too.
            fs::write(&file, document.to_string())?;
        }
    }

    let mut command = source.tool.command(source.folder());
    if source.format == Format::Conda {
        command.arg("env");
    }
    command.args(["create", "--yes", "--prefix"]).arg(prefix).arg("--file").arg(&file);
    command.env("CONDA_SUBDIR", platform::conda_name(target)?);
    // The environment stays out of `conda env list`, and its pip ignores what the user has installed in her home folder.
    command.env("CONDA_REGISTER_ENVS", "false").env("MAMBA_REGISTER_ENVS", "false").env("PYTHONNOUSERSITE", "1");
    let pins = pins(target, prefix)?;
    command.envs(&pins);
    let created = source.tool.run(describe_machine(&mut command, target));
    // These would also explain a failure.
    platform::check_builds(prefix, target)?;
    platform::check_scripts(prefix, target)?;
    created?;

    let mut paths = Vec::new();
    if !pip_arguments.is_empty() {
        pip_arguments.extend(pins.get(PIP_PINS).map(|url| format!("--constraint={url}")));
        paths.push(add_with_uv(source, target, prefix, &pip_arguments)?);
    }
    let mut used = Some(BTreeSet::new());
    if source.post_deploy_script().exists() {
        used = post_deploy(source, target, prefix, &pins)?;
    }
    if let Some(used) = &mut used {
        used.extend(local_repositories(source));
    }
    let variables = activate(prefix, target)?;
    Ok(Installed { prefix: prefix.to_owned(), variables, python: None, paths, used: UsedFiles::new(used) })
}

/// Returns the variables that keep conda's tools, pip and uv to the recorded versions. They add no package to the environment.
fn pins(target: &Target, prefix: &Path) -> Result<BTreeMap<&'static str, String>, Error> {
    let Some(recorded) = &target.recorded else { return Ok(BTreeMap::new()) };
    let file = prefix.with_file_name("recorded-versions.txt");
    fs::write(&file, recorded.python_pins().join("\n"))?;
    // A path would be split at its spaces.
    let url = Url::from_file_path(&file).map_err(|()| io::Error::from(io::ErrorKind::InvalidFilename))?;

    let mut variables = BTreeMap::from([(PIP_PINS, url.to_string()), ("UV_CONSTRAINT", url.to_string())]);
    let conda = recorded.conda_pins();
    if !conda.is_empty() {
        variables.extend([("CONDA_PINNED_PACKAGES", conda.join("&")), ("MAMBA_PINNED_PACKAGES", conda.join(","))]);
    }
    Ok(variables)
}

/// Returns the channels and pip's indexes that are folders of this machine, with the folders in them, which hold the packages.
fn local_repositories(source: &Source) -> Vec<PathBuf> {
    let document: Value = serde_saphyr::from_str(&project::read(&source.file).unwrap_or_default()).unwrap_or_default();
    let channels = document["channels"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let mut folders = source::local_indexes(&source.file);
    folders.extend(channels.map(|channel| path_of_url(channel).unwrap_or_else(|| source.folder().join(channel))));
    folders.extend(Vec::from_iter(folders.iter().flat_map(|folder| entries(folder))));
    folders.retain(|folder| folder.is_dir());
    folders
}

/// Adds Python packages to an environment whose own Python can't run on this machine. Returns the interpreter that their scripts
/// refer to, and its path in the container.
pub(crate) fn add_with_uv(
    source: &Source,
    target: &Target,
    prefix: &Path,
    arguments: &[String],
) -> Result<(PathBuf, PathBuf), Error> {
    let mut tool = Installer::Uv.find().ok_or(Error::MissingTool(Installer::Uv.advice()))?;
    tool.shows_progress = source.tool.shows_progress;
    let interpreter = uv::add_to_conda(&tool, source.folder(), target, prefix, arguments)?;
    Ok((interpreter, Path::new(&target.place).join("bin/python")))
}

/// Runs the script that completes an environment. Returns the paths in the project that it has opened, unless those are unknown.
fn post_deploy(
    source: &Source,
    target: &Target,
    prefix: &Path,
    pins: &BTreeMap<&str, String>,
) -> Result<Option<BTreeSet<PathBuf>>, Error> {
    if !target.is_native {
        return Err(Error::ForeignPostDeploy);
    }
    let missing = || Error::file("run", Path::new("bash"))(io::ErrorKind::NotFound.into());
    let mut bash = Tool::on_path("bash").ok_or_else(missing)?;
    bash.name = "its post-deploy script";
    bash.shows_progress = source.tool.shows_progress;
    let mut command = bash.command(source.folder());
    command.arg("-e").arg(source.post_deploy_script()).envs(activate(prefix, target)?).envs(pins);

    let mut folders = vec![source.project()];
    folders.extend(target.sent.iter().map(|sent| sent.root.clone()));
    let (ran, opened) = used::opened_during(folders, || bash.run(&mut command));
    ran.map(|()| opened)
}

/// Keeps the solver from choosing packages by this machine's processor, C library and GPU.
pub(crate) fn describe_machine<'a>(command: &'a mut Command, target: &Target) -> &'a mut Command {
    let cuda = if target.has_gpu { CUDA } else { "" };
    let processor = if target.architecture == "amd64" { "x86_64" } else { "aarch64" };
    for (name, value) in [("GLIBC", GLIBC), ("LINUX", LINUX), ("CUDA", cuda), ("ARCHSPEC", processor)] {
        let name = format!("CONDA_OVERRIDE_{name}");
        if env::var_os(&name).is_none() {
            command.env(name, value);
        }
    }
    command
}

/// Removes the section `pip` from an environment, and returns its lines as the arguments of an installer.
fn take_pip_arguments(document: &mut Value) -> Result<Vec<String>, Error> {
    let Some(Value::Array(dependencies)) = document.get_mut("dependencies") else { return Ok(Vec::new()) };
    let mut arguments = Vec::new();
    for section in dependencies.extract_if(.., |dependency| dependency.get("pip").is_some()) {
        for line in section["pip"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            if line.starts_with('-') {
                arguments.extend(shell_words::split(line).map_err(|error| Error::invalid(line, error))?);
            } else {
                arguments.push(line.to_owned());
            }
        }
    }
    Ok(arguments)
}

fn activate(prefix: &Path, target: &Target) -> Result<BTreeMap<String, String>, Error> {
    let programs = prefix.join("bin").display().to_string();
    // Programs for another platform must not hide those of this machine.
    let path = if target.is_native { format!("{programs}:/usr/bin:/bin") } else { format!("/usr/bin:/bin:{programs}") };
    let mut command = Command::new("bash");
    command.args(["-c", ACTIVATION]).current_dir(prefix).stdin(Stdio::null());
    command.env_clear().env("CONDA_PREFIX", prefix).env("PATH", path);
    let output = command.output().map_err(Error::file("run", Path::new("bash")))?;
    if !output.status.success() {
        return Err(Error::Activation(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }

    let mut variables = BTreeMap::new();
    for entry in String::from_utf8_lossy(&output.stdout).split('\0') {
        if let Some((name, value)) = entry.split_once('=')
            && !matches!(name, "_" | "PWD" | "OLDPWD" | "SHLVL")
        {
            variables.insert(name.to_owned(), value.to_owned());
        }
    }

    // Packages can also declare variables, and the file's own `variables` come last.
    let mut declared: Vec<_> =
        fs::read_dir(prefix.join("etc/conda/env_vars.d")).into_iter().flatten().flatten().collect();
    declared.sort_by_key(fs::DirEntry::file_name);
    let mut tables: Vec<_> = declared.iter().map(|entry| read_json(&entry.path())).collect();
    tables.push(read_json(&prefix.join("conda-meta/state"))["env_vars"].clone());
    for (name, value) in tables.iter().filter_map(Value::as_object).flatten() {
        variables.insert(name.clone(), value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    }
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_pip_section_becomes_arguments() {
        let pip = json!({ "pip": ["six >= 1.16; python_version > '3'", "-r 'my list.txt'"] });
        let mut document = json!({ "dependencies": ["python", pip, "pip"] });
        let arguments = take_pip_arguments(&mut document).unwrap();
        assert_eq!(arguments, ["six >= 1.16; python_version > '3'", "-r", "my list.txt"]);
        assert_eq!(document, json!({ "dependencies": ["python", "pip"] }));
    }

    #[test]
    fn activation_has_the_variables_of_scripts_and_of_the_file_but_none_of_the_user() {
        let folder = tempfile::tempdir().unwrap();
        let prefix = folder.path();
        for (name, text) in [
            ("etc/conda/activate.d/gdal.sh", "echo hello; export DATA=$CONDA_PREFIX/share MODE=script"),
            ("conda-meta/state", r#"{"env_vars": {"MODE": "file", "LEVEL": 3}}"#),
        ] {
            fs::create_dir_all(prefix.join(name).parent().unwrap()).unwrap();
            fs::write(prefix.join(name), text).unwrap();
        }
        let target = Target { is_native: true, ..Target::default() };
        let variables = activate(prefix, &target).unwrap();
        assert_eq!(Vec::from_iter(variables.keys()), ["CONDA_PREFIX", "DATA", "LEVEL", "MODE", "PATH"]);
        assert_eq!(Path::new(&variables["DATA"]), prefix.join("share"));
        assert_eq!([&variables["LEVEL"], &variables["MODE"]], ["3", "file"]);
    }
}
