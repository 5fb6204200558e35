//! What tasks cost beyond their programs: resetting a large working folder, and showing their output while they run.

use std::{fs, path::Path, time::Instant};

use anyhow::Context as _;
use tokio::process::Command;

use crate::{
    docker::{BUSYBOX, output},
    folders::small_files,
    jobs::{NOTHING, empty_folder, job, medians, with_image},
    pair::Pair,
    table::{Aim, Row},
};

const INPUT_FILES: usize = 10_000;
/// The tasks by which the longer job exceeds the shorter one.
const TASKS: u32 = 200;
/// Prints 100 MB of random text in 50 parts, so that most of it is shown before the task ends.
const PRINT: &str =
    r#"part=$(head -c 1480000 /dev/urandom | base64); for _ in $(seq 50); do echo "$part"; sleep 0.1; done"#;
const PRINTED_BYTES: f64 = 100e6;
/// The unit of `/proc/stat`.
const TICKS_PER_SECOND: f64 = 100.0;

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    with_image(program, async |pair| {
        let mut rows = vec![large_input(pair).await?];
        rows.extend(live_output(pair).await?);
        Ok(rows)
    })
    .await
}

async fn large_input(pair: &Pair) -> anyhow::Result<Row> {
    let folder = small_files(pair, INPUT_FILES).await?;
    let run = async |count: u32| {
        job(pair, &folder, &["--rm", "--in=data", "--at-once=1", &format!("--tasks={count}")], NOTHING).await
    };
    run(2).await?;
    let [task, walk] = medians(async || {
        let task = run(2 + TASKS).await?.saturating_sub(run(2).await?) / TASKS;
        let begun = Instant::now();
        output(Command::new("find").arg(folder.join("data")).args(["-printf", "%s"])).await?;
        Ok([task, begun.elapsed()])
    })
    .await?;
    Ok(Row::beside("a task with 10,000 input files, beside `find -printf`", task, walk, 1.5))
}

async fn live_output(pair: &Pair) -> anyhow::Result<[Row; 2]> {
    let folder = empty_folder(pair)?;
    let start = busy_seconds()?;
    output(Command::new(BUSYBOX).args(["sh", "-c", PRINT])).await?;
    job(pair, &folder, &["--rm"], NOTHING).await?;
    let middle = busy_seconds()?;
    let sent = loopback_bytes()?;
    job(pair, &folder, &["--rm"], &["sh", "-c", PRINT]).await?;
    let busy = (busy_seconds()? - middle) - (middle - start);
    let sent = (loopback_bytes()? - sent) / PRINTED_BYTES;
    Ok([
        Row::new(
            "processor time for 100 MB of live output, beyond the program and its job",
            busy,
            "s",
            Aim::AtMost(1.5),
        ),
        Row::new("bytes on loopback for each of them", sent, "bytes", Aim::AtMost(2.2)),
    ])
}

/// Returns the time that all processors have spent in programs and in the kernel.
fn busy_seconds() -> anyhow::Result<f64> {
    let text = fs::read_to_string("/proc/stat")?;
    let ticks = text.split_whitespace().skip(1).take(3).map(str::parse::<f64>).sum::<Result<f64, _>>()?;
    Ok(ticks / TICKS_PER_SECOND)
}

fn loopback_bytes() -> anyhow::Result<f64> {
    fs::read_to_string("/sys/class/net/lo/statistics/tx_bytes")?.trim().parse().context("the counter is no number")
}
