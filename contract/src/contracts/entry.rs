//! A contract in memory: its decoded record and its state. `renewals.rs` has its renewals.

mod renewals;

use kernel::{
    AllocationId, ContractId, Digest, Span, Time,
    planted::{self, Bug},
};
use manager_messages::{BoughtContract, FoundContract, PeerOutcome, ToNetwork};
use rear_proto::{
    Endorsement, Order, Renewal, Row, Signed, Table, Trace, local::Side, message::EndReason, price::Rate,
};

use crate::{
    allocation::{DataNames, forwarding, virtual_node},
    record::{ContractRecord, OrderName},
};
use renewals::PendingRenewal;

/// A contract, at one of its parties.
#[derive(Debug)]
pub(crate) struct ContractEntry {
    pub(crate) record: ContractRecord,
    pub(crate) id: ContractId,
    pub(crate) digest: Digest,
    pub(crate) order: Order,
    pub(crate) price: Rate,
    pub(crate) start: Time,
    pub(crate) term: Span,
    pub(crate) activate_within: Span,
    /// The time without contact that the seller grants; `None` if it is one lease.
    pub(crate) away: Option<Span>,
    pub(crate) backed_by: Option<Digest>,
    /// The seller's public key in the channel.
    pub(crate) tunnel_key: [u8; 32],
    endorsement: Endorsement,
    /// The renewals so far, oldest first.
    pub(crate) renewals: Vec<Signed<Renewal>>,
    /// Total time that the renewals add.
    renewed: Span,
    /// Length of the newest renewal, or of the first one if there is none.
    latest_term: Span,
    /// Whether a peering is open.
    pub(crate) active: bool,
    /// At a relay: whether the other party has named it in a KEEPALIVE since this node restarted.
    pub(crate) reconnected: bool,
    /// The pending renewal.
    pub(crate) renewing: Option<PendingRenewal>,
    /// Whether the seller has refused to renew.
    pub(crate) renewal_refused: bool,
}

impl ContractEntry {
    /// Decodes a record whose signatures were verified before it was stored; `None` if it is not a contract.
    pub(crate) fn new(record: ContractRecord) -> Option<Self> {
        let contract = record.contract.claimed()?;
        let order = contract.order.claimed()?.clone();
        let (digest, latest_term) = (record.contract.digest(), order.renewal().min(contract.term));
        Some(Self {
            id: digest.into(),
            digest,
            order,
            price: contract.price,
            start: contract.start,
            term: contract.term,
            activate_within: contract.activate_within,
            away: contract.away(),
            backed_by: contract.backed_by,
            tunnel_key: contract.tunnel_key,
            endorsement: contract.endorsement.clone(),
            renewals: Vec::new(),
            renewed: Span::ZERO,
            latest_term,
            active: false,
            reconnected: false,
            renewing: None,
            renewal_refused: false,
            record,
        })
    }

    /// Returns the endorsement of the seller's tunnel key.
    pub(crate) const fn endorsement(&self) -> &Endorsement {
        &self.endorsement
    }

    pub(crate) fn notice(&self) -> Option<Span> {
        self.record.contract.claimed()?.notice()
    }

    pub(crate) fn name(&self) -> OrderName {
        OrderName { buyer: self.order.buyer, key: self.order.key }
    }

    pub(crate) fn is_live(&self) -> bool {
        self.record.end.is_none()
    }

    /// Returns how long it lasts without contact; `lease` is that of this node.
    pub(crate) fn lease(&self, lease: Span) -> Span {
        let away = self.away.unwrap_or_default();
        away.times(if planted::is(Bug::EndlessAway) { 1000 } else { 1 }).max(lease)
    }

    /// Returns when its term ends, by this node's clock.
    pub(crate) fn ends(&self) -> Time {
        self.record.since + self.term + self.renewed
    }

    /// Returns when its term ends, by the seller's clock, as both parties show it.
    pub(crate) fn end(&self) -> Time {
        self.start + self.term + self.renewed
    }

    /// Marks its peering as open; returns the row to store, the first time.
    pub(crate) fn activate(&mut self) -> Option<Row> {
        self.active = true;
        (!std::mem::replace(&mut self.record.was_active, true)).then(|| self.row())
    }

    /// Returns how the other party is rated for an end with this reason, if at all.
    pub(crate) fn counterparty_rating(&self, reason: EndReason) -> Option<PeerOutcome> {
        let ContractRecord { was_active, side, .. } = self.record;
        match reason {
            EndReason::Released | EndReason::Expired => was_active.then_some(PeerOutcome::Kept),
            EndReason::Lost => Some(PeerOutcome::Failed),
            // A buyer may have forgotten a contract that it never used: it sent a request, and stopped before the
            // response came.
            EndReason::Forgotten => (was_active || side == Side::Consumer).then_some(PeerOutcome::Failed),
            EndReason::NotActivated | EndReason::Removed => None,
        }
    }

    /// Returns the row to store.
    pub(crate) fn row(&self) -> Row {
        Row::put(Table::Contracts, self.id.as_bytes(), &self.record)
    }

    /// Returns the id of its allocation on this side.
    pub(crate) fn allocation(&self, names: &DataNames) -> AllocationId {
        match self.record.side {
            Side::Consumer => virtual_node(&self.name()),
            Side::Provider if self.record.link.is_some() => forwarding(&self.name()),
            Side::Provider => names.allocation(&self.order, self.away),
        }
    }

    /// Returns the message that deploys the virtual router at this party's end of the channel.
    pub(crate) fn deploy_router(&self, trace: Trace) -> ToNetwork {
        let (key, remote_key) = match self.record.side {
            Side::Consumer => (self.order.channel(), self.tunnel_key),
            Side::Provider => (self.order.key, self.order.tunnel_key),
        };
        ToNetwork::Deploy {
            contract: self.id,
            side: self.record.side,
            peer: self.record.peer.clone(),
            key,
            remote_key,
            trace,
        }
    }

    /// Returns the summary of a bought contract for REAR.
    pub(crate) fn bought(&self) -> BoughtContract {
        BoughtContract {
            id: self.id,
            allocation: virtual_node(&self.name()),
            seller: self.order.seller,
            partition: self.order.partition,
            price: self.price,
            notice: self.notice(),
        }
    }

    /// Returns the summary of a sold contract for Virtual Fabric.
    pub(crate) fn sold(&self, names: &DataNames) -> FoundContract {
        FoundContract {
            id: self.id,
            allocation: self.allocation(names),
            customer: self.order.buyer,
            partition: self.order.partition,
            abroad: self.record.abroad,
            notice: self.notice(),
        }
    }
}
