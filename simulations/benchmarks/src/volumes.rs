//! The export and the import of a volume, beside copying the same files with rsync.

use std::{fs, path::Path, time::Instant};

use crate::{
    docker::{BUSYBOX, IMAGE, server},
    folders::small_files,
    jobs::{INPUT, medians, with_image, write_random},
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
        let [export, import, copy] = medians(async || {
            run(&submit).await?;
            run(&["cp", &format!("{}/.", data.display()), "app:/data"]).await?;
            let export = run(&["volume", "export", "app/data", &archive]).await?;
            run(&["delete", "app", "--delete-data", "--wait"]).await?;

            run(&submit).await?;
            run(&["stop", "app"]).await?;
            let import = run(&["volume", "import", "app/data", &archive]).await?;
            run(&["delete", "app", "--delete-data", "--wait"]).await?;
            fs::remove_file(&archive)?;
            Ok([export, import, rsync.copy(&data).await?])
        })
        .await?;
        Ok(vec![
            Row::beside("exporting a running volume with 380 MB in 20,000 files, beside rsync", export, copy, 2.0),
            Row::beside("importing that archive, beside rsync", import, copy, 2.0),
        ])
    })
    .await
}
