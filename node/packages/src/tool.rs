//! Finds and runs the user's installers.

use std::{
    collections::BTreeMap,
    env,
    fs::File,
    io::{self, Write as _},
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use crate::{error::Error, used::UsedFiles};

/// The modification time of the files that an installation generates: 2020-01-01, since ZIP files can't hold the year 1970.
pub(crate) const FIXED_TIME: u64 = 1_577_836_800;

/// Reads the id of a process or a group, and kills that unless a second line follows. No handler in this program could do so after
/// `SIGKILL`.
const WATCHDOG: &str = r#"read -r id && { read -r _ || kill -s KILL -- "$id"; }"#;

/// A family of tools that read the same files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Installer {
    Uv,
    Conda,
    Pixi,
}

#[derive(Debug, Clone)]
pub struct Tool {
    pub name: &'static str,
    path: PathBuf,
    /// Whether it may write its progress to standard error. Otherwise, its output is only part of an error.
    pub shows_progress: bool,
}

/// What an installer has left behind.
pub(crate) struct Installed {
    /// The folder whose path the files refer to.
    pub(crate) prefix: PathBuf,
    /// The variables that activate it there.
    pub(crate) variables: BTreeMap<String, String>,
    /// The version of Python that the image must have; `None` if the packages bring their own interpreter.
    pub(crate) python: Option<String>,
    /// Further paths of this machine that the files may refer to, and what they mean in the container.
    pub(crate) paths: Vec<(PathBuf, PathBuf)>,
    pub(crate) used: UsedFiles,
}

impl Installer {
    pub fn find(self) -> Option<Tool> {
        match self {
            Self::Uv => Tool::on_path("uv"),
            Self::Pixi => Tool::on_path("pixi"),
            // These are often shell functions, which export the path of their program.
            Self::Conda => Tool::on_path("micromamba")
                .or_else(|| Tool::on_path("mamba"))
                .or_else(|| exported("mamba", "MAMBA_EXE"))
                .or_else(|| Tool::on_path("conda"))
                .or_else(|| exported("conda", "CONDA_EXE")),
        }
    }

    /// Says how to get it.
    pub const fn advice(self) -> &'static str {
        match self {
            Self::Uv => "install uv, for example with `pipx install uv` (https://docs.astral.sh/uv/)",
            Self::Conda => "install micromamba, mamba or conda (https://mamba.readthedocs.io/)",
            Self::Pixi => "install pixi (https://pixi.sh/)",
        }
    }
}

impl Tool {
    pub(crate) fn on_path(name: &'static str) -> Option<Self> {
        let path = which::which(name).ok()?;
        Some(Self { name, path: std::path::absolute(path).ok()?, shows_progress: false })
    }

    pub(crate) fn command(&self, folder: &Path) -> Command {
        let mut command = Command::new(&self.path);
        command.current_dir(folder).stdin(Stdio::null());
        // Python then ties its bytecode to the contents of each source file, instead of to its modification time.
        command.env("SOURCE_DATE_EPOCH", FIXED_TIME.to_string()).env("PYC_INVALIDATION_MODE", "CHECKED_HASH");
        command
    }

    /// Runs one of its commands, which may take long.
    pub(crate) fn run(&self, command: &mut Command) -> Result<(), Error> {
        if !self.shows_progress {
            return self.read(command).map(drop);
        }
        let status = supervise(command.stdout(io::stderr())).map_err(Error::file("run", &self.path))?.status;
        if status.success() { Ok(()) } else { Err(Error::ToolFailed { tool: self.name, output: String::new() }) }
    }

    /// Runs one of its commands, and returns the standard output.
    pub(crate) fn read(&self, command: &mut Command) -> Result<String, Error> {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let output = supervise(command).map_err(Error::file("run", &self.path))?;
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() {
            return Ok(stdout);
        }
        Err(Error::ToolFailed { tool: self.name, output: stdout + &String::from_utf8_lossy(&output.stderr) })
    }
}

/// Runs a command, which is killed if this process ends first. Otherwise, it would keep writing to an unlocked folder.
fn supervise(command: &mut Command) -> io::Result<Output> {
    let mut watchdog = Command::new("/bin/sh");
    watchdog.args(["-c", WATCHDOG]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut watchdog = watchdog.process_group(0).spawn()?;
    let mut pipe = watchdog.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;

    // A group of its own includes its children, but couldn't ask for a password. A terminal's signals reach those by themselves.
    let has_terminal = File::open("/dev/tty").is_ok();
    if !has_terminal {
        command.process_group(0);
    }
    let output = command.spawn().and_then(|child| {
        writeln!(pipe, "{}{}", if has_terminal { "" } else { "-" }, child.id())?;
        let output = child.wait_with_output()?;
        writeln!(pipe)?;
        Ok(output)
    });
    drop(pipe);
    watchdog.wait()?;
    output
}

/// Returns the user's variables whose names start with one of the prefixes.
pub(crate) fn variables(prefixes: &[&str]) -> Vec<Vec<u8>> {
    let mut settings = Vec::new();
    for (name, value) in env::vars_os() {
        let setting = format!("{}={}", name.display(), value.display());
        if prefixes.iter().any(|prefix| setting.starts_with(prefix)) {
            settings.push(setting.into_bytes());
        }
    }
    settings.sort();
    settings
}

fn exported(name: &'static str, variable: &str) -> Option<Tool> {
    let path = PathBuf::from(env::var_os(variable)?);
    path.is_file().then_some(Tool { name, path, shows_progress: false })
}
