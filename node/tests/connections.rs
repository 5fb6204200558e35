//! Connections to a workload's port: many at once, idle ones, and requests while the provider restarts.

use std::time::Duration;

use crate::support::{FAST, HELLO, Pair, offer, page, rows, running, submit, text};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    sync::oneshot::{self, error::TryRecvError},
    time::timeout,
};

const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nHost: web\r\n\r\n";

/// Returns a provider and a borrower, and the page's address at the borrower.
async fn start_page() -> (Pair, String) {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let id = submit(&pair.borrower, &page(&pair.sandbox, "page")).await;
    let intent = running(&pair.borrower, &id).await;
    let address = address_of(&intent);
    (pair, address)
}

/// Returns the address of an intent's first port.
fn address_of(intent: &Value) -> String {
    let url = intent.pointer("/workloads/0/endpoints/0/url").and_then(Value::as_str).unwrap();
    url.trim_start_matches("http://").trim_end_matches('/').to_owned()
}

async fn soon<T>(what: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(60), what).await.expect("completes within a minute")
}

/// Sends a request, closes the writing side, and reads to the end.
async fn request_page(address: String) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(REQUEST).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut response = String::new();
    soon(stream.read_to_string(&mut response)).await.unwrap();
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn more_connections_than_the_contract_may_have_wait_and_are_answered() {
    let (_pair, address) = start_page().await;
    // Clients that keep their connections open.
    let mut idle = Vec::new();
    for _ in 0..64 {
        let mut stream = TcpStream::connect(&address).await.unwrap();
        stream.write_all(REQUEST).await.unwrap();
        idle.push(stream);
    }
    for stream in &mut idle {
        let mut first_bytes = [0; 12];
        soon(stream.read_exact(&mut first_bytes)).await.unwrap();
        assert_eq!(&first_bytes, b"HTTP/1.1 200");
    }
    let visits: Vec<_> = (0..200).map(|_| tokio::spawn(request_page(address.clone()))).collect();
    for visit in visits {
        let response = visit.await.unwrap();
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        assert!(response.contains("hello from"), "{response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_waits_for_a_provider_that_was_killed() {
    let (mut pair, address) = start_page().await;
    // The provider has received only a part of this request.
    let mut under_way = TcpStream::connect(&address).await.unwrap();
    under_way.write_all(b"GET / HTTP/1.1\r\n").await.unwrap();
    pair.provider.until("/v1/routers", |table| rows(table)[0]["streams"] == 1).await.unwrap();
    assert!(request_page(address.clone()).await.contains("hello from"));
    pair.provider.kill().await.unwrap();
    let waiting = tokio::spawn(request_page(address.clone()));
    pair.provider.start().await.unwrap();
    let response = waiting.await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert!(response.contains(pair.provider.id()), "{response}");
    let mut lost = String::new();
    soon(under_way.read_to_string(&mut lost)).await.unwrap();
    assert!(lost.starts_with("HTTP/1.1 502 Bad Gateway"), "{lost}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_workload_refuses_no_connection() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let client = pair.borrower.client().unwrap();
    let module = client.upload("/v1/modules", HELLO.to_vec()).await.unwrap();
    let apply = async |greeting: &str| {
        let workload = json!({
            "name": "web", "wasm": module["digest"], "resources": { "cpu": "500m", "memory": "64Mi" },
            "ports": [{ "name": "http", "port": 80 }], "env": { "GREETING": greeting },
        });
        let intent = json!({
            "apiVersion": "tombolo/v1", "kind": "Intent", "metadata": { "name": "page" },
            "spec": { "workloads": [workload] },
        });
        client.post("/v1/applications", &json!({ "intent": intent })).await.unwrap()
    };
    let id = text(&apply("hello").await, "id").to_owned();
    let address = address_of(&running(&pair.borrower, &id).await);
    let (stop, mut stopped) = oneshot::channel::<()>();
    let visits = tokio::spawn({
        let address = address.clone();
        async move {
            while stopped.try_recv() == Err(TryRecvError::Empty) {
                let response = request_page(address.clone()).await;
                assert!(response.starts_with("HTTP/1.1 200"), "{response}");
            }
        }
    });
    for greeting in ["ciao", "salut", "hola"] {
        assert_eq!(text(&apply(greeting).await, "outcome"), "changed");
        while !request_page(address.clone()).await.contains(greeting) {}
    }
    // These replace versions that have not started yet.
    for number in 1..=10 {
        assert_eq!(text(&apply(&format!("version {number}")).await, "outcome"), "changed");
    }
    while !request_page(address.clone()).await.contains("version 10") {}
    drop(stop);
    visits.await.unwrap();
}
