//! Status, introductions and requests to become a partner, over HTTP.

use super::certificates::{Authority, domain, with_federation};
use crate::support::{self, refused, rows, text};

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_asks_and_is_served_after_the_approval() {
    let sandbox = support::sandbox();
    let ca = Authority::new();
    let alpha = domain(&sandbox, "alpha", &ca.issue("alpha"), "requests = true\nintroductions = true").await;
    let mut running = Vec::new();
    for (name, settings) in [("open", "introductions = true"), ("private", "")] {
        let other = sandbox.create_domain_as(name, name, "supernode", &with_federation(settings)).await.unwrap();
        sandbox.make_partners(&alpha, &other, name, "alpha").await.unwrap();
        running.push(other);
    }
    let gamma = ca.issue_chain("gamma");
    let delta = ca.issue("delta");
    let register = "POST /peer/register";
    for bad in ["{", r#"{"apiUrl":"http://gamma.example"}"#, r#"{"federationId":"a b"}"#] {
        assert_eq!(gamma.call(&alpha, &ca, register, bad).await.0, 400, "{bad}");
    }
    let (status, body) = gamma.call(&alpha, &ca, register, "").await;
    assert_eq!((status, &body["error"], text(&body["content"], "statusCode")), (200, &false.into(), "RQ"), "{body}");
    let (status, body) = gamma.call(&alpha, &ca, register, "").await;
    assert_eq!(
        (status, &body["error"], text(&body, "message")),
        (409, &true.into(), "Already registered as requested")
    );
    for call in ["GET /ping", "GET /peers"] {
        assert_eq!(gamma.call(&alpha, &ca, call, "").await.0, 403, "{call}");
    }
    let request = alpha.get("/v1/partners/requests").await.unwrap()[0].clone();
    assert_eq!((text(&request, "domain"), text(&request, "key")), ("gamma.example", &*gamma.fingerprint));

    // It claims the id of a partner.
    let taken = alpha.get("/v1/partners").await.unwrap()[0]["key"].clone();
    assert_eq!(delta.call(&alpha, &ca, register, &format!("{{\"federationId\":{taken}}}")).await.0, 200);
    let approval = alpha.command(&["partner", "approve", "delta.example", "--name", "delta"]).await.unwrap();
    refused(&approval, 1, &["already belongs to a known domain"]);
    alpha.expect(&["partner", "reject", "delta.example"]).await.unwrap();
    assert_eq!(delta.call(&alpha, &ca, register, "").await.1["message"], "Already registered as rejected");

    alpha.expect(&["partner", "approve", &gamma.fingerprint, "--name", "gamma"]).await.unwrap();
    assert_eq!(gamma.call(&alpha, &ca, register, "").await.0, 409);
    let own = ca.issue("gamma").call(&alpha, &ca, "GET /ping", "").await.1["content"].clone();
    assert_eq!(["name", "subjectName", "statusCode"].map(|field| text(&own, field)), ["alpha", "alpha.example", "AC"]);
    for name in ["open", "private"] {
        let has_statement = |table: &serde_json::Value| {
            rows(table).iter().any(|row| row["name"] == name && row["registered"] == "Registered")
        };
        alpha.until("/v1/partners", has_statement).await.unwrap();
    }
    let (_, peers) = gamma.call(&alpha, &ca, "GET /peers", "").await;
    assert_eq!(rows(&peers["content"]).iter().map(|peer| text(peer, "name")).collect::<Vec<_>>(), ["open"]);
    refused(
        &alpha.command(&["subscription", "add", "gamma"]).await.unwrap(),
        1,
        &["uses HTTP", "library subscribe gamma"],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_and_introductions_are_off_by_default() {
    let sandbox = support::sandbox();
    let ca = Authority::new();
    let alpha = domain(&sandbox, "alpha", &ca.issue("alpha"), "").await;
    let gamma = ca.issue("gamma");
    assert_eq!(gamma.call(&alpha, &ca, "POST /peer/register", "").await.0, 404);
    assert!(rows(&alpha.get("/v1/partners/requests").await.unwrap()).is_empty());
    super::plan(&alpha, &format!("https://gamma.example#{}", gamma.fingerprint)).await;
    assert_eq!(gamma.call(&alpha, &ca, "GET /ping", "").await.0, 200);
    assert_eq!(gamma.call(&alpha, &ca, "GET /peers", "").await.0, 403);
}
