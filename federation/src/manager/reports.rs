//! Collects the names of the domain's pools and partners, and keeps the members' copies of them up to date.

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{Table, membership::Role, partner::DomainNames};

use super::Manager;
use crate::{
    governance::FederationStatus,
    messages::{Context, Effect},
    record,
    timers::Timer,
};

impl Manager {
    /// Returns the names of this domain and of others. A member knows them from its supernodes' reports.
    pub fn domain_names(&self, now: Time) -> DomainNames {
        let mut names = match self.own_domain.role() {
            Role::Supernode => DomainNames::default(),
            Role::Node | Role::Catalogue => self.reports.combined(&self.peers, &self.own_domain, now),
        };
        names
            .others
            .extend(self.interconnect().relationships().map(|(_, relationship)| relationship.name().to_owned()));
        names.others.extend(self.invitations.loans().map(|(invitation, _)| invitation.name.clone()));
        for (domain, partner) in self.partners.live() {
            names.others.insert(partner.name.clone());
            if self.is_former_provider(domain) {
                names.former.insert(partner.name.clone());
            }
        }
        for pool in self.pools() {
            names.own.extend(pool.own_name);
            names.others.extend(pool.members.into_iter().map(|(name, _)| name).chain(pool.invited));
        }
        names
    }

    /// Returns whether [`Self::domain_names`] may be out of date, because the domain has supernodes, and none of them
    /// has reported to this member since it connected.
    pub fn awaits_report(&self, now: Time) -> bool {
        let descriptor = self.own_domain.trust().and_then(|trust| trust.described());
        let described = descriptor.into_iter().flat_map(|descriptor| &descriptor.supernodes).map(|party| party.node);
        let known = self.members().map(|member| member.node).filter(|node| self.own_domain.is_own_supernode(now, node));
        let supernodes: Vec<NodeId> = described.chain(known).filter(|node| !self.own_domain.is_revoked(node)).collect();
        self.own_domain.role() != Role::Supernode
            && !supernodes.is_empty()
            && !supernodes.iter().any(|node| self.peers.has_reported(node))
    }

    /// Returns the pool that this domain has shared with a partner, unless the two still share one.
    pub fn former_pool(&self, partner: &DomainKey) -> Option<String> {
        let own = self.own_domain.key()?;
        let mut former = None;
        for pool in self.federations.governance()?.memberships().filter(|federation| federation.is_pool) {
            let is_in = |key| pool.standing == FederationStatus::Activated && pool.members.contains_key(key);
            let was_in = |key| pool.members.contains_key(key) || pool.former_members.contains_key(key);
            if is_in(&own) && is_in(partner) {
                return None;
            }
            if was_in(&own) && was_in(partner) {
                former = Some(pool.name.clone());
            }
        }
        former
    }

    /// Returns whether a partner lends nothing any more, because it or this domain has left their pool.
    pub fn is_former_provider(&self, partner: &DomainKey) -> bool {
        let relationship = self.interconnect().relationship(partner);
        let lends = relationship
            .is_some_and(|relationship| relationship.offered().any(|(zone, _)| relationship.granted(zone).is_some()));
        !lends && self.former_pool(partner).is_some()
    }

    /// Updates this supernode's report after an input or a timer, whose effects begin at the index `first_effect`.
    ///
    /// The report only depends on stored state, so it can't have changed unless these effects write a row.
    pub(super) fn update_report(&mut self, cx: &mut Context<'_>, first_effect: usize) {
        if self.own_domain.role() != Role::Supernode {
            return;
        }
        let may_have_changed = !self.reports.has_own() || cx.out[first_effect..].iter().any(concerns_report);
        if may_have_changed && self.reports.update(self.env.run, self.domain_names(cx.now)) {
            self.send_report(cx);
        }
    }

    /// Sends the report to all connected members, at most once per `spread_every`.
    pub(super) fn send_report(&mut self, cx: &mut Context<'_>) {
        let nodes: Vec<NodeId> = self.peers.announced().filter(|node| self.own_domain.is_live(cx.now, node)).collect();
        let every = self.config.spread_every;
        if !nodes.is_empty() && self.reports.rounds.begin(cx.now, every, Timer::Report, &mut self.env.timers) {
            for node in nodes {
                self.reports.send(cx, &mut self.env, &self.peers, &self.own_domain, node);
            }
        }
    }

    /// Sends all partners and the report to a member that has just connected, or hasn't acknowledged them.
    pub(super) fn share_with(&mut self, cx: &mut Context<'_>, node: NodeId) {
        self.partners.share_with(cx, &mut self.env, &self.peers, &self.own_domain, node);
        self.reports.send(cx, &mut self.env, &self.peers, &self.own_domain, node);
    }
}

/// Returns whether an effect writes a row on which the report may depend. The rows of orders are too frequent to count.
fn concerns_report(effect: &Effect) -> bool {
    let Effect::Keep(row) = effect else { return false };
    matches!(row.table, Table::Partners | Table::Interconnect | Table::Governance)
        && !row.key.starts_with(record::QUOTA_USE)
}
