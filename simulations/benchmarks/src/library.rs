//! A file of 1 GiB that a partner follows: the throughput beside a bare stream, the memory of both daemons, and a copy that survives
//! a kill of each of them.

use std::{
    fs::File,
    io::{BufWriter, Write as _},
    path::Path,
    time::Instant,
};

use anyhow::Context as _;
use serde_json::Value;
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    bare::BareChain,
    start::{memory, peak_memory, reset_peak_memory},
    table::{Aim, Row},
    tunnel::throughput,
};

/// Size of each revision.
const BYTES: u64 = 1 << 30;

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let bare = BareChain::start(0, "/ip4/127.0.0.1/udp/0/quic-v1").await?;
    let (to, from) = bare.connect().await?;
    let reference = throughput(from, to).await?;
    drop(bare);

    let sandbox = Sandbox::new(program)?;
    let settings = "[library]\nsize = \"8Gi\"\n";
    let mut alpha = sandbox.create_domain_as("alpha", "alpha", "supernode", settings).await?;
    let mut beta = sandbox.create_domain_as("beta", "beta", "supernode", settings).await?;
    sandbox.make_partners(&alpha, &beta, "beta", "alpha").await?;
    let file = sandbox.path().join("model");
    let path = file.to_str().context("the path is no text")?.to_owned();
    let publish = async |alpha: &Node, revision: u64| {
        write(&file, revision)?;
        let name = format!("heart:{revision}");
        alpha.expect(&["library", "publish", &name, &path, "--licence", "MIT", "--release"]).await
    };
    publish(&alpha, 1).await?;
    alpha.expect(&["library", "share", "heart", "--partner", "beta"]).await?;
    let idle = [memory(&alpha)?, memory(&beta)?];
    [&alpha, &beta].into_iter().try_for_each(reset_peak_memory)?;
    let begun = Instant::now();
    beta.expect(&["library", "subscribe", "alpha", "--files", "--every", "1s"]).await?;
    beta.until("/v1/library", |table| present(table, "1") >= BYTES).await?;
    let rate = BYTES as f64 / begun.elapsed().as_secs_f64();
    let more = [peak_memory(&alpha)? - idle[0], peak_memory(&beta)? - idle[1]];

    publish(&alpha, 2).await?;
    let begun = Instant::now();
    for (node, share) in [(0, 4), (1, 2)] {
        beta.until("/v1/library", |table| present(table, "2") >= BYTES / share).await?;
        let node = if node == 0 { &mut alpha } else { &mut beta };
        node.kill().await?;
        node.start().await?;
    }
    beta.until("/v1/library", |table| present(table, "2") >= BYTES).await?;
    let broken = begun.elapsed().as_secs_f64();
    let most = |part| Aim::AtMost(part);
    Ok(vec![
        Row::part_of("a file of 1 GiB to a partner, beside a bare stream", rate, reference, 0.6),
        Row::new("memory to send it, above an idle node", more[0], "MB", most(64.0)),
        Row::new("memory to receive it, above an idle node", more[1], "MB", most(64.0)),
        Row::new("the same size with a kill of each daemon", broken, "s", most(15.0)),
    ])
}

/// Writes a file whose content depends on the revision.
fn write(path: &Path, revision: u64) -> anyhow::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    let mut word = revision;
    for _ in 0..BYTES / 8 {
        word = word.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        file.write_all(&word.to_le_bytes())?;
    }
    Ok(file.flush()?)
}

/// Returns the bytes of a revision that have arrived.
fn present(table: &Value, revision: &str) -> u64 {
    let rows = table.as_array().into_iter().flatten();
    let row = rows.into_iter().find(|row| row["revision"] == revision);
    row.and_then(|row| row["presentBytes"].as_u64()).unwrap_or_default()
}
