//! Partners that speak HTTP: how to reach one, and its messages, each of which changes one part of its statement.

use std::collections::BTreeSet;

use kernel::DomainKey;
use rear_proto::{
    Code, Epoch,
    extensions::{
        Extended as _, Extension,
        statement::{DESCRIPTION, HTTP_PARTNER},
    },
    limits::MAX_ZONES,
    operator::{Description, Federator, Statement, ZoneId, ZoneInfo, ZoneRequestNumber, ZoneResponse},
};
use serde::{Deserialize, Serialize};

use super::{Certificates, CommandError, PresentedCertificate, RenewalProof};

/// The address, fingerprint, id and certificates of an [`HttpPartner`], for the domain's other supernodes. They don't get its API key.
const REPLICATED: Extension<Statement, (String, [u8; 32], String, Certificates)> = HTTP_PARTNER.typed();

/// A partner that speaks HTTP instead of the protocol between nodes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpPartner {
    /// Its address, such as `https://192.0.2.1:7443`.
    pub address: String,
    /// The SHA-256 fingerprint of its current certificate, which identifies the partner, as a client and as a server.
    pub fingerprint: [u8; 32],
    /// Its federation id, by its own report.
    pub id: String,
    /// The API key that this domain presents to it.
    pub key: String,
    /// Zones that are no longer shared with it, until it has been told.
    pub unshared: BTreeSet<ZoneId>,
    /// The history of its certificates. Its record stores it separately.
    #[serde(skip)]
    pub certificates: Certificates,
}

impl HttpPartner {
    /// Creates a partner that has not presented its certificate yet.
    pub fn new(address: String, fingerprint: [u8; 32], id: String, key: String) -> Self {
        Self { address, fingerprint, id, key, unshared: BTreeSet::new(), certificates: Certificates::default() }
    }

    /// Returns the key under which this domain knows it: its federation id, or a key derived from that.
    pub fn domain(&self) -> DomainKey {
        self.id.parse().unwrap_or_else(|_| DomainKey::derive("tombolo web partner 1", &[self.id.as_bytes()]))
    }

    /// Adds it to the copy of a statement for another supernode, if it fits.
    pub(super) fn replicate(&self, copy: &mut Statement) {
        copy.set(REPLICATED, &(self.address.clone(), self.fingerprint, self.id.clone(), self.certificates.clone()));
    }

    /// Reads it from the copy of another supernode's statement.
    pub(crate) fn replicated(copy: &Statement) -> Option<Self> {
        let (address, fingerprint, id, certificates) = copy.get(REPLICATED)?;
        Some(Self { certificates, ..Self::new(address, fingerprint, id, String::new()) })
    }

    /// Removes it from the copy of another supernode's statement.
    pub(super) fn take_replicated(copy: &mut Statement) -> Option<Self> {
        let web = Self::replicated(copy);
        copy.unset(REPLICATED);
        web
    }
}

/// The request of a platform that speaks HTTP to become a partner.
#[derive(Debug, Clone)]
pub struct HttpRequest {
    /// Its name in its certificate.
    pub name: String,
    /// Its message to the operator.
    pub message: String,
    /// Its address.
    pub address: String,
    /// Its federation id.
    pub id: String,
    pub certificate: PresentedCertificate,
    /// The address from which the request came.
    pub source: Option<core::net::IpAddr>,
}

impl std::fmt::Debug for HttpPartner {
    /// Leaves out the key, which must not be logged.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { address, fingerprint: _, id, key: _, unshared: _, certificates: _ } = self;
        f.debug_struct("Web").field("address", address).field("id", id).finish_non_exhaustive()
    }
}

/// The news for an HTTP partner: the gateway derives its calls from the statements of both sides.
#[derive(Debug, Clone)]
pub struct Notification {
    pub partner: DomainKey,
    /// The partner's local name.
    pub name: String,
    /// How to reach it.
    pub web: HttpPartner,
    /// This domain's description.
    pub own: Federator,
    /// This domain's statement.
    pub ours: Statement,
    /// The partner's statement, as far as it is known.
    pub theirs: Option<Statement>,
}

