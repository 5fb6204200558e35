//! Copying files into a volume, its export and import, and bringing a mount home, beside copying the same files with rsync.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use crate::{
    docker::{BUSYBOX, IMAGE, output, server},
    folders::small_files,
    jobs::{INPUT, medians, with_image, write_random},
    pair::Pair,
    rsync::Rsync,
    table::Row,
};

/// The volume has this many small files, and a large one.
const FILES: usize = 20_000;

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    if !Rsync::is_installed().await {
        eprintln!("left out: this part needs rsync and OpenSSH's server");
        return Ok(Vec::new());
    }
    with_image(program, async |pair| {
        let rsync = Rsync::start(pair.sandbox.path()).await?;
        let data = small_files(pair, FILES).await?.join("data");
        write_random(&data.join("large"), INPUT)?;
        let archive = data.with_extension("tar").display().to_string();
        let run = async |args: &[&str]| {
            rustix::fs::sync();
            let begun = Instant::now();
            pair.borrower.expect(args).await.map(|_| begun.elapsed())
        };

        let script = server("8080");
        let submit =
            ["submit", "--name=app", "--image", IMAGE, "--volume=data:/data", "--", BUSYBOX, "sh", "-c", &script];
        let [upload, export, input, import, stopped_export, copy] = medians(async || {
            run(&submit).await?;
            let upload = run(&["cp", &format!("{}/.", data.display()), "app:/data"]).await?;
            let export = run(&["volume", "export", "app/data", &archive]).await?;
            let input = exec_with_input(pair, archive.as_ref()).await?;
            run(&["delete", "app", "--delete-data", "--wait"]).await?;

            run(&submit).await?;
            run(&["stop", "app"]).await?;
            let import = run(&["volume", "import", "app/data", &archive]).await?;
            fs::remove_file(&archive)?;
            let stopped_export = run(&["volume", "export", "app/data", &archive]).await?;
            run(&["delete", "app", "--delete-data", "--wait"]).await?;
            fs::remove_file(&archive)?;
            Ok([upload, export, input, import, stopped_export, rsync.copy(&data).await?])
        })
        .await?;
        let stop = stop_with_mount(pair, &data).await?;
        Ok(vec![
            Row::beside("`cp` of 380 MB in 20,000 files into a volume, beside rsync", upload, copy, 2.0),
            Row::beside("exporting that volume while it runs, beside rsync", export, copy, 0.7),
            Row::beside("exporting it while it is stopped, beside rsync", stopped_export, copy, 0.5),
            Row::beside("passing that archive to `exec`, beside rsync", input, copy, 1.0),
            Row::beside("importing that archive, beside rsync", import, copy, 0.5),
            Row::beside("stopping a service that has added a file to such a mount, beside rsync", stop, copy, 1.0),
        ])
    })
    .await
}

async fn exec_with_input(pair: &Pair, file: &Path) -> anyhow::Result<Duration> {
    let mut command = pair.borrower.program();
    command.args(["exec", "app", "--", BUSYBOX, "wc", "-c"]).stdin(fs::File::open(file)?);
    let begun = Instant::now();
    let ended = command.output().await?;
    let took = begun.elapsed();
    let count = String::from_utf8_lossy(&ended.stdout).trim().parse();
    anyhow::ensure!(count == Ok(file.metadata()?.len()), "the command hasn't read all of its input: {ended:?}");
    Ok(took)
}

/// Returns the time until the one file that a service has written to a mounted folder is home.
async fn stop_with_mount(pair: &Pair, folder: &Path) -> anyhow::Result<Duration> {
    let run = async |args: &[&str]| {
        let mut command = pair.borrower.program();
        output(command.current_dir(folder).env("XDG_STATE_HOME", pair.sandbox.path()).args(args)).await
    };
    let script = format!("trap exit TERM; echo >/data/new; {BUSYBOX} sleep 1000 & wait");
    run(&["submit", "--name=app", "--image", IMAGE, "--volume=.:/data", "--", BUSYBOX, "sh", "-c", &script]).await?;
    rustix::fs::sync();
    let begun = Instant::now();
    run(&["stop", "app"]).await?;
    let took = begun.elapsed();
    anyhow::ensure!(folder.join("new").exists(), "the service's file hasn't come home");
    Ok(took)
}
