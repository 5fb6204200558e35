//! The first start of a container whose large image is in its borrower's library.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    path::Path,
    time::Instant,
};

use anyhow::Context as _;
use daemon::api::schema::LibraryLogin;
use tokio::process::Command;

use crate::{
    docker::{self, BUSYBOX, output},
    pair::{Pair, with_pair},
    table::Row,
};

const BYTES: u64 = 1_000_000_000;

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    if !docker::is_installed().await {
        eprintln!("left out: this part needs Docker, and busybox-static for an image");
        return Ok(Vec::new());
    }
    let (row, id) = with_pair(program, &[], async |pair| {
        let name = publish(pair).await?;
        let begun = Instant::now();
        logged_in(pair, &["run", "--rm", "--network=none", &name, BUSYBOX, "true"]).await?;
        let bare = begun.elapsed();
        let id = logged_in(pair, &["images", "--quiet", &name]).await?;
        logged_in(pair, &["rmi", &name]).await?;

        let begun = Instant::now();
        let job = ["job", "run", "--rm", "--image=library.internal/large:1", "--", BUSYBOX, "true"];
        output(pair.borrower.program().args(job)).await?;
        let own = begun.elapsed();
        Ok((Row::beside("an image of 1 GB from the library, beside docker run", own, bare, 1.0), id))
    })
    .await?;
    docker::docker(&["rmi", "--force", &id]).await?;
    Ok(vec![row])
}

/// Pushes an image with one layer of random bytes to the library, removes it from the engine, and returns its name.
async fn publish(pair: &Pair) -> anyhow::Result<String> {
    let root = pair.sandbox.path().join("image");
    let archive = pair.sandbox.path().join("image.tar");
    fs::create_dir_all(root.join("bin"))?;
    fs::copy(BUSYBOX, root.join("bin/busybox"))?;
    io::copy(&mut File::open("/dev/urandom")?.take(BYTES), &mut File::create(root.join("data"))?)?;
    output(Command::new("tar").arg("-C").arg(&root).arg("-cf").arg(&archive).arg(".")).await?;
    let LibraryLogin { registry, user, token, .. } =
        serde_json::from_value(pair.borrower.get("/v1/library/login").await?)?;
    let name = format!("{registry}/large:1");
    logged_in(pair, &["import", archive.to_str().context("the path is no text")?, &name]).await?;
    fs::remove_dir_all(root).and_then(|()| fs::remove_file(archive))?;
    logged_in(pair, &["login", &registry, "--username", &user, "--password", &token]).await?;
    logged_in(pair, &["push", &name]).await?;
    logged_in(pair, &["rmi", &name]).await?;
    Ok(name)
}

/// Runs Docker without touching the user's own logins.
async fn logged_in(pair: &Pair, args: &[&str]) -> anyhow::Result<String> {
    output(Command::new("docker").env("DOCKER_CONFIG", pair.sandbox.path()).args(args)).await
}
