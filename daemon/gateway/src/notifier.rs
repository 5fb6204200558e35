//! Sends news to partners that use HTTP, as calls of the interconnect, and retries until they succeed.
//!
//! The pending news follows from the latest statements of both sides, so no queue is stored.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use agent::{Command, Managers};
use daemon_host::host::AgentHandle;
use daemon_http::partners::{
    client::Failure,
    tls::{self, Identity, OtherCertificate},
};
use federation::{
    commands::OperatorCommand,
    interconnect::{HttpPartner, PartnerLink},
};
use kernel::{DomainKey, Time};
use rear_proto::Epoch;
use tokio::{sync::Notify, task::JoinSet};
use tokio_util::sync::CancellationToken;

use super::notification::{PendingNotification, notify};

/// How often to check for pending news.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Shortest time between two checks of the partners' certificates: anybody can cause one.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of rounds to skip after failures: a minute.
const MOST_ROUNDS: u32 = 120;

/// Back-off for a partner after a failed attempt.
struct RetryState {
    /// Rounds still to skip.
    rounds_left: u32,
    /// Rounds to skip after the last failure.
    pause: u32,
    /// The statement's number and the partner's address during the last attempt. If either changes, the next attempt
    /// follows at once.
    target: (Epoch, HttpPartner),
}

/// Runs until stopped. Each partner has its own task, so a slow one doesn't delay the others.
///
/// A notification of `unknown` means that a client had an unknown certificate, which may be a partner's new one.
pub(super) async fn run(agent: AgentHandle, identity: Arc<Identity>, unknown: Arc<Notify>, stop: CancellationToken) {
    let mut checks = JoinSet::new();
    let mut retries: BTreeMap<DomainKey, RetryState> = BTreeMap::new();
    let (mut under_way, mut calls) = (BTreeSet::new(), JoinSet::new());
    let mut rounds = tokio::time::interval(CHECK_INTERVAL);
    rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            Some(Ok((pending, result))) = calls.join_next() => {
                let (pending, result): (Arc<PendingNotification>, Result<(), Failure>) = (pending, result);
                let partner = pending.partner;
                under_way.remove(&partner);
                let Err(failure) = result else {
                    retries.remove(&partner);
                    continue;
                };
                let pause = retries.get(&partner).map_or(1, |retry| (retry.pause * 2).min(MOST_ROUNDS));
                tracing::warn!(%partner, %failure, "cannot notify a partner of changes");
                retries.insert(partner, RetryState { rounds_left: pause, pause, target: target(&pending) });
                let why = failure.to_string();
                let command = OperatorCommand::HttpFailed { partner, why, again: true };
                // Fails if the partner was removed meanwhile, which does no harm.
                let _ = agent.command(Command::Operate(command)).await;
                continue;
            }
            Some(_) = checks.join_next() => continue,
            () = unknown.notified(), if checks.is_empty() => {
                checks.spawn(check_certificates(agent.clone(), Arc::clone(&identity)));
                continue;
            }
            _ = rounds.tick() => {}
        }
        let Ok(pending_notifications) = agent.read(pending_notifications).await else { return };
        for pending in pending_notifications
            .into_iter()
            .filter(|pending| !under_way.contains(&pending.partner))
            .collect::<Vec<_>>()
        {
            let waits = retries
                .get_mut(&pending.partner)
                .filter(|retry| retry.rounds_left > 0 && retry.target == target(&pending));
            if let Some(retry) = waits {
                retry.rounds_left -= 1;
                continue;
            }
            under_way.insert(pending.partner);
            let (pending, agent, identity) = (Arc::new(pending), agent.clone(), Arc::clone(&identity));
            calls.spawn(async move { (Arc::clone(&pending), notify(pending, identity, agent).await) });
        }
    }
}

/// Reports partners that present another certificate than the known one.
async fn check_certificates(agent: AgentHandle, identity: Arc<Identity>) {
    let query = |managers: &Managers, _: Time| {
        let partners = managers.federation.interconnect().links().filter(|(_, link)| has_begun(link));
        partners.filter_map(|(partner, link)| Some((*partner, link.name().to_owned(), link.web()?.clone()))).collect()
    };
    let partners: Vec<(DomainKey, String, HttpPartner)> = agent.read(query).await.unwrap_or_default();
    for (partner, name, web) in partners {
        let Ok(address) = web.address.parse() else { continue };
        let problem = match tls::connect(&name, &address, web.fingerprint, &identity).await {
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
        let command = OperatorCommand::CertificateChecked { partner, problem };
        // Fails if the partner was removed meanwhile, which does no harm.
        let _ = agent.command(Command::Operate(command)).await;
    }
    tokio::time::sleep(RECHECK_INTERVAL).await;
}

/// Returns whether either domain has registered with the other: partners that are only planned must not be contacted.
fn has_begun(link: &PartnerLink) -> bool {
    link.statement().registers.is_some() || link.theirs().is_some()
}

fn target(pending: &PendingNotification) -> (Epoch, HttpPartner) {
    (pending.ours.number, pending.web.clone())
}

fn pending_notifications(managers: &Managers, _: Time) -> Vec<PendingNotification> {
    let interconnect = managers.federation.interconnect();
    let Some(own) = interconnect.federator() else { return Vec::new() };
    let is_open = |link: &PartnerLink| link.pending_statement().is_some() && has_begun(link);
    let open = interconnect.links().filter(|(_, link)| is_open(link));
    open.filter_map(|(partner, link)| {
        Some(PendingNotification {
            partner: *partner,
            name: link.name().to_owned(),
            web: link.web()?.clone(),
            own: own.clone(),
            ours: link.statement().clone(),
            theirs: link.theirs().cloned(),
        })
    })
    .collect()
}
