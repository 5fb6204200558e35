//! Membership: the chain of signatures from a domain's key to a node, the domain's descriptor, and join tokens.
//!
//! ```text
//! domain key ──signs──► issuer list ──names──► issuer ──signs──► certificate ──names──► node
//!                                                    └──signs──► descriptor (supernodes, revocations)
//! ```

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use kernel::{Digest, DomainKey, NodeId, Time};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    flavour::{Domain, Party},
    limits::MAX_SMALL_VALUE,
    refusal::Refusal,
    signed::{self, Format, Signable, SignatureError, Signed},
    user::UserName,
    wire::codec,
};

/// A node's role in its domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Offers and uses capacity.
    Node,
    /// Also represents its domain towards other domains.
    Supernode,
    /// Stores and serves offers of others.
    Catalogue,
}

impl Role {
    /// Returns the role's name, as in commands and JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Supernode => "supernode",
            Self::Catalogue => "catalogue",
        }
    }
}

/// The nodes that may certify others. The domain key signs nothing else, so its owner can keep it offline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuerList {
    /// The domain.
    pub domain: Domain,
    /// The list's number; the highest counts.
    pub number: u64,
    /// The nodes that may issue certificates and descriptors.
    pub issuers: Vec<NodeId>,
    /// When the list expires.
    pub expires: Time,
}

impl Signable for IssuerList {
    const TAG: &'static str = "tombolo issuer list 1";

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}

/// An issuer's statement that a node is a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// The domain.
    pub domain: DomainKey,
    /// The node.
    pub node: NodeId,
    /// The node's role.
    pub role: Role,
    /// The issuer that signs this.
    pub issuer: NodeId,
    /// When it was issued.
    pub issued: Time,
    /// When it expires.
    pub expires: Time,
    /// Marks a *temporary* member. Its certificate isn't renewed, and other nodes forget it soon after it has disconnected.
    pub temporary: Option<TemporaryMember>,
}

impl Signable for Certificate {
    const TAG: &'static str = "tombolo certificate 2";
    const V1: Option<Format<Self>> = Some(signed::CERTIFICATE_V1);
    const MAX_BYTES: usize = MAX_SMALL_VALUE;
}

/// The invitation with which a temporary member has joined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TemporaryMember {
    /// The digest of the invitation's secret.
    pub invitation: Digest,
    /// The user for whom the member was invited.
    pub user: Option<UserName>,
}

/// A domain, as its issuers describe it: its supernodes and its removed nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Descriptor {
    /// The domain.
    pub domain: DomainKey,
    /// The number of the issuer list that authorises the issuer.
    pub list: u64,
    /// Grows with every descriptor under the same list.
    pub sequence: u64,
    /// The issuer that signs this.
    pub issuer: NodeId,
    /// The domain's supernodes.
    pub supernodes: Vec<Party>,
    /// Removed nodes, each listed until its certificate would have expired.
    pub revoked: Vec<Revocation>,
    /// When this descriptor expires.
    pub expires: Time,
}

impl Signable for Descriptor {
    const TAG: &'static str = "tombolo descriptor 1";

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}

/// A removed node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Revocation {
    /// The node.
    pub node: NodeId,
    /// When its certificate would have expired.
    pub until: Time,
}

/// A node's proof of membership: the issuer list, and a certificate by an issuer on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credentials {
    /// The issuer list, signed by the domain key.
    pub list: Signed<IssuerList>,
    /// The certificate, signed by an issuer on the list.
    pub certificate: Signed<Certificate>,
}

/// A verified member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The domain.
    pub domain: Domain,
    /// The node.
    pub node: NodeId,
    /// Its role.
    pub role: Role,
    /// When the proof expires.
    pub expires: Time,
}

/// The reason why credentials are invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CredentialsError {
    /// A signature is wrong.
    #[error(transparent)]
    Signature(#[from] SignatureError),
    /// The certificate belongs to another node.
    #[error("the certificate belongs to node {0}, not to the node that presented it")]
    OtherNode(NodeId),
    /// The certificate or the list belongs to another domain.
    #[error("the certificate belongs to domain {0}")]
    OtherDomain(DomainKey),
    /// The certificate's issuer is not on the list.
    #[error("the certificate was signed by {0}, which is not on the domain's list of nodes that may admit members")]
    NotAnIssuer(NodeId),
    /// The list or the certificate has expired.
    #[error("the {0} has expired")]
    Expired(&'static str),
}

impl Credentials {
    /// Verifies the whole chain for the node that presents it, at the given time.
    ///
    /// # Errors
    /// The first link that is invalid.
    pub fn verify(&self, domain: &DomainKey, bearer: &NodeId, now: Time) -> Result<Member, CredentialsError> {
        let list = self.list.open(&NodeId(domain.0))?;
        if list.domain.key != *domain {
            return Err(CredentialsError::OtherDomain(list.domain.key));
        }
        if list.expires <= now {
            return Err(CredentialsError::Expired("list of issuers"));
        }
        let issuer = self.certificate.claimed().map_or(*bearer, |certificate| certificate.issuer);
        if !list.issuers.contains(&issuer) {
            return Err(CredentialsError::NotAnIssuer(issuer));
        }
        let certificate = self.certificate.open(&issuer)?;
        if certificate.domain != *domain {
            return Err(CredentialsError::OtherDomain(certificate.domain));
        }
        if certificate.node != *bearer {
            return Err(CredentialsError::OtherNode(certificate.node));
        }
        if certificate.expires <= now {
            return Err(CredentialsError::Expired("certificate"));
        }
        Ok(Member {
            domain: list.domain.clone(),
            node: *bearer,
            role: certificate.role,
            expires: certificate.expires.min(list.expires),
        })
    }
}

/// A join token: the domain, an issuer's address, and a secret that works once.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The domain.
    pub domain: Domain,
    /// The issuer to connect to.
    pub issuer: Party,
    /// The secret.
    pub secret: [u8; 16],
    /// The role to join in.
    pub role: Role,
    /// When the token expires.
    pub expires: Time,
}

impl std::fmt::Debug for Token {
    /// Prints all fields except the secret, which must not appear in logs.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { domain, issuer, secret: _, role, expires } = self;
        let mut shown = f.debug_struct("Token");
        shown.field("domain", domain).field("issuer", issuer).field("role", role).field("expires", expires);
        shown.finish_non_exhaustive()
    }
}

/// The prefix of every join token, so that people recognise one.
const TOKEN_PREFIX: &str = "tombolo-join-";

/// The error for text that is not a join token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this is not a join token: copy the whole text, which begins with '{TOKEN_PREFIX}'")]
pub struct ParseTokenError;

impl std::fmt::Display for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{TOKEN_PREFIX}{}", URL_SAFE_NO_PAD.encode(codec::encode(self)))
    }
}

impl std::str::FromStr for Token {
    type Err = ParseTokenError;

    fn from_str(text: &str) -> Result<Self, ParseTokenError> {
        decode_token(text, TOKEN_PREFIX).ok_or(ParseTokenError)
    }
}

/// Decodes a token after its prefix. Files may begin with a byte-order mark, and mails break long lines.
pub(crate) fn decode_token<T: DeserializeOwned>(text: &str, prefix: &str) -> Option<T> {
    let text: String = text.chars().filter(|letter| !letter.is_whitespace() && *letter != '\u{feff}').collect();
    codec::decode(&URL_SAFE_NO_PAD.decode(text.strip_prefix(prefix)?).ok()?).ok()
}
