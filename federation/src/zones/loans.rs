//! The zones of loans, which are lent to single borrowers or to pools.

use std::sync::Arc;

use kernel::{Digest, DomainKey, FederationId, Quantity, Resource, Resources};
use rear_proto::{
    Code, Flavour, Refusal,
    operator::{Quota, Zone, ZoneId},
};

use super::Zones;
use crate::{
    env::Env,
    federations::Federations,
    interconnect::{Obstacle, Side},
    messages::Context,
    record::LoanTerms,
    view::DomainView,
};

impl Zones {
    /// Counts the entries of `buyers` with whom a zone is no longer shared.
    pub fn count_unshared(&self, buyers: &[DomainKey], zone: &ZoneId) -> usize {
        let relationships = buyers.iter().filter_map(|buyer| self.interconnect.relationship(buyer));
        relationships.filter(|relationship| !relationship.is_shared(zone)).count()
    }

    /// Returns the limit that each member of a pool has in a zone.
    ///
    /// If the loan to the pool has ended, returns the limit that the loan had, which applies again to a new loan.
    pub fn pool_limit(&self, zone: &ZoneId, pool: FederationId) -> Resources {
        let key = (zone.clone(), pool);
        let known = self.federation_shares.get(&key).or(self.former_shares.get(&key));
        known.copied().unwrap_or(Quota::whole().limit)
    }

    /// Creates the zone of a loan unless it exists. The zone is not shared with the partners that get all zones.
    pub(crate) fn provide_loan_zone(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: &Zone,
    ) -> Result<ZoneId, Refusal> {
        if self.interconnect.zones().all(|(_, known)| known != zone) {
            self.create_zone(cx, env, view, zone)?;
        }
        Ok(zone.info.id.clone())
    }

    /// Lends a zone to the members of a pool, or changes their limit.
    pub(crate) fn lend_to_pool(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: &Zone,
        pool: FederationId,
        changes: Vec<(Resource, Quantity)>,
    ) -> Result<(), Refusal> {
        self.check_pool_home(view, &pool)?;
        let zone = self.provide_loan_zone(cx, env, view, zone)?;
        let mut limit = self.pool_limit(&zone, pool);
        for (resource, amount) in changes {
            *limit.of_mut(resource) = amount;
        }
        self.share_with_federation(cx, env, view, zone, pool, Some(limit))
    }

    /// Stops sharing a zone with a borrower, even if the zone is in use. Returns the borrower's contracts in the zone.
    pub(crate) fn withdraw_loan(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: &ZoneId,
        borrower: String,
    ) -> Result<Vec<Obstacle>, Refusal> {
        // A borrower that was only invited has no relationship yet.
        let Some(partner) = self.interconnect.named(&borrower) else { return Ok(Vec::new()) };
        self.interconnect.withdraw(zone, &partner)?;
        self.relationship_changed(cx, env, view, partner);

        let contracts = self.quota_uses.of(partner, zone).map(|(contract, _)| Obstacle::Contract {
            by: Side::Theirs,
            partner: borrower.clone(),
            zone: zone.clone(),
            contract,
        });
        Ok(contracts.collect())
    }

    /// Shares the zone of a loan with a partner. If the partner has a guarantee in the zone, it keeps that guarantee.
    /// A partner that has the zone through a pool only gets a limit of its own.
    pub(crate) fn share_loan(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        LoanTerms { zone, limit, .. }: &LoanTerms,
        offers: &[Arc<Flavour>],
    ) -> Result<(), Refusal> {
        let old_quota =
            self.interconnect.relationship(&partner).map_or_else(Quota::whole, |relationship| relationship.quota(zone));
        let quota = Quota { limit: *limit, ..old_quota };
        self.share_with_quota(view, zone, quota, &partner, offers)?;
        self.relationship_changed(cx, env, view, partner);
        Ok(())
    }

    /// Shares a zone with a partner up to a quota. If the partner has the zone through a pool, the share still ends with
    /// its membership.
    pub(crate) fn share_with_quota(
        &mut self,
        view: DomainView<'_>,
        zone: &ZoneId,
        quota: Quota,
        partner: &DomainKey,
        offers: &[Arc<Flavour>],
    ) -> Result<(), Refusal> {
        let is_through_pool = self.pool_behind(view.federations, partner, zone).is_some()
            || self
                .interconnect
                .relationship(partner)
                .is_some_and(|relationship| relationship.has_own_quota_as_member(zone));
        self.share_zones(view, &[(zone.clone(), Some(quota))], partner, offers)?;
        if is_through_pool {
            self.interconnect.relationship_mut(partner)?.tie_to_membership(zone);
        }
        Ok(())
    }

    /// Registers all zones that a partner shares, including the zones that it shares in future.
    pub(crate) fn borrow_from(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
    ) -> Result<(), Refusal> {
        self.interconnect.relationship_mut(&partner)?.start_following();
        self.relationship_changed(cx, env, view, partner);
        Ok(())
    }

    /// Returns the name of the pool through which a partner has a zone, unless the zone is also shared with the partner
    /// by name.
    pub(crate) fn pool_behind(&self, federations: &Federations, partner: &DomainKey, zone: &ZoneId) -> Option<String> {
        if !self.interconnect.relationship(partner)?.has_only_as_member(zone) {
            return None;
        }

        for (id, _) in self.federations_with(zone) {
            if !federations.shares_with(&id, partner) {
                continue;
            }
            if let Some(pool) = federations.pool(&id) {
                return Some(pool.name.clone());
            }
            if let Some(joining) = federations.undecided().joining.get(&id) {
                return Some(joining.name.clone());
            }
        }
        None
    }

    /// Refuses a command if another supernode of this domain has founded or joined the pool.
    ///
    /// That supernode is the pool's *home*, and is the only one that deals with the pool's members.
    pub(crate) fn check_pool_home(&self, view: DomainView<'_>, id: &FederationId) -> Result<(), Refusal> {
        let Some(own_key) = view.own_domain.key() else { return Ok(()) };
        let Some(pool) = view.federations.pool(id) else { return Ok(()) };
        let Some(governance) = view.federations.governance() else { return Ok(()) };

        // If this domain is the founder, the home is the node that counted the votes on the pool's creation. The pool's
        // id is the digest of that proposal. This node is never its own peer, so only another connected node is found
        // here.
        let mut home = None;
        if pool.founder().is_some_and(|founder| founder.key == own_key) {
            let FederationId(creation) = *id;
            if let Some(decision) = governance.chronicle(id)?.decision(&Digest(creation))
                && let Some(decision) = decision.claimed()
                && let Some(proposal) = decision.proposal.claimed()
                && view.peers.is_announced(&proposal.teller)
            {
                home = Some(proposal.teller);
            }
        }

        // Otherwise, the home is the supernode that manages the relationships with the members.
        let manages_members = pool.members.keys().any(|key| self.interconnect.relationship(key).is_some());
        if home.is_none() && !manages_members {
            home = pool.members.keys().find_map(|key| view.replicas.supernode_of(view.own_domain, key));
        }
        let Some(home) = home else { return Ok(()) };

        let name = view.own_domain.name(&home).map_or_else(|| home.to_string(), str::to_owned);
        let own = self.me;
        let text = format!(
            "supernode {name} manages pool {} for this domain, so run the command there; to lend this machine, add --node {own}",
            pool.name
        );
        Err(Refusal::new(Code::Unavailable, text))
    }
}
