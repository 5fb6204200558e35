//! Moves ended contracts to signed files, with and without a daemon, and audits them.

use std::{fs, path::PathBuf};

use serde_json::Value;
use tombolo::sandbox::Node;

use crate::support::{self, FAST, Pair, offer, page, refused, released, rows, running, submit, text};

/// Runs an intent at the provider, and deletes it.
async fn use_a_contract(pair: &Pair, name: &str) {
    let intent = submit(&pair.borrower, &page(&pair.sandbox, name)).await;
    running(&pair.borrower, &intent).await;
    pair.borrower.expect(&["delete", &intent]).await.unwrap();
    released(&pair.provider).await;
    released(&pair.borrower).await;
}

/// Archives all ended contracts of a node, and returns the one new file.
async fn archive(node: &Node, more: &[&str]) -> PathBuf {
    let moved = node.json(&[&["archive", "--before", "2100-01-01"], more].concat()).await.unwrap();
    assert_eq!(rows(&moved["archives"]).len(), 1, "{moved:#}");
    text(&moved["archives"][0], "file").into()
}

async fn audit(node: &Node, args: &[&str]) -> Value {
    node.json(&[&["audit"], args].concat()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn archived_contracts_leave_the_ledger_and_stay_in_audits_and_backups() {
    let mut pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    use_a_contract(&pair, "first").await;
    let live = submit(&pair.borrower, &page(&pair.sandbox, "live")).await;
    running(&pair.borrower, &live).await;
    let Pair { provider, borrower, sandbox } = &mut pair;
    let [cold, copy, in_the_way] = ["cold", "copy", "file"].map(|name| sandbox.path().join(name).display().to_string());

    // Nothing leaves the ledger unless its file is stored.
    fs::write(&in_the_way, "").unwrap();
    refused(&provider.command(&["archive", "--before", "0s", "--to", &in_the_way]).await.unwrap(), 1, &[&in_the_way]);
    assert_eq!(provider.json(&["archive", "--before", "1d"]).await.unwrap()["contracts"], 0);
    let all = rows(&provider.get("/v1/contracts").await.unwrap()).len();

    let file = archive(provider, &[]).await;
    assert_eq!(rows(&provider.get("/v1/contracts").await.unwrap()).len(), 1);
    provider.kill().await.unwrap();
    borrower.stop().await.unwrap();
    let report = audit(provider, &[]).await;
    assert_eq!((&report["contracts"], &report["archives"][0]["contracts"]), (&all.into(), &(all - 1).into()));

    // Without a daemon, the ledger shrinks at once.
    let size = |node: &Node| fs::metadata(node.dir().join("ledger")).unwrap().len();
    let before = size(borrower);
    let elsewhere = archive(borrower, &["--to", &cold]).await;
    assert!(size(borrower) < before);
    support::audit(provider, borrower).await;
    let name = elsewhere.file_name().unwrap().to_str().unwrap();
    assert_eq!(audit(borrower, &[]).await["absentArchives"][0]["file"], name);
    assert_eq!(audit(borrower, &["--archives", &cold]).await["absentArchives"], Value::Null);
    assert!(borrower.expect(&["backup", &format!("{copy}-of-consumer")]).await.unwrap().contains(name));

    provider.expect(&["backup", &copy]).await.unwrap();
    let restored = sandbox.node("restored");
    restored.expect(&["restore", &copy]).await.unwrap();
    assert_eq!(audit(&restored, &[]).await["contracts"], all);

    let bytes = fs::read(&file).unwrap();
    fs::write(&file, &bytes[..bytes.len() - 1]).unwrap();
    let output = provider.command(&["audit"]).await.unwrap();
    assert!(output.code == Some(1), "{output:?}");
    assert!(output.stdout.contains("changed or truncated"), "{output:?}");
    // No start needs an archive.
    provider.start().await.unwrap();
    borrower.start().await.unwrap();
}
