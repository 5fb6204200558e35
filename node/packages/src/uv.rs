//! Asks uv which Python packages a source means, and installs them in a virtual environment.

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;
use url::Url;

use crate::{
    error::Error,
    local::LocalProject,
    pip,
    plan::Plan,
    poetry,
    project::{self, PYPROJECT, Project, SETUP},
    source::{self, Format, Source},
    target::{GLIBC, Target},
    tool::{Installed, Tool},
    used::UsedFiles,
    venv, versions,
    wheelhouse::{self, LocalWheel},
};

/// The file with the versions for a repeated job.
const PINS: &str = "recorded-versions.txt";

/// uv, with the Python and the settings for one source.
pub(crate) struct Uv<'a> {
    source: &'a Source,
    target: &'a Target,
    pip: pip::Settings,
    /// Holds an empty virtual environment, and the files that are written for uv.
    scratch: TempDir,
    /// The interpreter of that environment.
    pub(crate) python: PathBuf,
    pub(crate) minor_version: u8,
}

/// How far uv trusts its cache.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Freshness {
    Offline,
    Usual,
    Refreshed,
}

impl<'a> Uv<'a> {
    pub(crate) fn new(source: &'a Source, target: &'a Target) -> Result<Self, Error> {
        let scratch = private_folder()?;
        let prefix = scratch.path().canonicalize()?.join("python");
        let python = create_environment(&source.tool, source.folder(), python_request(source, target)?, &prefix)?;
        let minor_version = venv::minor_version(&prefix).ok_or(Error::OtherPython)?;
        let mut pip = pip::Settings::read(source.folder());
        if source.format == Format::Requirements {
            pip.yield_to(&source::with_included_files(&source.file)?.join(&b'\n'));
        }
        Ok(Self { source, target, pip, scratch, python, minor_version })
    }

    /// Returns what would be installed now.
    pub(crate) fn plan(&self, freshness: Freshness) -> Result<Plan, Error> {
        let folder = self.source.folder();
        if self.source.format == Format::PoetryLock {
            let (mut description, mut projects) = poetry::Lock::read(&self.source.file)?.requirements(folder)?;
            // After an edit, Poetry has to confirm that the lock file still fits.
            description += &project::read(&folder.join(PYPROJECT))?;
            if self.own_package().is_some() {
                let folder = folder.to_owned();
                projects.push(LocalProject { name: String::new(), folder, is_editable: true, marker: None });
            }
            return Ok(Plan { description, projects, ..Plan::default() });
        }

        if self.source.format == Format::UvLock {
            let wheels = wheelhouse::in_lock(&project::read(&self.source.file)?, folder);
            return self.read_plan(self.resolve(freshness)?, wheels);
        }
        self.choose_pins(freshness)?;
        let mut list = self.resolve(freshness)?;
        list.args(self.pins_option()).args(["--no-annotate", "--emit-index-annotation"]);
        let list =
            self.source.tool.read(list.args(["--emit-index-url", "--emit-find-links", "--emit-build-options"]))?;

        let mut command = self.resolve(freshness)?;
        command.args(self.pins_option());
        let mut plan = self.read_plan(command, wheelhouse::in_requirements(&list))?;
        // Offline, uv skips an index that it has never seen, so a new one must count even if it supplies no package.
        plan.description.extend(list.lines().filter(|line| line.starts_with("--")));
        Ok(plan)
    }

    /// Pins each package to its recorded version where that fits the source, and otherwise to the one that uv chooses.
    fn choose_pins(&self, freshness: Freshness) -> Result<(), Error> {
        let Some(recorded) = &self.target.recorded else { return Ok(()) };
        // uv prefers the versions in its output file. As constraints, a single one that no longer fits would fail them all.
        let file = self.scratch.path().join(PINS);
        fs::write(&file, recorded.python_pins().join("\n"))?;
        self.source.tool.read(self.resolve(freshness)?.arg("--output-file").arg(&file))?;

        let chosen = project::read(&file)?;
        let words = chosen.lines().filter_map(|line| line.split_whitespace().next());
        let pins =
            words.filter(|word| word.split_once("==").is_some_and(|(name, version)| versions::is_pin(name, version)));
        Ok(fs::write(&file, Vec::from_iter(pins).join("\n"))?)
    }

    /// Returns the option that applies the pins of the latest plan.
    fn pins_option(&self) -> Option<String> {
        self.target.recorded.as_ref()?;
        // uv would split a path at its spaces.
        let url = Url::from_file_path(self.scratch.path().join(PINS)).ok()?;
        Some(format!("--constraint={url}"))
    }

