//! Finds and runs the user's installers.

use std::{
    collections::BTreeMap,
    env,
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, ensure};

use crate::cli::terminal;

/// The oldest C library that an image must have: that of Ubuntu 22.04, which is older than Debian 12's.
pub(super) const GLIBC: &str = "2.35";
/// The modification time of the files that an installation generates: 2020-01-01, since ZIP files can't hold the year 1970.
pub(super) const FIXED_TIME: u64 = 1_577_836_800;

/// A family of tools that read the same files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Installer {
    Uv,
    Conda,
    Pixi,
}

#[derive(Debug, Clone)]
pub(super) struct Tool {
    pub(super) name: &'static str,
    path: PathBuf,
    /// Whether it installs a list of Tombolo's own, so that its messages would mean nothing to the user.
    pub(super) is_quiet: bool,
}

/// What an installer has left behind.
pub(super) struct Installed {
    /// The folder whose path the files refer to.
    pub(super) prefix: PathBuf,
    /// The variables that activate it there.
    pub(super) variables: BTreeMap<String, String>,
    /// The version of Python that the image must have; `None` if the packages bring their own interpreter.
    pub(super) python: Option<String>,
    /// Further paths of this machine that the files may refer to, and what they mean in the container.
    pub(super) paths: Vec<(PathBuf, PathBuf)>,
}

impl Installer {
    pub(super) fn find(self) -> Option<Tool> {
        match self {
            Self::Uv => on_path("uv"),
            Self::Pixi => on_path("pixi"),
            // These are often shell functions, which export the path of their program.
            Self::Conda => on_path("micromamba")
                .or_else(|| on_path("mamba"))
                .or_else(|| exported("mamba", "MAMBA_EXE"))
                .or_else(|| on_path("conda"))
                .or_else(|| exported("conda", "CONDA_EXE")),
        }
    }

    /// Says how to get it.
    pub(super) const fn advice(self) -> &'static str {
        match self {
            Self::Uv => "install uv, for example with `pipx install uv` (https://docs.astral.sh/uv/)",
            Self::Conda => "install micromamba, mamba or conda (https://mamba.readthedocs.io/)",
            Self::Pixi => "install pixi (https://pixi.sh/)",
        }
    }

    /// Returns the user's variables that change what it installs.
    pub(super) fn settings(self) -> Vec<String> {
        let prefixes: &[&str] = match self {
            Self::Uv => &["UV_PYTHON", "UV_TORCH_BACKEND", "UV_EXCLUDE_NEWER", "UV_NO_DEV", "VIRTUAL_ENV="],
            Self::Conda | Self::Pixi => &["CONDA_OVERRIDE_"],
        };
        let mut settings = Vec::new();
        for (name, value) in env::vars_os() {
            let setting = format!("{}={}", name.display(), value.display());
            if prefixes.iter().any(|prefix| setting.starts_with(prefix)) {
                settings.push(setting);
            }
        }
        settings.sort();
        settings
    }
}

impl Tool {
    pub(super) fn command(&self, folder: &Path) -> Command {
        let mut command = Command::new(&self.path);
        command.current_dir(folder).stdin(Stdio::null());
        // Python then ties its bytecode to the contents of each source file, instead of to its modification time.
        command.env("SOURCE_DATE_EPOCH", FIXED_TIME.to_string()).env("PYC_INVALIDATION_MODE", "CHECKED_HASH");
        command
    }

    /// Runs one of its commands. A terminal shows the tool's progress, whereas a script only gets the output of a failure.
    pub(super) fn run(&self, command: &mut Command) -> anyhow::Result<()> {
        if self.is_quiet || !io::stderr().is_terminal() {
            return self.read(command).map(drop);
        }
        let status = command.stdout(io::stderr()).status().with_context(|| self.cannot_start())?;
        ensure!(status.success(), "{} failed with the message above", self.name);
        Ok(())
    }

    /// Runs one of its commands, and returns the standard output.
    pub(super) fn read(&self, command: &mut Command) -> anyhow::Result<String> {
        let output = command.output().with_context(|| self.cannot_start())?;
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        if !output.status.success() && !self.is_quiet {
            for line in stdout.lines().chain(String::from_utf8_lossy(&output.stderr).lines()) {
                terminal::eprint_line(&terminal::escape_controls(line));
            }
        }
        ensure!(output.status.success(), "{} failed with the message above", self.name);
        Ok(stdout)
    }

    fn cannot_start(&self) -> String {
        format!("cannot run {}", self.path.display())
    }
}

fn on_path(name: &'static str) -> Option<Tool> {
    let path = env::split_paths(&env::var_os("PATH")?).map(|folder| folder.join(name)).find(|path| path.is_file())?;
    Some(Tool { name, path: std::path::absolute(path).ok()?, is_quiet: false })
}

fn exported(name: &'static str, variable: &str) -> Option<Tool> {
    let path = PathBuf::from(env::var_os(variable)?);
    path.is_file().then_some(Tool { name, path, is_quiet: false })
}
