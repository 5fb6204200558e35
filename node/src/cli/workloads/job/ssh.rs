//! `tombolo ssh-config`: lets OpenSSH reach a shell through `exec`, without an open port.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use daemon::api::schema::Intent;

use super::mounts::{self, MountArg};
use crate::cli::{
    Global,
    client::Client,
    packages::Packages,
    packing, terminal,
    workloads::{
        exec::{self, ExecArgs},
        intents,
    },
};

/// The pause between two looks at a shell that has yet to start.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const DOMAIN: &str = ".tombolo";
/// Where a shell has OpenSSH and rsync. `ssh-server.sh` has this path too.
const TOOLS_FOLDER: &str = "/opt/ssh";
const TOOLS: &str = "channels: [conda-forge, nodefaults]\ndependencies: [openssh, rsync]\n";
const TOOLS_FILE: &str = "openssh.yml";
const KEY_FILE: &str = "id_ed25519";

/// Prints the settings for `~/.ssh/config`, and makes later shells bring OpenSSH.
pub(crate) fn print_config(global: &Global) -> anyhow::Result<()> {
    let folder = folder()?;
    fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let key = folder.join(KEY_FILE);
    if !key.exists() {
        let mut command = Command::new("ssh-keygen");
        command.args(["-q", "-t", "ed25519", "-N", "", "-C", "tombolo", "-f"]).arg(&key).stdin(Stdio::null());
        let status = command.status().context("cannot run ssh-keygen: install OpenSSH's client")?;
        ensure!(status.success(), "ssh-keygen cannot create {}", key.display());
    }
    fs::write(folder.join(TOOLS_FILE), TOOLS)?;
    if let Err(error) = Packages::named(&folder.join(TOOLS_FILE), TOOLS_FOLDER, None, Vec::new()) {
        terminal::eprint_line(&format!("note: for now, ssh only reaches shells whose image has sshd: {error}"));
    }

    // Editors start ssh without the user's PATH and variables.
    let program = system::program::path().context("cannot determine the path of this program")?;
    let data = std::path::absolute(global.own_data_dir().path())?;
    let proxy = [
        word(&program),
        "--data-dir".to_owned(),
        word(&data),
        "ssh-proxy %h".to_owned(),
        word(&key.with_extension("pub")),
    ]
    .join(" ");
    let key = key.display().to_string().replace('%', "%%");
    // Tombolo has authenticated the provider already, and each shell has a new host key.
    let config = format!(
        "
Host *{DOMAIN}
  ProxyCommand {proxy}
  User root
  IdentityFile \"{key}\"
  IdentitiesOnly yes
  StrictHostKeyChecking no
  UserKnownHostsFile /dev/null
  LogLevel ERROR
  ForwardAgent no"
    );
    Ok(config.lines().try_for_each(terminal::print_line)?)
}

/// Runs an SSH server for one connection in the shell that a host name stands for.
pub(crate) async fn proxy(global: &Global, host: &str, key: &Path) -> anyhow::Result<()> {
    let key = fs::read_to_string(key).context("cannot read the key for shells: run `tombolo ssh-config` again")?;
    let name = host.strip_suffix(DOMAIN).unwrap_or(host);
    let client = Client::find(global)?;
    loop {
        let job: Intent = client.read(intents::path(name)?).await?;
        let tasks = job.tasks.filter(|tasks| tasks.is_shell && !tasks.ended);
        let tasks = tasks.with_context(|| format!("{name} is not a running shell: start one with `tombolo shell`"))?;
        if !tasks.running.is_empty() {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let command = ["sh", "-c", include_str!("ssh-server.sh"), "sh", key.trim()].map(str::to_owned);
    exec::exec(global, ExecArgs::piped(format!("{name}/1"), worker::session::later_command(&command))).await
}

/// Returns the mount of OpenSSH, if the user has run `ssh-config` and can install it.
pub(super) fn tools() -> anyhow::Result<Option<MountArg>> {
    let file = folder()?.join(TOOLS_FILE);
    if Packages::named(&file, TOOLS_FOLDER, None, Vec::new()).is_err() {
        return Ok(None);
    }
    mounts::parse(&format!("{TOOLS_FOLDER}=packages:{}", file.display())).map(Some)
}

fn folder() -> anyhow::Result<PathBuf> {
    Ok(packing::cache_folder().context("cannot find your cache folder: set HOME")?.join("ssh"))
}

/// Writes a path as a word of a `ProxyCommand`.
fn word(path: &Path) -> String {
    shell_words::quote(&path.to_string_lossy()).replace('%', "%%")
}
