//! A line in the user's crontab that runs a node's script at boot.

use std::{
    io::{Seek as _, Write as _},
    process::Command,
};

use anyhow::{Context as _, ensure};

use super::script::Script;

pub(super) fn is_available() -> bool {
    read().is_ok()
}

pub(super) fn is_enabled(script: &Script) -> bool {
    read().is_ok_and(|table| without(&table, script) != table)
}

pub(super) fn add(script: &Script) -> anyhow::Result<()> {
    let mut table = without(&read()?, script);
    if table.last().is_some_and(|byte| *byte != b'\n') {
        table.push(b'\n');
    }
    // Some versions of cron interpret `%` and `\\`, and others leave them to the shell. This form suits both.
    let parts = script.path.split('\'').map(|part| part.replace('\\', r"\''").replace('%', r"'\%'"));
    let path = parts.collect::<Vec<_>>().join(r#"'"'"'"#);
    table.extend(format!("@reboot /bin/sh '{path}' # {}\n", script.name).bytes());
    write(&table)
}

pub(super) fn remove(script: &Script) -> anyhow::Result<()> {
    if !is_enabled(script) {
        return Ok(());
    }
    write(&without(&read()?, script)).with_context(|| {
        format!("cannot change your crontab (run `crontab -e`, and delete the line that contains {})", script.name)
    })
}

fn without(table: &[u8], script: &Script) -> Vec<u8> {
    let is_own = |line: &[u8]| line.starts_with(b"@reboot") && line.trim_ascii_end().ends_with(script.name.as_bytes());
    table.split_inclusive(|byte| *byte == b'\n').filter(|line| !is_own(line)).flatten().copied().collect()
}

fn read() -> anyhow::Result<Vec<u8>> {
    let output = Command::new("crontab").arg("-l").env("LC_ALL", "C").output().context("cannot run crontab")?;
    let problem = String::from_utf8_lossy(&output.stderr);
    // A missing table has the same exit code as an unreadable one, which must not be overwritten.
    let is_missing = ["no crontab", "No such file"].iter().any(|words| problem.contains(words));
    ensure!(output.status.success() || is_missing, "`crontab -l` failed: {}", problem.trim());
    Ok(output.stdout)
}

fn write(table: &[u8]) -> anyhow::Result<()> {
    // With a pipe, an interruption could install half of the table.
    let mut file = tempfile::tempfile()?;
    file.write_all(table)?;
    file.rewind()?;
    let output = Command::new("crontab").arg("-").stdin(file).output().context("cannot run crontab")?;
    ensure!(output.status.success(), "crontab failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}
