//! Finds Apptainer or SingularityCE, tries what it can do for this user on this machine, and runs it.

use std::{
    collections::BTreeMap,
    ffi::{CString, OsStr, OsString},
    fmt::Display,
    fs, io,
    os::{fd::OwnedFd, unix::net::UnixListener},
    path::{Path, PathBuf},
    process::{Output, Stdio},
    time::Duration,
};

use driver::{Cause, Reason, lifecycle::Ended, program::WORKER_ARGS};
use kernel::Key;
use rear_proto::tasks::{INHERIT_VARIABLE, JOB_FOLDER, KEY_VARIABLE, READY_LINE, UNMANAGED_VARIABLE};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
    process::{Child, Command},
    time::timeout,
};

use crate::{OwnFiles, slot_folder::SlotFolder, tree};

/// The names of Apptainer and SingularityCE, which have the same origin and the same options.
const NAMES: [&str; 2] = ["apptainer", "singularity"];
/// The starts of the variables that they read. SingularityCE ignores those of Apptainer.
const PREFIXES: [&str; 2] = ["APPTAINER", "SINGULARITY"];
/// The file in a container from which its worker reads its variables.
const VARIABLES_FILE: &str = "/.tombolo/variables";
/// The most output before a worker is ready. An image's start-up scripts may print a few lines.
const GREETING_BYTES: u64 = 64 << 10;
/// A trial takes a fraction of a second, but the program may be on a slow shared disk.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(60);
/// The options that leave a container nothing of the machine: no home folder, no folders that the site's configuration adds,
/// and no variables. The worker must be the first process.
const ISOLATION: [&str; 5] = ["--userns", "--containall", "--no-init", "--no-mount", "bind-paths,hostfs,cwd"];
/// The options that give a container a network of its own, which leads nowhere.
pub(crate) const OWN_NETWORK: [&str; 3] = ["--net", "--network", "none"];

/// An Apptainer that has passed its trial.
#[derive(Debug, Clone)]
pub struct Program {
    path: PathBuf,
    has_overlays: bool,
    /// Whether it can give a container a network of its own.
    pub(crate) has_networks: bool,
}

/// Why Apptainer can't be used.
#[derive(Debug, thiserror::Error)]
#[error("{found}: {remedy}")]
pub struct Unusable {
    pub found: String,
    pub remedy: &'static str,
    /// The program, if it works with containers on the machine's network.
    pub without_networks: Option<Program>,
}

impl Program {
    /// Returns the path of the program, if it is installed.
    pub fn locate() -> Option<PathBuf> {
        NAMES.iter().find_map(|name| which::which(name).ok())
    }

    /// Runs a trial container. Its files go into `folder`, which must be on the disk that slots will use.
    ///
    /// # Errors
    /// If the program is missing, or can't start a container.
    pub async fn try_in(folder: &Path) -> Result<Self, Unusable> {
        let Some(path) = Self::locate() else {
            let remedy = "install it, or load its module first, as in `module load apptainer`";
            let found = "there is no `apptainer` or `singularity` on the PATH".to_owned();
            return Err(Unusable { found, remedy, without_networks: None });
        };
        let folder = folder.join(format!("apptainer-trial-{}", std::process::id()));
        let verdict = Self { path, has_overlays: true, has_networks: true }.judge(&folder).await;
        let _ = tree::remove(&folder);
        verdict
    }

    async fn judge(mut self, folder: &Path) -> Result<Self, Unusable> {
        let Err(isolated) = self.try_overlays(folder).await else { return Ok(self) };
        self.has_networks = false;
        let failure = format!("{} cannot start a container", self.path.display());
        Err(match self.try_overlays(folder).await {
            Ok(()) => Unusable {
                found: format!("{failure} ({isolated})"),
                remedy: "the machine's administrator must allow network namespaces (user.max_net_namespaces); with \
                         `tombolo slurm`, you can instead pass --host-network to run your own tasks on the machine's \
                         network",
                without_networks: Some(self),
            },
            Err(error) => Unusable {
                found: format!("{failure} ({error})"),
                remedy: "use at least Apptainer 1.1 or SingularityCE 3.9, and ask the machine's administrator to \
                         allow user namespaces",
                without_networks: None,
            },
        })
    }

