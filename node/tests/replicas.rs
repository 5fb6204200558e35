//! Several replicas behind one address, `scale`, and the deletion of several intents.

use std::{collections::BTreeSet, net::TcpListener, path::PathBuf};

use serde_json::{Value, json};
use tombolo::sandbox::{Node, Sandbox};

use crate::support::{FAST, Pair, intent, offer, page, pages, refused, released, rows, running, sandbox, submit, text};

/// Three providers with room for one replica each, so that a page names its replica, and their borrower.
struct Lab {
    providers: Vec<Node>,
    borrower: Node,
    sandbox: Sandbox,
}

impl Lab {
    async fn new(settings: &str) -> Self {
        let sandbox = sandbox();
        let borrower = sandbox.create_domain("consumer", "test", settings).await.unwrap();
        let mut providers = Vec::new();
        for name in ["one", "two", "three"] {
            let settings = format!("{settings}\n{}", offer("1", "1Gi", 1));
            providers.push(sandbox.join(name, &borrower, &settings).await.unwrap());
        }
        Self { providers, borrower, sandbox }
    }
}

fn address(intent: &Value) -> String {
    text(&intent["addresses"][0], "url").to_owned()
}

/// Returns the node that serves a new connection.
async fn visit(url: &str) -> String {
    let response = reqwest::get(url).await.unwrap();
    let status = response.status();
    let page = response.text().await.unwrap();
    assert!(status.is_success(), "{status}: {page}");
    page.trim().strip_prefix("hello from ").unwrap().to_owned()
}

/// Returns the nodes that serve twelve connections.
async fn visited(url: &str) -> BTreeSet<String> {
    let mut nodes = BTreeSet::new();
    for _ in 0..12 {
        nodes.insert(visit(url).await);
    }
    nodes
}

/// Does some work, while connections follow each other without a pause.
async fn while_visiting<T>(url: &str, work: impl Future<Output = T>) -> T {
    let visiting = async {
        loop {
            visit(url).await;
        }
    };
    tokio::select! {
        result = work => result,
        never = visiting => never,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn address_and_first_replica_stay_while_a_workload_is_scaled() {
    let mut lab = Lab::new("").await;
    let id = submit(&lab.borrower, &page(&lab.sandbox, "page")).await;
    let single = running(&lab.borrower, &id).await;
    let url = address(&single);
    let first = &single["workloads"][0];
    assert_eq!(first["endpoints"][0]["url"], url);
    assert_eq!((&single["addresses"][0]["workload"], &single["addresses"][0]["name"]), (&json!("web"), &json!("http")));

    let three = while_visiting(&url, lab.borrower.json(&["scale", "page", "3", "--wait"])).await.unwrap();
    assert_eq!((address(&three), &three["workloads"][0]["contract"]), (url.clone(), &first["contract"]));
    assert_eq!(visited(&url).await.len(), 3);
    lab.borrower.expect(&["logs", "page", "--workload", "web-1"]).await.unwrap();
    for replica in rows(&three["workloads"]) {
        let own = visited(text(&replica["endpoints"][0], "url")).await;
        assert_eq!(own, BTreeSet::from([text(replica, "node").to_owned()]));
    }

    lab.borrower.kill().await.unwrap();
    lab.borrower.start().await.unwrap();
    let restarted = running(&lab.borrower, &id).await;
    assert_eq!((address(&restarted), &restarted["workloads"][0]["name"]), (url.clone(), &json!("web")));

    let one = while_visiting(&url, lab.borrower.json(&["scale", "page", "web=1", "--wait"])).await.unwrap();
    assert_eq!((address(&one), &one["workloads"][0]["contract"]), (url.clone(), &first["contract"]));
    assert_eq!(one["workloads"][0]["endpoints"], first["endpoints"]);
    assert_eq!(visited(&url).await, BTreeSet::from([text(first, "node").to_owned()]));
    for provider in lab.providers.iter().filter(|provider| first["node"] != provider.id()) {
        while_visiting(&url, released(provider)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_connection_fails_when_providers_are_silent_or_gone() {
    let mut lab = Lab::new("").await;
    let id = submit(&lab.borrower, &pages(&lab.sandbox, "page", 3)).await;
    let url = address(&running(&lab.borrower, &id).await);
    assert_eq!(visited(&url).await.len(), 3);
    let ids = |nodes: &[Node]| nodes.iter().map(|node| node.id().to_owned()).collect::<BTreeSet<_>>();
    lab.providers[0].suspend().await.unwrap();
    assert!(visited(&url).await.is_subset(&ids(&lab.providers[1..])));
    lab.providers[1].kill().await.unwrap();
    assert_eq!(visited(&url).await, ids(&lab.providers[2..]));
    lab.providers[0].resume();
    while visit(&url).await != lab.providers[0].id() {}
}

/// Writes an intent with two replicas of the page at a chosen local port.
fn at_local_port(sandbox: &Sandbox, port: u16) -> PathBuf {
    let workload = format!(
        "{{ name: web, wasm: ./hello.wasm, replicas: 2, resources: {{ cpu: 100m, memory: 64Mi }}, \
         ports: [{{ name: http, port: 80, local: {port} }}] }}"
    );
    intent(sandbox, "page", &format!("  workloads: [{workload}]\n"))
}

#[tokio::test(flavor = "multi_thread")]
async fn chosen_port_at_the_configured_address_serves_several_replicas_once_it_is_free() {
    // No other test uses this address, so none takes the port in between.
    let host = "127.0.0.77";
    let sandbox = sandbox();
    let settings = format!("expose = \"{host}\"\n{}", offer("1", "1Gi", 2));
    let node = sandbox.create_domain("node", "test", &settings).await.unwrap();
    let taken = TcpListener::bind((host, 0)).unwrap();
    let port = taken.local_addr().unwrap().port();
    let id = submit(&node, &at_local_port(&sandbox, port)).await;
    let is_told =
        |intent: &Value| intent["reason"].as_str().is_some_and(|why| why.contains("another program is using port"));
    assert_ne!(node.follow(&id, is_told).await.unwrap()["phase"], "Running");
    drop(taken);
    let url = address(&running(&node, &id).await);
    assert_eq!(url, format!("http://{host}:{port}/"));
    assert_eq!(visit(&url).await, node.id());
}

#[tokio::test(flavor = "multi_thread")]
async fn scale_and_delete_refuse_mistakes_before_they_change_anything() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let node = &pair.borrower;
    let mut ids = Vec::new();
    for name in ["one", "two"] {
        ids.push(submit(node, &page(&pair.sandbox, name)).await);
    }
    assert!(node.command(&["scale", "one", "many"]).await.unwrap().stderr.contains("such as 3 or web=3"));
    refused(&node.command(&["scale", "one", "2", "web=3"]).await.unwrap(), 2, &["listed twice"]);
    refused(&node.command(&["scale", "one", "web=2", "wob=2"]).await.unwrap(), 1, &["no workload 'wob'; it has web"]);
    refused(&node.command(&["delete", "one", "three", "two"]).await.unwrap(), 1, &["three"]);
    for id in &ids {
        running(node, id).await;
    }
    assert_eq!(node.get("/v1/intents/one/scale").await.unwrap(), json!({ "replicas": { "web": 1 } }));
    let deleted = node.expect(&["delete", "one", "two", &ids[0], "--wait"]).await.unwrap();
    assert_eq!(deleted.trim_end(), format!("{} deleted\n{} deleted", ids[0], ids[1]));
}
