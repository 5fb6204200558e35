//! Finds the partner that has presented a certificate, and tells the agent about first and renewed certificates.

use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use agent::{Command, Managers};
use daemon_host::host::AgentHandle;
use federation::interconnect::{GatewayReport, HttpPartner, PresentedCertificate, RenewalProof};
use kernel::{DomainKey, Time};
use tokio::sync::Semaphore;
use tokio_rustls::rustls::pki_types::{CertificateDer, pem::PemObject as _};

use super::renewal::{self, NoRenewal};

/// Recognises the certificates of partners.
#[derive(Clone)]
pub(super) struct Recognition {
    pub(super) agent: AgentHandle,
    /// The file with the operator's authorities, which is read at each renewal.
    authorities: PathBuf,
    /// The system's roots, which are read at the first renewal.
    system: Arc<OnceLock<Vec<CertificateDer<'static>>>>,
    /// Lets the chains of callers be checked one at a time: a stranger can send one that takes hundreds of signature checks.
    turn: Arc<Semaphore>,
}

/// The reason why a certificate identifies no partner.
#[derive(Debug, Clone, Copy)]
pub(super) struct Unrecognised {
    pub(super) why: NoRenewal,
    /// The only partner with the names in the certificate, if there is one.
    pub(super) namesake: Option<DomainKey>,
}

/// A partner whose certificate has the same names as a new one.
struct Namesake {
    partner: DomainKey,
    web: HttpPartner,
}

impl Recognition {
    pub(super) fn new(agent: AgentHandle, authorities: PathBuf) -> Self {
        Self { agent, authorities, system: Arc::default(), turn: Arc::new(Semaphore::new(1)) }
    }

    /// Returns the partner of a peer that has proven to have the key of the first certificate. If this node has called the peer,
    /// only the `expected` partner may renew its certificate.
    pub(super) async fn recognise(
        &self,
        chain: &[CertificateDer<'_>],
        expected: Option<DomainKey>,
    ) -> Result<DomainKey, Unrecognised> {
        let refused = |why| Unrecognised { why, namesake: None };
        let fingerprint = renewal::fingerprint(chain.first().ok_or(refused(NoRenewal::Unreadable))?);
        let find = move |managers: &Managers, now: Time| {
            let interconnect = managers.federation.interconnect();
            let partner = interconnect.with_certificate(&fingerprint, now)?;
            Some((partner, interconnect.relationship(&partner)?.web()?.certificates.current.is_some()))
        };
        match (self.agent.read(find).await.ok().flatten(), renewal::presented(chain)) {
            (Some((partner, _)), _) if expected.is_some_and(|expected| expected != partner) => {
                Err(refused(NoRenewal::Ambiguous))
            }
            (Some((partner, false)), Some(first)) => {
                self.report(partner, GatewayReport::Presented(Box::new(first))).await;
                Ok(partner)
            }
            (Some((partner, _)), _) => Ok(partner),
            (None, Some(next)) => self.renew(next, expected).await,
            (None, None) => Err(refused(NoRenewal::Unreadable)),
        }
    }

    /// Passes a report to the agent; returns whether that has accepted it.
    pub(super) async fn report(&self, partner: DomainKey, report: GatewayReport) -> bool {
        self.agent.command(Command::Gateway { partner, report }).await.is_ok()
    }

    async fn renew(&self, next: PresentedCertificate, expected: Option<DomainKey>) -> Result<DomainKey, Unrecognised> {
        let names = next.facts.names;
        let found = self.agent.read(move |managers, now| (namesakes(managers, names, expected), now)).await;
        let (found, now) = found.unwrap_or((Err(NoRenewal::NeverSeen), Time(0)));
        let (namesakes, partners) = found.map_err(|why| Unrecognised { why, namesake: None })?;
        let namesake = namesakes.first().filter(|_| namesakes.len() == 1).map(|only| only.partner);
        let refused = |why| Unrecognised { why, namesake };
        let this = self.clone();
        let candidate = next.clone();
        let deciding = move || choose(namesakes, &candidate, &this.roots(), &partners, now, expected);
        let turn = if expected.is_none() { self.turn.acquire().await.ok() } else { None };
        let chosen = tokio::task::spawn_blocking(deciding).await.unwrap_or(Err(NoRenewal::Unreadable));
        drop(turn);
        let (Namesake { partner, web }, proof) = chosen.map_err(refused)?;
        let replaces = web.fingerprint;
        let fingerprint = hex::encode(next.fingerprint);
        if !self.report(partner, GatewayReport::Renewed { replaces, next: Box::new(next), proof }).await {
            return Err(refused(NoRenewal::Superseded));
        }
        tracing::info!(%partner, fingerprint, ?proof, "a partner has renewed its certificate");
        Ok(partner)
    }

    /// Returns the authorities of the operator and of the system.
    fn roots(&self) -> Vec<CertificateDer<'static>> {
        let named = CertificateDer::pem_file_iter(&self.authorities).into_iter().flatten().map_while(Result::ok);
        let system = self.system.get_or_init(|| rustls_native_certs::load_native_certs().certs);
        named.chain(system.iter().cloned()).collect()
    }
}

