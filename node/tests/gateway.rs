//! A partner that speaks HTTP, refuses requests, omits fields and closes connections: nothing that it refuses counts as
//! done, and the operator sees the reason.

mod certificates;
mod outer_addresses;
mod peers;
mod renewal;

use std::{
    convert::Infallible,
    sync::{Arc, Mutex},
};

use crate::support::{self, FAST, rows, text};
use http_body_util::{BodyExt as _, Full};
use hyper::{Request, Response, StatusCode, body::Bytes, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tombolo::sandbox::Node;

/// A partner's gateway, with the zone `cadiz-edge`. Its responses have an empty body unless one is required.
struct Partner {
    port: u16,
    fingerprint: String,
    state: Arc<GatewayState>,
}

/// The requests that the gateway received, and the error that it returns instead of a normal response.
#[derive(Default)]
struct GatewayState {
    calls: Mutex<Vec<(String, Value)>>,
    names: Mutex<Vec<Option<String>>>,
    refuses: Mutex<Option<(u16, &'static str)>>,
}

impl Partner {
    async fn open() -> Self {
        let (acceptor, fingerprint) = support::https::acceptor();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let state = Arc::new(GatewayState::default());
        let shared_state = Arc::clone(&state);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let acceptor = acceptor.clone();
                let state = Arc::clone(&shared_state);
                tokio::spawn(async move {
                    let Ok(stream) = acceptor.accept(stream).await else { return };
                    state.names.lock().unwrap().push(stream.get_ref().1.server_name().map(str::to_owned));
                    let response = service_fn(|request| respond(request, Arc::clone(&state)));
                    // Close each connection after one response.
                    let _ =
                        http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), response).await;
                });
            }
        });
        Self { port, fingerprint, state }
    }

    fn address(&self, fingerprint: &str) -> String {
        format!("https://localhost:{}/federation/v1#{fingerprint}", self.port)
    }

    fn refuses(&self, with: Option<(u16, &'static str)>) {
        *self.state.refuses.lock().unwrap() = with;
    }

    fn last_body(&self, call: &str) -> Option<Value> {
        let calls = self.state.calls.lock().unwrap();
        calls.iter().rev().find(|(known, _)| known == call).map(|(_, body)| body.clone())
    }
}

async fn respond(request: Request<Incoming>, state: Arc<GatewayState>) -> Result<Response<Full<Bytes>>, Infallible> {
    let call = format!("{} {}", request.method(), request.uri().path());
    let body = request.into_body().collect().await.unwrap().to_bytes();
    state.calls.lock().unwrap().push((call.clone(), serde_json::from_slice(&body).unwrap_or_default()));
    let refuses = *state.refuses.lock().unwrap();
    let (status, body) = match (refuses, call.as_str()) {
        (Some((status, reason)), _) => (status, json!({ "message": reason }).to_string()),
        // The response lacks the country, and one zone's name is too long.
        (None, "POST /federation/v1/operator/partner") => {
            let zone = |name: &str| json!({ "zoneId": name, "geoLocation": "36.5,-6.3", "city": "Cadiz", "state": null, "edgeCount": 1 });
            let zones = [zone("cadiz-edge"), zone("op-testzone-operator-EU-cloudlet0001")];
            let partner_info = json!({ "origOperatorId": "Gamma", "MCC": "214", "MNC": ["07"], "locatorEndPoint": null, "partnerZone": zones });
            (200, partner_info.to_string())
        }
        (None, _) => (204, String::new()),
    };
    let response = Response::builder().status(StatusCode::from_u16(status).unwrap());
    Ok(response.body(Full::new(Bytes::from(body))).unwrap())
}

async fn alpha(sandbox: &tombolo::sandbox::Sandbox) -> Node {
    let alpha = sandbox
        .create_domain_as("alpha", "alpha", "supernode", &format!("gateway = [\"127.0.0.1:0\"]\n{FAST}"))
        .await
        .unwrap();
    alpha.expect(&["federator", "set", "--operator", "Alpha", "--country", "FR", "--mcc", "208"]).await.unwrap();
    alpha
}

