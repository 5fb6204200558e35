//! How commands and API paths resolve text: an empty one is refused, a part of an id is enough, and a name means the
//! live intent.

use crate::support::{self, Pair, flavour, offer, page, refused, running, submit, text};
use reqwest::Method;
use serde_json::{Value, json};

/// Calls the API and returns the answer's status and body.
async fn call(node: &tombolo::sandbox::Node, method: Method, path: &str, body: Value) -> (u16, Value) {
    let token = std::fs::read_to_string(node.dir().join("api.token")).unwrap();
    let url = format!("{}{path}", node.api().unwrap());
    let request = reqwest::Client::new().request(method, url).bearer_auth(token.trim()).json(&body);
    let response = request.send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_names_are_refused() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    let id = submit(borrower, &page(&pair.sandbox, "hello")).await;
    running(borrower, &id).await;
    let contracts = support::live_contracts(borrower).await;
    let ours = flavour(provider).await;
    let file = page(&pair.sandbox, "other");
    for empty in ["", " "] {
        for args in [
            &["delete", empty][..],
            &["intents", "show", empty],
            &["logs", empty],
            &["logs", "hello", "--workload", empty],
            &["renew", empty],
            &["release", empty],
            &["purchase", empty],
            &["reserve", empty],
            &["reserve", text(&ours, "id"), "--provider", empty],
            &["submit", file.to_str().unwrap(), "--contract", empty],
        ] {
            refused(&borrower.command(args).await.unwrap(), 1, &["empty"]);
        }
        for args in [&["flavours", "withdraw", empty][..], &["domain", "remove", empty]] {
            refused(&provider.command(args).await.unwrap(), 1, &["empty"]);
        }
    }
    for (method, path) in [
        (Method::DELETE, "/v1/intents/%20"),
        (Method::DELETE, "/v1/intents/"),
        (Method::POST, "/v1/contracts/%20/renew"),
        (Method::POST, "/v1/release"),
    ] {
        let (status, problem) = call(borrower, method, path, json!({ "id": "" })).await;
        assert_eq!((status, &problem["reason"]), (404, &json!("NotFound")), "{path}: {problem}");
    }
    assert_eq!(borrower.get(&format!("/v1/intents/{id}")).await.unwrap()["phase"], "Running");
    assert_eq!(support::live_contracts(borrower).await, contracts);
    assert_eq!(flavour(provider).await["id"], ours["id"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_takes_the_ids_that_tables_print() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    let id = submit(borrower, &page(&pair.sandbox, "hello")).await;
    running(borrower, &id).await;

    let table = borrower.expect(&["intents"]).await.unwrap();
    let short = table.lines().nth(1).unwrap().split_whitespace().next().unwrap();
    assert!(short.len() == 12, "{table}");
    assert!(id.starts_with(short), "{table}");
    assert_eq!(borrower.json(&["intents", "show", short]).await.unwrap()["id"], id.as_str());

    // The table of allocations prints the start of a contract's id.
    let allocations = borrower.expect(&["allocations"]).await.unwrap();
    let contract = support::live_contracts(borrower).await[0].0.clone();
    assert!(allocations.contains(&contract[..12]), "{allocations}");
    assert_eq!(borrower.json(&["renew", &contract[..12]]).await.unwrap()["contract"], contract.as_str());

    // Identify the flavour by the start of its id and the provider by the end of its id, as the table of candidates
    // shows them.
    borrower.json(&["discover"]).await.unwrap();
    let candidates = borrower.expect(&["candidates"]).await.unwrap();
    let seller = candidates.split_whitespace().find(|word| word.starts_with('…')).unwrap();
    let ours = flavour(provider).await;
    let args = ["reserve", &text(&ours, "id")[..12], "--provider", seller, "--cpu", "1", "--memory", "64Mi", "--hold"];
    let held = borrower.json(&args).await.unwrap();
    borrower.json(&["release", &text(&held, "reservation")[..12]]).await.unwrap();

    borrower.expect(&["delete", short, "--wait"]).await.unwrap();
    let member = &borrower.id()[borrower.id().len() - 8..];
    let removed = provider.json(&["domain", "remove", member]).await.unwrap();
    assert_eq!(removed, json!({ "node": borrower.id(), "removed": true }));
}

#[tokio::test(flavor = "multi_thread")]
async fn name_means_the_newest_live_intent() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", &offer("4", "4Gi", 8)).await.unwrap();
    let file = page(&sandbox, "hello");
    let first = submit(&node, &file).await;
    running(&node, &first).await;
    node.expect(&["delete", "hello", "--wait"]).await.unwrap();
    let second = submit(&node, &file).await;
    running(&node, &second).await;
    assert_eq!(node.json(&["intents", "show", "hello"]).await.unwrap()["id"], second.as_str());

    let third = submit(&node, &file).await;
    running(&node, &third).await;
    assert!(node.expect(&["delete", "hello", "--wait"]).await.unwrap().contains(&third));
    assert_eq!(node.json(&["intents", "show", "hello"]).await.unwrap()["id"], second.as_str());
}

#[tokio::test(flavor = "multi_thread")]
async fn hint_names_the_user_of_an_intent() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", &offer("4", "4Gi", 8)).await.unwrap();
    let token = node.expect(&["token", "create", "ana", "--user", "ana", "--scope", "operate"]).await.unwrap();
    let mut as_ana = node.program();
    let submitted = as_ana.env("TOMBOLO_TOKEN", token.trim()).arg("submit").arg(page(&sandbox, "app")).output();
    assert!(submitted.await.unwrap().status.success());
    refused(&node.command(&["job", "show", "app@ana"]).await.unwrap(), 1, &["`tombolo intents show app@ana`"]);
}
