//! The HTTP behaviour of the API: authentication, errors, event streams that resume, and reads that include all earlier
//! writes.

use std::{fs, time::Duration};

use crate::support::{self, offer, page, refused, sandbox, submit};
use reqwest::{Client, Method, RequestBuilder, Response, header};
use serde_json::Value;
use tombolo::sandbox::Node;

fn token(node: &Node) -> String {
    fs::read_to_string(node.dir().join("api.token")).unwrap().trim().to_owned()
}

fn build_request(node: &Node, method: Method, path: &str) -> RequestBuilder {
    Client::new().request(method, format!("{}{path}", node.api().unwrap()))
}

#[tokio::test(flavor = "multi_thread")]
async fn bearer_scheme_is_case_insensitive_and_required() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    for scheme in ["Bearer", "bearer", "BEARER", "Bearer "] {
        let credentials = format!("{scheme} {}", token(&node));
        let response =
            build_request(&node, Method::GET, "/v1/status").header(header::AUTHORIZATION, credentials).send().await;
        assert_eq!(response.unwrap().status(), 200, "{scheme}");
    }
    for (credentials, challenge) in [
        (None, r#"Bearer realm="tombolo""#),
        (Some("Basic YTpi"), r#"Bearer realm="tombolo""#),
        (Some("Bearer wrong"), r#"Bearer realm="tombolo", error="invalid_token""#),
    ] {
        let mut request = build_request(&node, Method::GET, "/v1/status");
        if let Some(credentials) = credentials {
            request = request.header(header::AUTHORIZATION, credentials);
        }
        let response = request.send().await.unwrap();
        assert_eq!(
            (response.status().as_u16(), &response.headers()[header::WWW_AUTHENTICATE]),
            (401, &challenge.parse().unwrap())
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_refusal_is_a_problem_document() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    for (method, path, status) in [
        (Method::PUT, "/v1/intents", 405),
        (Method::POST, "/v1/status", 405),
        (Method::DELETE, "/healthz", 405),
        (Method::GET, "/v1/nothing", 404),
        (Method::GET, "/nothing", 404),
        (Method::DELETE, "/v1/subscriptions/one", 400),
        (Method::GET, "/v1/intents/%FF", 400),
        (Method::GET, "/v1/intents/x?after=soon", 422),
        (Method::POST, "/v1/release", 422),
    ] {
        let response = build_request(&node, method.clone(), path).bearer_auth(token(&node)).send().await.unwrap();
        let code = response.status().as_u16();
        let headers = response.headers().clone();
        let problem: Value = response.json().await.unwrap_or_else(|error| panic!("{method} {path}: {error}"));
        assert_eq!((code, &problem["status"]), (status, &status.into()), "{method} {path}: {problem}");
        assert_eq!(headers[header::CONTENT_TYPE], "application/problem+json", "{method} {path}");
        assert!(problem["detail"].as_str().is_some_and(|detail| !detail.is_empty()), "{method} {path}: {problem}");
        assert_eq!(headers.contains_key(header::ALLOW), status == 405, "{method} {path}: {headers:?}");
    }
}

/// Reads a stream of events until it contains a text.
async fn events(node: &Node, last: Option<&str>, until: &str) -> String {
    let mut request = build_request(node, Method::GET, "/v1/events").bearer_auth(token(node));
    if let Some(last) = last {
        request = request.header("Last-Event-ID", last);
    }
    received(request.send().await.unwrap(), until).await
}

async fn received(mut stream: Response, until: &str) -> String {
    let mut received = String::new();
    let reading = async {
        while !received.contains(until) {
            received += std::str::from_utf8(&stream.chunk().await.unwrap().expect("the stream continues")).unwrap();
        }
    };
    // The timeout expires only on failure.
    tokio::time::timeout(Duration::from_secs(60), reading)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for {until}"));
    received
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watched_table_sends_an_event_when_it_changes() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    let open = async |tables: &str| {
        let path = format!("/v1/events?tables={tables}");
        build_request(&node, Method::GET, &path).bearer_auth(token(&node)).send().await.unwrap()
    };
    let stream = open("members,tokens").await;
    node.expect(&["token", "create", "wall", "--scope", "read"]).await.unwrap();
    let received = received(stream, "event: table").await;
    assert!(received.contains(r#"data: {"name":"tokens"}"#), "{received}");
    assert!(!received.contains("members"), "{received}");
    assert_eq!(open("cats").await.status().as_u16(), 422);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_has_read_a_short_lived_row_learns_of_its_end() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    let call = |method, path: &str| build_request(&node, method, path).bearer_auth(token(&node));
    let stream = call(Method::GET, "/v1/events?tables=tokens").send().await.unwrap();
    let new = serde_json::json!({ "name": "brief", "scope": "read" });
    let created = call(Method::POST, "/v1/tokens").header("content-type", "application/json").body(new.to_string());
    created.send().await.unwrap().error_for_status().unwrap();
    let read = call(Method::GET, "/v1/tokens").send().await.unwrap().text().await.unwrap();
    assert!(read.contains("brief"), "{read}");
    call(Method::DELETE, "/v1/tokens/brief").send().await.unwrap().error_for_status().unwrap();
    received(stream, r#"data: {"name":"tokens"}"#).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_comes_back_after_a_restart_loses_no_event_of_the_new_run() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", &offer("4", "4Gi", 8)).await.unwrap();
    let file = page(&sandbox, "hello");
    let ids = async |node: &Node| {
        let mut ids = Vec::new();
        for _ in 0..3 {
            ids.push(submit(node, &file).await);
        }
        ids
    };
    let before = ids(&node).await;
    // Id 0 requests all events since the node's start.
    let received = events(&node, Some("0"), &before[2]).await;
    let last = received.lines().filter_map(|line| line.strip_prefix("id: ")).next_back().unwrap().to_owned();
    node.stop().await.unwrap();
    node.start().await.unwrap();
    let after = ids(&node).await;
    for foreign in [last.as_str(), "2", "not a number"] {
        let received = events(&node, Some(foreign), &after[2]).await;
        assert!(received.contains("event: missed"), "{foreign}: {received}");
        for id in &after {
            assert!(received.contains(id), "{foreign}: {id} is missing: {received}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_include_all_earlier_writes() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", &offer("4", "4Gi", 8)).await.unwrap();
    let pollers: Vec<_> = (0..8)
        .map(|number| {
            let path = ["/v1/status", "/v1/intents"][number % 2];
            let token = token(&node);
            let request = build_request(&node, Method::GET, path).bearer_auth(token);
            tokio::spawn(async move {
                while let Some(retry) = request.try_clone()
                    && retry.send().await.is_ok()
                {}
            })
        })
        .collect();
    let file = page(&sandbox, "hello");
    for count in 1..=20 {
        let id = submit(&node, &file).await;
        let intents = node.get("/v1/intents").await.unwrap();
        assert!(support::rows(&intents).iter().any(|intent| intent["id"] == id.as_str()), "{id}: {intents:#}");
        assert_eq!(node.get("/v1/status").await.unwrap()[0]["intents"], count);
        node.expect(&["delete", &id]).await.unwrap();
        let deleted = node.get(&format!("/v1/intents/{id}")).await.unwrap();
        assert!(deleted["phase"] == "Deleted" || deleted["reason"] == "it is being deleted", "{deleted:#}");
    }
    pollers.into_iter().for_each(|poller| poller.abort());
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_are_created_and_revoked_by_command() {
    let sandbox = sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    let token = node.expect(&["token", "create", "wall", "--ttl", "1h"]).await.unwrap();
    let call =
        || reqwest::Client::new().get(format!("{}/v1/status", node.api().unwrap())).bearer_auth(token.trim()).send();
    assert_eq!(call().await.unwrap().status(), 200);
    refused(&node.command(&["token", "create", "gone", "--ttl", "0s"]).await.unwrap(), 1, &["1s"]);
    assert_eq!(node.expect(&["token", "revoke", "wall"]).await.unwrap().trim(), "revoked wall");
    assert_eq!(call().await.unwrap().status(), 401);
}
