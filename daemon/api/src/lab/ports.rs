//! Opens the ports of a member's jobs on the member's machine, and carries each connection in a call to the lab's node.

use std::{fmt, io, net::SocketAddr, sync::Arc};

use agent::Managers;
use axum::{
    Extension,
    body::Body,
    extract::{FromRequestParts, Request},
    http::{HeaderMap, HeaderValue, StatusCode, header, request::Parts},
};
use daemon_channels::expose::lab_port::{Connector, ForwardedPort};
use daemon_http::{
    body::{Path, UrlQuery},
    problem::Problem,
};
use daemon_views::tables::page;
use driver::Stream;
use futures::future::BoxFuture;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use kernel::IntentId;
use orchestrator::{intent::Protocol, page_host, services::Backend};
use rear_proto::{Code, Refusal};
use schemars::JsonSchema;
use serde::Deserialize;

use super::calling::{LabError, LabNode};
use crate::{
    State,
    callers::caller::Caller,
    operation::{Input, Operation},
    schema::{ApiError, Intent, PublishedPort, ReplicaStatus},
    tables::resolve,
    workloads::inside::{Switching, placement},
};

/// The way to one port of a job at the lab's node.
struct LabPort {
    state: State,
    lab: LabNode,
    port: ForwardedPort,
}

/// A request to upgrade its connection.
pub(crate) struct Upgrading(OnUpgrade);

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ConnectQuery {
    /// The workload, whose first running replica gets the connection.
    workload: String,
    /// The name of the port.
    port: String,
}

/// At the member: adapts an intent of the lab's node. Opens its ports, and replaces its addresses by those on this machine.
pub(super) async fn localise(state: &State, lab: &LabNode, intent: &mut Intent) {
    intent.lab = Some(lab.name.clone());
    let Some(surroundings) = &state.0.surroundings else { return };
    if intent.phase.has_ended() {
        return close(state, intent.id);
    }
    for mut address in std::mem::take(&mut intent.addresses) {
        let Some(port) = ForwardedPort::parse(intent.id, &address.workload, &address.name, &address.url) else {
            intent.addresses.push(address);
            continue;
        };
        let host = page_host(&intent.name, &address.workload);
        let connector = Arc::new(LabPort { state: state.clone(), lab: lab.clone(), port: port.clone() });
        let opened = surroundings.expose.forward(port, host, connector, &state.0.stop).await;
        let replicas = intent.workloads.iter_mut().filter(|replica| replica.workload == address.workload);
        if let Some(Ok(url)) = opened {
            address.page = page(&intent.name, &address.workload, &url);
            address.url = url;
            let endpoints = replicas.flat_map(|replica| &mut replica.endpoints);
            for endpoint in endpoints.filter(|endpoint| endpoint.name == address.name) {
                endpoint.url.clone_from(&address.url);
                endpoint.page.clone_from(&address.page);
            }
            intent.addresses.push(address);
        } else {
            let problem = opened.and_then(Result::err);
            for replica in replicas {
                replica.endpoints.retain(|endpoint| endpoint.name != address.name);
                replica.notes.extend(problem.clone());
            }
            intent.problem = intent.problem.take().or(problem);
        }
    }
}

/// At the member: closes the ports of an intent of the lab's node.
pub(super) fn close(state: &State, intent: IntentId) {
    if let Some(surroundings) = &state.0.surroundings {
        surroundings.expose.close_forwarded(intent);
    }
}

/// At the member: completes the ports that the lab's node has listed without an address.
pub(super) fn show_local(intent: &Intent, ports: &mut [PublishedPort]) {
    for port in ports.iter_mut().filter(|port| port.address.is_none()) {
        let found = intent.addresses.iter().find(|found| found.workload == port.service && found.name == port.name);
        let address = found.and_then(|found| found.url.split('/').nth(2)?.parse::<SocketAddr>().ok());
        port.address = address.map(|address| address.to_string());
        port.local_port = address.map(|address| address.port()).or(port.local_port);
        port.open_at = address.map(|address| address.ip()).filter(|ip| !ip.is_loopback());
    }
}

impl Connector for LabPort {
    fn connect(&self) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let failed = |(LabError::Unreachable(reason) | LabError::Refused(reason))| io::Error::other(reason);
            // The names of workloads and ports are DNS labels, which need no escaping.
            let ForwardedPort { intent, workload, name, .. } = &self.port;
            let request = Request::get(format!("/v1/intents/{intent}/connect?workload={workload}&port={name}"));
            let mut request = request.body(Body::empty()).map_err(io::Error::other)?;
            *request.headers_mut() = upgrade_headers();
            let response = self.lab.send(&self.state, request).await.map_err(failed)?;
            if response.status() != StatusCode::SWITCHING_PROTOCOLS {
                let refusal: ApiError = self.lab.parse(response.into_body()).await.map_err(failed)?;
                return Err(io::Error::other(refusal.detail));
            }
            let upgraded = hyper::upgrade::on(response).await.map_err(io::Error::other)?;
            Ok(Box::new(TokioIo::new(upgraded)) as Box<dyn Stream>)
        })
    }
}

impl fmt::Debug for LabPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.port.fmt(f)
    }
}

impl FromRequestParts<State> for Upgrading {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &State) -> Result<Self, Problem> {
        parts.extensions.remove().map(Self).ok_or_else(|| Problem::malformed("this call needs `Upgrade: tombolo-port`"))
    }
}

impl Input for Upgrading {
    fn describe(_: &mut Operation<'_>) {}
}

/// `GET /v1/intents/{id}/connect`, at the lab's node.
pub(crate) async fn connect(
    state: State,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    UrlQuery(query): UrlQuery<ConnectQuery>,
    Upgrading(upgrade): Upgrading,
) -> Result<Switching, Problem> {
    let id = resolve::intent(&state, &id).await?;
    let found = state.0.agent.read(move |managers, _| find_backend(managers, &id, &query)).await?;
    let (protocol, backend) = found.ok_or_else(|| Problem::not_found("no running replica has this port"))?;
    let surroundings = state.0.surroundings.as_ref().ok_or_else(|| Refusal::from(Code::Unavailable))?;
    let connected = surroundings.expose.connect(protocol, &backend).await;
    let mut replica = connected.map_err(|error| Refusal::new(Code::Unavailable, error.to_string()))?;
    tokio::spawn(state.0.stop.clone().run_until_cancelled_owned(async move {
        let Ok(mut client) = upgrade.await.map(TokioIo::new) else { return };
        tokio::select! {
            _ = proxying::forward(&mut client, &mut replica) => {}
            () = state.ended(&caller) => {}
        }
    }));
    Ok(Switching(upgrade_headers()))
}

fn find_backend(managers: &Managers, id: &IntentId, query: &ConnectQuery) -> Option<(Protocol, Backend)> {
    let component = managers.orchestrator.definition(id)?.component(&query.workload)?;
    let port = component.workload.ports.iter().find(|port| port.name == query.port)?;
    let replica = managers.orchestrator.workloads(id).into_iter().find(|replica| {
        replica.component == query.workload && ReplicaStatus::from_name(&replica.status) == ReplicaStatus::Running
    })?;
    let on = placement(managers, id, &replica)?;
    Some((port.protocol, Backend { on, workload: replica.name, port: port.port }))
}

fn upgrade_headers() -> HeaderMap {
    HeaderMap::from_iter([
        (header::CONNECTION, HeaderValue::from_static("upgrade")),
        (header::UPGRADE, HeaderValue::from_static("tombolo-port")),
    ])
}