    /// Runs the trial with an overlay, or else without. Overlays need Linux 5.11 or FUSE, and don't work on network file systems.
    async fn try_overlays(&mut self, folder: &Path) -> io::Result<()> {
        self.has_overlays = true;
        if self.run_trial(folder).await.is_ok() {
            return Ok(());
        }
        self.has_overlays = false;
        self.run_trial(folder).await
    }

    /// Starts a worker, which only gets ready if its variables, its volume and its socket have arrived.
    async fn run_trial(&self, folder: &Path) -> io::Result<()> {
        let slot = SlotFolder::new(folder, "trial");
        slot.prepare("trial").await?;
        let root = slot.run().join("root");
        let overlay = slot.run().join("overlay");
        fs::create_dir_all(&overlay)?;
        // Apptainer adds these to every real image.
        for name in ["dev", "etc", "proc", "sys", "tmp", "var/tmp"] {
            fs::create_dir_all(root.join(name))?;
        }
        let own_files = OwnFiles::copy_to(folder.join("program"))?;
        let variables = BTreeMap::from([
            (KEY_VARIABLE.to_owned(), Key::derive("trial", &[]).to_string()),
            (UNMANAGED_VARIABLE.to_owned(), u64::MAX.to_string()),
        ]);

        let mut command = self.exec(&overlay);
        command.args(["--pwd", "/", "--hostname", "trial"]);
        if self.has_networks {
            command.args(OWN_NETWORK);
        }
        command.args(bind(&own_files.folder, driver::program::FOLDER, true)).args(bind(&slot.job(), JOB_FOLDER, false));
        pass_variables(&mut command, &variables, &slot)?;
        command.arg(root).args(own_files.command(WORKER_ARGS)).arg("true");
        let mut worker = timeout(TRIAL_TIMEOUT, start_worker(command, slot.listen()?)).await??;
        // The worker exits when its output is closed.
        worker.stdout = None;
        timeout(TRIAL_TIMEOUT, worker.wait()).await?.map(drop)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether tasks can change the files of their image, as `pip install` does.
    pub const fn has_overlays(&self) -> bool {
        self.has_overlays
    }

    /// Returns a command that is killed when it is dropped.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        // A site's module often sets variables that would mount the user's folders.
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if PREFIXES.iter().any(|prefix| text.starts_with(prefix)) {
                command.env_remove(name);
            }
        }
        command.args(["--silent", "--nocolor"]).stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// Returns the start of a command that runs an isolated container, whose changes to its image go into `overlay`.
    pub(crate) fn exec(&self, overlay: &Path) -> Command {
        let mut command = self.command();
        command.arg("exec").args(ISOLATION);
        if self.has_overlays {
            command.arg("--overlay").arg(overlay);
        }
        command
    }
}

/// Sets one of the program's own variables, whose name is a prefix followed by `ending`.
pub(crate) fn configure(command: &mut Command, ending: &str, value: impl AsRef<OsStr>) {
    for prefix in PREFIXES {
        command.env(format!("{prefix}{ending}"), &value);
    }
}

/// Gives a worker its variables in a file. Apptainer would pass them through a shell script, which ignores some names, such as
/// `UID`, and ends at those that a shell can't have.
pub(crate) fn pass_variables(
    command: &mut Command,
    variables: &BTreeMap<String, String>,
    folder: &SlotFolder,
) -> io::Result<()> {
    let mut entries = Vec::new();
    for (name, value) in variables {
        let entry = CString::new(format!("{name}={value}"));
        let entry = entry.map_err(|_| io::Error::other(format!("the variable {name} contains a null character")))?;
        entries.extend(entry.into_bytes_with_nul());
    }
    let file = folder.run().join("variables");
    fs::write(&file, entries)?;
    command.args(bind(&file, VARIABLES_FILE, true));
    configure(command, &format!("ENV_{INHERIT_VARIABLE}"), VARIABLES_FILE);
    Ok(())
}

