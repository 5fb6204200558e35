//! Loans at a node whose configuration also exposes its offers.

use std::{fs, os::unix::fs::PermissionsExt as _};

use tombolo::sandbox::Sandbox;

use super::{Machine, until};
use crate::support::{self, offer, page, refused, rows, text, without_wait};

/// Returns a node that exposes four cores to these partners in a read-only configuration, like that of the chart.
async fn provider(sandbox: &Sandbox, partners: &str) -> Machine {
    let mut ben = Machine::new(sandbox, "ben");
    ben.run(&["init", "--domain", "ben", "--role", "supernode", "--no-offer", "--runtime", "wasm"]).await;
    ben.0.use_loopback().unwrap();
    let rule = format!("[transport]\nmap-ports = false\n[[discovery.expose]]\npartners = {partners}");
    ben.0.configure(&format!("{rule}\n{}", offer("4", "1Gi", 10))).unwrap();
    fs::set_permissions(ben.0.dir().join("config.toml"), fs::Permissions::from_mode(0o444)).unwrap();
    ben.run(&["node", "start"]).await;
    ben
}

/// Returns the free cores of each offer that a machine finds.
async fn cores(machine: &Machine) -> Vec<String> {
    let found = machine.0.json(&["discover"]).await.unwrap();
    rows(&found["candidates"]).iter().map(|offer| text(&offer["available"], "cpu").to_owned()).collect()
}

async fn has_room_for_only_one_page(sandbox: &Sandbox, borrower: &Machine) {
    until(async || !cores(borrower).await.is_empty()).await;
    borrower.run(&["submit", "--wait", page(sandbox, "first").to_str().unwrap()]).await;
    let second = without_wait(page(sandbox, "second"));
    refused(&borrower.0.command(&["submit", "--wait", second.to_str().unwrap()]).await.unwrap(), 1, &["failed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_caps_its_borrower_and_other_partners_keep_the_exposed_offers() {
    let sandbox = support::sandbox();
    let ben = provider(&sandbox, r#"["*"]"#).await;
    let [mira, carla] = ["mira", "carla"].map(|name| Machine::new(&sandbox, name));
    mira.first(&["join", &ben.run(&["lend", "--to", "mira", "--cpu", "500m"]).await]).await;
    has_room_for_only_one_page(&sandbox, &mira).await;

    // The end of the loan must not lift its limit, even after a restart.
    ben.run(&["lend", "--stop"]).await;
    ben.run(&["node", "stop"]).await;
    ben.run(&["node", "start"]).await;
    carla.first(&["join", &ben.run(&["partner", "invite", "--name", "carla"]).await]).await;
    until(async || cores(&carla).await == ["4"]).await;
    until(async || mira.0.command(&["partner", "ping", "ben"]).await.unwrap().code == Some(0)).await;
    let third = without_wait(page(&sandbox, "third"));
    refused(&mira.0.command(&["submit", "--wait", third.to_str().unwrap()]).await.unwrap(), 1, &["failed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limit_of_a_pool_caps_a_member_that_a_rule_names() {
    let sandbox = support::sandbox();
    let ben = provider(&sandbox, r#"["mira"]"#).await;
    let mira = Machine::new(&sandbox, "mira");
    mira.first(&["join", &ben.run(&["lend", "--pool", "campus", "--to", "mira", "--cpu", "500m"]).await]).await;
    has_room_for_only_one_page(&sandbox, &mira).await;
}
