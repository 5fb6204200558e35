//! `tombolo explain` names a remedy for each ordinary reason to wait, and the remedy works.

use serde_json::Value;
use tombolo::sandbox::Node;

use crate::support::{FAST, Pair, borders::TwoDomains, intent, offer, page, pages, rows, running, submit, text};

/// Reasons to wait: the lines of an intent, its remedy, and the lines after that change.
const CASES: [(&str, &str, &str); 9] = [
    ("replicas: 5", "set `replicas` to 4: there is capacity for that many", "replicas: 4"),
    ("cpu: 8, memory: 64Mi", "request cpu=2 instead of 8: home offers that", "cpu: 2, memory: 64Mi"),
    ("cpu: 1, memory: 9Gi", "request memory=2Gi instead of 9Gi: home offers that", "cpu: 1, memory: 2Gi"),
    ("price: { max: 0.001 }", "accept a `price` of 0.02EUR/h: home offers that", "price: { max: 0.02 }"),
    ("where: { location: DE }", "leave out `where.location: DE`: home offers that", ""),
    ("where: { tags: [ssd] }", "leave out `where.tags: ssd`: home offers that", ""),
    ("where: { architecture: arm64 }", "leave out `where.architecture: arm64`: home offers that", ""),
    ("where: { domains: [beta] }", "add test to `where.domains`: home offers that", "where: { domains: [beta, test] }"),
    ("where: { notDomains: [test] }", "remove test from `where.notDomains`: home offers that", ""),
];

fn spec(line: &str) -> String {
    let mut resources = "cpu: 500m, memory: 512Mi";
    let mut replicas = "replicas: 1";
    let mut line = line;
    if line.starts_with("cpu") {
        resources = std::mem::take(&mut line);
    } else if line.starts_with("replicas") {
        replicas = std::mem::take(&mut line);
    }
    format!("  workloads: [{{ name: web, wasm: ./hello.wasm, resources: {{ {resources} }}, {replicas} }}]\n  {line}\n")
}

async fn remedies(node: &Node, id: &str) -> Vec<String> {
    let explanation = node.json(&["explain", id]).await.unwrap();
    let workloads = rows(&explanation["workloads"]);
    let remedies = workloads.iter().flat_map(|workload| rows(&workload["remedies"]));
    remedies.map(|remedy| remedy.as_str().unwrap().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_change_of_an_intent_lets_it_run() {
    let pair = Pair::new(&offer("2", "2Gi", 8), "name = \"home\"").await;
    for (at, (waits, remedy, runs)) in CASES.into_iter().enumerate() {
        let id = submit(&pair.borrower, &intent(&pair.sandbox, &format!("intent-{at}"), &spec(waits))).await;
        assert_eq!(remedies(&pair.borrower, &id).await[0], remedy, "{waits}");
        let explanation = pair.borrower.expect(&["explain", &id]).await.unwrap();
        assert!(["K8Slice", "waste", "doubt"].iter().all(|word| !explanation.contains(word)), "{explanation}");
        let changed = intent(&pair.sandbox, &format!("intent-{at}"), &spec(runs));
        let same = pair.borrower.expect(&["submit", "--replace", changed.to_str().unwrap()]).await.unwrap();
        assert_eq!(same.trim(), id, "{waits}");
        running(&pair.borrower, &id).await;
        pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn remedies_outside_of_the_intent_are_named() {
    let mut pair = Pair::new(&offer("500m", "4Gi", 8), &format!("name = \"home\"\n{FAST}")).await;
    let first = submit(&pair.borrower, &page(&pair.sandbox, "first")).await;
    running(&pair.borrower, &first).await;
    let explanation = pair.borrower.expect(&["explain", &first]).await.unwrap();
    assert!(explanation.contains("runs on home"), "{explanation}");
    assert!(explanation.contains("needs runtime=wasm, cpu>="), "{explanation}");

    let second = submit(&pair.borrower, &pages(&pair.sandbox, "second", 1)).await;
    let wait = "wait: the workload will start when other workloads have released enough capacity on home";
    assert_eq!(remedies(&pair.borrower, &second).await, [wait]);
    pair.borrower.expect(&["delete", &first]).await.unwrap();
    running(&pair.borrower, &second).await;

    let uses = format!("{}  uses: [{{ name: db, service: postgres }}]\n", spec(""));
    let third = submit(&pair.borrower, &intent(&pair.sandbox, "third", &uses)).await;
    let service = "offer the service 'postgres' from a node that can connect to it: `tombolo flavours offer FILE`";
    let found = remedies(&pair.borrower, &third).await;
    assert!(found.iter().any(|remedy| remedy == service), "{found:?}");
    pair.stop().await;
    pair.borrower.start().await.unwrap();
    let alone = remedies(&pair.borrower, &third).await;
    let node = "add a node with more capacity: run `tombolo domain invite` to invite it";
    assert!(alone.iter().any(|remedy| remedy == node), "{alone:?}");
    let named: Value = pair.borrower.json(&["explain", "third"]).await.unwrap();
    assert_eq!(text(&named, "id"), third);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partner_that_has_suspended_this_domain_is_named() {
    let domains = TwoDomains::new(&offer("2", "2Gi", 8), FAST).await;
    let TwoDomains { sc, sp, sandbox, .. } = &domains;
    sp.expect(&["partner", "suspend", "alpha"]).await.unwrap();
    sc.until("/v1/partners", |partners| rows(partners)[0]["uses"] == false).await.unwrap();
    let id = submit(sc, &intent(sandbox, "hello", &spec(""))).await;
    let remedy = "beta has suspended your access: ask beta to run `tombolo partner resume`";
    let found = remedies(sc, &id).await;
    assert!(found.iter().any(|found| found == remedy), "{found:?}");
    sp.expect(&["partner", "resume", "alpha"]).await.unwrap();
    running(sc, &id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_intent_names_the_condition_that_no_provider_meets() {
    let pair = Pair::new(&offer("2", "2Gi", 8), "name = \"home\"").await;
    let file = intent(&pair.sandbox, "far", &format!("{}  where: {{ location: FR }}\n  wait: 1h\n", spec("")));
    let id = submit(&pair.borrower, &file).await;
    let is_surveyed = |intent: &Value| intent["problem"].as_str().is_some_and(|problem| !problem.contains(" free "));
    let waiting = pair.borrower.follow(&id, is_surveyed).await.unwrap();
    let reason = "home isn't in FR (change `where.location`)";
    assert_eq!(waiting["problem"], format!("no provider can run web: {reason}"));
    let explanation = pair.borrower.expect(&["explain", &id]).await.unwrap();
    assert!(explanation.contains(reason), "{explanation}");
}
