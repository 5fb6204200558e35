//! A member reaches its user's workloads at the lab's node through its own daemon, and nothing else there.

use reqwest::{Client, Method, StatusCode};
use serde_json::{Value, json};
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    support::{self, ask_until, offer, page, rows, running},
    users::User,
};

const HAND_OVER: &str = "[lab]\nhand-over-jobs = true\n";

pub(crate) async fn lab(sandbox: &Sandbox, settings: &str) -> Node {
    sandbox.create_domain("lab", "test", &format!("{}{settings}", offer("4", "4Gi", 8))).await.unwrap()
}

async fn member(sandbox: &Sandbox, lab: &Node, name: &str, options: &[&str]) -> Node {
    let token = lab.expect(&[&["domain", "invite"], options].concat()).await.unwrap();
    let mut member = sandbox.node(name);
    member.expect(&["init", "--join", token.trim(), "--no-offer", "--runtime", "wasm"]).await.unwrap();
    member.use_loopback().unwrap();
    member.configure(HAND_OVER).unwrap();
    member.start().await.unwrap();
    member.wait_for_peer(lab).await.unwrap();
    member
}

pub(crate) async fn laptop_of_ana(sandbox: &Sandbox, lab: &Node, state: &str) -> Node {
    let laptop = member(sandbox, lab, "laptop", &["--user", "ana"]).await;
    laptop.until("/v1/lab", |lab| lab["state"] == state).await.unwrap();
    laptop
}

async fn token(node: &Node, scope: &str) -> String {
    node.expect(&["token", "create", scope, "--scope", scope]).await.unwrap().trim().to_owned()
}

async fn call(node: &Node, token: &str, method: Method, path: &str) -> (StatusCode, Value) {
    let request = Client::new().request(method, format!("{}{path}", node.api().unwrap()));
    let response = request.bearer_auth(token).json(&json!({})).send().await.unwrap();
    (response.status(), response.json().await.unwrap_or_default())
}

async fn names(node: &Node) -> Vec<String> {
    let intents = node.get("/v1/intents").await.unwrap();
    rows(&intents).iter().map(|intent| support::text(intent, "name").to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_has_one_list_and_reaches_only_its_users_workloads() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let hers = User::new(&lab, "ana").await.submit(&sandbox).await.unwrap();
    let his = User::new(&lab, "ben").await.submit(&sandbox).await.unwrap();
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    let local = support::submit(&laptop, &page(&sandbox, "local")).await;
    assert_eq!(names(&laptop).await, ["app", "local"]);
    assert!(running(&laptop, &hers).await["lab"].is_string());
    assert!(running(&laptop, &local).await["lab"].is_null());

    let admin = token(&laptop, "admin").await;
    for (method, path) in [
        (Method::GET, format!("/v1/intents/{his}")),
        (Method::GET, format!("/v1/intents/{his}/logs")),
        (Method::GET, format!("/lab/v1/intents/{his}/files")),
        (Method::DELETE, "/v1/intents/app@ben".to_owned()),
        (Method::GET, "/lab/v1/tokens".to_owned()),
        (Method::GET, "/lab/lab/v1/intents".to_owned()),
        (Method::POST, "/lab/v1/drain".to_owned()),
        (Method::POST, "/lab/v1/sessions".to_owned()),
    ] {
        assert_eq!(call(&laptop, &admin, method, &path).await.0, StatusCode::FORBIDDEN, "{path}");
    }

    let reader = token(&laptop, "read").await;
    assert_eq!(call(&laptop, &reader, Method::GET, "/v1/intents/app").await.1["id"], hers);
    for path in ["/v1/intents/app", "/lab/v1/intents/app"] {
        assert_eq!(call(&laptop, &reader, Method::DELETE, path).await.0, StatusCode::FORBIDDEN, "{path}");
        assert_eq!(call(&laptop, "wrong", Method::GET, path).await.0, StatusCode::UNAUTHORIZED, "{path}");
    }

    laptop.expect(&["delete", "app"]).await.unwrap();
    assert_eq!(lab.get(&format!("/v1/intents/{hers}")).await.unwrap()["phase"], "Deleted");
    running(&lab, &his).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_reaches_nothing_and_its_streams_end() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let hers = User::new(&lab, "ana").await.submit(&sandbox).await.unwrap();
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    let admin = token(&laptop, "admin").await;
    let events = Client::new().get(format!("{}/lab/v1/events", laptop.api().unwrap())).bearer_auth(&admin);
    let events = events.send().await.unwrap().error_for_status().unwrap();

    let id = laptop.get("/v1/status").await.unwrap()[0]["id"].clone();
    lab.expect(&["domain", "remove", id.as_str().unwrap()]).await.unwrap();
    let _ = events.bytes().await;
    let (status, _) = call(&laptop, &admin, Method::GET, &format!("/v1/intents/{hers}")).await;
    assert!(!status.is_success());
    assert_ne!(laptop.get("/v1/lab").await.unwrap()["state"], "ready");
}

#[tokio::test(flavor = "multi_thread")]
async fn temporary_members_and_those_without_a_user_have_no_route() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let server = member(&sandbox, &lab, "server", &[]).await;
    assert_eq!(server.get("/v1/lab").await.unwrap()["state"], "none");
    let temporary = member(&sandbox, &lab, "temporary", &["--temporary", "--user", "ana"]).await;
    assert_eq!(temporary.get("/v1/lab").await.unwrap()["state"], "none");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lab_can_refuse_its_members_jobs() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "[lab]\naccept-jobs = false\n").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "refused").await;
    running(&laptop, &support::submit(&laptop, &page(&sandbox, "local")).await).await;
    assert_eq!(names(&laptop).await, ["local"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_keeps_its_rows_while_the_lab_is_unreachable() {
    let sandbox = support::sandbox();
    let mut lab = lab(&sandbox, "").await;
    User::new(&lab, "ana").await.submit(&sandbox).await.unwrap();
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    let admin = token(&laptop, "admin").await;

    lab.stop().await.unwrap();
    assert_eq!(laptop.get("/v1/intents").await.unwrap()[0]["state"], "silent");
    assert_eq!(call(&laptop, &admin, Method::GET, "/v1/intents/app").await.1["reason"], "LabUnreachable");

    lab.start().await.unwrap();
    ask_until(|| async { laptop.get("/v1/intents/app").await.ok() }).await;
}
