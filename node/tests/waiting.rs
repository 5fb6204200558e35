//! Intents that wait for capacity, and the local ports of workloads.

use crate::support::{FAST, Pair, fetch, has_result, intent, offer, page, pages, rows, running, submit, text};
use serde_json::Value;

/// Returns whether an intent waits for capacity, and says so in its reason.
fn waits(intent: &Value) -> bool {
    text(intent, "phase") == "Discovering" && text(intent, "reason").contains("Unavailable")
}

fn waits_for_a_day(intent: &Value) -> bool {
    intent["queueDeadline"].as_u64() == intent["createdAt"].as_u64().map(|created| created + 86_400_000)
}

fn url(intent: &Value) -> String {
    intent["workloads"][0]["endpoints"][0]["url"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_intent_waits_for_the_room_that_another_gives_back() {
    let pair = Pair::new(&offer("500m", "4Gi", 8), "").await;
    let first = submit(&pair.borrower, &page(&pair.sandbox, "first")).await;
    running(&pair.borrower, &first).await;
    let second = submit(&pair.borrower, &page(&pair.sandbox, "second")).await;
    pair.borrower.follow(&second, waits).await.unwrap();
    pair.borrower.follow(&second, waits_for_a_day).await.unwrap();
    pair.borrower.expect(&["delete", &first]).await.unwrap();
    running(&pair.borrower, &second).await;
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_intent_waits_for_a_provider_that_restarts() {
    let mut pair = Pair::new(&offer("500m", "4Gi", 8), FAST).await;
    pair.provider.stop().await.unwrap();
    let id = submit(&pair.borrower, &page(&pair.sandbox, "page")).await;
    pair.borrower.follow(&id, waits).await.unwrap();
    pair.provider.start().await.unwrap();
    running(&pair.borrower, &id).await;
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_intent_never_starts_after_its_wait() {
    let mut pair = Pair::new(&offer("500m", "4Gi", 8), FAST).await;
    pair.provider.stop().await.unwrap();
    let spec = "  wait: 1s
  workloads:
    - name: web
      wasm: ./hello.wasm
      resources: { cpu: 500m, memory: 64Mi }
";
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "late", spec)).await;
    let failed = pair.borrower.follow(&id, has_result).await.unwrap();
    assert_eq!(failed["phase"], "Failed", "{failed:#}");
    assert!(text(&failed, "reason").ends_with("gave up after 1s"), "{failed:#}");
    pair.provider.start().await.unwrap();
    pair.borrower.stop().await.unwrap();
    pair.borrower.start().await.unwrap();
    // Another intent gets the capacity for which the first one waited.
    let next = submit(&pair.borrower, &page(&pair.sandbox, "next")).await;
    running(&pair.borrower, &next).await;
    let still = pair.borrower.get(&format!("/v1/intents/{id}")).await.unwrap();
    assert_eq!((&still["phase"], &still["reason"]), (&failed["phase"], &failed["reason"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn sixty_four_replicas_run_on_one_provider() {
    let pair = Pair::new(&offer("64", "64Gi", 128), "").await;
    let id = submit(&pair.borrower, &pages(&pair.sandbox, "many", 64)).await;
    let many = running(&pair.borrower, &id).await;
    assert!(rows(&many["workloads"]).iter().all(|replica| text(replica, "node") == pair.provider.id()));
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_keeps_its_address_when_its_borrower_restarts() {
    let mut pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let id = submit(&pair.borrower, &page(&pair.sandbox, "page")).await;
    let before = running(&pair.borrower, &id).await;
    for _ in 0..2 {
        pair.borrower.stop().await.unwrap();
        pair.borrower.start().await.unwrap();
        let after = running(&pair.borrower, &id).await;
        assert_eq!(url(&after), url(&before));
        assert!(fetch(&after).await.unwrap().contains(pair.provider.id()));
    }
    // If another program has taken the port meanwhile, the page moves to another one.
    pair.borrower.stop().await.unwrap();
    let address = url(&before).trim_start_matches("http://").trim_end_matches('/').to_owned();
    let occupied = std::net::TcpListener::bind(address).unwrap();
    pair.borrower.start().await.unwrap();
    let moved = running(&pair.borrower, &id).await;
    assert_ne!(url(&moved), url(&before));
    assert!(fetch(&moved).await.unwrap().contains(pair.provider.id()));
    drop(occupied);
}

#[tokio::test(flavor = "multi_thread")]
async fn intent_waits_for_its_chosen_port() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let occupied = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = occupied.local_addr().unwrap().port();
    let spec = format!(
        "  workloads:
    - name: web
      wasm: ./hello.wasm
      resources: {{ cpu: 500m, memory: 64Mi }}
      ports: [{{ name: http, port: 80, local: {port} }}]
"
    );
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "chosen", &spec)).await;
    let expected = format!("cannot open port 'http' on this machine: another program is using port {port}");
    let waiting = pair.borrower.follow(&id, |intent| text(intent, "reason").contains(&expected)).await.unwrap();
    assert_eq!(waiting["phase"], "Deploying", "{waiting:#}");
    drop(occupied);
    let open = running(&pair.borrower, &id).await;
    assert_eq!(
        (url(&open), open.get("reason").filter(|reason| !reason.is_null())),
        (format!("http://127.0.0.1:{port}/"), None)
    );
    assert!(fetch(&open).await.unwrap().contains(pair.provider.id()));
}
