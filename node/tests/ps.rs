//! `tombolo ps` at the owner and at the provider of a workload.

use serde_json::json;

use crate::{
    containers::{self, IMAGE, SETTINGS, container_offer, docker, leftovers},
    support::{Pair, ask_until, offer, page, rows, running, submit, text},
};

#[tokio::test(flavor = "multi_thread")]
async fn both_sides_list_a_workload_and_a_frozen_provider_does_not_block_the_list() {
    let Pair { borrower, provider, sandbox, .. } = &Pair::new(&offer("4", "1Gi", 8), "").await;
    assert!(borrower.expect(&["ps"]).await.unwrap().contains("nothing is running"));
    for (node, name) in [(borrower, "shop"), (provider, "blog")] {
        running(node, &submit(node, &page(sandbox, name)).await).await;
    }
    provider.suspend().await.unwrap();
    let remote = borrower.json(&["ps"]).await.unwrap();
    provider.resume();
    assert!(remote[0]["provider"].is_string(), "{remote}");
    assert!(remote[0]["memoryBytes"].is_null(), "{remote}");

    for (node, expected) in [(borrower, json!([["shop", true]])), (provider, json!([["shop", false], ["blog", true]]))]
    {
        let is_measured = |all: &serde_json::Value| all[0]["millicores"].is_u64();
        let all = ask_until(|| async { node.json(&["ps"]).await.ok().filter(is_measured) }).await;
        let listed: Vec<_> = rows(&all).iter().map(|row| json!([row["application"], row["own"]])).collect();
        assert_eq!(json!(listed), expected);
        assert!(all[0]["since"].is_u64(), "{all}");
        assert!(all[0]["owner"] == remote[0]["owner"], "{all}");
    }
    let field = format!("workload={:?}", text(&remote[0], "name"));
    ask_until(|| async { provider.log().contains(&field).then_some(()) }).await;
    borrower.expect(&["delete", "shop", "--wait"]).await.unwrap();
    assert_eq!(borrower.json(&["ps"]).await.unwrap(), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn container_has_labels_and_stays_listed_if_its_provider_restarts_while_its_owner_is_away() {
    if !containers::create_image() {
        return;
    }
    let Pair { borrower, provider, sandbox, .. } = &mut Pair::new(&container_offer("2", 8), SETTINGS).await;
    let file = sandbox.path().join("compose.yaml");
    let service = format!("image: '{IMAGE}', command: [busybox, sleep, '999'], mem_limit: 64m, stop_grace_period: 1s");
    std::fs::write(&file, format!("name: shop\nservices: {{ db: {{ {service} }} }}")).unwrap();
    running(borrower, &submit(borrower, &file).await).await;
    let before = provider.json(&["ps"]).await.unwrap()[0].clone();
    assert_eq!((text(&before, "name"), &before["images"]), ("shop/db", &json!([IMAGE])));
    let labels = [
        ("node", provider.id()),
        ("owner", text(&before, "owner")),
        ("application", "shop"),
        ("name", "db"),
        ("image", IMAGE),
    ];
    let filters = labels.map(|(key, value)| format!("--filter=label=io.tombolo.{key}={value}"));
    let command: Vec<_> = ["ps", "--quiet"].into_iter().chain(filters.iter().map(String::as_str)).collect();
    assert_eq!(docker(&command).unwrap().lines().count(), 1);

    borrower.kill().await.unwrap();
    provider.stop().await.unwrap();
    provider.start().await.unwrap();
    let after =
        ask_until(|| async { provider.json(&["ps"]).await.ok().filter(|all| all[0]["memoryBytes"].is_u64()) }).await;
    for field in ["name", "images", "state", "since"] {
        assert_eq!(after[0][field], before[field]);
    }
    borrower.start().await.unwrap();
    borrower.expect(&["delete", "shop", "--delete-data", "--wait"]).await.unwrap();
    ask_until(|| async { leftovers(provider.id()).is_empty().then_some(()) }).await;
}
