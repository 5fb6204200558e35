//! Lists the published ports of an intent, and opens single ones to other machines.

use std::net::{IpAddr, Ipv4Addr};

use daemon_channels::{
    expose::PublicPorts,
    tunnel::{LinkPath, ReplicaPath},
};
use daemon_http::{
    body::{Json, Path},
    problem::Problem,
};
use kernel::IntentId;
use orchestrator::intent::{Protocol, label};

use crate::{
    State,
    answer::Answer,
    schema::{IntentService, IntentServices, PortBody, PortProtocol, PublishedPort, ServicePath, ServiceRoute},
    tables::resolve,
};

pub(crate) async fn with_services(state: State, Path(id): Path<String>) -> Answer<IntentServices> {
    let id = resolve::intent(&state, &id).await?;
    let services = state.0.agent.read(move |managers, _| {
        let components = managers.orchestrator.definition(&id).into_iter().flat_map(|intent| &intent.workloads);
        let services = components.flat_map(|component| {
            component
                .service_names()
                .into_iter()
                .map(|name| IntentService { name: name.to_owned(), workload: component.workload.name.clone() })
        });
        services.collect()
    });
    let services = services.await?;
    Ok(axum::Json(IntentServices { services, ports: list(&state, id).await?, paths: paths(&state, id).await? }))
}

/// Returns the paths between an intent's workloads, each once.
async fn paths(state: &State, id: IntentId) -> Result<Vec<ServicePath>, Problem> {
    let mut paths = Vec::new();
    let Some(surroundings) = &state.0.surroundings else { return Ok(paths) };
    let replicas = state.0.agent.read(move |managers, _| managers.orchestrator.remote_replicas(&id)).await?;
    for ReplicaPath { from, to, path } in surroundings.tunnels.paths_between(&replicas) {
        let route = match path {
            Some(LinkPath::SameMachine) => ServiceRoute::SameMachine,
            Some(LinkPath::Direct) => ServiceRoute::Direct,
            Some(LinkPath::Supernodes) => ServiceRoute::Supernodes,
            None => ServiceRoute::ThisNode,
        };
        let path = ServicePath { from: from.component.clone(), to: to.component.clone(), route };
        if !paths.contains(&path) {
            paths.push(path);
        }
    }
    Ok(paths)
}

pub(crate) async fn open(state: State, Path(id): Path<String>, Json(body): Json<PortBody>) -> Answer<PublishedPort> {
    change(&state, &id, &body, Some(body.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into()))).await
}

pub(crate) async fn close(state: State, Path(id): Path<String>, Json(body): Json<PortBody>) -> Answer<PublishedPort> {
    let port = change(&state, &id, &body, None).await?;
    if port.open_at.is_some() {
        return Err(Problem::malformed(
            "the setting `expose` keeps all ports open: to close a port, remove that setting from config.toml, and \
             restart the node",
        ));
    }
    Ok(port)
}

async fn change(state: &State, id: &str, body: &PortBody, address: Option<IpAddr>) -> Answer<PublishedPort> {
    let id = resolve::intent(state, id).await?;
    let public = public_ports(state)?;
    let port = select(list(state, id).await?, body)?;
    let before = public.address(&id, &port.service, &port.name);
    if let Some(problem) = apply(public, id, &port, address).await? {
        apply(public, id, &port, before).await?;
        return Err(Problem::malformed(problem));
    }
    select(list(state, id).await?, body).map(axum::Json)
}

/// Stores the address of a port, and returns the reason if it can't listen there.
async fn apply(
    public: &PublicPorts,
    id: IntentId,
    port: &PublishedPort,
    address: Option<IpAddr>,
) -> Result<Option<String>, Problem> {
    public
        .change(id, &port.service, &port.name, address)
        .await
        .map_err(|error| Problem::internal(error.to_string()))?;
    let Some(number) = listening(port) else { return Ok(None) };
    public.until_changed(number, address).await;
    Ok(address.and_then(|_| public.problem(number)))
}

fn public_ports(state: &State) -> Result<&PublicPorts, Problem> {
    let here = state.0.surroundings.as_ref();
    Ok(&here.ok_or_else(|| Problem::not_found("networking is not available on this node"))?.public_ports)
}

async fn list(state: &State, id: IntentId) -> Result<Vec<PublishedPort>, Problem> {
    let public = public_ports(state)?;
    let expose = Some(public.default_address);
    let mut ports =
        state.0.agent.read(move |managers, _| daemon_views::ports::published(managers, &id, expose)).await?;
    for port in &mut ports {
        let Some(address) = public.address(&id, &port.service, &port.name) else { continue };
        port.open_at = port.open_at.filter(IpAddr::is_unspecified).or(Some(address));
        port.warning = listening(port).and_then(|number| public.problem(number)).or(port.warning.take());
    }
    Ok(ports)
}

/// Returns the local port, while the node listens on it.
fn listening(port: &PublishedPort) -> Option<(Protocol, u16)> {
    let protocol = if port.protocol == PortProtocol::Udp { Protocol::Udp } else { Protocol::Tcp };
    Some((protocol, port.address.as_ref().and(port.local_port)?))
}

/// Returns the one port that the user means. A guess could open a database.
fn select(ports: Vec<PublishedPort>, body: &PortBody) -> Result<PublishedPort, Problem> {
    let is_named = |port: &PublishedPort, text: &str| {
        let (number, protocol) = text.split_once('/').unwrap_or((text, port.protocol.name()));
        let has_number = number.parse().is_ok_and(|number| port.port == number || port.local_port == Some(number));
        port.name == text || has_number && port.protocol.name() == protocol
    };
    let (matching, others): (Vec<_>, Vec<_>) = ports.into_iter().partition(|port| {
        body.service.as_ref().is_none_or(|name| label(name) == label(&port.service))
            && body.port.as_ref().is_none_or(|text| is_named(port, text))
    });
    let listed = |ports: &[PublishedPort]| {
        Vec::from_iter(ports.iter().map(|port| format!("`{} {}`", port.service, port.name))).join(", ")
    };
    match &matching[..] {
        [only] => Ok(only.clone()),
        [] if others.is_empty() => {
            Err(Problem::not_found("the workload doesn't publish any ports: add `ports` to its file"))
        }
        [] => {
            Err(Problem::not_found(format!("the workload doesn't publish that port; it publishes {}", listed(&others))))
        }
        _ => Err(Problem::malformed(format!("several ports match: choose one of {}", listed(&matching)))),
    }
}
