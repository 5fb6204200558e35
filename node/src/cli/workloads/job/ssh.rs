//! `tombolo ssh-config`: lets OpenSSH reach a shell through `exec`, without an open port.

mod exposure;

use std::{
    fs::{self, DirBuilder},
    io::{self, Write as _},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, bail, ensure};
use client::{packing, routes, wait};
use daemon::api::schema::Intent;

use crate::{
    cli::{
        Global,
        workloads::exec::{self, ExecArgs},
    },
    terminal,
};

const DOMAIN: &str = ".tombolo";
const KEY_FILE: &str = "id_ed25519";

/// Prints or installs the settings for `~/.ssh/config`, and says which of the user's own settings are in their way.
pub(crate) fn configure(global: &Global, installs: bool) -> anyhow::Result<()> {
    let settings = settings(global)?;
    let config = std::env::home_dir().context("cannot find your home folder: set HOME")?.join(".ssh/config");
    if installs {
        let own = config.with_file_name("tombolo.conf");
        let line = format!("Include \"{}\"", own.display());
        install(&settings, &own, &line, &config)
            .with_context(|| format!("cannot change {}, which needs the first line `{line}`", config.display()))?;
        terminal::eprint_line(&format!("{} now includes {}", config.display(), own.display()));
    } else {
        settings.lines().try_for_each(terminal::print_line)?;
    }
    if !config.exists() {
        return Ok(());
    }

    let effective = exposure::from_files(&["ssh".into(), "-F".into(), config.into(), format!("shell{DOMAIN}").into()])?;
    if let Some(risk) = exposure::describe(&effective) {
        terminal::eprint_line(&format!("warning: connections will be refused, because {risk}"));
    } else if effective.iter().any(|line| line.strip_prefix("user ").is_some_and(|user| user != "root")) {
        terminal::eprint_line(
            "warning: an earlier `User` overrides these settings: run `tombolo ssh-config --install`",
        );
    }
    Ok(())
}

/// Writes the settings to their `own` file, and makes a `line` the first one of the user's file.
fn install(settings: &str, own: &Path, line: &str, config: &Path) -> anyhow::Result<()> {
    own.parent().map_or(Ok(()), |folder| DirBuilder::new().recursive(true).mode(0o700).create(folder))?;
    replace(own, format!("{}\n", settings.trim_start()).as_bytes())?;
    let old = match fs::read(config) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        old => old?,
    };
    let line = format!("{line}\n");
    if old.starts_with(line.as_bytes()) { Ok(()) } else { replace(config, &[line.as_bytes(), &old].concat()) }
}

/// Replaces a file, or the target of a link, in one step. Only the user can write to the new one, as OpenSSH demands.
fn replace(path: &Path, contents: &[u8]) -> anyhow::Result<()> {
    let path = if path.is_symlink() { path.canonicalize()? } else { path.to_owned() };
    let mut new = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(&path))?;
    new.write_all(contents)?;
    new.as_file().sync_all()?;
    Ok(new.persist(&path).map(drop)?)
}

/// Returns the settings, and creates their key.
fn settings(global: &Global) -> anyhow::Result<String> {
    let folder = folder()?;
    fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let key = folder.join(KEY_FILE);
    if !key.exists() {
        let mut command = Command::new("ssh-keygen");
        command.args(["-q", "-t", "ed25519", "-N", "", "-C", "tombolo", "-f"]).arg(&key).stdin(Stdio::null());
        let status = command.status().context("cannot run ssh-keygen: install OpenSSH's client")?;
        ensure!(status.success(), "ssh-keygen cannot create {}", key.display());
    }

    // Editors start ssh without the user's PATH and variables.
    let program = system::program::path().context("cannot determine the path of this program")?;
    let mut proxy = vec![word(&program)];
    if let Some(api) = global.api().map(str::to_owned).or_else(|| global.fallback_api()) {
        proxy.extend(["--api".to_owned(), word(Path::new(&api))]);
    }
    // A user of the system's node only finds it without a data directory.
    if global.shared_node().is_none() && !global.means_system() {
        proxy.extend(["--data-dir".to_owned(), word(&std::path::absolute(global.own_data_dir().path())?)]);
    }
    proxy.extend(["ssh-proxy %h".to_owned(), word(&key.with_extension("pub"))]);
    let proxy = proxy.join(" ");
    let key = key.display().to_string().replace('%', "%%");
    // Tombolo has authenticated the provider already, and each shell has a new host key.
    Ok(format!(
        "
Host *{DOMAIN}
  ProxyCommand {proxy}
  User root
  IdentityFile \"{key}\"
  IdentitiesOnly yes
  StrictHostKeyChecking no
  UserKnownHostsFile /dev/null
  LogLevel ERROR
  ForwardAgent no
  ForwardX11 no
  GSSAPIDelegateCredentials no"
    ))
}

/// Runs an SSH server for one connection in the shell that a host name stands for.
pub(crate) async fn proxy(global: &Global, host: &str, key: &Path) -> anyhow::Result<()> {
    if let Some(risk) = exposure::describe(&exposure::from_files(&exposure::caller(host))?) {
        bail!("{risk}");
    }
    let key = fs::read_to_string(key).context("cannot read the key for shells: run `tombolo ssh-config` again")?;
    let name = host.trim_suffix(DOMAIN);
    let client = global.client()?;
    wait::until_true(async || {
        let job: Intent = client.read(routes::intent(name)).await?;
        let tasks = job.tasks.filter(|tasks| tasks.is_shell && !tasks.ended);
        let tasks = tasks.with_context(|| format!("{name} is not a running shell: start one with `tombolo shell`"))?;
        Ok(!tasks.running.is_empty())
    })
    .await?;
    let command = ["sh", "-c", include_str!("ssh-server.sh"), "sh", key.trim()].map(str::to_owned);
    exec::exec(global, ExecArgs::piped(format!("{name}/1"), worker::session::later_command(&command))).await
}

fn folder() -> anyhow::Result<PathBuf> {
    Ok(packing::cache_folder().context("cannot find your cache folder: set HOME")?.join("ssh"))
}

/// Writes a path as a word of a `ProxyCommand`.
fn word(path: &Path) -> String {
    shell_words::quote(&path.to_string_lossy()).replace('%', "%%")
}
