//! Jobs with PyTorch, from a folder of wheels and from an index, beside installing it with uv and copying it with rsync.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use tokio::process::Command;

use crate::{
    docker::output,
    folders::sent_to_providers,
    jobs::{NOTHING, empty_folder, job, medians, with_image},
    pair::Pair,
    rsync::Rsync,
    table::{Aim, Row},
};

const PACKAGE: &str = "torch";
const OPTIONS: &[&str] = &["--rm", "--packages=requirements.txt"];

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    if output(Command::new("uv").arg("--version")).await.is_err() || !Rsync::is_installed().await {
        eprintln!("left out: this part needs uv, a package index, rsync and OpenSSH's server");
        return Ok(Vec::new());
    }
    with_image(program, async |pair| {
        let folder = empty_folder(pair)?;
        let wheels = pair.sandbox.path().join("wheels");
        let mut download = Command::new("uv");
        output(download.args(["tool", "run", "pip", "download", "--no-cache-dir", PACKAGE, "--dest"]).arg(&wheels))
            .await?;
        fs::write(
            folder.join("requirements.txt"),
            format!("--no-index\n--find-links {}\n{PACKAGE}\n", wheels.display()),
        )?;

        let by_hand = install_and_copy(pair, &folder).await?;
        let first = job(pair, &folder, OPTIONS, NOTHING).await?;
        let mut rows =
            vec![Row::beside("the first job with PyTorch's wheels, beside uv and rsync", first, by_hand, 0.5)];
        rows.extend(next_job(pair, &folder, "a folder of wheels").await?);

        fs::remove_dir_all(wheels)?;
        fs::write(folder.join("requirements.txt"), PACKAGE)?;
        job(pair, &folder, OPTIONS, NOTHING).await?;
        rows.extend(next_job(pair, &folder, "an index").await?);
        Ok(rows)
    })
    .await
}

/// Returns the time that installing the requirements takes with an empty cache, and copying them.
async fn install_and_copy(pair: &Pair, folder: &Path) -> anyhow::Result<Duration> {
    let rsync = Rsync::start(pair.sandbox.path()).await?;
    let scratch = pair.sandbox.path().join("by-hand");
    let environment = scratch.join("environment");
    let uv = || {
        let mut command = Command::new("uv");
        command.current_dir(folder).env("UV_CACHE_DIR", scratch.join("cache")).env("VIRTUAL_ENV", &environment);
        command
    };
    rustix::fs::sync();
    let begun = Instant::now();
    output(uv().arg("venv").arg(&environment)).await?;
    output(uv().args(["pip", "install", "--compile-bytecode", "--requirement", "requirements.txt"])).await?;
    let installing = begun.elapsed();
    let copying = rsync.copy(&environment).await?;
    fs::remove_dir_all(scratch)?;
    Ok(installing + copying)
}

async fn next_job(pair: &Pair, folder: &Path, source: &str) -> anyhow::Result<[Row; 2]> {
    let before = sent_to_providers(&pair.borrower).await?;
    let [next, empty] = medians(async || {
        Ok([job(pair, folder, OPTIONS, NOTHING).await?, job(pair, folder, &["--rm"], NOTHING).await?])
    })
    .await?;
    let longer = next.as_secs_f64() - empty.as_secs_f64();
    let sent = (sent_to_providers(&pair.borrower).await? - before) / 1e6;
    let figure = format!("the next job with PyTorch from {source} takes longer than an empty job by");
    Ok([Row::new(figure, longer, "s", Aim::AtMost(1.0)), Row::new("sent for that job", sent, "MB", Aim::AtMost(0.1))])
}
