//! The start of a daemon with an empty and a long ledger, its memory, and its processor time while nothing happens.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::Context as _;
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    market::{buy_past, trading},
    table::{Aim, Row, percentile},
};

/// Contracts in the long ledger.
const CONTRACTS: u64 = 100_000;
/// Number of starts in each case.
const STARTS: usize = 5;
/// Time after the start until the memory is read.
const SETTLED: Duration = Duration::from_secs(5);
/// Length of the measurement of an idle node.
const IDLE: Duration = Duration::from_secs(30);

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let contracts = std::env::var("TOMBOLO_CONTRACTS").ok().and_then(|text| text.parse().ok()).unwrap_or(CONTRACTS);
    let sandbox = Sandbox::new(program)?;
    let (_provider, mut borrower) = trading(&sandbox, "").await?;
    let (start, memory) = restart(&mut borrower).await?;
    let idle = processor_share(&borrower, IDLE).await?;
    let sandbox = Sandbox::new(program)?;
    let (_provider, mut borrower) = buy_past(&sandbox, contracts).await?;
    let (long_start, long_memory) = restart(&mut borrower).await?;
    let ms = |took: Duration| took.as_secs_f64() * 1e3;
    Ok(vec![
        Row::new("start of a daemon until it is ready, median", ms(start), "ms", Aim::AtMost(40.0)),
        Row::new("memory of an idle node", memory, "MB", Aim::AtMost(37.0)),
        Row::new("processor time of an idle node", idle, "% of a core", Aim::AtMost(0.05)),
        Row::new(format!("start with {contracts} past contracts, median"), ms(long_start), "ms", Aim::AtMost(500.0)),
        Row::new(format!("memory with {contracts} past contracts"), long_memory, "MB", Aim::AtMost(80.0)),
    ])
}

/// Restarts a node several times. Returns the median time until it was ready, and its memory in MB after the last start.
async fn restart(node: &mut Node) -> anyhow::Result<(Duration, f64)> {
    let mut took = Vec::new();
    for _ in 0..STARTS {
        node.stop().await?;
        let begun = Instant::now();
        node.start().await?;
        took.push(begun.elapsed());
    }
    tokio::time::sleep(SETTLED).await;
    Ok((percentile(&mut took, 50), memory(node)?))
}

/// Returns the memory of a node's process, in MB.
pub(crate) fn memory(node: &Node) -> anyhow::Result<f64> {
    process_memory(node.process_id().context("the node runs")?, "VmRSS:")
}

/// Returns the highest memory of a node's process since the last reset, in MB.
pub(crate) fn peak_memory(node: &Node) -> anyhow::Result<f64> {
    process_memory(node.process_id().context("the node runs")?, "VmHWM:")
}

pub(crate) fn reset_peak_memory(node: &Node) -> anyhow::Result<()> {
    let id = node.process_id().context("the node runs")?;
    Ok(fs::write(format!("/proc/{id}/clear_refs"), "5")?)
}

/// Returns a field of a process's status, in MB.
pub(crate) fn process_memory(id: u32, field: &str) -> anyhow::Result<f64> {
    let status = fs::read_to_string(format!("/proc/{id}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix(field)).with_context(|| format!("no {field}"))?;
    let kib: f64 = line.trim().trim_end_matches(" kB").parse()?;
    Ok(kib * 1024.0 / 1e6)
}

/// Returns the part of a core that a node uses in the following time, in per cent.
pub(crate) async fn processor_share(node: &Node, time: Duration) -> anyhow::Result<f64> {
    let before = processor_times(node)?;
    tokio::time::sleep(time).await;
    // Threads that have ended meanwhile had been idle for a while.
    let used =
        processor_times(node)?.into_iter().map(|(thread, now)| now - before.get(&thread).unwrap_or(&0).min(&now));
    Ok(Duration::from_nanos(used.sum()).as_secs_f64() / time.as_secs_f64() * 100.0)
}

/// Returns the processor time that each thread of a node has used, in nanoseconds.
fn processor_times(node: &Node) -> anyhow::Result<BTreeMap<PathBuf, u64>> {
    let threads = fs::read_dir(format!("/proc/{}/task", node.process_id().context("the node runs")?))?;
    let time = |thread: &Path| fs::read_to_string(thread.join("schedstat")).ok()?.split(' ').next()?.parse().ok();
    Ok(threads.flatten().filter_map(|thread| Some((thread.path(), time(&thread.path())?))).collect())
}
