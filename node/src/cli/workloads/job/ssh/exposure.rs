//! Finds the SSH settings that would open the user's machine to a provider.
//!
//! OpenSSH keeps the first value of each setting, so an earlier `Host *` overrides ours. What the user asks for on the command line, as
//! with `ssh -A`, is deliberate.

use std::{
    ffi::{OsStr, OsString},
    fs,
    os::unix::{ffi::OsStrExt as _, process::parent_id},
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context as _, ensure};

const REMOTE_FORWARD: &str = "RemoteForward";
const RISKS: [&str; 4] = ["ForwardAgent", "ForwardX11", "GSSAPIDelegateCredentials", REMOTE_FORWARD];

/// Returns the command of the `ssh` that has started this program. Where the system doesn't tell, that is a plain one for the host.
pub(super) fn caller(host: &str) -> Vec<OsString> {
    let line = fs::read(format!("/proc/{}/cmdline", parent_id())).unwrap_or_default();
    let words = line.strip_suffix(b"\0").unwrap_or(&line).split(|byte| *byte == 0);
    let words: Vec<_> = words.map(|word| OsStr::from_bytes(word).to_owned()).collect();
    let is_ssh = words.first().is_some_and(|program| Path::new(program).ends_with("ssh"));
    if is_ssh { words } else { vec!["ssh".into(), host.into()] }
}

/// Returns the settings of an `ssh` command that come from files, as `ssh -G` prints them.
pub(super) fn from_files(command: &[OsString]) -> anyhow::Result<Vec<String>> {
    let (program, arguments) = command.split_first().context("the command is empty")?;
    let mut without_files: Vec<OsString> = vec!["-F".into(), "/dev/null".into()];
    for word in arguments {
        let is_file = without_files
            .last()
            .is_some_and(|last| last.as_bytes().starts_with(b"-") && last.as_bytes().ends_with(b"F"));
        without_files.push(match word.as_bytes() {
            _ if is_file => "/dev/null".into(),
            [b'-', b'F', _, ..] => "-F/dev/null".into(),
            _ => word.clone(),
        });
    }
    let typed = settings(program, &without_files)?;
    Ok(settings(program, arguments)?.into_iter().filter(|line| !typed.contains(line)).collect())
}

/// Says which of the settings are a risk, and how to correct them.
pub(super) fn describe(settings: &[String]) -> Option<String> {
    let is_on = |name: &&str| {
        let mut pairs = settings.iter().filter_map(|line| line.split_once(' '));
        pairs.any(|(key, value)| key.eq_ignore_ascii_case(name) && value != "no")
    };
    let risks: Vec<_> = RISKS.into_iter().filter(is_on).collect();
    // Forwarded ports add up, whichever block comes first.
    let install = if risks.contains(&REMOTE_FORWARD) { "" } else { "run `tombolo ssh-config --install`, or " };
    (!risks.is_empty()).then(|| {
        format!(
            "your SSH settings would open this machine to the shell's provider, with {}: {install}exclude shells from \
             the block that sets this, as in `Host * !*.tombolo`",
            risks.join(" and ")
        )
    })
}

fn settings(program: &OsStr, arguments: &[OsString]) -> anyhow::Result<Vec<String>> {
    let output = Command::new(program).arg("-G").args(arguments).stdin(Stdio::null()).output();
    let output = output.context("cannot run ssh to check your SSH settings: install OpenSSH's client")?;
    ensure!(
        output.status.success(),
        "cannot check your SSH settings: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect())
}
