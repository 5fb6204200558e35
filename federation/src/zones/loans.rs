//! The zones of loans, to single borrowers and to pools.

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
        let links = buyers.iter().filter_map(|buyer| self.interconnect.link(buyer));
        links.filter(|link| link.shared().all(|shared| shared != zone)).count()
    }

    /// Returns the limit of each member of a pool. The limit of an ended loan applies again.
    pub fn pool_limit(&self, zone: &ZoneId, pool: FederationId) -> Resources {
        let key = (zone.clone(), pool);
        let known = self.federation_shares.get(&key).or(self.former_shares.get(&key));
        known.copied().unwrap_or(Quota::whole().limit)
    }

    /// Creates the zone of a loan unless it exists. Partners that get all zones don't get this one.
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

    /// Stops sharing a zone with a borrower, even if it is in use. Returns the borrower's contracts there.
    pub(crate) fn withdraw_loan(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: &ZoneId,
        borrower: String,
    ) -> Result<Vec<Obstacle>, Refusal> {
        let Some(partner) = self.interconnect.named(&borrower) else { return Ok(Vec::new()) };
        self.interconnect.withdraw(zone, &partner)?;
        self.link_changed(cx, env, view, partner);
        let contracts = self.quota_uses.of(partner, zone).map(|(contract, _)| Obstacle::Contract {
            by: Side::Theirs,
            partner: borrower.clone(),
            zone: zone.clone(),
            contract,
        });
        Ok(contracts.collect())
    }

    /// Shares the zone of a loan with a partner. A guarantee stays.
    pub(crate) fn share_loan(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        LoanTerms { zone, limit, .. }: &LoanTerms,
        offers: &[Arc<Flavour>],
    ) -> Result<(), Refusal> {
        let known = self.interconnect.link(&partner).map_or_else(Quota::whole, |link| link.quota(zone));
        self.share_zones(view, &[(zone.clone(), Some(Quota { limit: *limit, ..known }))], &partner, offers)?;
        self.link_changed(cx, env, view, partner);
        Ok(())
    }

    /// Registers all zones that a partner shares, also later ones.
    pub(crate) fn borrow_from(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
    ) -> Result<(), Refusal> {
        self.interconnect.link_mut(&partner)?.start_following();
        self.link_changed(cx, env, view, partner);
        Ok(())
    }

    /// Returns the name of the pool through which a partner has a zone, unless the zone is also shared with it by name.
    pub(crate) fn pool_behind(&self, federations: &Federations, partner: &DomainKey, zone: &ZoneId) -> Option<String> {
        self.interconnect.link(partner).filter(|link| link.has_only_as_member(zone))?;
        let mut common =
            self.federations_with(zone).map(|(id, _)| id).filter(|id| federations.shares_with(id, partner));
        common.find_map(|id| {
            let joining = || federations.undecided().joining.get(&id).map(|joining| joining.name.clone());
            federations.pool(&id).map(|pool| pool.name.clone()).or_else(joining)
        })
    }

    /// Refuses a command if another supernode of this domain has founded or joined a pool. Only that one deals with the members.
    pub(crate) fn check_pool_home(&self, view: DomainView<'_>, id: &FederationId) -> Result<(), Refusal> {
        let (Some(me), Some(pool), Some(governance)) =
            (view.own_domain.key(), view.federations.pool(id), view.federations.governance())
        else {
            return Ok(());
        };
        let home = if pool.founder().is_some_and(|founder| founder.key == me) {
            let creation = governance.chronicle(id)?.decision(&Digest(id.0));
            creation
                .and_then(|decision| Some(decision.claimed()?.proposal.claimed()?.teller))
                .filter(|node| view.peers.is_announced(node))
        } else {
            None
        };
        let is_here = pool.members.keys().any(|key| self.interconnect.link(key).is_some());
        let elsewhere = || {
            pool.members.keys().find_map(|key| view.replicas.supernode_of(view.own_domain, key)).filter(|_| !is_here)
        };
        let Some(node) = home.or_else(elsewhere) else { return Ok(()) };
        let (name, own) = (view.own_domain.name(&node).map_or_else(|| node.to_string(), str::to_owned), self.me);
        let text = format!(
            "supernode {name} manages pool {} for this domain, so run the command there; to lend this machine, add --node {own}",
            pool.name
        );
        Err(Refusal::new(Code::Unavailable, text))
    }
}
