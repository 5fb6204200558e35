//! `tombolo node drain` moves the workloads of a node to others.

use serde_json::Value;

use crate::support::{FAST, Pair, fetch, flavour, offer, page, rows, running, submit, text};

fn runs_at(intent: &Value, node: &str) -> bool {
    intent["phase"] == "Running" && rows(&intent["workloads"]).iter().all(|replica| text(replica, "node") == node)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drained_node_gives_its_workloads_to_others_and_offers_nothing() {
    let mut pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let bought = submit(&pair.borrower, &page(&pair.sandbox, "bought")).await;
    let own = submit(&pair.provider, &page(&pair.sandbox, "own")).await;
    assert!(runs_at(&running(&pair.borrower, &bought).await, pair.provider.id()));
    assert!(runs_at(&running(&pair.provider, &own).await, pair.provider.id()));
    let other = format!("{FAST}{}", offer("4", "4Gi", 8));
    let other = pair.sandbox.join("other", &pair.provider, &other).await.unwrap();
    for node in [&pair.provider, &pair.borrower] {
        node.until("/v1/peers", |table| rows(table).iter().any(|one| text(one, "node") == other.id())).await.unwrap();
    }

    pair.provider.expect(&["node", "drain"]).await.unwrap();
    assert_eq!(pair.provider.get("/v1/flavours").await.unwrap(), Value::Array(Vec::new()));
    let status = pair.provider.get("/v1/status").await.unwrap();
    assert!(text(&status[0], "warning").contains("is being drained"), "{status:#}");
    for (node, id) in [(&pair.borrower, &bought), (&pair.provider, &own)] {
        let moved = node.follow(id, |intent| runs_at(intent, other.id())).await.unwrap();
        assert!(fetch(&moved).await.unwrap().contains(other.id()));
    }

    pair.provider.expect(&["node", "drain", "--end"]).await.unwrap();
    flavour(&pair.provider).await;
    pair.provider.expect(&["node", "drain"]).await.unwrap();
    pair.provider.stop().await.unwrap();
    pair.provider.start().await.unwrap();
    assert!(pair.provider.json(&["flavours"]).await.unwrap().as_array().unwrap().is_empty());
    pair.provider.expect(&["node", "drain", "--end"]).await.unwrap();
    flavour(&pair.provider).await;
}
