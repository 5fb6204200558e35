//! The terms of partners that a provider enforces: the limits of storage and CPU, and whether a zone is a loan.

use kernel::{ContractId, Digest, DomainKey, NodeId, Resources};
use manager_messages::{Customer, LoanPhase, Share, ToContract, ToRear};
use rear_proto::operator::{Nodes, Quota, Zone, ZoneId};

use super::Manager;
use crate::messages::{Context, Effect};

/// Returns the name of the zone in which a machine is lent. Borrowers see it, and must not learn the member's id.
pub fn loan_zone(node: &NodeId) -> String {
    format!("machine-{}", &Digest::of(node.as_bytes()).to_string()[..8])
}

fn is_machine(zone: &Zone) -> bool {
    matches!(&zone.nodes, Nodes::Listed(nodes) if nodes.first().is_some_and(|node| loan_zone(node) == zone.info.id.as_str()))
}

/// A provider doesn't know what the other machines of a zone use, so it can't enforce a limit that they share.
fn burst_limit(zone: &Zone, limit: &Resources) -> u64 {
    let is_single = matches!(&zone.nodes, Nodes::Listed(nodes) if nodes.len() == 1);
    if is_single || limit.cpu >= Quota::UNLIMITED { limit.cpu.to_millis() } else { 0 }
}

impl Manager {
    /// Returns the phase of a partner's loans, whichever supernode manages them. The quota of an ended loan stays.
    pub(super) fn loan_phase(&self, partner: &DomainKey) -> Option<LoanPhase> {
        let phase = |zone: &Zone, is_shared: bool, has_quota: bool| {
            let phase = if is_shared { Some(LoanPhase::Active) } else { has_quota.then_some(LoanPhase::Ended) };
            phase.filter(|_| is_machine(zone))
        };
        let here = self.interconnect().link(partner).into_iter().flat_map(|link| {
            let zones = self.interconnect().zones();
            zones.map(move |(id, zone)| phase(zone, link.shared().any(|it| it == id), link.quotas().contains_key(id)))
        });
        // A removed supernode's loans count until another one takes its place.
        let links = self.replication.replicas.values().filter_map(|it| Some((&it.state.zones, it.links.get(partner)?)));
        let elsewhere = links.flat_map(|(zones, link)| {
            zones.iter().map(move |zone| {
                phase(zone, link.ours.shares.contains_key(&zone.info.id), link.quotas.contains_key(&zone.info.id))
            })
        });
        here.chain(elsewhere).max().flatten()
    }

    /// Returns the partner behind a sale of this node that was stored without it; `None` if the buyer is no partner's supernode.
    pub fn customer_behind(&self, buyer: &NodeId, contract: Option<ContractId>) -> Option<Customer> {
        let (partner, _) = self.partners.live().find(|(_, partner)| partner.lists(buyer))?;
        let is_meant = |zone: &&ZoneId| match contract {
            Some(contract) => self.links.quota_uses.of(*partner, zone).any(|(id, _)| id == contract),
            None => zone.as_str() == loan_zone(&self.me),
        };
        let zone = self.interconnect().zones().map(|(id, _)| id).find(is_meant);
        Some(zone.and_then(|zone| self.share_of(*partner, zone)).map_or(Customer::Foreign, Customer::Partner))
    }

    pub(super) fn share_of(&self, partner: DomainKey, zone: &ZoneId) -> Option<Share> {
        let link = self.interconnect().link(&partner)?;
        let (_, known) = self.interconnect().zones().find(|(id, _)| *id == zone)?;
        let is_loan =
            is_machine(known) && (!link.has_only_as_member(zone) || self.pool_behind(&partner, zone).is_some());
        let quota = link.quota(zone);
        Some(Share {
            partner,
            zone: zone.clone(),
            storage: quota.limit.storage.to_units(),
            is_loan,
            cpu: burst_limit(known, &quota.limit),
        })
    }

    /// Sends REAR and Contract the terms of all partners, if a share or its limit has changed.
    pub(super) fn update_shares(&mut self, cx: &mut Context<'_>) {
        let shared =
            || self.interconnect().links().flat_map(|(key, link)| link.shared().map(move |zone| (*key, zone, link)));
        let limits = shared().filter_map(|(partner, id, link)| {
            let ((_, zone), limit) =
                (self.interconnect().zones().find(|(known, _)| *known == id)?, link.quota(id).limit);
            Some((partner, id, limit.storage.to_units(), burst_limit(zone, &limit)))
        });
        if limits.eq(self.links.shares.iter().map(|sent| (sent.partner, &sent.zone, sent.storage, sent.cpu))) {
            return;
        }
        self.links.shares = shared().filter_map(|(partner, zone, _)| self.share_of(partner, zone)).collect();
        cx.emit(Effect::Rear(ToRear::Shares(self.links.shares.clone())));
        cx.emit(Effect::Contract(ToContract::Shares(self.links.shares.clone())));
    }
}
