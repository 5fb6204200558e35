//! A systemd user service that runs a node's script. It only starts at boot if the user *lingers*.

use std::{env, fs, path::PathBuf, process::Command};

use anyhow::Context as _;

use super::script::{Script, delete, write_entry};
use crate::cli::system_node::user_services;

pub(super) fn is_available() -> bool {
    user_services(&["show-environment"]).is_some()
}

pub(super) fn unit(script: &Script) -> String {
    format!("{}.service", script.name)
}

/// Looks at the files, since a session of `su` can't reach systemd.
pub(super) fn is_enabled(unit: &str) -> bool {
    symlink(unit).exists()
}

pub(super) fn add(script: &Script) -> anyhow::Result<()> {
    let unit = unit(script);
    write_entry(&folder().join(&unit), &text(script))?;
    run(&["enable", &unit])
}

pub(super) fn remove(script: &Script) -> anyhow::Result<()> {
    let unit = unit(script);
    if folder().join(&unit).exists() {
        delete(&symlink(&unit))?;
        delete(&folder().join(&unit))?;
        user_services(&["daemon-reload"]);
    }
    Ok(())
}

pub(super) fn run(arguments: &[&str]) -> anyhow::Result<()> {
    let failed = || format!("`systemctl --user {}` failed: run it yourself to see why", arguments.join(" "));
    user_services(arguments).map(drop).with_context(failed)
}

pub(super) fn user() -> String {
    output("id", &["-un"]).unwrap_or_else(|| rustix::process::geteuid().as_raw().to_string())
}

pub(super) fn lingers() -> bool {
    output("loginctl", &["show-user", &user(), "--property=Linger"]).is_some_and(|output| output == "Linger=yes")
}

/// Returns whether the user lingers afterwards. Some systems only let an administrator enable that.
pub(super) fn enable_lingering() -> bool {
    lingers() || output("loginctl", &["--no-ask-password", "enable-linger", &user()]).is_some()
}

fn output(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn folder() -> PathBuf {
    env::home_dir().unwrap_or_default().join(".config/systemd/user")
}

fn symlink(unit: &str) -> PathBuf {
    folder().join("default.target.wants").join(unit)
}

fn text(script: &Script) -> String {
    let path = script.path.replace('%', "%%");
    let argument = path.replace('\\', r"\\").replace('"', "\\\"").replace('$', "$$");
    // Several machines may share the home directory. Either the name or the id of this one may change.
    let hosts = [fs::read_to_string("/etc/machine-id").ok(), output("uname", &["-n"])];
    let hosts = hosts.iter().flatten().map(|host| host.trim()).filter(|host| !host.is_empty());
    let hosts = hosts.map(|host| format!("ConditionHost=|{host}\n")).collect::<Vec<_>>().concat();
    format!(
        r#"[Unit]
Description=Tombolo node
ConditionPathExists={path}
{hosts}
[Service]
Type=forking
ExecStart=/bin/sh "{argument}"
Restart=on-failure
RestartSec=5
OOMPolicy=continue

[Install]
WantedBy=default.target
"#
    )
}