    fn read_plan(&self, mut command: Command, wheels: Vec<LocalWheel>) -> Result<Plan, Error> {
        let folder = self.source.folder();
        command.args(wheels.iter().map(|wheel| format!("--no-emit-package={}", wheel.name)));
        let mut plan = Plan::parse(&self.source.tool.read(command.args(["--format", "pylock.toml"]))?, folder)?;
        if !plan.projects.is_empty() {
            // uv may have cached the dependencies of a folder whose build reads them from another file.
            // Upgrading a package refreshes it, and also works offline.
            let option = if self.source.format == Format::UvLock { "refresh" } else { "upgrade" };
            command.args(plan.projects.iter().map(|project| format!("--{option}-package={}", project.name)));
            plan = Plan::parse(&self.source.tool.read(&mut command)?, folder)?;
        }
        for LocalWheel { name, description } in wheels {
            plan.description += &description;
            plan.local_files.push(name);
        }
        Ok(plan)
    }

    /// Installs a plan in `prefix`, except for its projects.
    pub(crate) fn install(&self, plan: &Plan, prefix: &Path) -> Result<Installed, Error> {
        let Source { tool, file, format, .. } = self.source;
        let folder = self.source.folder();
        tool.run(tool.command(folder).args(["venv", "--quiet", "--python"]).arg(&self.python).arg(prefix))?;
        let python = prefix.join("bin/python");
        let projects: Vec<_> = plan.projects.iter().map(|project| &project.name).collect();

        let mut command = self.command()?;
        if *format == Format::UvLock {
            command.args(["sync", "--locked"]).env("UV_PROJECT_ENVIRONMENT", prefix).env_remove("VIRTUAL_ENV");
            command.args(projects.iter().map(|name| format!("--no-install-package={name}")));
        } else if *format == Format::PoetryLock {
            if let Some(poetry) = Tool::on_path("poetry") {
                poetry.read(poetry.command(folder).args(["check", "--lock"]))?;
            }
            let list = self.write_list(&poetry::Lock::read(file)?.requirements(folder)?.0)?;
            command.args(["pip", "install", "--no-deps", "--index-strategy=unsafe-first-match", "-r"]).arg(list);
        } else {
            command.args(["pip", "install", "--requirement"]).arg(file).args(self.dev_group()).args(self.pins_option());
            command.args(self.own_package().into_iter().flat_map(|name| ["--requirement", name]));
            // uv caches a folder's dependencies separately for each way of installing it.
            command.args(projects.iter().map(|name| format!("--reinstall-package={name}")));
        }
        command.args(plan.local_files.iter().map(|name| format!("--reinstall-package={name}")));
        // The mount is read-only, so Python would otherwise compile each module at every start.
        tool.run(command.args(for_platform(self.target)?).arg("--compile-bytecode").arg("--python").arg(&python))?;
        if !matches!(format, Format::UvLock | Format::PoetryLock) && !projects.is_empty() {
            tool.read(tool.command(folder).args(["pip", "uninstall", "--python"]).arg(&python).args(projects))?;
        }

        venv::use_python_of_image(prefix, self.minor_version)?;
        let variables = BTreeMap::from([
            ("PATH".to_owned(), prefix.join("bin").display().to_string()),
            ("VIRTUAL_ENV".to_owned(), prefix.display().to_string()),
            // This shows the packages to the image's own programs, such as pip.
            ("PYTHONUSERBASE".to_owned(), prefix.display().to_string()),
        ]);
        let python = Some(format!("3.{}", self.minor_version));
        Ok(Installed { prefix: prefix.to_owned(), variables, python, paths: Vec::new(), used: UsedFiles::none() })
    }

    /// Builds projects afresh, and installs only them in `prefix`. `others` is the installation of their dependencies.
    pub(crate) fn build(&self, projects: &[LocalProject], others: &Path, prefix: &Path) -> Result<(), Error> {
        // A build without isolation imports the dependencies.
        let site = format!("lib/python3.{}/site-packages", self.minor_version);
        let link = self.scratch.path().join("python").join(&site).join("others.pth");
        fs::write(link, others.join(&site).as_os_str().as_encoded_bytes())?;

        let lines = projects.iter().map(|project| project.requirement(self.target));
        let list = self.write_list(&lines.collect::<Result<String, _>>()?)?;
        let mut command = self.command()?;
        command.args(["pip", "install", "--no-deps", "--reinstall", "--link-mode=copy", "-r"]).arg(list);
        command.arg("--python").arg(&self.python).arg("--prefix").arg(prefix).args(for_platform(self.target)?);
        self.source.tool.run(command.env("PYTHONDONTWRITEBYTECODE", "1"))
    }

