//! The calls behind the dashboard: states, events, use, and sums of capacity.

use serde_json::{Value, json};

use crate::support::{FAST, borders::TwoDomains, intent, offer, page, rows, running, sandbox, submit, text};

#[tokio::test(flavor = "multi_thread")]
async fn a_borrower_sees_the_partner_its_events_and_its_use() {
    let all = TwoDomains::new(&offer("2", "512Mi", 10), FAST).await;
    let id = submit(&all.c, &page(&all.sandbox, "hello")).await;
    let shown = running(&all.c, &id).await;
    assert_eq!([&shown["state"], &shown["problem"], &shown["offers"]], [&json!("running"), &Value::Null, &json!(1)]);
    assert_eq!(["workload", "provider"].map(|field| text(&shown["workloads"][0], field)), ["web", "beta"]);

    let events = all.c.get(&format!("/v1/intents/{id}/events")).await.unwrap();
    let texts: Vec<_> =
        rows(&events).iter().filter(|row| row["warning"] == false).map(|row| text(row, "text")).collect();
    assert_eq!(texts, ["hello was submitted", "web was placed on beta", "web started"]);

    let has_rate = |usage: &Value| usage["replicas"][0]["millicores"].is_u64();
    let usage = all.c.until(&format!("/v1/intents/{id}/usage"), has_rate).await.unwrap();
    assert!(usage["replicas"][0]["memoryBytes"].is_u64(), "{usage:#}");
    assert_eq!(usage["history"][0]["memoryBytes"], usage["replicas"][0]["memoryBytes"]);

    for (node, part) in [(&all.c, "borrowed"), (&all.p, "lent")] {
        let history = node.get("/v1/history").await.unwrap();
        assert_eq!(rows(&history).last().unwrap()[part]["millicores"], 500, "{history:#}");
    }
    let lending = all.sp.get("/v1/lending").await.unwrap();
    assert_eq!((text(&lending[0], "customer"), &lending[0]["inForce"]), ("alpha", &json!(1)));
    let domain = all.sc.get("/v1/domain").await.unwrap();
    assert_eq!(domain["offered"]["millicores"], 0, "the capacity of partners is not the domain's");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_domain_adds_up_all_nodes_whatever_the_page() {
    let sandbox = sandbox();
    let offering = |cores| format!("{FAST}\n{}", offer(cores, "512Mi", 10));
    let node = sandbox.create_domain_as("first", "test", "supernode", &offering("2")).await.unwrap();
    let _second = sandbox.join("second", &node, FAST).await.unwrap();
    let _third = sandbox.join("third", &node, &offering("3")).await.unwrap();
    running(&node, &submit(&node, &page(&sandbox, "hello")).await).await;
    let is_whole = |domain: &Value| domain["offered"]["millicores"] == 5000;
    let first = node.until("/v1/domain?limit=1", is_whole).await.unwrap();
    assert_eq!((&first["members"], &first["free"]["millicores"]), (&json!(3), &json!(4500)));
    assert_eq!((rows(&first["nodes"]).len(), &first["nodes"][0]["self"]), (1, &json!(true)));
    let rest = node.get("/v1/domain?offset=1").await.unwrap();
    assert_eq!(rows(&rest["nodes"]).iter().map(|node| &node["self"]).collect::<Vec<_>>(), [&json!(false); 2]);

    let spec = "  workloads: [{ name: web, wasm: ./hello.wasm, resources: { cpu: 64, memory: 64Mi } }]\n  wait: 1h\n";
    let id = submit(&node, &intent(&sandbox, "large", spec)).await;
    let large = node.follow(&id, |intent| intent["state"] == "waiting").await.unwrap();
    assert_eq!(large["problem"], "no node has 64 cores and 64Mi of memory free for web");
    let status = node.get("/v1/status").await.unwrap();
    assert_eq!(status[0]["states"], json!({ "running": 1, "waiting": 1 }));
}
