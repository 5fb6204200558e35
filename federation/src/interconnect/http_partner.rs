//! Partners that speak HTTP instead of the protocol between nodes: how to reach them, and their messages.
//!
//! Such a partner sends no statements. Each of its messages changes one part of a statement that this node keeps on its
//! behalf. The *gateway* is the part of the daemon that makes and serves the HTTP calls.

use std::collections::BTreeSet;

use kernel::DomainKey;
use rear_proto::{
    Code, Epoch,
    limits::MAX_ZONES,
    operator::{
        CertificateFacts, Certificates, Description, Federator, HttpPartnerState, Statement, ZoneId, ZoneInfo,
        ZoneRequestNumber, ZoneResponse,
    },
};
use serde::{Deserialize, Serialize};

use super::CommandError;

/// A partner that speaks HTTP instead of the protocol between nodes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpPartner {
    /// The partner's address, such as `https://192.0.2.1:7443`.
    pub address: String,
    /// The SHA-256 fingerprint of the current certificate, which identifies the partner both as a client and as a
    /// server.
    pub fingerprint: [u8; 32],
    /// The partner's federation id, as the partner has reported it.
    pub id: String,
    /// The API key that this domain presents to the partner.
    pub key: String,
    /// Zones that are no longer shared with the partner, until the partner has been told.
    pub unshared: BTreeSet<ZoneId>,
    /// The history of the partner's certificates.
    pub certificates: Certificates,
}

impl HttpPartner {
    /// Creates a partner that has not presented its certificate yet.
    pub fn new(address: String, fingerprint: [u8; 32], id: String, key: String) -> Self {
        Self { address, fingerprint, id, key, unshared: BTreeSet::new(), certificates: Certificates::default() }
    }

    /// Returns the key under which this domain knows the partner: its federation id if that is a key, or else a key
    /// derived from the id.
    pub fn domain(&self) -> DomainKey {
        self.id.parse().unwrap_or_else(|_| DomainKey::derive("tombolo web partner 1", &[self.id.as_bytes()]))
    }

    /// Returns what the domain's other supernodes get, which excludes the API key.
    pub(super) fn state(&self) -> HttpPartnerState {
        let Self { address, fingerprint, id, certificates, .. } = self.clone();
        HttpPartnerState { address, fingerprint, id, certificates }
    }
}

impl From<HttpPartnerState> for HttpPartner {
    fn from(HttpPartnerState { address, fingerprint, id, certificates }: HttpPartnerState) -> Self {
        Self { certificates, ..Self::new(address, fingerprint, id, String::new()) }
    }
}

/// A certificate whose key a peer has proven to have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PresentedCertificate {
    pub fingerprint: [u8; 32],
    pub facts: CertificateFacts,
    /// The certificate, and the other certificates that the peer has sent with it, in DER.
    pub chain: Vec<Vec<u8>>,
}

/// The proof that a new certificate belongs to a partner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RenewalProof {
    /// The authority of the known certificate has issued the new one.
    Authority,
    /// The new certificate has the same key as the known one.
    Key,
}

/// The request of a platform that speaks HTTP to become a partner.
#[derive(Debug, Clone)]
pub struct HttpRequest {
    /// The name in the platform's certificate.
    pub name: String,
    /// The platform's message to the operator.
    pub message: String,
    /// The platform's address.
    pub address: String,
    /// The platform's federation id.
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
    /// How to reach the partner.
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
    /// The gateway has finished the [`Notification`] for the statement with this number. Either the partner has
    /// received the whole statement, or the notification has failed.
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
        /// The fingerprint of the certificate against which the gateway has checked the new one.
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
    /// The partner's description. Omitted parts stay as they were.
    Description(Description),
    /// The partner requests access to this domain's zones, or gives up its access (`None`).
    AccessRequest(Option<ZoneRequestNumber>),
    /// The partner requests one of this domain's zones.
    ZoneRequest(ZoneId, ZoneRequestNumber),
    /// The partner gives up one of this domain's zones.
    ZoneReturn(ZoneId),
    /// The partner grants the request for access with this number, or ends this domain's access (`None`).
    AccessGrant(Option<ZoneRequestNumber>),
    /// The partner shares a zone.
    ZoneShared(ZoneInfo),
    /// The partner stops sharing a zone.
    ZoneUnshared(ZoneId),
    /// The partner grants or refuses a zone that this domain has requested.
    ZoneResponse(ZoneId, ZoneResponse),
    /// The partner confirms that this domain no longer uses a zone.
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
            // The relationship applies a description, because a statement can only hold a complete one.
            Self::Description(_) => {}
            Self::AccessRequest(request) => {
                theirs.registers = request;
                theirs.wants.clear();
            }
            Self::ZoneRequest(zone, request) => {
                theirs.wants.insert(zone, request);
            }
            Self::ZoneReturn(zone) => {
                theirs.wants.remove(&zone);
            }
            Self::AccessGrant(request) => {
                theirs.admits = request;
                theirs.shares.clear();
                theirs.grants.clear();
            }
            Self::ZoneShared(info) => {
                theirs.shares.insert(info.id.clone(), info);
            }
            Self::ZoneUnshared(zone) => {
                theirs.shares.remove(&zone);
            }
            Self::ZoneResponse(zone, response) => {
                theirs.grants.insert(zone, response);
            }
            Self::ZoneReleased(zone) => {
                theirs.grants.remove(&zone);
            }
        }
        Ok(())
    }
}
