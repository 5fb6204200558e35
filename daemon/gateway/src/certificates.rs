//! Checks the certificates of partners after a client has presented an unknown one, which may be a partner's new one.

use std::{sync::Arc, time::Duration};

use agent::{Command, Managers};
use daemon_host::host::AgentHandle;
use daemon_http::partners::tls::{self, Identity, OtherCertificate};
use federation::interconnect::{GatewayReport, HttpPartner};
use kernel::{DomainKey, Time};
use tokio::sync::Notify;

/// Shortest time between two checks: anybody can cause one.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Checks after each signal of `unknown`, for ever.
pub(super) async fn watch(agent: AgentHandle, identity: Arc<Identity>, unknown: Arc<Notify>) {
    loop {
        unknown.notified().await;
        check(&agent, &identity).await;
        tokio::time::sleep(RECHECK_INTERVAL).await;
    }
}

/// Reports partners that present another certificate than the known one.
async fn check(agent: &AgentHandle, identity: &Identity) {
    let query = |managers: &Managers, _: Time| {
        let partners = managers.federation.interconnect().links().filter(|(_, link)| link.has_begun());
        partners.filter_map(|(partner, link)| Some((*partner, link.name().to_owned(), link.web()?.clone()))).collect()
    };
    let partners: Vec<(DomainKey, String, HttpPartner)> = agent.read(query).await.unwrap_or_default();
    for (partner, name, web) in partners {
        let Ok(address) = web.address.parse() else { continue };
        let problem = match tls::connect(&name, &address, web.fingerprint, identity).await {
            Ok(_) => None,
            Err(error) => match error.downcast::<OtherCertificate>() {
                Ok(other) => Some(other.to_string()),
                // Only partners that respond present a certificate.
                Err(_) => continue,
            },
        };
        if let Some(problem) = &problem {
            tracing::warn!(partner = name, problem, "a partner has another certificate");
        }
        // Fails if the partner was removed meanwhile, which does no harm.
        let _ = agent.command(Command::Gateway { partner, report: GatewayReport::Certificate(problem) }).await;
    }
}
