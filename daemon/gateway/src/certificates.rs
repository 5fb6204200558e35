//! Checks the certificates of partners, so that the node knows each one before its renewal, and notices trouble early.

use std::{sync::Arc, time::Duration};

use agent::Managers;
use daemon_host::host::AgentHandle;
use daemon_http::partners::{connect::connect, tls::Identity};
use kernel::{DomainKey, Time};
use tokio::sync::Notify;

/// Time between two checks of a partner that has failed one, and the shortest between two that strangers cause.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Number of these intervals between two checks of all partners.
const ROUNDS: u32 = 60;

/// Checks at the start and then regularly, for ever.
pub(super) async fn check_regularly(agent: AgentHandle, identity: Arc<Identity>) {
    for round in (0..ROUNDS).cycle() {
        check(&agent, &identity, round == 0).await;
        tokio::time::sleep(RECHECK_INTERVAL).await;
    }
}

/// Checks after each signal of `unknown`, for ever: an unknown certificate may be a partner's new one.
pub(super) async fn watch(agent: AgentHandle, identity: Arc<Identity>, unknown: Arc<Notify>) {
    loop {
        unknown.notified().await;
        check(&agent, &identity, true).await;
        tokio::time::sleep(RECHECK_INTERVAL).await;
    }
}

/// Connects to `all` partners that are more than planned, or only to those that have failed.
async fn check(agent: &AgentHandle, identity: &Identity, all: bool) {
    let query = move |managers: &Managers, _: Time| {
        let partners = managers.federation.interconnect().relationships();
        let partners = partners.filter(|(partner, relationship)| {
            relationship.has_begun() && (all || managers.federation.zones().has_failed_to_connect(partner))
        });
        partners
            .filter_map(|(partner, relationship)| {
                Some((*partner, relationship.name().to_owned(), relationship.web()?.address.clone()))
            })
            .collect()
    };
    let partners: Vec<(DomainKey, String, String)> = agent.read(query).await.unwrap_or_default();
    for (partner, name, address) in partners {
        let Ok(address) = address.parse() else { continue };
        if let Err(error) = connect(&name, partner, &address, identity).await {
            tracing::debug!(%partner, "cannot connect to a partner: {error:#}");
        }
    }
}