async fn plan(alpha: &Node, address: &str) {
    let id = "f3".repeat(32);
    let args = ["partner", "plan", "gamma", "--id", &id, "--address", address, "--secret", "k3y"];
    alpha.expect(&args).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_by_a_partner_is_shown_with_its_reason() {
    let sandbox = support::sandbox();
    let alpha = alpha(&sandbox).await;
    let gamma = Partner::open().await;
    plan(&alpha, &gamma.address(&gamma.fingerprint)).await;
    gamma.refuses(Some((401, "wrong API key")));
    let response = alpha.json(&["partner", "register", "gamma"]).await.unwrap();
    assert!(response["done"] == false, "{response}");
    assert!(text(&response, "reason").contains("401 Unauthorized: wrong API key"), "{response}");
    let partner = alpha.get("/v1/partners").await.unwrap()[0].clone();
    assert!(text(&partner, "trouble").contains("wrong API key"), "{partner}");
    assert!(partner["registered"] == "Registering", "{partner}");

    gamma.refuses(None);
    alpha.expect(&["partner", "secret", "gamma", "--secret", "another"]).await.unwrap();
    let is_registered =
        |table: &Value| rows(table)[0]["registered"] == "Registered" && rows(table)[0]["failedNotifications"].is_null();
    let partner = alpha.until("/v1/partners", is_registered).await.unwrap()[0].clone();
    let federator = &partner["federator"];
    assert_eq!(
        (text(federator, "operator"), text(federator, "mcc"), &federator["country"]),
        ("Gamma", "214", &Value::Null)
    );
    assert!(text(&partner, "trouble").contains("op-testzone-operator-EU-cloudlet0001"), "{partner}");
    // The client sends the server's name, and keeps the path of its address.
    assert!(gamma.state.names.lock().unwrap().iter().all(|name| name.as_deref() == Some("localhost")));
    assert_eq!(gamma.last_body("POST /federation/v1/operator/partner").unwrap()["MCC"], "208");

    alpha.expect(&["zone", "register", "cadiz-edge", "--partner", "gamma"]).await.unwrap();
    let is = |state: &'static str| move |table: &Value| rows(table)[0]["state"] == state;
    assert!(is("Registered")(&alpha.get("/v1/zones").await.unwrap()));
    for (status, reason) in [(409, "an application of yours runs there"), (503, "later"), (403, "no")] {
        gamma.refuses(Some((status, reason)));
        // Send the command only once: a repeated one would only report that the deregistration is under way.
        if status == 409 {
            let response = alpha.json(&["zone", "deregister", "cadiz-edge", "--partner", "gamma"]).await.unwrap();
            assert!(response["done"] == false, "{response}");
            assert!(text(&response, "reason").contains(reason), "{response}");
        }
        let has_reason = |table: &Value| text(&rows(table)[0], "trouble").contains(reason);
        alpha.until("/v1/partners", has_reason).await.unwrap();
        assert!(is("Deregistering")(&alpha.get("/v1/zones").await.unwrap()), "{status}");
    }
    let refused = alpha.command(&["partner", "deregister", "gamma"]).await.unwrap();
    support::refused(&refused, 1, &["gamma has not confirmed yet that zone cadiz-edge is deregistered"]);
    // A refusal because the zone is not registered counts as success.
    gamma.refuses(Some((409, "zone cadiz-edge is not registered")));
    alpha.until("/v1/zones", is("Planned")).await.unwrap();
    gamma.refuses(None);
    alpha.expect(&["partner", "deregister", "gamma"]).await.unwrap();
    alpha.until("/v1/partners", |table| rows(table)[0]["registered"] == "Planned").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn unreachable_and_wrong_partner_are_reported() {
    let sandbox = support::sandbox();
    let alpha = alpha(&sandbox).await;
    let gamma = Partner::open().await;
    plan(&alpha, &gamma.address(&"ab".repeat(32))).await;
    let response = alpha.json(&["partner", "register", "gamma"]).await.unwrap();
    let expected = [gamma.fingerprint.as_str(), "expected"];
    assert!(expected.iter().all(|word| text(&response, "reason").contains(word)), "{response}");
    let command = format!("tombolo partner certificate gamma {}", gamma.fingerprint);
    assert!(text(&response, "reason").contains(&command), "{response}");
    alpha.expect(&["partner", "certificate", "gamma", &gamma.fingerprint]).await.unwrap();
    alpha.until("/v1/partners", |table| rows(table)[0]["registered"] == "Registered").await.unwrap();
    let registered = alpha.json(&["zone", "register", "cadiz-edge", "--partner", "gamma"]).await.unwrap();
    assert!(text(&registered, "note").contains("no workload can run there"), "{registered}");
    alpha.expect(&["partner", "remove", "gamma", "--force-local"]).await.unwrap();

    // Nothing listens at this port, which was free a moment ago.
    let free = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    plan(&alpha, &format!("https://{free}#{}", gamma.fingerprint)).await;
    let response = alpha.json(&["partner", "register", "gamma"]).await.unwrap();
    assert!(text(&response, "reason").contains(&format!("cannot reach {free}")), "{response}");
}