/// Starts a container, and waits until its worker is ready.
pub(crate) async fn start_worker(mut command: Command, listener: UnixListener) -> io::Result<Child> {
    // With a group of its own, the container doesn't get the Ctrl-C that is meant for this node.
    command.stdin(OwnedFd::from(listener)).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let mut child = command.spawn()?;
    drop(command);
    if until_ready(&mut child).await {
        return Ok(child);
    }
    succeeded(&child.wait_with_output().await?)?;
    Err(io::Error::other("the worker has exited"))
}

/// Returns whether the worker has started.
async fn until_ready(child: &mut Child) -> bool {
    let Some(output) = &mut child.stdout else { return false };
    let mut lines = BufReader::new(output.take(GREETING_BYTES)).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if line == READY_LINE {
            return true;
        }
    }
    false
}

/// Turns the failure of a command into an error with its message.
pub(crate) fn succeeded(output: &Output) -> io::Result<()> {
    if output.status.success() {
        return Ok(());
    }
    let message = message_in(&String::from_utf8_lossy(&output.stderr));
    Err(io::Error::other(message.unwrap_or_else(|| output.status.to_string())))
}

/// Returns the paragraph that begins with the first error, or else the last line. The first error is the cause of later ones,
/// and a page of help may follow it.
fn message_in(errors: &str) -> Option<String> {
    // Parts of Apptainer use colours despite `--nocolor`.
    let plain = anstream::adapter::strip_str(errors).to_string();
    let lines: Vec<_> = plain.trim().lines().map(str::trim).collect();
    let first_error =
        lines.iter().position(|line| ["FATAL", "ERROR", "Error"].iter().any(|word| line.starts_with(word)));
    let start = first_error.or(lines.len().checked_sub(1))?;
    let mut paragraph = Vec::new();
    for line in lines[start..].iter().take_while(|line| !line.is_empty()) {
        paragraph.push(line.trim_start_matches("FATAL").trim_start_matches("ERROR").trim_start_matches([' ', ':']));
    }
    Some(paragraph.join("; "))
}

pub(crate) fn not_started(error: impl Display) -> Ended {
    Ended::Failure(Reason::new(Cause::NotStarted, format!("Apptainer cannot start the container: {error}")))
}

/// Returns the option that mounts a file or a folder.
pub(crate) fn bind(source: &Path, target: &str, is_read_only: bool) -> [OsString; 2] {
    // The value is a line of CSV, so a comma in a quoted field can't add another source.
    let field = |name: &str, path: &str| format!("\"{name}={}\"", path.replace('"', "\"\""));
    let access = if is_read_only { ",ro" } else { "" };
    let value =
        format!("type=bind,{},{}{access}", field("source", &source.to_string_lossy()), field("destination", target));
    ["--mount".into(), value.into()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_has_the_message_of_its_cause() {
        let cases = [
            ("\x1b[91mERROR  : No network namespace\n\x1b[0m", "No network namespace"),
            ("copying\nERROR:   no overlay\nFATAL:   no container\n", "no overlay; no container"),
            ("Error for command: unknown flag\n\nOptions:\n\nRun it with --help\n", "Error for command: unknown flag"),
            ("a greeting\ntombolo: the worker failed\n\n", "tombolo: the worker failed"),
        ];
        for (errors, message) in cases {
            assert_eq!(message_in(errors).as_deref(), Some(message));
        }
        assert_eq!(message_in("\x1b[0m\n"), None);
    }

    #[test]
    fn a_target_stays_one_field() {
        let [_, value] = bind(Path::new("/a"), r#"/b",source=/home"#, true);
        assert_eq!(value, r#"type=bind,"source=/a","destination=/b"",source=/home",ro"#);
    }
}
