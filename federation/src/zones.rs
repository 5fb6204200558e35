//! The zones and relationships that this supernode manages.
//!
//! Each partner is managed by one of the domain's supernodes, which is called the partner's *home*. The rules of
//! sharing and registering are in `interconnect`. This part stores each change, delivers it to the partner, and tells
//! the other managers. Every change of a relationship ends in `Zones::relationship_changed`.

mod commands;
mod federation_shares;
mod guarantees;
mod http_certificates;
mod http_partners;
mod introductions;
mod loans;
mod quotas;
mod receipts;
mod relationships;
mod replication;
mod sharing;
mod successions;
mod terms;
mod waiting;

use std::{collections::BTreeMap, sync::Arc};

use kernel::{Digest, DomainKey, NodeId, RateLimit};
use manager_messages::{OpenZone, Share};

use crate::{
    config::Config,
    interconnect::{FederationShares, Interconnect},
    quota_use::QuotaTable,
};

pub(crate) use commands::{DONE, NextStep, OwnContracts};
pub use receipts::Receipts;
pub(crate) use receipts::{Offer, Task};
use relationships::StatementDelivery;
use replication::Replication;
pub(crate) use successions::Successions;
pub use terms::{is_loan_name, loan_zone};
pub(crate) use waiting::AwaitedEvent;
use waiting::WaitingOperator;

/// The zones and relationships that this supernode manages, with the use of quotas and pending messages.
#[derive(Debug)]
pub struct Zones {
    config: Arc<Config>,
    me: NodeId,
    interconnect: Interconnect,
    federation_shares: FederationShares,
    /// The shares with federations that have ended. A share's limit applies again if its zone is lent to the same pool.
    former_shares: FederationShares,
    quota_uses: QuotaTable,
    /// Digest of the secret with which planned domains can connect to this domain.
    secret: Option<Digest>,
    /// The progress of sending this domain's statement to each partner.
    deliveries: BTreeMap<DomainKey, StatementDelivery>,
    waiting: Vec<WaitingOperator>,
    replication: Replication,
    /// Limits the messages of partner domains about zones and federations.
    partner_messages: RateLimit<DomainKey>,
    /// The visible zones, as last sent to Discovery.
    visible_zones: Option<Arc<[OpenZone]>>,
    /// The terms of partners, as last sent to REAR.
    shares: Vec<Share>,
    /// The partners, as last sent to the other managers.
    announced: Option<Arc<[manager_messages::Partner]>>,
}

kernel::rebase!(Zones: quota_uses, deliveries, waiting, partner_messages);

impl Zones {
    pub(crate) fn new(config: Arc<Config>, me: NodeId) -> Self {
        Self {
            partner_messages: RateLimit::new(config.rate_window),
            config,
            me,
            interconnect: Interconnect::default(),
            federation_shares: FederationShares::new(),
            former_shares: FederationShares::new(),
            quota_uses: QuotaTable::default(),
            secret: None,
            deliveries: BTreeMap::new(),
            waiting: Vec::new(),
            replication: Replication::default(),
            visible_zones: None,
            shares: Vec::new(),
            announced: None,
        }
    }

    pub(crate) const fn interconnect(&self) -> &Interconnect {
        &self.interconnect
    }

    pub(crate) const fn federation_shares(&self) -> &FederationShares {
        &self.federation_shares
    }

    pub(crate) const fn quota_uses(&self) -> &QuotaTable {
        &self.quota_uses
    }
}