    /// Returns the file that describes the project's own package, if that is installed too.
    pub(crate) fn own_package(&self) -> Option<&'static str> {
        let folder = self.source.folder();
        let is_package = Project::read(folder).is_some_and(|project| project.is_package);
        match self.source.format {
            Format::Project if !is_package && folder.join(SETUP).exists() => Some(SETUP),
            Format::Project | Format::PoetryLock => is_package.then_some(PYPROJECT),
            Format::Requirements => (is_package && self.source.file.ends_with("requirements.txt")).then_some(PYPROJECT),
            Format::Script | Format::UvLock | Format::Conda | Format::CondaPins | Format::Pixi => None,
        }
    }

    /// Returns the option for the tools of development, which `uv sync` would install.
    fn dev_group(&self) -> Option<&'static str> {
        let has_group = Project::read(self.source.folder()).is_some_and(|project| project.has_dev_group);
        (has_group && self.source.format == Format::Project).then_some("--group=dev")
    }

    fn resolve(&self, freshness: Freshness) -> Result<Command, Error> {
        let mut command = self.command()?;
        if self.source.format == Format::UvLock {
            command.args(["export", "--locked"]);
        } else {
            command.args(["pip", "compile"]).args(self.dev_group()).args(for_platform(self.target)?);
            if self.own_package().is_some() {
                command.arg(self.write_list("--editable .")?);
            }
            if self.own_package().is_none() || self.source.format != Format::Project {
                command.arg(&self.source.file);
            }
        }
        command.args(["--no-header", "--color=never", "--python"]).arg(&self.python).args(match freshness {
            Freshness::Offline => Some("--offline"),
            Freshness::Usual => None,
            Freshness::Refreshed => Some("--refresh"),
        });
        Ok(command)
    }

    fn command(&self) -> Result<Command, Error> {
        let mut command = self.source.tool.command(self.source.folder());
        // uv's lock file names its own indexes, and would count as outdated with others.
        if self.source.format != Format::UvLock {
            self.pip.apply(&mut command, self.scratch.path())?;
        }
        Ok(command)
    }

    fn write_list(&self, requirements: &str) -> Result<PathBuf, Error> {
        let file = self.scratch.path().join("requirements.txt");
        fs::write(&file, requirements)?;
        Ok(file)
    }
}

/// Adds packages to a conda environment whose own pip can't run on this machine. Returns the interpreter that scripts refer to.
pub(crate) fn add_to_conda(
    uv: &Tool,
    folder: &Path,
    target: &Target,
    prefix: &Path,
    arguments: &[String],
) -> Result<PathBuf, Error> {
    let minor = venv::minor_version(prefix).ok_or(Error::NoPython)?;
    let interpreter = create_environment(uv, folder, Some(format!("3.{minor}")), &prefix.with_file_name("python"))?;
    let mut command = uv.command(folder);
    let scratch = private_folder()?;
    pip::Settings::read(folder).apply(&mut command, scratch.path())?;
    // pip builds a local folder afresh, and uv only does so after `--refresh`.
    let refresh = env::var_os("UV_OFFLINE").is_none().then_some("--refresh");
    command.args(["pip", "install", "--compile-bytecode"]).args(refresh).args(for_platform(target)?);
    uv.run(command.arg("--python").arg(&interpreter).arg("--prefix").arg(prefix).args(arguments))?;
    Ok(interpreter)
}

pub(crate) fn private_folder() -> Result<TempDir, Error> {
    let permissions = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    Ok(tempfile::Builder::new().prefix("tombolo-").permissions(permissions).tempdir()?)
}

/// Returns the version of Python to ask for; `None` to let uv find the project's.
fn python_request(source: &Source, target: &Target) -> Result<Option<String>, Error> {
    // `uv python find` ignores this variable.
    if let Some(request) = target.python.clone().or_else(|| env::var("UV_PYTHON").ok()) {
        return Ok(Some(request));
    }
    if source.format == Format::PoetryLock && source::pinned_python(source.folder()).is_none() {
        return Ok(poetry::Lock::read(&source.file)?.python());
    }
    if source.format != Format::Script {
        return Ok(None);
    }
    let metadata = source::inline_metadata(&project::read(&source.file)?);
    let metadata = metadata.ok_or(Error::Unusable("it has no block that starts with `# /// script`"))?;
    let metadata: toml::Table =
        toml::from_str(&metadata).map_err(|error| Error::invalid("its `# /// script` block", error))?;
    let Some(versions) = metadata.get("requires-python").and_then(toml::Value::as_str) else { return Ok(None) };
    // uv also considers `.python-version` here, but fails if it has to download a version.
    let mut command = source.tool.command(source.folder());
    let found = source.tool.read(command.args(["python", "find", "--script"]).arg(&source.file));
    Ok(Some(found.as_deref().unwrap_or(versions).trim().to_owned()))
}

/// Creates an empty virtual environment, and returns its interpreter.
fn create_environment(uv: &Tool, folder: &Path, request: Option<String>, prefix: &Path) -> Result<PathBuf, Error> {
    // `uv python find` also considers the environment that the user works in, but only `uv venv` downloads a missing version.
    let found = uv.read(uv.command(folder).args(["python", "find"]).args(&request));
    let mut command = uv.command(folder);
    command.args(["venv", "--quiet"]).arg(prefix);
    if let Some(python) = found.ok().or(request) {
        command.args(["--python", python.trim()]);
    }
    uv.run(&mut command)?;
    Ok(prefix.join("bin/python"))
}

fn for_platform(target: &Target) -> Result<[String; 2], Error> {
    let processor = match &*target.architecture {
        "amd64" => "x86_64",
        "arm64" => "aarch64",
        other => return Err(Error::Architecture(other.to_owned())),
    };
    Ok(["--python-platform".to_owned(), format!("{processor}-manylinux_{}", GLIBC.replace('.', "_"))])
}
