//! This node's identity in its domain, and its relations to other domains and their nodes.

use kernel::{DomainKey, FlavourId};

use crate::{
    membership::Role,
    signed::{Signer, hmac},
};

/// This node's identity, for managers that sign or that have more to do at a supernode.
#[derive(Debug, Clone)]
pub struct NodeIdentity {
    /// The node's key.
    pub signer: Signer,
    /// The domain that it is a member of.
    pub domain: DomainKey,
    /// Its role in the domain.
    pub role: Role,
}

/// The sender of a request, as the Federation Manager has identified it: by its connection's key and its HELLO.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Caller {
    /// A member of this node's own domain, with valid credentials.
    Member(Role),
    /// A supernode of a partner.
    Partner {
        /// The domain.
        domain: DomainKey,
        /// Whether it may start anything new.
        on: bool,
    },
    /// A node of some other domain that visits a catalogue, with a valid description of its domain.
    Visitor {
        /// The domain.
        domain: DomainKey,
    },
    /// An unknown node.
    Stranger,
}

/// The domain that an endpoint belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Realm {
    /// This node's own domain.
    Own,
    /// A partner.
    Partner(DomainKey),
    /// Any domain: the endpoint is a catalogue that this node was configured to use.
    Catalogue,
}

/// The secret that a domain's supernodes share. It is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct DomainSecret(pub [u8; 32]);

impl std::fmt::Debug for DomainSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DomainSecret(…)")
    }
}

impl DomainSecret {
    /// Returns another id for a flavour, for one purpose. All supernodes of the domain compute the same id, also after
    /// a restart. Nobody else can derive the flavour's id inside the domain from it.
    pub fn rename(&self, purpose: &str, parts: &[&[u8]]) -> FlavourId {
        let mac = hmac(&self.0, purpose, parts);
        let mut id = [0; 16];
        id.copy_from_slice(&mac[..16]);
        FlavourId(id)
    }
}
