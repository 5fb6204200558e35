//! Copies of the node's tables as objects of the cluster.

use std::sync::Arc;

use kubernetes::{CopiedRows, Copies};
use memory_cluster::Fault;
use serde_json::json;
use tokio::sync::{Notify, watch};

use crate::provider::{Provider, pass, soon};

const CONTRACTS: &str = "/apis/tombolo.io/v1/contracts";
const SHOP: &str = "/apis/tombolo.io/v1/contracts/shop";

fn label() -> (&'static str, String) {
    ("tombolo.io/node", "me".to_owned())
}

fn rows(names: &[&str], state: &str) -> CopiedRows {
    names.iter().map(|name| ((*name).to_owned(), json!({"spec": {"state": state}}))).collect()
}

/// Runs a test while the driver copies the rows of contracts, at first that of `shop`.
async fn copying(provider: &Provider, test: impl AsyncFnOnce(&watch::Sender<CopiedRows>)) {
    let (sender, receiver) = watch::channel(rows(&["shop"], "active"));
    let testing = async move {
        until_state(provider, "active").await;
        test(&sender).await;
    };
    tokio::join!(soon(provider.driver.copy_rows("Contract", "contracts", label(), receiver)), testing);
}

async fn until_state(provider: &Provider, state: &str) {
    provider.until("the copy is up to date", || provider.object(SHOP)["spec"]["state"] == state).await;
}

#[tokio::test(start_paused = true)]
async fn copies_follow_their_rows_and_leave_those_of_other_nodes() {
    let provider = Provider::new().await;
    let foreign = format!("{CONTRACTS}/foreign");
    provider.api.create(&foreign, json!({"metadata": {"labels": {"tombolo.io/node": "other"}}})).unwrap();
    copying(&provider, async |sender| {
        sender.send_replace(rows(&["shop"], "ending"));
        until_state(&provider, "ending").await;
        sender.send_replace(rows(&["blog"], "active"));
        provider.until_gone(SHOP).await;
    })
    .await;
    assert_eq!(provider.api.paths(CONTRACTS), [format!("{CONTRACTS}/blog"), foreign]);
}

#[tokio::test(start_paused = true)]
async fn changed_or_deleted_copy_is_restored_and_others_are_not_written_again() {
    let provider = Provider::new().await;
    copying(&provider, async |_| {
        provider.api.edit(SHOP, |copy| copy["spec"]["state"] = json!("edited"));
        until_state(&provider, "active").await;
        provider.remove(SHOP);
        until_state(&provider, "active").await;
        pass(60).await;
    })
    .await;
    assert_eq!(provider.calls("PATCH", SHOP), 3);
}

#[tokio::test(start_paused = true)]
async fn copy_is_written_although_the_first_calls_fail() {
    for (method, path) in [("GET", "/apis/tombolo.io/v1"), ("GET", CONTRACTS), ("PATCH", SHOP)] {
        let provider = Provider::new().await;
        let faults = provider.fail(2, method, path, Fault::Refused(500));
        copying(&provider, async |_| assert_eq!(faults(), 2)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn kind_without_a_definition_gets_no_copies() {
    let provider = Provider::new().await;
    let sender = watch::Sender::new(rows(&["shop"], "active"));
    soon(provider.driver.copy_rows("Offer", "offers", label(), sender.subscribe())).await;
    let _ = provider.fail(1, "GET", "/apis/tombolo.io/v1", Fault::Refused(404));
    soon(provider.driver.copy_rows("Contract", "contracts", label(), sender.subscribe())).await;
    assert_eq!(provider.calls("PATCH", ""), 0);
}

#[tokio::test(start_paused = true)]
async fn deleted_copy_with_a_finalizer_is_reported_and_stays_until_its_row_is_gone() {
    let provider = Provider::new().await;
    let follow = || Copies::follow(provider.api.client(), "Contract", "contracts", label(), Arc::new(Notify::new()));
    let shop = rows(&["shop"], "active");
    let finalizer = Some("tombolo.io/row");
    assert_eq!(follow().await.update(&shop, finalizer).await.unwrap(), [""; 0]);
    provider.remove(SHOP);
    let copies = follow().await;
    assert_eq!(copies.update(&shop, finalizer).await.unwrap(), ["shop"]);
    copies.update(&CopiedRows::new(), finalizer).await.unwrap();
    assert_eq!(provider.api.find(SHOP), None);
}
