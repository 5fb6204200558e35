//! How nodes become members: `init --domain` founds a domain, and `init --join` joins one.
//!
//! These are pure functions, which turn keys and messages into the rows that a new node starts with.
//!
//! ```text
//!  found:  domain key, node key ──► rows of the first member, which is the domain's issuer
//!  join:   token ──► join_request ──► (issuer) ──► joined ──► rows of a member
//! ```

use kernel::{NodeId, Time};
use rear_proto::{
    Request, Row, Signed, Signer,
    flavour::{Domain, Party},
    local::DomainSecret,
    membership::{Certificate, Credentials, CredentialsError, Descriptor, IssuerList, Role, Token},
    message::{Join, Joined},
};

use crate::{config::Config, domain_trust::DomainTrust, record};

/// The name of a domain whose founder chooses none.
pub const DEFAULT_DOMAIN: &str = "home";

/// Why a new node can't join.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// The token has expired.
    #[error(
        "the token for domain {0} has expired according to this machine's clock: ask for a new token with 'tombolo \
         domain invite', or correct the clock"
    )]
    TokenExpired(String),
    /// The issuer's response does not prove membership.
    #[error("the inviting node's response does not prove that this node is a member of domain {domain}")]
    Credentials {
        domain: String,
        /// The reason.
        #[source]
        why: CredentialsError,
    },
    /// The issuer certified another role than that of the token.
    #[error("the invitation is for the role '{}', but this node was admitted with the role '{}': ask for a new invitation", wanted.name(), got.name())]
    Role {
        /// The role of the token.
        wanted: Role,
        /// The role of the certificate.
        got: Role,
    },
    /// The domain's description is not signed by one of its issuers.
    #[error(
        "the inviting node sent a description of domain {0} that isn't signed by any node that may sign for the \
         domain"
    )]
    Descriptor(String),
}

/// Founds a domain: returns the rows of its first node, which is its only issuer.
///
/// The domain's key signs only the issuer list, and is not needed again until that list changes. `secret` is random and
/// shared by the domain's supernodes; the issuer stores it in any role, to hand it out.
pub fn found(
    name: &str,
    domain: &Signer,
    node: &Signer,
    role: Role,
    now: Time,
    config: &Config,
    secret: DomainSecret,
) -> Vec<Row> {
    let domain_key = kernel::DomainKey(domain.id().0);
    let list = IssuerList {
        domain: Domain { key: domain_key, name: name.to_owned() },
        number: 1,
        issuers: vec![node.id()],
        expires: now + config.list_life,
    };

    // Nothing that an issuer signs may outlast the issuer list.
    let certificate_expires = (now + config.certificate_life).min(list.expires);
    let certificate = certificate(domain_key, node.id(), role, node, now, certificate_expires);
    let descriptor = Descriptor {
        domain: domain_key,
        list: 1,
        sequence: 1,
        issuer: node.id(),
        supernodes: if role == Role::Supernode {
            vec![Party { node: node.id(), addresses: Vec::new() }]
        } else {
            Vec::new()
        },
        revoked: Vec::new(),
        expires: (now + config.descriptor_life).min(list.expires),
    };

    let credentials = Credentials { list: Signed::new(list, domain), certificate };
    vec![record::own(&credentials), record::descriptor(&Signed::new(descriptor, node)), record::secret(&secret)]
}

/// Returns the request for the token's issuer.
///
/// # Errors
/// When the token has expired.
pub fn join_request(token: &Token, node: NodeId, now: Time) -> Result<Request, JoinError> {
    if token.expires <= now {
        return Err(JoinError::TokenExpired(token.domain.name.clone()));
    }
    Ok(Request::Join(Join { secret: token.secret, node, role: token.role }))
}

/// Verifies the issuer's response, and returns the rows of the new member.
///
/// # Errors
/// When the response does not prove membership with the role of the token, or contains an invalid description of the
/// domain.
pub fn joined(token: &Token, node: NodeId, joined: &Joined, now: Time) -> Result<Vec<Row>, JoinError> {
    let domain_name = &token.domain.name;
    let member = joined
        .credentials
        .verify(&token.domain.key, &node, now)
        .map_err(|why| JoinError::Credentials { domain: domain_name.clone(), why })?;
    if member.role != token.role {
        return Err(JoinError::Role { wanted: token.role, got: member.role });
    }
    let mut rows = vec![record::own(&joined.credentials)];

    if let Some(descriptor) = &joined.descriptor {
        let mut trust =
            DomainTrust::new(&joined.credentials.list).ok_or_else(|| JoinError::Descriptor(domain_name.clone()))?;
        let changes = trust.learn_descriptor(descriptor, now);
        if !changes.adopted {
            return Err(JoinError::Descriptor(domain_name.clone()));
        }
        rows.push(record::descriptor(descriptor));
        rows.extend(changes.revoked.iter().map(|(node, until)| record::revoked(node, Some(*until))));
    }
    if let Some(secret) = secret_from(member.role, joined) {
        rows.push(record::secret(&secret));
    }

    // The new member first connects to the issuer, and to the members that the issuer has named.
    let mut first_contacts = vec![token.issuer.clone()];
    let others = joined.peers.iter().filter(|peer| peer.node != node && peer.node != token.issuer.node);
    first_contacts.extend(others.cloned());
    rows.push(record::peers(first_contacts));
    Ok(rows)
}

/// Returns the domain's secret from an issuer's response; only supernodes receive it.
pub(crate) fn secret_from(role: Role, joined: &Joined) -> Option<DomainSecret> {
    if role != Role::Supernode {
        return None;
    }
    joined.secret.map(DomainSecret)
}

/// Signs a certificate.
pub(crate) fn certificate(
    domain: kernel::DomainKey,
    node: NodeId,
    role: Role,
    issuer: &Signer,
    now: Time,
    expires: Time,
) -> Signed<Certificate> {
    let issuer_id = issuer.id();
    let certificate = Certificate { domain, node, role, issuer: issuer_id, issued: now, expires, temporary: None };
    Signed::new(certificate, issuer)
}