/// Returns the partners whose certificates have these names, and the certificates of all partners.
fn namesakes(
    managers: &Managers,
    names: [u8; 32],
    expected: Option<DomainKey>,
) -> Result<(Vec<Namesake>, Vec<Vec<u8>>), NoRenewal> {
    if !managers.federation.zones().accepts_renewals() {
        return Err(NoRenewal::Off);
    }
    let interconnect = managers.federation.interconnect();
    let all =
        || interconnect.relationships().filter_map(|(partner, relationship)| Some((*partner, relationship.web()?)));
    if let Some((_, web)) = all().find(|(partner, _)| Some(*partner) == expected)
        && web.certificates.current.ok_or(NoRenewal::NeverSeen)?.names != names
    {
        return Err(NoRenewal::OtherNames);
    }
    let namesakes: Vec<Namesake> = all()
        .filter(|(_, web)| web.certificates.current.is_some_and(|current| current.names == names))
        .map(|(partner, web)| Namesake { partner, web: web.clone() })
        .collect();
    if namesakes.is_empty() {
        return Err(NoRenewal::OtherNames);
    }
    Ok((namesakes, all().filter_map(|(_, web)| web.vouched_chain().first().cloned()).collect()))
}

/// Returns the only partner whose certificate the next one renews.
fn choose(
    mut namesakes: Vec<Namesake>,
    next: &PresentedCertificate,
    roots: &[CertificateDer<'_>],
    partners: &[Vec<u8>],
    now: Time,
    expected: Option<DomainKey>,
) -> Result<(Namesake, RenewalProof), NoRenewal> {
    let has_key =
        |namesake: &Namesake| namesake.web.certificates.current.is_some_and(|current| current.key == next.facts.key);
    // A key tells partners apart that have the same names and authority.
    if namesakes.iter().any(has_key) {
        namesakes.retain(has_key);
    }
    let mut proven = Vec::new();
    let mut why = NoRenewal::Ambiguous;
    for namesake in namesakes {
        match renewal::prove(namesake.web.vouched_chain(), next, roots, partners, now) {
            Ok(proof) => proven.push((namesake, proof)),
            Err(reason) if expected.is_none_or(|expected| expected == namesake.partner) => why = reason,
            Err(_) => {}
        }
    }
    match (proven.pop(), proven.is_empty()) {
        (None, _) => Err(why),
        (Some((only, proof)), true) if expected.is_none_or(|expected| expected == only.partner) => {
            if only.web.may_follow(&next.facts, proof) {
                Ok((only, proof))
            } else if only.web.is_ambiguous(&next.facts) {
                Err(NoRenewal::Ambiguous)
            } else {
                Err(NoRenewal::Superseded)
            }
        }
        (Some(_), _) => Err(NoRenewal::Ambiguous),
    }
}
