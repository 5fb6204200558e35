//! Serves the calls that gateways of model exchanges use among each other: status, introductions and requests to become a
//! partner. Their responses have an envelope of their own.

use agent::{Command, Managers};
use axum::{
    Json, Router,
    body::Bytes,
    extract::{ConnectInfo, DefaultBodyLimit, State},
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::{get, post},
};
use daemon_host::host::AgentHandle;
use daemon_http::partners::{
    address::{Address, Gateway},
    renewal::holder,
    tls::Caller,
};
use federation::interconnect::{GatewayReport, HttpRequest};
use kernel::{DomainKey, Time};
use rear_proto::{Code, limits::MAX_WORD, operator::FederatorId};
use serde::Deserialize;
use serde_json::{Value, json};

/// The paths, which also answer strangers.
pub(super) const PATHS: [&str; 3] = ["/ping", "/peers", "/peer/register"];
/// Maximum size of a request to become a partner.
const MAX_BODY: usize = 4 << 10;

#[derive(Clone)]
struct Served {
    agent: AgentHandle,
    gateway: Gateway,
}

/// An error, with its message.
struct Failed(StatusCode, String);

impl IntoResponse for Failed {
    fn into_response(self) -> Response {
        (self.0, Json(json!({ "error": true, "message": self.1, "content": null }))).into_response()
    }
}

type Answer = Result<Json<Value>, Failed>;

/// The optional body of `/peer/register`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Registration {
    api_url: Option<String>,
    federation_id: Option<String>,
    message: String,
}

/// Returns the routes.
pub(super) fn routes(agent: AgentHandle, gateway: Gateway) -> Router {
    let [status, peers, registration] = PATHS;
    Router::new()
        .route(status, get(ping))
        .route(peers, get(known))
        .route(registration, post(register))
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .with_state(Served { agent, gateway })
}

fn envelope(message: &str, content: Value) -> Json<Value> {
    let mut body = json!({ "error": false, "message": message });
    body["content"] = content;
    Json(body)
}

/// Reads from the agent for a caller that is a partner.
async fn read_for<T: Send + 'static>(
    agent: &AgentHandle,
    caller: &Caller,
    read: impl FnOnce(&Managers, Time) -> T + Send + 'static,
) -> Result<T, Failed> {
    let fingerprint = caller.fingerprint;
    let read = move |managers: &Managers, now: Time| {
        managers.federation.interconnect().with_certificate(&fingerprint, now).map(|_| read(managers, now))
    };
    let read = agent.read(read).await.map_err(|error| Failed(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))?;
    read.ok_or_else(|| Failed(StatusCode::FORBIDDEN, unknown_certificate(caller)))
}

/// Returns this domain's own record.
async fn ping(State(Served { agent, gateway }): State<Served>, ConnectInfo(caller): ConnectInfo<Caller>) -> Answer {
    let own = read_for(&agent, &caller, |managers, now| {
        let operator = managers.federation.interconnect().federator().map(|own| own.operator.clone());
        (managers.federation.status(now).map(|status| status.domain), operator)
    });
    let (domain, operator) = own.await?;
    let record = json!({
        "peerId": domain.as_ref().map(|domain| domain.key.to_string()),
        "name": domain.map(|domain| domain.name),
        "subjectName": gateway.identity.holder(),
        "apiUrl": format!("https://{}", gateway.authority),
        "contact1": operator,
        "statusCode": "AC",
        "self": true,
    });
    Ok(envelope("ping", record))
}

/// Returns the partners that allow introductions.
async fn known(State(Served { agent, .. }): State<Served>, ConnectInfo(caller): ConnectInfo<Caller>) -> Answer {
    let records = read_for(&agent, &caller, |managers, _| {
        let records = managers.federation.introducible()?.map(|(domain, at)| {
            let address = at.addresses.first().map(|address| format!("{address}/p2p/{}", at.node));
            json!({ "peerId": domain.key.to_string(), "name": domain.name, "apiUrl": address, "statusCode": "AC", "self": false })
        });
        Some(records.collect())
    });
    let none = || Failed(StatusCode::FORBIDDEN, "this domain does not publish its list of partners".to_owned());
    Ok(envelope("peers", Value::Array(records.await?.ok_or_else(none)?)))
}

/// Passes a request to become a partner to the operator.
async fn register(
    State(Served { agent, .. }): State<Served>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    body: Bytes,
) -> Answer {
    let accepts = agent.read(|managers, _| managers.federation.partner_requests().accepts_requests()).await;
    if !accepts.unwrap_or(false) {
        return Err(Failed(StatusCode::NOT_FOUND, "this domain does not accept partnership requests".to_owned()));
    }
    if caller.stranger.is_none() {
        return Err(Failed(StatusCode::CONFLICT, "Already registered as active".to_owned()));
    }
    let request = request(&caller, &body).map_err(|why| Failed(StatusCode::BAD_REQUEST, why))?;
    let HttpRequest { id, name, address, .. } = &request;
    let record = json!({ "peerId": id, "name": name, "subjectName": name, "apiUrl": address, "statusCode": "RQ", "self": false });
    let report = GatewayReport::Requested(Box::new(request));
    agent.command(Command::Gateway { partner: DomainKey(caller.fingerprint), report }).await.map_err(|refusal| {
        let status = match refusal.code() {
            Code::Closed => StatusCode::CONFLICT,
            Code::Overloaded => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Failed(status, refusal.text())
    })?;
    Ok(envelope("the request is waiting for the operator's approval", record))
}

/// Reads a request from the caller's certificate and the body.
fn request(caller: &Caller, body: &[u8]) -> Result<HttpRequest, String> {
    let Registration { api_url, federation_id, message } = match body.trim_ascii() {
        [] => Registration::default(),
        body => serde_json::from_slice(body).map_err(|error| format!("the body is invalid: {error}"))?,
    };
    let certificate = caller.stranger.as_ref().and_then(|stranger| stranger.certificate.clone());
    let named = certificate.and_then(|certificate| Some((holder(certificate.chain.first()?)?, certificate)));
    let (name, certificate) = named.ok_or("the certificate has neither a host name nor a common name")?;
    let url = api_url.unwrap_or_else(|| format!("https://{name}"));
    if name.len().max(url.len()) > MAX_WORD {
        return Err(format!("the name or the address exceeds the limit of {MAX_WORD} bytes"));
    }
    let Address { authority, base, .. } = url.parse().map_err(|error| format!("{error}, as 'apiUrl' in the body"))?;
    let id = federation_id.unwrap_or_else(|| DomainKey(caller.fingerprint).to_string());
    id.parse::<FederatorId>().map_err(|error| error.to_string())?;
    let source = caller.stranger.as_ref().map(|stranger| stranger.address);
    Ok(HttpRequest { name, message, address: format!("https://{authority}{base}"), id, certificate, source })
}

/// Returns the message for a stranger. It is the same for all, so that nobody can probe for the names of partners.
pub(super) fn unknown_certificate(caller: &Caller) -> String {
    format!(
        "this gateway does not know your certificate. If you have renewed it, connect once with a chain that includes \
         the issuer's certificate. Otherwise, give this gateway's operator your certificate's fingerprint, {}",
        DomainKey(caller.fingerprint)
    )
}
