//! `tombolo archive`: moves ended contracts from the ledger to signed files, whether the daemon runs or not.

use std::path::PathBuf;

use anyhow::bail;
use clap::Args;
use client::{Client, routes};
use daemon::{
    api::schema::ArchiveBody,
    archive::{ARCHIVES, ArchiveFile, StoppedNode, move_contracts},
    data_dir::DataDir,
};
use jiff::{Timestamp, civil::Date, tz::TimeZone};
use kernel::{Span, Time};
use serde_json::json;

use crate::{
    cells::count,
    cli::{Global, paths, system_node},
    terminal,
};

#[derive(Debug, Args)]
pub(crate) struct ArchiveArgs {
    /// Archive the contracts that ended before this point, given as a UTC date (2026-01-31), a time
    /// (2026-01-31T12:00:00Z) or an age (90d)
    #[arg(long, value_name = "DATE", value_parser = moment)]
    before: Time,
    /// The folder for the files [default: `archives` in the data directory]
    #[arg(long, value_name = "DIR", value_parser = paths())]
    to: Option<PathBuf>,
}

fn moment(text: &str) -> anyhow::Result<Time> {
    let time = |at: Timestamp| Time(u64::try_from(at.as_millisecond()).unwrap_or(0));
    if let Ok(age) = text.parse::<Span>() {
        return Ok(time(Timestamp::now()) - age);
    }
    if let Ok(at) = text.parse() {
        return Ok(time(at));
    }
    match Date::strptime("%Y-%m-%d", text).and_then(|day| day.to_zoned(TimeZone::UTC)) {
        Ok(day) => Ok(time(day.timestamp())),
        Err(_) => {
            bail!(
                "write a date, a timestamp with a UTC offset, or an age, such as 2026-01-31, 2026-01-31T12:00:00Z or \
                 90d"
            )
        }
    }
}

/// Moves the contracts, and lists the new files.
pub(crate) async fn archive(global: &Global, ArchiveArgs { before, to }: ArchiveArgs) -> anyhow::Result<()> {
    let data = global.files("archive")?;
    system_node::as_owner(&data)?;
    data.node_secret()?;
    data.check_access()?;
    let folder = to.unwrap_or_else(|| data.path().join(ARCHIVES));
    let files = match StoppedNode::open(&data)? {
        Some(mut node) => {
            let files = move_contracts(&data, before, &folder, |manifest| node.remove(manifest))?;
            if let Err(error) = node.shrink() {
                tracing::warn!(
                    "cannot compact the ledger now ({error:#}); the daemon will compact it when the disk has room"
                );
            }
            files
        }
        None => through_daemon(global.client()?, data, before, folder).await?,
    };
    let contracts: usize = files.iter().map(|file| file.contracts).sum();
    if global.json() {
        let report = json!({ "contracts": contracts, "archives": files });
        return terminal::print_json(&report);
    }
    if files.is_empty() {
        return Ok(terminal::print_line("the ledger has no contract that ended before the time given with --before")?);
    }
    for ArchiveFile { file, contracts } in &files {
        terminal::print_line(&format!("moved {} to {}", count(*contracts, "contract"), file.display()))?;
    }
    Ok(terminal::print_line(
        "this node has no other copy of the archived contracts: keep the files, here or on another disk",
    )?)
}

async fn through_daemon(
    client: Client,
    data: DataDir,
    before: Time,
    folder: PathBuf,
) -> anyhow::Result<Vec<ArchiveFile>> {
    let runtime = tokio::runtime::Handle::current();
    let remove = move |manifest: &[u8]| {
        runtime.block_on(client.post(routes::archives(), &ArchiveBody { manifest: hex::encode(manifest) })).map(drop)
    };
    tokio::task::spawn_blocking(move || move_contracts(&data, before, &folder, remove)).await?
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_moment_is_a_day_a_time_or_an_age() {
        assert_eq!(moment("1970-01-02").unwrap(), Time(86_400_000));
        assert_eq!(moment("1970-01-02T01:00:00+01:00").unwrap(), Time(86_400_000));
        assert!(moment("90d").unwrap() < moment("89d").unwrap());
        for wrong in ["", "90", "31.1.2026", "2026-02-30", "2026-01-31T12:00"] {
            assert!(moment(wrong).is_err(), "{wrong}");
        }
    }
}
