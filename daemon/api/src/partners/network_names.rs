//! The names in networks of federations, which the node gets from a supernode.

use std::collections::BTreeSet;

use daemon_http::problem::Problem;
use futures::future::join_all;
use orchestrator::{intent::Intent, services::NetworkName};
use rear_proto::Code;

use crate::{State, schema::Federation};

/// Adds the present names to those networks of a federation that this domain belongs to.
pub(crate) async fn with_names(state: &State, mut federation: Federation) -> Federation {
    let own = federation.members.iter().find(|member| member.key == state.0.domain);
    let (Some(surroundings), Some(own)) = (&state.0.surroundings, own) else { return federation };
    let joined = federation.networks.iter_mut().filter(|network| network.members.contains(&own.domain));
    let asking = joined.map(|network| async move {
        let names = surroundings.tunnels.network_names(&network.name).await;
        network.names = names.ok().map(|names| names.iter().flat_map(addresses).collect());
    });
    join_all(asking).await;
    federation
}

fn addresses(NetworkName { name, ports }: &NetworkName) -> Vec<String> {
    ports.iter().map(|(port, _)| format!("{name}:{port}")).collect()
}

/// Checks that this domain belongs to the networks that an intent names. The intent passes if no supernode can tell.
pub(crate) async fn check(state: &State, intent: &Intent) -> Result<(), Problem> {
    let Some(surroundings) = &state.0.surroundings else { return Ok(()) };
    let named = intent.workloads.iter().flat_map(|workload| workload.networks.iter().chain(workload.shared.values()));
    let named: BTreeSet<&String> = named.collect();
    let results = join_all(named.into_iter().map(|network| surroundings.tunnels.network_names(network))).await;
    let unknown = results.into_iter().filter_map(Result::err).find(|refusal| refusal.code() == Code::NotFound);
    unknown.map_or(Ok(()), |refusal| Err(refusal.into()))
}
