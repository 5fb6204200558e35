//! Shares zones with whole federations.
//!
//! Each member that is a partner has such a zone for as long as both domains are members of the federation.

use std::collections::BTreeMap;

use kernel::{DomainKey, FederationId, Resources};
use manager_messages::ToRear;
use rear_proto::{
    Code, Refusal,
    limits::MAX_FEDERATION_SHARES,
    operator::{Quota, ZoneId, ZoneRequestNumber},
};

use super::Zones;
use crate::{
    env::Env,
    interconnect::FederationShares,
    messages::{Context, Effect},
    record::{self, FederationSharesRecord},
    view::DomainView,
};

impl Zones {
    /// Returns the federations with which this supernode shares a zone, each with the limit of a member.
    pub fn federations_with(&self, zone: &ZoneId) -> impl Iterator<Item = (FederationId, &Resources)> {
        let shares = self.federation_shares.iter().filter(move |((shared, _), _)| shared == zone);
        shares.map(|((_, federation), limit)| (*federation, limit))
    }

    /// Shares a zone with a federation, or changes the limit of its members.
    pub(crate) fn share_with_federation(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: ZoneId,
        federation: FederationId,
        limit: Option<Resources>,
    ) -> Result<(), Refusal> {
        if self.interconnect.zone(&zone).is_none() {
            return Err(Refusal::new(Code::NotFound, format!("this supernode has no zone {zone}")));
        }
        if !view.federations.takes_part(&federation) {
            let text = "zones can be shared only with an activated federation that this domain belongs to; a \
                federation is activated once the vote on creating it has passed";
            return Err(Refusal::new(Code::Closed, text));
        }

        let mut shares = self.federation_shares.clone();
        let member_limit = shares.entry((zone, federation)).or_insert_with(|| Quota::whole().limit);
        if let Some(limit) = limit {
            *member_limit = limit;
        }
        if shares.len() > MAX_FEDERATION_SHARES {
            let text = format!(
                "this supernode has reached its limit of {} zones shared with federations: unshare one first",
                self.federation_shares.len()
            );
            return Err(Refusal::new(Code::TooLarge, text));
        }
        self.set_federation_shares(cx, env, view, shares);
        Ok(())
    }

    pub(crate) fn unshare_from_federation(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: ZoneId,
        federation: FederationId,
    ) -> Result<(), Refusal> {
        let mut shares = self.federation_shares.clone();
        if shares.remove(&(zone.clone(), federation)).is_none() {
            return Err(Refusal::new(Code::NotFound, format!("zone {zone} is not shared with this federation")));
        }
        self.set_federation_shares(cx, env, view, shares);
        Ok(())
    }

    /// Continues the shares of a replaced supernode, as many as fit.
    pub(super) fn adopt_federation_shares(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        shares: FederationShares,
    ) {
        for ((zone, federation), limit) in shares {
            // The operator sees that a refused share is missing from the list of zones, and gets the reason by sharing
            // the zone again.
            let _ = self.share_with_federation(cx, env, view, zone, federation, Some(limit));
        }
    }

    /// Updates the shares after the members of a federation may have changed.
    ///
    /// The shares with a federation end when this domain leaves it, and partners gain or lose zones as they join or
    /// leave.
    pub(crate) fn follow_memberships(&mut self, cx: &mut Context<'_>, env: &mut Env, view: DomainView<'_>) {
        let mut shares = self.federation_shares.clone();
        shares.retain(|(_, federation), _| view.federations.takes_part(federation));
        self.set_federation_shares(cx, env, view, shares);
        self.update_members_relationships(cx, env, view);
    }

    /// Stores the shares and applies them to all partners, if they have changed.
    pub(super) fn set_federation_shares(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        shares: FederationShares,
    ) {
        if shares == self.federation_shares {
            return;
        }
        keep_shares(cx, record::FEDERATION_SHARES, &shares);
        let replaced = std::mem::replace(&mut self.federation_shares, shares);

        // Remember the limit of each share that has ended, for as long as its zone exists.
        let mut former = self.former_shares.clone();
        former.extend(replaced);
        former.retain(|key @ (zone, _), _| {
            !self.federation_shares.contains_key(key) && self.interconnect.zone(zone).is_some()
        });
        if former != self.former_shares {
            keep_shares(cx, record::FORMER_SHARES, &former);
            self.former_shares = former;
        }

        self.schedule_update(env, view, cx.now, None);
        self.update_members_relationships(cx, env, view);
    }

    /// Applies the shares to the relationships of all partners, and passes on the relationships that this changes.
    fn update_members_relationships(&mut self, cx: &mut Context<'_>, env: &mut Env, view: DomainView<'_>) {
        let old_numbers: Vec<_> = self
            .interconnect
            .relationships()
            .map(|(partner, relationship)| (*partner, relationship.statement().number))
            .collect();
        for (partner, old_number) in old_numbers {
            self.apply_federation_shares(cx, env, view, &partner);
            if self
                .interconnect
                .relationship(&partner)
                .is_some_and(|relationship| relationship.statement().number != old_number)
            {
                self.relationship_changed(cx, env, view, partner);
            }
        }
    }

    /// Brings the relationship with a partner in line with the federations of both domains: updates the zones that the partner
    /// gets, and registers or gives up the zones that the partner offers.
    pub(super) fn apply_federation_shares(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: &DomainKey,
    ) {
        let Some(governance) = view.federations.governance() else { return };
        let Some(own_key) = view.own_domain.key() else { return };
        // The founder of a pool and a newcomer already count as fellow members while the admission is undecided.
        let is_fellow_member = governance.share_federation(&own_key, partner)
            || view.federations.undecided().with(partner).next().is_some();

        let mut limits: BTreeMap<ZoneId, Resources> = BTreeMap::new();
        for ((zone, federation), limit) in &self.federation_shares {
            if view.federations.shares_with(federation, partner) {
                // A member of several federations gets the smallest limit for each resource.
                limits.entry(zone.clone()).and_modify(|known| *known = Resources::min(known, limit)).or_insert(*limit);
            }
        }
        let withdrawn = self.interconnect.set_federation_zones(partner, &limits);

        // In a pool, a member's contracts end together with its zones. In other federations, the contracts of a former
        // member end because it can't renew them.
        if !withdrawn.is_empty() && view.federations.is_of_pool(partner) {
            for zone in &withdrawn {
                for (contract, _) in self.quota_uses.of(*partner, zone) {
                    cx.emit(Effect::Rear(ToRear::EndSale { contract }));
                }
            }
        }

        let has_left = !is_fellow_member && view.federations.is_of_pool(partner);
        if let Ok(relationship) = self.interconnect.relationship_mut(partner) {
            relationship.follow_federation_zones(is_fellow_member, has_left, || ZoneRequestNumber(env.rng.bytes()));
        }
    }
}

/// Stores shares in the row `key`, or deletes the row if there are no shares.
fn keep_shares(cx: &mut Context<'_>, key: &[u8], shares: &FederationShares) {
    let record = if shares.is_empty() { None } else { Some(FederationSharesRecord { shares: shares.clone() }) };
    cx.emit(Effect::Keep(record::interconnect(key, b"", record.as_ref())));
}
