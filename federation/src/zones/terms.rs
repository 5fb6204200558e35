//! The terms of partners that a provider enforces: the limits of storage and CPU, and whether a zone is a loan.

use std::sync::Arc;

use kernel::{Digest, DomainKey, NodeId, Resources};
use manager_messages::{LoanPhase, Share, ToContract, ToRear};
use rear_proto::{
    operator::{Nodes, Quota, Zone, ZoneId},
    signed::alike,
};

use super::Zones;
use crate::{
    federations::Federations,
    messages::{Context, Effect},
    replicas::Replicas,
    view::DomainView,
};

impl Zones {
    /// Returns the phase of a partner's loans, whichever supernode manages them. The quota of an ended loan stays.
    fn loan_phase(&self, replicas: &Replicas, partner: &DomainKey) -> Option<LoanPhase> {
        let phase = |zone: &Zone, is_shared: bool, has_quota: bool| {
            let phase = if is_shared { Some(LoanPhase::Active) } else { has_quota.then_some(LoanPhase::Ended) };
            phase.filter(|_| is_machine(zone))
        };
        let here = self.interconnect.link(partner).into_iter().flat_map(|link| {
            let zones = self.interconnect.zones();
            zones.map(move |(id, zone)| {
                phase(zone, link.shared().any(|shared| shared == id), link.quotas().contains_key(id))
            })
        });
        // A removed supernode's loans count until another one takes its place.
        let links = replicas.all().filter_map(|replica| Some((&replica.state.zones, replica.links.get(partner)?)));
        let elsewhere = links.flat_map(|(zones, link)| {
            zones.iter().map(move |zone| {
                phase(zone, link.ours.shares.contains_key(&zone.info.id), link.quotas.contains_key(&zone.info.id))
            })
        });
        here.chain(elsewhere).max().flatten()
    }

    pub(crate) fn share_of(&self, federations: &Federations, partner: DomainKey, zone: &ZoneId) -> Option<Share> {
        let link = self.interconnect.link(&partner)?;
        let (_, known) = self.interconnect.zones().find(|(id, _)| *id == zone)?;
        let is_loan = is_machine(known)
            && (!link.has_only_as_member(zone) || self.pool_behind(federations, &partner, zone).is_some());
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
    pub(super) fn update_shares(&mut self, cx: &mut Context<'_>, federations: &Federations) {
        let shared =
            || self.interconnect.links().flat_map(|(key, link)| link.shared().map(move |zone| (*key, zone, link)));
        let limits = shared().filter_map(|(partner, id, link)| {
            let ((_, zone), limit) = (self.interconnect.zones().find(|(known, _)| *known == id)?, link.quota(id).limit);
            Some((partner, id, limit.storage.to_units(), burst_limit(zone, &limit)))
        });
        if limits.eq(self.shares.iter().map(|sent| (sent.partner, &sent.zone, sent.storage, sent.cpu))) {
            return;
        }
        self.shares = shared().filter_map(|(partner, zone, _)| self.share_of(federations, partner, zone)).collect();
        cx.emit(Effect::Rear(ToRear::Shares(self.shares.clone())));
        cx.emit(Effect::Contract(ToContract::Shares(self.shares.clone())));
    }

    /// Sends the partners to the other managers, if the loans of one have begun or ended.
    pub(super) fn announce_loan(&mut self, cx: &mut Context<'_>, view: DomainView<'_>, domain: &DomainKey) {
        let known = self.announced.iter().flat_map(|all| all.iter()).find(|partner| partner.domain.key == *domain);
        if known.is_some_and(|known| known.loan != self.loan_phase(view.replicas, domain)) {
            self.announce_partners(cx, view);
        }
    }

    /// Sends the partners to the other managers, if anything has changed.
    pub(crate) fn announce_partners(&mut self, cx: &mut Context<'_>, view: DomainView<'_>) {
        let partners = view
            .partners
            .live()
            .map(|(domain, partner)| manager_messages::Partner {
                domain: partner.trust.domain().clone(),
                name: partner.name.clone(),
                on: partner.is_on() && view.federations.business_ban(view.partners, domain).is_none(),
                is_suspended: !partner.is_on(),
                is_of_pool: view.federations.is_of_pool(domain),
                loan: self.loan_phase(view.replicas, domain),
                supernodes: view
                    .partners
                    .supernodes_of(view.own_domain, domain, partner)
                    .into_iter()
                    .map(|party| party.node)
                    .collect(),
            })
            .collect();
        let partners = alike::slice(partners);
        if self.announced.as_ref() != Some(&partners) {
            self.announced = Some(Arc::clone(&partners));
            cx.emit(Effect::Partners(partners));
        }
    }
}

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
