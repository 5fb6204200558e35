//! The whole time of jobs with new input and mounted folders, beside copying the same files with rsync.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context as _;
use tombolo::sandbox::Node;

use crate::{
    jobs::{INPUT, NOTHING, READ, ROUNDS, empty_folder, job, medians, tasks, with_image, write_random},
    pair::Pair,
    rsync::Rsync,
    start::{memory, peak_memory, reset_peak_memory},
    table::{Aim, Row},
};

/// The usual number of small files, their size, and how many are in each folder.
const FILES: usize = 100_000;
const FILE_BYTES: usize = 4000;
const FILES_PER_FOLDER: usize = 1000;
/// The large mount consists of this many files.
const SHARDS: u64 = 100;
const SHARD_BYTES: u64 = 30_000_000;
/// One percent of the large file changes, in this many places.
const LARGE_FILE: u64 = 1_000_000_000;
const CHANGED_PLACES: u64 = 100;
const MOUNT: &[&str] = &["--rm", "--mount=/data=data"];

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    if !Rsync::is_installed().await {
        eprintln!("left out: this part needs rsync and OpenSSH's server");
        return Ok(Vec::new());
    }
    with_image(program, async |pair| {
        let rsync = Rsync::start(pair.sandbox.path()).await?;
        let [input, copy] = medians(async || new_input(pair, &rsync).await).await?;
        let mut rows = vec![Row::beside("a job with 300 MB of new input, beside rsync", input, copy, 1.0)];

        let [mount, copy] = medians(async || {
            let folder = small_files(pair, FILES).await?;
            let copy = rsync.copy(&folder.join("data")).await?;
            Ok([mounting_job(pair, &folder).await?, copy])
        })
        .await?;
        rows.push(Row::beside("a job that mounts 100,000 new files of 4 kB, beside rsync", mount, copy, 0.6));

        let folder = pair.sandbox.path().join("job");
        let before = sent_to_providers(&pair.borrower).await?;
        let change = || write_random(&folder.join("data/50/50000.jpg"), FILE_BYTES as u64);
        let [changed, update] = after_changes(pair, &rsync, &folder, change).await?;
        rows.push(Row::beside("that job after one file has changed, beside rsync", changed, update, 1.0));
        let sent = (sent_to_providers(&pair.borrower).await? - before) / ROUNDS as f64 / 1e6;
        rows.push(Row::new("sent after one of these files has changed", sent, "MB", Aim::AtMost(0.2)));

        let [changed, update] = changed_large_file(pair, &rsync).await?;
        rows.push(Row::beside(
            "a job after 1% of a mounted file of 1 GB has changed, beside rsync",
            changed,
            update,
            0.3,
        ));

        let [unchanged, empty] = unchanged_mount(pair).await?;
        rows.push(Row::beside(
            "the next job with an unchanged mount of 3 GB, beside an empty job",
            unchanged,
            empty,
            2.0,
        ));
        Ok(rows)
    })
    .await
}

/// Compares a mount with one of ten times as many files.
pub(crate) async fn measure_growth(program: &Path) -> anyhow::Result<Vec<Row>> {
    with_image(program, async |pair| {
        let nodes = [&pair.borrower, &pair.provider];
        let before = [memory(&pair.borrower)?, memory(&pair.provider)?];
        nodes.into_iter().try_for_each(reset_peak_memory)?;
        let [few] = medians(async || Ok([mounting_job(pair, &small_files(pair, FILES).await?).await?])).await?;
        let many = mounting_job(pair, &small_files(pair, 10 * FILES).await?).await?;

        let mut growth = 0.0_f64;
        for (node, before) in nodes.into_iter().zip(before) {
            growth = growth.max(peak_memory(node)? - before);
        }
        Ok(vec![
            Row::beside("a job that mounts 1,000,000 new files, beside one with 100,000", many, few, 11.0),
            Row::new("the largest growth of a daemon's memory meanwhile", growth, "MB", Aim::AtMost(100.0)),
        ])
    })
    .await
}

