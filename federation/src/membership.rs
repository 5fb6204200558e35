//! This node's own domain: its credentials, the other members, and the admission of new ones.
//!
//! The domain's key signs an *issuer list*, which names the *issuers*: the nodes that may sign for the domain. An
//! issuer signs a *certificate* for each member, and the domain's *description*, which lists its supernodes and the
//! nodes that were removed. A node's *credentials*, its proof of membership, are the issuer list and its own
//! certificate.

mod addresses;
mod credentials;
mod description;
mod issuer;
mod issuing;
mod member_table;
mod members;
mod names;
mod peer_exchange;
mod rejoining;
mod renewal;
mod restore;
mod rosters;
mod temporary;
mod tokens;

pub(crate) use issuer::Invitee;
pub(crate) use temporary::invitation_of;

use std::{collections::BTreeMap, sync::Arc};

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    Signed, Signer,
    flavour::Party,
    local::DomainSecret,
    membership::{Certificate, Role},
};

use crate::{config::Config, domain_trust::DomainTrust};

pub(crate) use issuer::Issuer;
pub(crate) use member_table::Member;
use member_table::MemberTable;
pub(crate) use members::Proof;
pub use names::is_node_name;
pub(crate) use renewal::half_life;
use restore::Restored;
pub use rosters::Rosters;
pub(crate) use tokens::Admission;

/// The domain that this node belongs to: the node's own place in it, and the other members.
#[derive(Debug)]
pub struct OwnDomain {
    config: Arc<Config>,
    signer: Signer,
    me: NodeId,
    /// The domain, its issuers and removals; `None` for a node without a domain.
    trust: Option<DomainTrust>,
    /// This node's own certificate.
    own: Option<Signed<Certificate>>,
    /// This node's role, by its own certificate.
    role: Role,
    /// The secret that the domain's supernodes share. Supernodes have it, and issuers, which hand it out.
    secret: Option<DomainSecret>,
    /// This node's own addresses.
    addresses: Vec<String>,
    /// The outer addresses that the domain's other supernodes have reported since this node started. The list is empty
    /// for a supernode that has reported that it has none.
    outer: BTreeMap<NodeId, Vec<String>>,
    /// Members to connect to first, as the issuer named them.
    bootstrap: Vec<Party>,
    members: MemberTable,
    /// This node's name for people; may be empty.
    name: String,
    /// The names of members.
    names: BTreeMap<NodeId, String>,
    /// When this node last signed a description of the domain.
    last_described: Option<Time>,
    /// The number of renewal requests so far, which makes each request go to the next issuer.
    renewals_tried: u64,
    restored: Restored,
}

kernel::rebase!(OwnDomain: members, last_described);

impl OwnDomain {
    pub(crate) fn new(config: Arc<Config>, signer: Signer) -> Self {
        Self {
            config,
            me: signer.id(),
            signer,
            trust: None,
            own: None,
            role: Role::Node,
            secret: None,
            addresses: Vec::new(),
            outer: BTreeMap::new(),
            bootstrap: Vec::new(),
            members: MemberTable::default(),
            name: String::new(),
            names: BTreeMap::new(),
            last_described: None,
            renewals_tried: 0,
            restored: Restored::default(),
        }
    }

    /// Returns the domain's key.
    pub(crate) fn key(&self) -> Option<DomainKey> {
        self.trust.as_ref().map(|trust| trust.domain().key)
    }

    /// Returns this node's role in its domain.
    pub const fn role(&self) -> Role {
        self.role
    }

    pub(crate) const fn trust(&self) -> Option<&DomainTrust> {
        self.trust.as_ref()
    }

    pub(crate) const fn signer(&self) -> &Signer {
        &self.signer
    }

    pub(crate) const fn members(&self) -> &MemberTable {
        &self.members
    }

    pub(crate) const fn me(&self) -> NodeId {
        self.me
    }
}
