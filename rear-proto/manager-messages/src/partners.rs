//! Partners, the zones that they may use, and the orders that count against their quotas.

use std::collections::BTreeMap;

use kernel::{DomainKey, NodeId, Resources};
use rear_proto::{
    contract::ShareTerms,
    flavour::{Domain, Party},
    operator::{Nodes, ZoneId},
};
use serde::{Deserialize, Serialize};

/// A partner, with the data that other managers need.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Partner {
    /// The domain.
    pub domain: Domain,
    /// The partner's local name.
    pub name: String,
    /// Whether it may use the flavours that are exposed to it.
    pub on: bool,
    /// Whether an operator has suspended it. It then can't reach the workloads that it already has, either.
    pub is_suspended: bool,
    /// Whether it is or was in a pool with this domain. Pools admit partners without asking, so rules for all partners skip them.
    pub is_of_pool: bool,
    /// Whether it borrows a machine of this domain, or once did.
    pub loan: Option<LoanPhase>,
    /// Its supernodes, from its own description.
    pub supernodes: Vec<NodeId>,
}

/// The phase of a partner's loans, which decides what the rules that expose offers show it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoanPhase {
    /// All have ended. Rules for all partners skip it, since the end of a loan must not lift its limit.
    Ended,
    /// It has one. All rules skip it, since exposed offers have no limit.
    Active,
}

/// A zone whose flavours partners may see, because it is shared with them and they have registered it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenZone {
    /// The zone's id.
    pub id: ZoneId,
    /// The nodes in the zone.
    pub nodes: Nodes,
    /// The partners that see it, each with its terms.
    pub viewers: BTreeMap<DomainKey, ZoneTerms>,
    /// Whether some of its capacity is kept free for one of them.
    pub is_guarded: bool,
}

/// A partner's terms in a zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZoneTerms {
    /// The supernode to reserve with, if it is not this node.
    pub supernode: Option<Party>,
    /// The part of its quota that is not used.
    pub left: Resources,
    /// The part of its guarantee that is not used; other partners can't have it.
    pub guaranteed_left: Resources,
}

/// A partner's order for a flavour in a zone, which counts against its quota there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuotaOrder {
    /// The partner.
    pub partner: DomainKey,
    /// The zone.
    pub zone: ZoneId,
    /// The ordered resources.
    pub partition: Resources,
    /// The most that the partner can have at the order's destination; `None` if no other partner has a guarantee there.
    pub free: Option<Resources>,
    /// Whether it claims to return to data. Its storage is then checked by the provider, which knows the data.
    pub returns: bool,
    /// Whether its provider has jobs that take turns with other users of their domain.
    pub has_slots: bool,
}

/// The party for which a provider runs workloads and keeps data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Borrower {
    /// The provider itself, or another node of its domain.
    Domain,
    /// A partner that has ordered in a zone.
    Partner(Share),
    /// Any other buyer from another domain.
    Foreign,
}

/// A partner's terms in a zone, as far as a provider enforces them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// The partner.
    pub partner: DomainKey,
    /// The zone.
    pub zone: ZoneId,
    /// The most bytes that it may have there.
    pub storage: u64,
    /// Whether the zone is a machine that was lent to this partner.
    pub is_loan: bool,
    /// The thousandths of a core up to which its workloads may burst together on one machine. It is announced again after a restart.
    #[serde(skip)]
    pub cpu: u64,
}

impl From<ShareTerms> for Share {
    fn from(ShareTerms { partner, zone, storage, is_loan, cpu }: ShareTerms) -> Self {
        Self { partner, zone, storage, is_loan, cpu }
    }
}

impl From<Share> for ShareTerms {
    fn from(Share { partner, zone, storage, is_loan, cpu }: Share) -> Self {
        Self { partner, zone, storage, is_loan, cpu }
    }
}

impl Share {
    /// Returns whether both are of the same partner and zone, whatever their terms.
    pub fn is_same(&self, other: &Self) -> bool {
        self.partner == other.partner && self.zone == other.zone
    }
}
