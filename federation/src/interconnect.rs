//! Zones, and the relationships with partner domains: the shared zones, the requests to use them, and the grants.
//!
//! A *zone* is a named group of a domain's nodes. A *relationship* is the state between this domain and one partner. The
//! provider *shares* a zone. The borrower *registers* with the provider to get access, and then registers each zone
//! that it wants. The provider answers with a *grant* or a refusal. Each domain can have both roles at once.
//!
//! ```text
//!  provider: zone ──► shared ──┐                       ┌──► granted ──► used (contracts)
//!                              ├── statements, both ───┤
//!  borrower: registers ──► wants the zone              └──► refused, with the reason
//! ```
//! Each side sends everything that it shares and wants in one `Statement`, and the other side keeps the latest one. The
//! two statements together define the state, so both sides agree again after any loss, repetition or restart, and no
//! change stays half done. A change that the partner has not confirmed yet is shown as *Registering* or
//! *Deregistering*.
//!
//! Nothing that is in use can be taken away. A command that would do so is refused with a list of the obstacles, in the
//! order in which the operator must remove them.

mod borrowing;
mod certificates;
mod changes;
mod federation_zones;
mod http_partner;
mod obstacle;
mod relationship;

use std::collections::BTreeMap;

use kernel::{DomainKey, Time};
use rear_proto::operator::{Federator, Zone, ZoneId};

pub use changes::ContractLookup;
pub(crate) use federation_zones::FederationShares;
pub use http_partner::{
    GatewayReport, HttpMessage, HttpPartner, HttpRequest, Notification, PresentedCertificate, RenewalProof,
};
pub use obstacle::{CommandError, Obstacle, Side};
pub use rear_proto::operator::CertificateFacts;
pub use relationship::{PartnerContact, Phase, Relationship, Role, StatementOutcome};

/// Returns the local name of a partner, as configurations and commands use it: in lower case, and with hyphens instead
/// of underscores.
pub fn local_name(written: &str) -> String {
    written.to_ascii_lowercase().replace('_', "-")
}

/// The domain's zones and its relationships with all partners.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Interconnect {
    /// This domain's description of itself, for partners.
    pub(super) federator: Option<Federator>,
    pub(super) zones: BTreeMap<ZoneId, Zone>,
    pub(super) relationships: BTreeMap<DomainKey, Relationship>,
    /// The lowest run number for a new relationship. It is higher than the run numbers of deleted relationships, because a partner may
    /// remember their statements.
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

    /// Returns one of the domain's zones.
    pub(crate) fn zone(&self, id: &ZoneId) -> Option<&Zone> {
        self.zones.get(id)
    }

    /// Returns all partners with their relationships.
    pub fn relationships(&self) -> impl Iterator<Item = (&DomainKey, &Relationship)> {
        self.relationships.iter()
    }

    /// Returns the partner with this local name.
    pub fn named(&self, name: &str) -> Option<DomainKey> {
        self.relationships.iter().find(|(_, relationship)| relationship.name == name).map(|(partner, _)| *partner)
    }

    /// Restores the domain's description.
    pub(crate) fn restore_federator(&mut self, federator: Federator) {
        self.federator = Some(federator);
    }

    /// Restores a zone.
    pub(crate) fn restore_zone(&mut self, zone: Zone) {
        self.zones.insert(zone.info.id.clone(), zone);
    }

    /// Restores a relationship.
    pub(crate) fn restore_relationship(&mut self, partner: DomainKey, relationship: Relationship) {
        self.relationships.insert(partner, relationship);
    }

    /// Returns the relationship with a partner.
    pub fn relationship(&self, partner: &DomainKey) -> Option<&Relationship> {
        self.relationships.get(partner)
    }

    /// Returns whether a partner uses HTTP instead of the protocol between nodes.
    pub fn uses_http(&self, partner: &DomainKey) -> bool {
        self.relationship(partner).is_some_and(|relationship| relationship.web().is_some())
    }

    /// Returns the HTTP partner that a certificate identifies.
    pub fn with_certificate(&self, fingerprint: &[u8; 32], now: Time) -> Option<DomainKey> {
        // Two partners can match, if the operator has given the former certificate of one partner to another. Prefer
        // the partner whose current certificate it is.
        let (partner, _) = self
            .relationships
            .iter()
            .filter(|(_, relationship)| relationship.web().is_some_and(|web| web.accepts(fingerprint, now)))
            .max_by_key(|(_, relationship)| relationship.web().is_some_and(|web| web.fingerprint == *fingerprint))?;
        Some(*partner)
    }

    /// Returns the zones whose flavours a partner can see: those that are shared with the partner and registered by it.
    pub fn visible_to(&self, partner: &DomainKey) -> impl Iterator<Item = (&ZoneId, &Zone)> {
        let relationship = self.relationships.get(partner);
        self.zones.iter().filter(move |(id, _)| relationship.is_some_and(|relationship| relationship.is_visible(id)))
    }
}
