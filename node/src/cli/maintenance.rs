//! `tombolo backup`, `restore`, `audit` and `repair`, which work on a data directory without a daemon.

pub(super) mod archive;
pub(super) mod cache;
pub(super) mod debug;
pub(super) mod doctor;

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use daemon::{
    archive::ArchiveFile,
    audit::{self, IncompleteWrite},
    backup::{self, CopyReport, Extras},
    data_dir::DataDir,
    ledger_options,
    system::DATA,
};
use ledger::{LEDGER, Ledger, store};
use serde_json::json;

use super::{Global, exit::AlreadyReported, paths, system_node, terminal};
use crate::cells::{Cell as _, count};

#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    /// Compare with this ledger from another node, and report contracts on which the two disagree
    #[arg(long, value_name = "LEDGER", value_parser = paths())]
    against: Option<PathBuf>,
    /// An additional folder of files that either node created with `tombolo archive`; may be repeated [default:
    /// `archives` beside each ledger]
    #[arg(long, value_name = "DIR", value_parser = paths())]
    archives: Vec<PathBuf>,
}

/// Verifies the ledger, alone or against another party's.
pub(crate) fn audit(global: &Global, args: &AuditArgs) -> anyhow::Result<()> {
    let data = global.files("audit")?;
    data.node_secret()?;
    let report = audit::audit(&data.path().join(LEDGER), args.against.as_deref(), &args.archives)?;
    if global.json() {
        terminal::print_json(&report)?;
    } else {
        let word = if report.ok { "ok" } else { "NOT ok" };
        terminal::print_line(&format!("{word}: {} frames, {} contracts", report.frames, report.contracts))?;
        if let Some(IncompleteWrite { offset, bytes }) = report.cut_off {
            terminal::print_line(&format!(
                "the last write is incomplete: only {bytes} bytes of it reached the ledger, starting at byte {offset}. \
                 In a node's own ledger, this is normal after a crash, and nothing is lost. In a copy of a ledger, it \
                 means that the copy is incomplete"
            ))?;
        }
        notes(&report).iter().chain(&report.problems).try_for_each(|line| terminal::print_line(line))?;
    }
    if report.ok { Ok(()) } else { Err(AlreadyReported.into()) }
}

/// Returns a sentence for each kind of contracts that have left a ledger.
fn notes(report: &audit::Report) -> Vec<String> {
    let mut notes = Vec::new();
    if !report.archives.is_empty() {
        let contracts: usize = report.archives.iter().map(|archive| archive.contracts).sum();
        notes.push(format!("archived: {} in {}", count(contracts, "contract"), count(report.archives.len(), "file")));
    }
    for archive in &report.absent_archives {
        notes.push(format!(
            "not verified: {}; this archive wasn't found, so specify its folder with --archives",
            described(archive)
        ));
    }
    if report.not_compared > 0 {
        notes.push(format!("not compared: {}, because an archive is missing", count(report.not_compared, "contract")));
    }
    if report.dropped > 0 {
        notes.push(format!(
            "{} never became active, so one of the two parties no longer keeps a record in its ledger",
            count(report.dropped, "contract")
        ));
    }
    notes
}

fn described(archive: &ArchiveFile) -> String {
    format!("{} with {}", archive.file.display(), count(archive.contracts, "contract"))
}

/// Copies the node to a new directory.
pub(crate) fn backup(global: &Global, to: &Path, extras: Extras) -> anyhow::Result<()> {
    let copied = backup::backup(&global.files("backup")?, to, extras)?;
    print_copied(global, &copied)?;
    if global.json() {
        return Ok(());
    }
    Ok(terminal::print_line("store the backup as securely as the node itself: it contains the node's keys")?)
}

/// Creates a data directory from a backup.
pub(crate) fn restore(global: &Global, from: &Path, to_system: bool) -> anyhow::Result<()> {
    let data = if to_system { DataDir::new(DATA) } else { global.data_dir() };
    if to_system {
        system_node::create_folder()?;
    }
    let copied = backup::restore(from, &data)?;
    print_copied(global, &copied)?;
    if !global.json() {
        terminal::print_line(
            "volumes aren't backed up, so none were restored. Any volumes already on this machine are kept; `tombolo \
             status` lists those that the restored node doesn't recognise",
        )?;
        terminal::print_line(
            "jobs that were submitted after the backup are lost. Members see theirs in `tombolo job list`, and have to \
             submit them again",
        )?;
        if !copied.tokens.is_empty() {
            terminal::print_line(&format!(
                "tokens  {}\nthese tokens are valid, even if you have revoked them since the backup was made. Start the \
                 node, and end those that you no longer want with `tombolo token revoke NAME`",
                copied.tokens.cell()
            ))?;
        }
    }
    if to_system {
        return system_node::take_over();
    }
    if global.json() {
        return Ok(());
    }
    terminal::print_line(
        "never run the restored node while the original is running: both would sell the same capacity",
    )?;
    Ok(terminal::print_line(&format!("next    tombolo node start --data-dir {}", copied.dir.display()))?)
}

fn print_copied(global: &Global, copied: &CopyReport) -> anyhow::Result<()> {
    if global.json() {
        return terminal::print_json(copied);
    }
    let CopyReport { node, dir, last_batch, components, library, results, left_out, bytes, absent_archives, .. } =
        copied;
    terminal::print_line(&format!("node    {node}"))?;
    let library = if *library > 0 { format!("{library} library files, ") } else { String::new() };
    let results = if *results > 0 { format!("the results of {}, ", count(*results, "job")) } else { String::new() };
    let content = format!(
        "{bytes} bytes, containing the contract ledger as of write number {last_batch}, {components} WebAssembly \
         components, {library}{results}the keys and the settings"
    );
    terminal::print_line(&format!("copied  {} ({content})", dir.display()))?;
    if left_out.library {
        terminal::print_line("skipped library files and job inputs; pass --library to include them")?;
    }
    if left_out.results {
        terminal::print_line("skipped job results and checkpoints; pass --results to include them")?;
    }
    for (application, every) in &copied.schedules {
        terminal::print_line(&format!(
            "copied  the schedule that backs up the volumes of {} every {every}, but none of those backups",
            application.cell()
        ))?;
    }
    for archive in absent_archives {
        terminal::print_line(&format!(
            "skipped {}, because that file is not in the node's `archives` folder",
            described(archive)
        ))?;
    }
    Ok(())
}

/// Rebuilds the tables from the ledger.
pub(crate) fn repair(global: &Global) -> anyhow::Result<()> {
    let data = global.files("repair")?;
    system_node::as_owner(&data)?;
    data.node_secret()?;
    data.check_access()?;
    let (_ledger, opened) = Ledger::open(data.path(), ledger_options())
        .context("cannot open the ledger to rebuild the node's database tables")?;
    let repaired = store::repair(data.path(), &opened)?;
    let aside = repaired.aside.as_ref().map(|path| path.display().to_string());
    if global.json() {
        return Ok(terminal::print_line(&json!({ "rows": repaired.rows, "aside": aside }).to_string())?);
    }
    terminal::print_line(&format!("rebuilt {} rows from the ledger", repaired.rows))?;
    match aside {
        Some(path) => Ok(terminal::print_line(&format!("moved the previous tables to {path}"))?),
        None => Ok(()),
    }
}
