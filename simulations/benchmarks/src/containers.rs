//! The page of a container on another node, beside `docker run` and Nomad with the same engine.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use serde_json::Value;
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    docker::{self, BUSYBOX, IMAGE, server, until_pages, until_quiet},
    nomad::Nomad,
    start::memory,
    table::{Aim, Row, percentile},
    world::offer,
};

/// Number of single containers in each case.
const RUNS: usize = 15;
/// Number of containers that start at once.
const MANY: usize = 50;

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    if !docker::is_installed().await {
        eprintln!("left out: this part needs Docker, and busybox-static for an image");
        return Ok(Vec::new());
    }
    let sandbox = Sandbox::new(program)?;
    docker::create_image(sandbox.path()).await?;
    let nomad = Nomad::start(sandbox.path()).await?;
    let offer = offer(MANY as u32 + 4).replace("architecture", "runtimes = [\"wasm\", \"oci\"], architecture");
    let settings =
        format!("[vfabric]\nruntimes = [\"wasm\", \"oci\"]\n[runtime]\nshared-images = [\"{IMAGE}\"]\n{offer}");
    let provider = sandbox.create_domain("provider", "alpha", &settings).await?;
    let borrower = sandbox.join("buyer", &provider, "").await?;
    let mut own = Vec::new();
    let mut bare = Vec::new();
    let mut other = Vec::new();
    for _ in 0..=RUNS {
        own.push(run(&sandbox, &borrower, 1).await?);
        bare.push(docker::run(1).await?);
        if let Some(nomad) = &nomad {
            other.push(nomad.run(1).await?);
        }
    }
    // Only the first run creates images and folders.
    let median = |took: &mut [Duration]| percentile(&mut took[1..], 50);
    let own = median(&mut own);
    let page = "the page of a container on another node answers, median";
    let mut rows = vec![Row::beside(format!("{page}, beside docker run"), own, median(&mut bare), 1.7)];
    let used = Row::new("memory of its provider's daemon", memory(&provider)?, "MB", Aim::AtMost(45.0));
    if let Some(nomad) = &nomad {
        rows.push(Row::beside("the same, beside Nomad", own, median(&mut other), 0.75));
        rows.push(used.with_reference(format!("Nomad's agent: {:.0} MB", nomad.memory()?)));
    } else {
        eprintln!("left out: the comparison with Nomad needs `nomad` on the PATH");
        rows.push(used);
    }
    let own = run(&sandbox, &borrower, MANY).await?;
    let bare = docker::run(MANY).await?;
    rows.push(Row::beside(format!("{MANY} containers at once, beside docker run"), own, bare, 2.0));
    if let Some(nomad) = nomad {
        rows.push(Row::beside("the same, beside Nomad", own, nomad.run(MANY).await?, 1.0));
        nomad.stop().await?;
    }
    Ok(rows)
}

/// Submits an intent, and returns the time until all its replicas run and its page answers.
async fn run(sandbox: &Sandbox, borrower: &Node, replicas: usize) -> anyhow::Result<Duration> {
    let file = sandbox.path().join("container.yaml");
    let script = server("8080");
    fs::write(&file, format!("{INTENT}      replicas: {replicas}\n      args: [{BUSYBOX}, sh, -c, {script:?}]\n"))?;
    until_quiet().await?;
    let begun = Instant::now();
    let submitted = borrower.json(&["submit", file.to_str().context("the path is no text")?]).await?;
    let id = submitted["id"].as_str().context("the intent has an id")?;
    let url = |intent: &Value| intent["workloads"][0]["endpoints"][0]["url"].as_str().map(str::to_owned);
    let has_result =
        |value: &Value| value["phase"] == "Failed" || (value["phase"] == "Running" && url(value).is_some());
    let intent = borrower.follow(id, has_result).await?;
    ensure!(intent["phase"] == "Running", "the intent failed: {intent:#}");
    let url = url(&intent).unwrap_or_default();
    until_pages(&[url.trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_owned()]).await?;
    let took = begun.elapsed();
    borrower.expect(&["delete", id, "--wait"]).await?;
    Ok(took)
}

const INTENT: &str = "\
apiVersion: tombolo/v1
kind: Intent
metadata: { name: bench }
spec:
  workloads:
    - name: main
      image: tombolo/bench:1
      resources: { cpu: 100m, memory: 64Mi }
      ports: [{ name: http, port: 8080 }]
";
