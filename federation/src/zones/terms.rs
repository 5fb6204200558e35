//! Tells the other managers about partners and their *terms*.
//!
//! The terms are the part of a shared zone that a provider enforces: the limits of storage and CPU, and whether the
//! zone is a loan.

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
    /// Returns the phase of a partner's loans, whichever supernode manages them, or `None` if it has never had a loan.
    fn loan_phase(&self, replicas: &Replicas, partner: &DomainKey) -> Option<LoanPhase> {
        // `None` is less than `Ended`, which is less than `Active`, so one active loan outweighs all that have ended.
        let mut phase = None;
        if let Some(relationship) = self.interconnect.relationship(partner) {
            for (id, zone) in self.interconnect.zones() {
                phase = phase.max(zone_loan_phase(
                    zone,
                    relationship.is_shared(id),
                    relationship.quotas().contains_key(id),
                ));
            }
        }

        // This includes the loans of a removed supernode, which count until another supernode takes its place.
        for replica in replicas.all() {
            let Some(relationship) = replica.relationships.get(partner) else { continue };
            for zone in &replica.state.zones {
                let id = &zone.info.id;
                phase = phase.max(zone_loan_phase(
                    zone,
                    relationship.ours.shares.contains_key(id),
                    relationship.quotas.contains_key(id),
                ));
            }
        }
        phase
    }

    /// Returns a partner's terms in a zone, or `None` if this supernode doesn't manage both the partner and the zone.
    pub(crate) fn share_of(&self, federations: &Federations, partner: DomainKey, id: &ZoneId) -> Option<Share> {
        let relationship = self.interconnect.relationship(&partner)?;
        let zone = self.interconnect.zone(id)?;
        // A machine's zone is a loan if the partner has it by name or through a pool, but not through another
        // federation.
        let is_loan = is_loan_zone(zone)
            && (!relationship.has_only_as_member(id) || self.pool_behind(federations, &partner, id).is_some());
        let limit = relationship.quota(id).limit;
        Some(Share {
            partner,
            zone: id.clone(),
            storage: limit.storage.to_units(),
            is_loan,
            cpu: burst_limit(zone, &limit),
        })
    }

    /// Sends REAR and Contract the terms of all partners, if a share or its limit has changed.
    pub(super) fn update_shares(&mut self, cx: &mut Context<'_>, federations: &Federations) {
        let mut limits = Vec::new();
        for (partner, relationship) in self.interconnect.relationships() {
            for id in relationship.shared() {
                let Some(zone) = self.interconnect.zone(id) else { continue };
                let limit = relationship.quota(id).limit;
                limits.push((*partner, id, limit.storage.to_units(), burst_limit(zone, &limit)));
            }
        }
        let sent_limits = self.shares.iter().map(|sent| (sent.partner, &sent.zone, sent.storage, sent.cpu));
        if limits.iter().copied().eq(sent_limits) {
            return;
        }

        self.shares =
            limits.into_iter().filter_map(|(partner, zone, ..)| self.share_of(federations, partner, zone)).collect();
        cx.emit(Effect::Rear(ToRear::Shares(self.shares.clone())));
        cx.emit(Effect::Contract(ToContract::Shares(self.shares.clone())));
    }

    /// Sends the partners to the other managers, if the loans of the partner `domain` have begun or ended.
    pub(super) fn announce_loan(&mut self, cx: &mut Context<'_>, view: DomainView<'_>, domain: &DomainKey) {
        let announced = self.announced.as_deref().unwrap_or_default();
        let Some(partner) = announced.iter().find(|partner| partner.domain.key == *domain) else { return };
        if partner.loan != self.loan_phase(view.replicas, domain) {
            self.announce_partners(cx, view);
        }
    }

    /// Sends the partners to the other managers, if anything has changed.
    pub(crate) fn announce_partners(&mut self, cx: &mut Context<'_>, view: DomainView<'_>) {
        let mut partners = Vec::new();
        for (domain, partner) in view.partners.live() {
            let supernodes = view.partners.supernodes_of(view.own_domain, domain, partner);
            partners.push(manager_messages::Partner {
                domain: partner.trust.domain().clone(),
                name: partner.name.clone(),
                on: partner.is_on() && view.federations.business_ban(view.partners, domain).is_none(),
                is_suspended: !partner.is_on(),
                is_of_pool: view.federations.is_of_pool(domain),
                loan: self.loan_phase(view.replicas, domain),
                supernodes: supernodes.into_iter().map(|party| party.node).collect(),
            });
        }

        let partners = alike::slice(partners);
        if self.announced.as_ref() != Some(&partners) {
            self.announced = Some(Arc::clone(&partners));
            cx.emit(Effect::Partners(partners));
        }
    }
}

const LOAN_PREFIX: &str = "machine-";

/// Returns the name of the zone in which a machine is lent.
///
/// The name contains a digest of the node's id, because borrowers see the name, and must not learn the id itself.
pub fn loan_zone(node: &NodeId) -> String {
    format!("{LOAN_PREFIX}{}", &Digest::of(node.as_bytes()).to_string()[..8])
}

/// Returns whether a partner's zone has a name that [`loan_zone`] could have made, which means nothing to people.
pub fn is_loan_name(zone: &str) -> bool {
    let Some(digest) = zone.strip_prefix(LOAN_PREFIX) else { return false };
    digest.len() == 8 && digest.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// Returns whether a zone is one in which a machine is lent.
fn is_loan_zone(zone: &Zone) -> bool {
    match &zone.nodes {
        Nodes::Listed(nodes) => nodes.first().is_some_and(|node| loan_zone(node) == zone.info.id.as_str()),
        Nodes::Labelled { .. } => false,
    }
}

/// Returns the phase of a partner's loan of one zone, or `None` if the zone has never been a loan to the partner.
fn zone_loan_phase(zone: &Zone, is_shared: bool, has_quota: bool) -> Option<LoanPhase> {
    let phase = if is_shared {
        LoanPhase::Active
    } else if has_quota {
        // A relationship keeps the quota of a loan that has ended.
        LoanPhase::Ended
    } else {
        return None;
    };
    if is_loan_zone(zone) { Some(phase) } else { None }
}

/// Returns the thousandths of a core up to which a partner's workloads may burst together on one machine of a zone.
///
/// Returns 0 for a limit that several machines share. A provider can't enforce such a limit, because it doesn't know
/// what the partner uses on the other machines.
fn burst_limit(zone: &Zone, limit: &Resources) -> u64 {
    let is_single = matches!(&zone.nodes, Nodes::Listed(nodes) if nodes.len() == 1);
    if is_single || limit.cpu >= Quota::UNLIMITED { limit.cpu.to_millis() } else { 0 }
}