/// A report of the gateway about an HTTP partner.
#[derive(Debug, Clone)]
pub enum GatewayReport {
    /// The partner has made a call with these messages.
    Called(Vec<HttpMessage>),
    /// The partner has responded to a call with these messages.
    Responded(Vec<HttpMessage>),
    /// A part of the partner's response is invalid, for this reason.
    Invalid(String),
    /// A [`Notification`] with the statement of this number has ended: the partner has all of it, or it has failed.
    Notified(Epoch, Result<(), String>),
    /// The reason why a connection to the partner has failed, or `None` after a successful one.
    Connected(Option<String>),
    /// The partner has answered a ping.
    Answered,
    /// The gateway has refused a caller with the partner's names, for this reason.
    RefusedCaller(String),
    /// The partner has presented its current certificate.
    Presented(Box<PresentedCertificate>),
    /// The partner has presented a new certificate.
    Renewed {
        /// The fingerprint of the certificate against which the gateway has checked it.
        replaces: [u8; 32],
        next: Box<PresentedCertificate>,
        proof: RenewalProof,
    },
    /// A stranger asks to become a partner.
    Requested(Box<HttpRequest>),
}

/// One message of an HTTP partner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HttpMessage {
    /// Its description; omitted parts stay as they were.
    Description(Description),
    /// It requests access to this domain's zones, or gives it up.
    AccessRequest(Option<ZoneRequestNumber>),
    /// It requests one of this domain's zones.
    ZoneRequest(ZoneId, ZoneRequestNumber),
    /// It gives up a zone.
    ZoneReturn(ZoneId),
    /// It grants this domain access to its zones, by the number of the request, or ends that access.
    AccessGrant(Option<ZoneRequestNumber>),
    /// It shares a zone.
    ZoneShared(ZoneInfo),
    /// It stops sharing a zone.
    ZoneUnshared(ZoneId),
    /// It grants or refuses a zone that this domain has requested.
    ZoneResponse(ZoneId, ZoneResponse),
    /// It confirms that this domain no longer uses a zone.
    ZoneReleased(ZoneId),
}

impl HttpMessage {
    /// Applies the message to the partner's statement.
    pub(super) fn apply(self, theirs: &mut Statement) -> Result<(), CommandError> {
        let has_capacity = match &self {
            Self::ZoneRequest(zone, _) => theirs.wants.len() < MAX_ZONES || theirs.wants.contains_key(zone),
            Self::ZoneShared(info) => theirs.shares.len() < MAX_ZONES || theirs.shares.contains_key(&info.id),
            _ => true,
        };
        if !has_capacity {
            return Err(CommandError::refused(Code::TooLarge, format!("too many zones: the limit is {MAX_ZONES}")));
        }
        theirs.number.changes += 1;
        match self {
            Self::Description(description) => {
                let description = description.or(described(theirs).unwrap_or_default());
                theirs.federator = description.whole();
                match theirs.federator {
                    Some(_) => theirs.unset(DESCRIPTION),
                    None => theirs.set(DESCRIPTION, &description),
                }
            }
            Self::AccessRequest(request) => {
                theirs.registers = request;
                theirs.wants.clear();
            }
            Self::ZoneRequest(zone, request) => drop(theirs.wants.insert(zone, request)),
            Self::ZoneReturn(zone) => drop(theirs.wants.remove(&zone)),
            Self::AccessGrant(request) => {
                theirs.admits = request;
                theirs.shares.clear();
                theirs.grants.clear();
            }
            Self::ZoneShared(info) => drop(theirs.shares.insert(info.id.clone(), info)),
            Self::ZoneUnshared(zone) => drop(theirs.shares.remove(&zone)),
            Self::ZoneResponse(zone, response) => drop(theirs.grants.insert(zone, response)),
            Self::ZoneReleased(zone) => drop(theirs.grants.remove(&zone)),
        }
        Ok(())
    }
}

/// Returns a partner's description, which may be incomplete.
pub(super) fn described(theirs: &Statement) -> Option<Description> {
    theirs.federator.as_ref().map(Description::from).or_else(|| theirs.get(DESCRIPTION))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replicated_partner_keeps_its_bytes() {
        let mut extensions = rear_proto::Extensions::new();
        REPLICATED.write(&mut extensions, &("a".to_owned(), [9; 32], "i".to_owned(), Certificates::default()));
        assert_eq!(extensions, [(100, [&b"\x01a"[..], &[9; 32], b"\x01i", &[0; 7]].concat())].into());
    }
}
