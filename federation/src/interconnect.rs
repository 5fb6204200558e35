//! Zones, and the links to partner domains: the shared zones, the requests to use them, and the grants.
//!
//! ```text
//!  provider: zone ──► shared ──┐                       ┌──► granted ──► used (contracts)
//!                              ├── statements, both ───┤
//!  consumer: registers ──► wants the zone              └──► refused, with the reason
//! ```
//! Each side sends everything that it shares and wants in one `Statement`; the other side keeps the last one. The two
//! statements together define the state, so both sides agree again after any loss, repetition or restart, and no change
//! stays half done. A change that the partner has not confirmed yet is shown as *Registering* or *Deregistering*.
//!
//! Nothing that is in use can be taken away: a command that would do so is refused, with a list of everything that
//! blocks it, in the order in which it must be removed.

mod borrowing;
mod certificates;
mod changes;
mod federation_zones;
mod http_partner;
mod obstacle;
mod partner_link;

use std::collections::BTreeMap;

use kernel::{DomainKey, Time};
use rear_proto::operator::{Federator, Zone, ZoneId};

pub use certificates::{CertificateFacts, Certificates, PresentedCertificate, RenewalProof};
pub use changes::ContractLookup;
pub(crate) use federation_zones::FederationShares;
pub use http_partner::{GatewayReport, HttpMessage, HttpPartner, HttpRequest, Notification};
pub use obstacle::{CommandError, Obstacle, Side};
pub use partner_link::{PartnerContact, PartnerLink, Phase, Role, StatementOutcome};

/// Returns the local name of a partner, as configurations and commands use it: small letters, and hyphens instead of
/// underscores.
pub fn local_name(written: &str) -> String {
    written.to_ascii_lowercase().replace('_', "-")
}

/// The domain's zones and its links to all partners.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Interconnect {
    pub(super) federator: Option<Federator>,
    pub(super) zones: BTreeMap<ZoneId, Zone>,
    pub(super) links: BTreeMap<DomainKey, PartnerLink>,
    /// Lowest run number for a new partner link: higher than those of deleted links.
    pub(super) next_run: u32,
}

impl Interconnect {
    /// Returns this domain's description for partners.
    pub const fn federator(&self) -> Option<&Federator> {
        self.federator.as_ref()
    }

    /// Returns the domain's zones.
    pub fn zones(&self) -> impl Iterator<Item = (&ZoneId, &Zone)> {
        self.zones.iter()
    }

    /// Returns all partners with their partner links.
    pub fn links(&self) -> impl Iterator<Item = (&DomainKey, &PartnerLink)> {
        self.links.iter()
    }

    /// Returns the partner with this local name.
    pub fn named(&self, name: &str) -> Option<DomainKey> {
        self.links.iter().find(|(_, link)| link.name == name).map(|(partner, _)| *partner)
    }

    /// Restores the domain's description.
    pub(crate) fn restore_federator(&mut self, federator: Federator) {
        self.federator = Some(federator);
    }

    /// Restores a zone.
    pub(crate) fn restore_zone(&mut self, zone: Zone) {
        self.zones.insert(zone.info.id.clone(), zone);
    }

    /// Restores a partner link.
    pub(crate) fn restore_edge(&mut self, partner: DomainKey, link: PartnerLink) {
        self.links.insert(partner, link);
    }

    /// Returns the link to a partner.
    pub fn link(&self, partner: &DomainKey) -> Option<&PartnerLink> {
        self.links.get(partner)
    }

    /// Returns whether a partner uses HTTP instead of the protocol between nodes.
    pub fn uses_http(&self, partner: &DomainKey) -> bool {
        self.link(partner).is_some_and(|link| link.web().is_some())
    }

    /// Returns the partner that a certificate identifies.
    pub fn with_certificate(&self, fingerprint: &[u8; 32], now: Time) -> Option<DomainKey> {
        let is_it = |link: &PartnerLink| link.web().is_some_and(|web| web.accepts(fingerprint, now));
        let found = self.links.iter().filter(|(_, link)| is_it(link));
        // The operator may have given the former certificate of one partner to another.
        let best = found.max_by_key(|(_, link)| link.web().is_some_and(|web| web.fingerprint == *fingerprint));
        best.map(|(partner, _)| *partner)
    }

    /// Returns the zones whose flavours a partner can see: shared with it, and registered by it.
    pub fn visible_to(&self, partner: &DomainKey) -> impl Iterator<Item = (&ZoneId, &Zone)> {
        let link = self.links.get(partner);
        self.zones.iter().filter(move |(id, _)| link.is_some_and(|link| link.is_visible(id)))
    }
}
