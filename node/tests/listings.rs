//! Flavours, allocations and candidates are listed from sled, also while the daemon is stopped.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

use daemon::data_dir::DataDir;
use serde_json::{Value, json};
use tombolo::sandbox::Node;

use crate::support::{self, Pair, ask_until, available, offer, page, refused, rows, running, submit, text};

const LISTINGS: [&str; 3] = ["flavours", "allocations", "candidates"];

/// Runs a command that must show the stored state.
async fn stored(node: &Node, args: &[&str]) -> Value {
    let output = node.command(&[args, &["--json"]].concat()).await.unwrap();
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(output.stderr.contains("the state that it last stored"), "{output:?}");
    output.json().unwrap()
}

/// Removes the fields of candidates that change by themselves: ages, and the measured latency.
fn without_measurements(mut listing: Value) -> Value {
    for row in listing.as_array_mut().unwrap() {
        row.as_object_mut().unwrap().retain(|field, _| !["ageS", "seenAt", "why"].contains(&field.as_str()));
    }
    listing
}

/// Returns the time of the last change and the content of everything in a folder.
fn contents(folder: &Path) -> BTreeMap<PathBuf, (SystemTime, Vec<u8>)> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(contents(&path));
        }
        let content = (path.metadata().unwrap().modified().unwrap(), fs::read(&path).unwrap_or_default());
        found.insert(path, content);
    }
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listing_shows_its_callers_last_change() {
    let pair = Pair::new(&offer("4", "4Gi", 32), "").await;
    let borrower = pair.borrower.client().unwrap();
    let provider = pair.provider.client().unwrap();
    let found = borrower.post("/v1/discover", &json!({})).await.unwrap();
    let flavour = &found["candidates"][0]["id"];
    assert_eq!(&borrower.get("/v1/candidates").await.unwrap()[0]["id"], flavour);

    for sold in 1..=10 {
        let bought = borrower.post("/v1/reservations", &json!({ "flavour": flavour })).await.unwrap();
        let allocations = provider.get("/v1/allocations").await.unwrap();
        assert!(rows(&allocations).iter().any(|row| row["contract"] == bought["contract"]), "{allocations:#}");
        assert_eq!(available(&pair.provider).await.pods.to_units(), 32 - sold);
    }
    // Draining changes no flavour's row in the ledger.
    for (on, offers) in [(true, 0), (false, 1)] {
        provider.post("/v1/drain", &json!({ "on": on })).await.unwrap();
        assert_eq!(rows(&provider.get("/v1/flavours").await.unwrap()).len(), offers);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_node_lists_the_same_as_before_and_stays_unchanged() {
    let mut pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    running(&pair.borrower, &submit(&pair.borrower, &page(&pair.sandbox, "page")).await).await;
    pair.borrower.json(&["discover"]).await.unwrap();
    pair.borrower.until("/v1/allocations", |all| all[0]["status"] == "Active").await.unwrap();
    for (node, filled) in [(&mut pair.borrower, "candidates"), (&mut pair.provider, "flavours")] {
        let mut before = BTreeMap::new();
        for listing in LISTINGS {
            before.insert(listing, without_measurements(node.json(&[listing]).await.unwrap()));
        }
        assert_eq!(rows(&before[filled]).len(), 1);
        node.stop().await.unwrap();

        let files = contents(node.dir());
        for listing in LISTINGS {
            assert_eq!(without_measurements(stored(node, &[listing]).await), before[listing], "{listing}");
        }
        let allocation = &before["allocations"][0];
        let chosen = stored(node, &["allocations", "--state", text(allocation, "status"), "--limit", "1"]).await;
        assert_eq!(chosen, json!([allocation]));
        assert_eq!(stored(node, &["allocations", "--state", "kept"]).await, json!([]));
        assert!(node.expect(&["allocations"]).await.unwrap().contains(text(allocation, "status")));
        refused(&node.command(&[filled, "--state", "kept"]).await.unwrap(), 1, &["can't be filtered by state"]);
        refused(&node.command(&[filled, "--watch"]).await.unwrap(), 3, &["no daemon is running"]);
        assert!(contents(node.dir()) == files, "a listing has changed the data directory");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_that_nobody_has_listed_are_stored_for_a_stop_and_for_a_crash() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", &offer("4", "4Gi", 8)).await.unwrap();
    node.expect(&["node", "drain"]).await.unwrap();
    node.stop().await.unwrap();
    assert_eq!(stored(&node, &["flavours"]).await, json!([]));

    node.start().await.unwrap();
    node.expect(&["node", "drain", "--end"]).await.unwrap();
    running(&node, &submit(&node, &page(&sandbox, "page")).await).await;
    // Without the address, commands read the files, although the daemon has locked them.
    let address = DataDir::new(node.dir()).api_address();
    let aside = sandbox.path().join("address");
    fs::rename(&address, &aside).unwrap();
    ask_until(|| async { node.json(&["allocations"]).await.ok().filter(|all| !rows(all).is_empty()) }).await;
    fs::rename(&aside, &address).unwrap();
    node.kill().await.unwrap();
    assert_eq!(stored(&node, &["allocations"]).await[0]["type"], "Local");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_readable_tables_a_listing_needs_the_daemon() {
    let sandbox = support::sandbox();
    refused(&sandbox.node("none").command(&["flavours"]).await.unwrap(), 3, &["no daemon is running"]);

    let mut node = sandbox.create_domain("node", "test", &offer("4", "4Gi", 8)).await.unwrap();
    node.stop().await.unwrap();
    fs::write(node.dir().join("tables/conf"), [1; 100]).unwrap();
    fs::write(node.dir().join("tables/db"), [1; 5000]).unwrap();
    refused(&node.command(&["flavours"]).await.unwrap(), 3, &["cannot read a stored copy", "no daemon is running"]);

    // Like those of an earlier release, repaired tables have no listings until the next start.
    node.expect(&["repair"]).await.unwrap();
    refused(&node.command(&["flavours"]).await.unwrap(), 3, &["no daemon is running"]);
    node.start().await.unwrap();
    node.stop().await.unwrap();
    assert_eq!(rows(&stored(&node, &["flavours"]).await).len(), 1);
}