async fn new_input(pair: &Pair, rsync: &Rsync) -> anyhow::Result<[Duration; 2]> {
    let folder = empty_folder(pair)?;
    write_random(&folder.join("data"), INPUT)?;
    let copy = rsync.copy(&folder.join("data")).await?;
    rustix::fs::sync();
    Ok([job(pair, &folder, &["--rm", "--in=data"], READ).await?, copy])
}

/// Runs a job that mounts the folder `data`, once the disk has finished all earlier work.
async fn mounting_job(pair: &Pair, folder: &Path) -> anyhow::Result<Duration> {
    rustix::fs::sync();
    job(pair, folder, MOUNT, NOTHING).await
}

/// Deletes all earlier folders, and returns one whose subfolder `data` has this many new files.
pub(crate) async fn small_files(pair: &Pair, count: usize) -> anyhow::Result<PathBuf> {
    pair.borrower.expect(&["library", "forget", "--all"]).await?;
    let folder = empty_folder(pair)?;
    let mut random = io::BufReader::with_capacity(1 << 20, File::open("/dev/urandom")?);
    let mut content = [0; FILE_BYTES];
    for number in 0..count {
        let class = folder.join(format!("data/{}", number / FILES_PER_FOLDER));
        if number % FILES_PER_FOLDER == 0 {
            fs::create_dir_all(&class)?;
        }
        random.read_exact(&mut content)?;
        fs::write(class.join(format!("{number}.jpg")), content)?;
    }
    Ok(folder)
}

/// Returns the times of a job and of rsync after each change to a folder that the provider has.
async fn after_changes(
    pair: &Pair,
    rsync: &Rsync,
    folder: &Path,
    change: impl Fn() -> io::Result<()>,
) -> anyhow::Result<[Duration; 2]> {
    rsync.update(&folder.join("data")).await?;
    let times = medians(async || {
        // rsync only compares whole seconds.
        tokio::time::sleep(Duration::from_secs(1)).await;
        change()?;
        let update = rsync.update(&folder.join("data")).await?;
        Ok([mounting_job(pair, folder).await?, update])
    })
    .await?;
    rsync.remove_copies()?;
    Ok(times)
}

async fn changed_large_file(pair: &Pair, rsync: &Rsync) -> anyhow::Result<[Duration; 2]> {
    let folder = small_files(pair, 1).await?;
    let path = folder.join("data/large");
    write_random(&path, LARGE_FILE)?;
    mounting_job(pair, &folder).await?;
    let change = || {
        let file = File::options().write(true).open(&path)?;
        let mut bytes = vec![0; (LARGE_FILE / 100 / CHANGED_PLACES) as usize];
        for place in 0..CHANGED_PLACES {
            File::open("/dev/urandom")?.read_exact(&mut bytes)?;
            file.write_all_at(&bytes, place * LARGE_FILE / CHANGED_PLACES)?;
        }
        Ok(())
    };
    after_changes(pair, rsync, &folder, change).await
}

pub(crate) async fn sent_to_providers(node: &Node) -> anyhow::Result<f64> {
    let metrics = node.client().context("the node has stopped")?.text("/metrics").await?;
    let name = "tombolo_router_bytes_total{direction=\"to_provider\"} ";
    Ok(metrics.lines().find_map(|line| line.strip_prefix(name)).context("the node counts no bytes")?.parse()?)
}

/// Returns the times of a job whose provider has its mount already, and of an empty job.
async fn unchanged_mount(pair: &Pair) -> anyhow::Result<[Duration; 2]> {
    let folder = pair.sandbox.path().join("shards");
    fs::create_dir_all(folder.join("data"))?;
    for number in 0..SHARDS {
        write_random(&folder.join(format!("data/{number}.tar")), SHARD_BYTES)?;
    }
    mounting_job(pair, &folder).await?;
    medians(async || Ok([mounting_job(pair, &folder).await?, tasks(pair, 1, NOTHING).await?])).await
}
