//! A contract in memory: its decoded record and its state. `renewals.rs` has its renewals.

mod renewals;

use kernel::{AllocationId, ContractId, Digest, DomainKey, NodeId, Span, Time, planted::Bug};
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
    /// How long the contract lasts without contact, as granted by the seller; `None` if it only lasts for one lease.
    pub(crate) away: Option<Span>,
    /// If the seller is a relay: the digest of the contract that it has bought as backing.
    pub(crate) backed_by: Option<Digest>,
    /// The seller's public key in the channel.
    pub(crate) tunnel_key: [u8; 32],
    endorsement: Endorsement,
    /// The renewals so far, oldest first.
    pub(crate) renewals: Vec<Signed<Renewal>>,
    /// Total time that the renewals add.
    renewed: Span,
    /// The duration of the newest renewal. Before the first renewal, this is the duration that it will have.
    latest_term: Span,
    /// Whether a peering is open.
    pub(crate) active: bool,
    /// At a relay: whether the other party has confirmed the contract with a KEEPALIVE since this node restarted.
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
        let digest = record.contract.digest();
        let latest_term = order.renewal().min(contract.term);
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

    /// Returns the supernode of another domain that vouches for the provider, or else the seller. The two differ at a
    /// member, which buys everything from other domains through its own supernode.
    pub(crate) fn provider(&self, own_domain: DomainKey) -> NodeId {
        if self.endorsement.domain() != Some(own_domain)
            && let Endorsement::Supernode(endorsed) = &self.endorsement
            && let Some(key) = endorsed.key.claimed()
        {
            return key.supernode;
        }
        self.order.seller
    }

    /// Returns the notice period, if the provider may preempt the contract.
    pub(crate) fn notice(&self) -> Option<Span> {
        self.record.contract.claimed()?.notice
    }

    pub(crate) fn name(&self) -> OrderName {
        OrderName { buyer: self.order.buyer, key: self.order.key }
    }

    pub(crate) fn is_live(&self) -> bool {
        self.record.end.is_none()
    }

    /// Returns how long the contract lasts without contact: its away time, but at least this node's `lease`.
    pub(crate) fn lease(&self, lease: Span) -> Span {
        let factor = if Bug::EndlessAway.is_active() { 1000 } else { 1 };
        self.away.unwrap_or_default().times(factor).max(lease)
    }

    /// Returns when the contract's term ends, by this node's clock.
    pub(crate) fn ends(&self) -> Time {
        self.record.since + self.term + self.renewed
    }

    /// Returns until when the contract's RELEASE must be repeated, or `None` if one lease is enough.
    ///
    /// If the contract has an away time, the other party doesn't end it by itself after one lease of silence.
    pub(crate) fn release_until(&self) -> Option<Time> {
        if self.away.is_some() { Some(self.ends()) } else { None }
    }

    /// Returns when the contract's term ends by the seller's clock, which is the time that both parties display.
    pub(crate) fn end(&self) -> Time {
        self.start + self.term + self.renewed
    }

    /// Marks the contract's peering as open. Returns the row to store if this is the first activation.
    pub(crate) fn activate(&mut self) -> Option<Row> {
        self.active = true;
        if self.record.was_active {
            return None;
        }
        self.record.was_active = true;
        Some(self.row())
    }

    /// Returns how the other party is rated for an end with this reason, if at all.
    pub(crate) fn counterparty_rating(&self, reason: EndReason) -> Option<PeerOutcome> {
        let ContractRecord { was_active, side, .. } = self.record;
        match reason {
            EndReason::Released | EndReason::Expired if was_active => Some(PeerOutcome::Kept),
            EndReason::Lost => Some(PeerOutcome::Failed),
            // A buyer is not to blame for forgetting a contract that it never used: it may have sent its request, and
            // stopped before the response came.
            EndReason::Forgotten if !was_active && side == Side::Provider => None,
            EndReason::Forgotten => Some(PeerOutcome::Failed),
            EndReason::Released | EndReason::Expired | EndReason::NotActivated | EndReason::Removed => None,
        }
    }

    /// Returns the row to store.
    pub(crate) fn row(&self) -> Row {
        Row::put(Table::Contracts, self.id.as_bytes(), &self.record)
    }

    /// Returns the id of the contract's allocation on this node.
    pub(crate) fn allocation(&self, names: &DataNames) -> AllocationId {
        match self.record.side {
            Side::Consumer => virtual_node(&self.name()),
            Side::Provider if self.record.pairing.is_some() => forwarding(&self.name()),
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
    pub(crate) fn bought(&self, own_domain: DomainKey) -> BoughtContract {
        BoughtContract {
            id: self.id,
            allocation: virtual_node(&self.name()),
            seller: self.order.seller,
            provider: self.provider(own_domain),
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
            borrower: self.order.buyer,
            partition: self.order.partition,
            abroad: self.record.abroad,
            notice: self.notice(),
        }
    }
}
