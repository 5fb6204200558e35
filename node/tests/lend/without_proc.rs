//! A borrower without `/proc` and `/sys`, like one on macOS.

use std::{fs, os::unix::fs::symlink, process::Command};

use tombolo::sandbox::Sandbox;

use super::Machine;
use crate::{
    containers::{create_image, import},
    support::{self, page, text},
};

const IMAGE: &str = "without-proc:1";

/// Returns a sandbox whose commands and daemons see neither; `None` if this user can't hide them.
fn without_proc(usual: &Sandbox) -> Option<Sandbox> {
    let script = usual.path().join("without-proc");
    symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lend/without-proc"), &script).unwrap();
    symlink(env!("CARGO_BIN_EXE_tombolo"), usual.path().join("tombolo")).unwrap();
    if !Command::new(&script).arg("--version").output().is_ok_and(|output| output.status.success()) {
        support::skip("only root can hide /proc");
        return None;
    }
    Some(Sandbox::new(script).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn borrower_joins_submits_runs_jobs_restarts_and_leaves() {
    let usual = support::sandbox();
    let Some(hidden) = without_proc(&usual).filter(|_| create_image()) else { return };
    let ben = Machine::with_engine(&usual, "ben");
    let mira = Machine::with_engine(&hidden, "mira");
    let (token, _) = ben.first(&["lend", "--wasm"]).await;
    mira.first(&["join", &token]).await;
    mira.serves(&["submit", "--wait", page(&usual, "web").to_str().unwrap()], "web", "").await;

    assert!(mira.run(&["node", "start"]).await.contains("already running"));
    assert!(mira.run(&["node", "stop"]).await.contains("has stopped"));
    mira.run(&["node", "start"]).await;
    assert!(mira.status().await["starts"].as_u64() > Some(1));

    import(IMAGE, "sent from the borrower's engine\n");
    fs::write(usual.path().join("question"), "six times seven").unwrap();
    let job =
        format!("job run --image {IMAGE} --cpu 100m --in question --out-file answer -- busybox cp question answer");
    let output = mira.0.program().args(job.split(' ')).current_dir(usual.path()).output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(fs::read_to_string(usual.path().join("answer")).unwrap(), "six times seven");

    let link = mira.0.json(&["ui", "--print"]).await.unwrap();
    let browser = reqwest::Client::builder().no_proxy().build().unwrap();
    let dashboard = browser.get(text(&link, "url")).send().await.unwrap().text().await.unwrap();
    assert!(dashboard.contains("<title>"), "{dashboard}");

    mira.run(&["delete", "web"]).await;
    mira.run(&["node", "remove", "--yes"]).await;
    assert!(!mira.0.dir().join("node.key").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn node_compiles_and_runs_a_component() {
    let usual = support::sandbox();
    let Some(hidden) = without_proc(&usual) else { return };
    let node = hidden.create_domain("alone", "home", &support::offer("1", "1Gi", 4)).await.unwrap();
    let id = support::submit(&node, &page(&usual, "web")).await;
    support::fetch(&support::running(&node, &id).await).await.unwrap();
}
