//! The whole time of `job run`, with a large input or with many short tasks.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::ensure;
use tokio::process::Command;

use crate::{
    docker::{self, BUSYBOX, IMAGE, output, until_quiet},
    pair::{Pair, with_pair},
    start::memory,
    table::{Aim, Row, percentile},
};

/// The median of this many turns counts.
pub(crate) const ROUNDS: usize = 3;
/// The usual size of an input, in bytes.
pub(crate) const INPUT: u64 = 300_000_000;
/// The arguments of BusyBox for each kind of task.
pub(crate) const NOTHING: &[&str] = &["true"];
const WRITE: &[&str] = &["sh", "-c", "echo {#} >out/{#}"];
pub(crate) const READ: &[&str] = &["dd", "if=data", "of=/dev/null", "bs=1M"];

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    with_image(program, async |pair| {
        let [unchanged, empty] = medians(async || {
            let [_, unchanged, _] = input(pair, INPUT).await?;
            Ok([unchanged, tasks(pair, 1, NOTHING).await?])
        })
        .await?;
        let mut rows =
            vec![Row::beside("a job with 300 MB of unchanged input, beside an empty job", unchanged, empty, 2.0)];
        if output(Command::new("python3").args(["-c", "import hyperqueue"])).await.is_err() {
            eprintln!("left out: the comparison with HyperQueue needs `pip install hyperqueue`");
            return Ok(rows);
        }
        for (count, task, what) in [(2000, NOTHING, "empty tasks"), (1000, WRITE, "tasks with a file each")] {
            let both = async || Ok([tasks(pair, count, task).await?, hyperqueue(pair, count, task).await?]);
            let [own, other] = medians(both).await?;
            rows.push(Row::beside(format!("{count} {what}, beside HyperQueue"), own, other, 0.5));
        }
        Ok(rows)
    })
    .await
}

/// Compares jobs with others of ten times the size.
pub(crate) async fn measure_growth(program: &Path) -> anyhow::Result<Vec<Row>> {
    with_image(program, async |pair| {
        let used = || anyhow::Ok([memory(&pair.borrower)?, memory(&pair.provider)?]);
        let before = used()?;
        let mut growth = 0.0_f64;
        let jobs = async {
            // The sizes don't alternate, so that the disk writes after a large input can't slow down a small one.
            let small = medians(async || input(pair, INPUT).await).await?;
            let large = medians(async || input(pair, 10 * INPUT).await).await?;
            let both = async || Ok([tasks(pair, 2000, WRITE).await?, tasks(pair, 20_000, WRITE).await?]);
            let [few, many] = medians(both).await?;
            anyhow::Ok(vec![
                Row::beside("a new input of 3 GB, beside one of 300 MB", large[0], small[0], 10.0),
                Row::beside("the same, unchanged", large[1], small[1], 10.0),
                Row::beside("for comparison, a local copy of each", large[2], small[2], 10.0),
                Row::beside("20,000 tasks with a file each, beside 2,000", many, few, 10.0),
            ])
        };
        let mut jobs = Box::pin(jobs);
        let mut rows = loop {
            growth = used()?.iter().zip(before).map(|(now, before)| now - before).fold(growth, f64::max);
            if let Ok(rows) = tokio::time::timeout(Duration::from_millis(200), &mut jobs).await {
                break rows?;
            }
        };
        rows.push(Row::new("the largest growth of a daemon's memory meanwhile", growth, "MB", Aim::AtMost(100.0)));
        Ok(rows)
    })
    .await
}

pub(crate) async fn with_image(
    program: &Path,
    measure: impl AsyncFnOnce(&Pair) -> anyhow::Result<Vec<Row>>,
) -> anyhow::Result<Vec<Row>> {
    if !docker::is_installed().await {
        eprintln!("left out: this part needs Docker, and busybox-static for an image");
        return Ok(Vec::new());
    }
    with_pair(program, &[IMAGE], async |pair| {
        docker::create_image(pair.sandbox.path()).await?;
        // Only the first job creates images and folders.
        tasks(pair, 1, NOTHING).await?;
        Box::pin(measure(pair)).await
    })
    .await
}

pub(crate) async fn medians<const N: usize>(
    round: impl AsyncFn() -> anyhow::Result<[Duration; N]>,
) -> anyhow::Result<[Duration; N]> {
    let mut rounds = [[Duration::ZERO; N]; ROUNDS];
    for times in &mut rounds {
        *times = round().await?;
    }
    Ok(std::array::from_fn(|column| percentile(&mut rounds.map(|times| times[column]), 50)))
}

/// Returns the times of a job with a new input, of the same job again, and of copying and reading the input locally.
async fn input(pair: &Pair, bytes: u64) -> anyhow::Result<[Duration; 3]> {
    let folder = empty_folder(pair)?;
    write_random(&folder.join("data"), bytes)?;
    let run = async || job(pair, &folder, &["--in=data"], READ).await;
    let new = run().await?;
    let unchanged = run().await?;
    until_quiet().await?;
    let begun = Instant::now();
    fs::copy(folder.join("data"), folder.join("out/data"))?;
    output(Command::new(BUSYBOX).args(READ).current_dir(folder.join("out"))).await?;
    Ok([new, unchanged, begun.elapsed()])
}

pub(crate) fn write_random(path: &Path, bytes: u64) -> io::Result<()> {
    let mut file = File::create(path)?;
    io::copy(&mut File::open("/dev/urandom")?.take(bytes), &mut file)?;
    file.sync_all()
}

pub(crate) async fn tasks(pair: &Pair, count: usize, task: &[&str]) -> anyhow::Result<Duration> {
    let folder = empty_folder(pair)?;
    let number = format!("--tasks={count}");
    let options: Vec<_> = [&*number].into_iter().chain((task == WRITE).then_some("--out=out:out")).collect();
    let took = job(pair, &folder, &options, task).await?;
    ensure!(task != WRITE || fs::read_dir(folder.join("out"))?.count() >= count, "the files of some tasks are missing");
    Ok(took)
}

pub(crate) async fn job(pair: &Pair, folder: &Path, options: &[&str], task: &[&str]) -> anyhow::Result<Duration> {
    let mut command = pair.borrower.program();
    command.current_dir(folder).env("XDG_CACHE_HOME", pair.sandbox.path());
    command.args(["job", "run", "--image", IMAGE, "--wait=1m"]).args(options);
    if !options.iter().any(|option| option.starts_with("--at-once")) {
        command.arg("--at-once=2");
    }
    until_quiet().await?;
    let begun = Instant::now();
    output(command.args(["--", BUSYBOX]).args(task)).await?;
    Ok(begun.elapsed())
}

async fn hyperqueue(pair: &Pair, count: usize, task: &[&str]) -> anyhow::Result<Duration> {
    let mut command = Command::new("python3");
    command.args(["-c", include_str!("hyperqueue_tasks.py"), &count.to_string(), BUSYBOX]).args(task);
    until_quiet().await?;
    let printed = output(command.current_dir(empty_folder(pair)?).env("RUST_LOG", "error")).await?;
    Ok(Duration::from_secs_f64(printed.lines().last().unwrap_or_default().parse()?))
}

/// Returns a folder that has only the empty folder `out`.
pub(crate) fn empty_folder(pair: &Pair) -> io::Result<PathBuf> {
    let folder = pair.sandbox.path().join("job");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(folder.join("out")).map(|()| folder)
}
