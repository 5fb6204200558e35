//! One borrower and one provider: contracts per second, and a new intent while other clients read the tables.

use std::{
    path::Path,
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tombolo::sandbox::{ApiClient, Node, Sandbox};

use crate::{
    table::{Aim, Row, percentile},
    world::{example, offer, run_intent},
};

/// Number of requests that wait at once.
const CLIENTS: usize = 24;
/// Capacity for this number of contracts.
const SLOTS: u32 = 64;
/// Length of the measurement.
const TIME: Duration = Duration::from_secs(5);
/// Time for buying after one discovery: an offer that was found expires after a while.
const ROUND: Duration = Duration::from_secs(5);
/// Clients that read tables all the time.
const READERS: usize = 8;
/// Number of intents in each case.
const INTENTS: usize = 20;

/// Creates a provider and a borrower in one domain; `of_borrower` are the borrower's settings.
pub(crate) async fn trading(sandbox: &Sandbox, of_borrower: &str) -> anyhow::Result<(Node, Node)> {
    // The borrower uses none of its contracts, which must cost it no pause.
    let settings = format!("[contract]\norders-per-hour = 1000000\nmax-pause = \"0s\"\n{}", offer(SLOTS));
    let provider = sandbox.create_domain("provider", "alpha", &settings).await?;
    let borrower = sandbox.join("buyer", &provider, of_borrower).await?;
    Ok((provider, borrower))
}

/// Creates a provider, and a borrower with so many past contracts.
pub(crate) async fn buy_past(sandbox: &Sandbox, contracts: u64) -> anyhow::Result<(Node, Node)> {
    // The borrower would drop contracts that it has never used.
    let keeps = format!("[contract]\nmax-unused = {contracts}\nmax-unused-per-peer = {contracts}\n");
    let (provider, borrower) = trading(sandbox, &keeps).await?;
    let mut bought = 0;
    while bought < contracts {
        let begun = Instant::now();
        bought += buy(&borrower, |count| bought + count < contracts && begun.elapsed() < ROUND).await?;
    }
    Ok((provider, borrower))
}

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let sandbox = Sandbox::new(program)?;
    let (provider, borrower) = trading(&sandbox, "").await?;
    let begun = Instant::now();
    let contracts = buy(&borrower, |_| begun.elapsed() < TIME).await?;
    let rate = contracts as f64 / begun.elapsed().as_secs_f64();
    let slots = SLOTS.to_string();
    let is_free = |flavours: &Value| flavours[0]["available"]["pods"].as_str() == Some(&slots);
    provider.until("/v1/flavours", is_free).await.context("the provider has lost capacity")?;

    let file = example(&sandbox)?;
    run_intent(&borrower, &file).await?;
    let alone = intents(&borrower, &file).await?;
    let mut readers = JoinSet::new();
    for _ in 0..READERS {
        let client = borrower.client().context("the buyer runs")?;
        readers.spawn(async move {
            loop {
                for table in ["/v1/contracts", "/v1/intents", "/v1/allocations"] {
                    let _ = client.get(table).await;
                }
            }
        });
    }
    let busy = intents(&borrower, &file).await?;
    readers.abort_all();
    Ok(vec![
        Row::new("contracts that one provider signs and releases", rate, "per second", Aim::AtLeast(2500.0)),
        Row::beside("a new intent while eight clients read tables, median, beside one alone", busy, alone, 1.5),
    ])
}

/// Returns the median time from the submission of an intent until it runs.
async fn intents(node: &Node, file: &str) -> anyhow::Result<Duration> {
    let mut took = Vec::new();
    for _ in 0..INTENTS {
        took.push(run_intent(node, file).await?.1);
    }
    Ok(percentile(&mut took, 50))
}

/// Buys and releases capacity with several requests at once, while `goes_on` accepts the number of contracts. Returns their
/// number.
async fn buy(borrower: &Node, goes_on: impl Fn(u64) -> bool + Sync) -> anyhow::Result<u64> {
    let client = borrower.client().context("the buyer runs")?;
    let found = client.post("/v1/discover", &json!({})).await?;
    let flavour = &found["candidates"][0];
    let order = json!({
        "flavour": flavour["id"], "provider": flavour["provider"],
        "resources": {"cpu": "100m", "memory": "64Mi", "pods": "1"},
    });
    let count = AtomicU64::new(0);
    let clients = (0..CLIENTS).map(|_| async {
        while goes_on(count.load(Ordering::Relaxed)) {
            trade(&client, &order).await?;
            count.fetch_add(1, Ordering::Relaxed);
        }
        Ok::<_, anyhow::Error>(())
    });
    futures::future::try_join_all(clients).await?;
    Ok(count.into_inner())
}

async fn trade(client: &ApiClient, order: &Value) -> anyhow::Result<()> {
    let bought = client.post("/v1/reservations", order).await?;
    ensure!(bought["contract"].is_string(), "no contract: {bought}");
    client.post("/v1/release", &json!({"id": bought["contract"]})).await?;
    Ok(())
}
