//! The start of a daemon with an empty and a long ledger, its memory, and its processor time while nothing happens.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::Context as _;
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    market::{buy, trading},
    table::{Aim, Row, percentile},
};

/// Contracts in the long ledger.
const CONTRACTS: u64 = 100_000;
/// Time for buying after one discovery: an offer that was found expires after a while.
const ROUND: Duration = Duration::from_secs(5);
/// Number of starts in each case.
const STARTS: usize = 5;
/// Time after the start until the memory is read.
const SETTLED: Duration = Duration::from_secs(5);
/// Length of the measurement of an idle node.
const IDLE: Duration = Duration::from_secs(30);

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let contracts = std::env::var("TOMBOLO_CONTRACTS").ok().and_then(|text| text.parse().ok()).unwrap_or(CONTRACTS);
    let sandbox = Sandbox::new(program)?;
    // The buyer would drop contracts that it has never used.
    let keeps = format!("[contract]\nmax-unused = {contracts}\nmax-unused-per-peer = {contracts}\n");
    let (_provider, mut buyer) = trading(&sandbox, &keeps).await?;
    let (start, memory) = restart(&mut buyer).await?;
    let before = processor_time(&buyer)?;
    tokio::time::sleep(IDLE).await;
    let idle = (processor_time(&buyer)? - before).as_secs_f64() / IDLE.as_secs_f64() * 100.0;
    let mut bought = 0;
    while bought < contracts {
        let begun = Instant::now();
        bought += buy(&buyer, |count| bought + count < contracts && begun.elapsed() < ROUND).await?;
    }
    let (long_start, long_memory) = restart(&mut buyer).await?;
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

/// Returns the processor time that a node's process has used, from its threads' counters in nanoseconds.
pub(crate) fn processor_time(node: &Node) -> anyhow::Result<Duration> {
    let id = node.process_id().context("the node runs")?;
    let mut sum = 0;
    for thread in fs::read_dir(format!("/proc/{id}/task"))? {
        let text = fs::read_to_string(thread?.path().join("schedstat"))?;
        sum += text.split(' ').next().and_then(|text| text.parse::<u64>().ok()).unwrap_or_default();
    }
    Ok(Duration::from_nanos(sum))
}
