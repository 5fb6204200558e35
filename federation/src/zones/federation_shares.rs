//! Shares zones with federations: each member that is a partner has them for as long as both domains are members.

use std::collections::BTreeMap;

use kernel::{DomainKey, FederationId, Resources};
use manager_messages::ToRear;
use rear_proto::{
    Code, Refusal,
    limits::MAX_EXTENSION,
    operator::{Quota, ZoneId, ZoneRequestNumber},
    wire::codec,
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
        if self.interconnect.zones().all(|(known, _)| *known != zone) {
            return Err(Refusal::new(Code::NotFound, format!("this supernode has no zone {zone}")));
        }
        if !view.federations.takes_part(&federation) {
            let text = "zones can be shared only with an activated federation that this domain belongs to; a \
                federation is activated once the vote on creating it has passed";
            return Err(Refusal::new(Code::Closed, text));
        }
        let mut shares = self.federation_shares.clone();
        let known = shares.entry((zone, federation)).or_insert_with(|| Quota::whole().limit);
        *known = limit.unwrap_or(*known);
        // The domain's other supernodes receive all of them in one extension.
        if codec::size(&shares) > MAX_EXTENSION {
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
        let (mut shares, key) = (self.federation_shares.clone(), (zone, federation));
        if shares.remove(&key).is_none() {
            return Err(Refusal::new(Code::NotFound, format!("zone {} is not shared with this federation", key.0)));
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
            // A refused one is missing in the list of zones, and the operator gets the reason when repeating it.
            let _ = self.share_with_federation(cx, env, view, zone, federation, Some(limit));
        }
    }

    /// Handles a decision: the shares with a federation end with this domain's membership, and partners gain or lose zones.
    pub(crate) fn follow_memberships(&mut self, cx: &mut Context<'_>, env: &mut Env, view: DomainView<'_>) {
        let mut shares = self.federation_shares.clone();
        shares.retain(|(_, federation), _| view.federations.takes_part(federation));
        self.set_federation_shares(cx, env, view, shares);
        self.update_members_links(cx, env, view);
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
        let record = (!shares.is_empty()).then(|| FederationSharesRecord { shares: shares.clone() });
        cx.emit(Effect::Keep(record::interconnect(record::FEDERATION_SHARES, b"", record.as_ref())));
        let mut former = self.former_shares.clone();
        former.extend(std::mem::replace(&mut self.federation_shares, shares));
        let has_zone = |zone: &ZoneId| self.interconnect.zones().any(|(id, _)| id == zone);
        former.retain(|key, _| !self.federation_shares.contains_key(key) && has_zone(&key.0));
        if former != self.former_shares {
            let record = (!former.is_empty()).then(|| FederationSharesRecord { shares: former.clone() });
            cx.emit(Effect::Keep(record::interconnect(record::FORMER_SHARES, b"", record.as_ref())));
            self.former_shares = former;
        }
        self.schedule_update(env, view, cx.now, None);
        self.update_members_links(cx, env, view);
    }

    fn update_members_links(&mut self, cx: &mut Context<'_>, env: &mut Env, view: DomainView<'_>) {
        let links = self.interconnect.links();
        let numbers: Vec<_> = links.map(|(partner, link)| (*partner, link.statement().number)).collect();
        for (partner, before) in numbers {
            self.apply_federation_shares(cx, env, view, &partner);
            if self.interconnect.link(&partner).is_some_and(|link| link.statement().number != before) {
                self.link_changed(cx, env, view, partner);
            }
        }
    }

    /// Brings the link to a partner in line with the federations of both domains: the zones that it gets, and those that
    /// it offers.
    pub(super) fn apply_federation_shares(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: &DomainKey,
    ) {
        let (Some(governance), Some(me)) = (view.federations.governance(), view.own_domain.key()) else { return };
        let is_fellow_member =
            governance.share_federation(&me, partner) || view.federations.undecided().with(partner).next().is_some();
        let mut limits: BTreeMap<ZoneId, Resources> = BTreeMap::new();
        for ((zone, federation), limit) in &self.federation_shares {
            if view.federations.shares_with(federation, partner) {
                // A member of several federations gets the smallest limit for each resource.
                limits.entry(zone.clone()).and_modify(|known| *known = Resources::min(known, limit)).or_insert(*limit);
            }
        }
        let withdrawn = self.interconnect.set_federation_zones(partner, &limits);
        // In other federations, the contracts of a former member end because it can't renew them.
        if !withdrawn.is_empty() && view.federations.is_of_pool(partner) {
            let uses = withdrawn.iter().flat_map(|zone| self.quota_uses.of(*partner, zone));
            cx.emit_all(uses.map(|(contract, _)| Effect::Rear(ToRear::EndSale { contract })));
        }
        let has_left = !is_fellow_member && view.federations.is_of_pool(partner);
        if let Ok(link) = self.interconnect.link_mut(partner) {
            link.follow_federation_zones(is_fellow_member, has_left, || ZoneRequestNumber(env.rng.bytes()));
        }
    }
}
