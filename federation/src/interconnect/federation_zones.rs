//! The zones that a partner gets as a member of a federation, as they appear in the statements of both domains.
//!
//! The provider shares such a zone, and *marks* it in its statement. The borrower registers each marked zone once, and
//! gives the zone up when the provider withdraws it.

use std::collections::BTreeMap;

use kernel::{DomainKey, FederationId, Resources};
use rear_proto::operator::{Origin, Quota, ZoneId, ZoneRequestNumber};

use super::{Interconnect, Relationship};

/// The zones that a supernode shares with federations, each with the limit of a member.
pub(crate) type FederationShares = BTreeMap<(ZoneId, FederationId), Resources>;

impl Interconnect {
    /// Makes `limits` the exact list of the zones that a partner has as a member of federations, each up to its limit.
    ///
    /// Returns the zones that the partner loses.
    pub(crate) fn set_federation_zones(
        &mut self,
        partner: &DomainKey,
        limits: &BTreeMap<ZoneId, Resources>,
    ) -> Vec<ZoneId> {
        let Some(relationship) = self.relationships.get_mut(partner) else { return Vec::new() };
        // The loop below moves every zone that stays from `no_longer_marked` to `marked`.
        let mut no_longer_marked = relationship.ours.federation_zones.clone();
        let mut marked = BTreeMap::new();
        if no_longer_marked.is_empty() && limits.is_empty() {
            return Vec::new();
        }

        for (id, limit) in limits {
            let Some(zone) = self.zones.get(id) else { continue };
            let origin = match no_longer_marked.remove(id) {
                Some(origin) => origin,
                None if relationship.is_shared(id) => Origin::Operator,
                None => Origin::Federation,
            };
            // A share by name takes precedence, and keeps its own quota.
            if origin == Origin::Federation {
                relationship.update_statement(|ours| {
                    ours.shares.insert(id.clone(), zone.info.clone());
                });
                relationship.set_quota(id, Quota { limit: *limit, ..Quota::whole() });
            }
            marked.insert(id.clone(), origin);
        }

        let lost: Vec<ZoneId> = no_longer_marked
            .into_iter()
            .filter(|(_, origin)| *origin != Origin::Operator)
            .map(|(zone, _)| zone)
            .collect();
        relationship.update_statement(|ours| {
            // Removing the share is enough: nothing new can start in the zone without it, even while the grant lasts.
            ours.shares.retain(|zone, _| !lost.contains(zone));
            ours.federation_zones = marked;
        });
        lost
    }
}

impl Relationship {
    /// Returns whether the partner has a zone only as a member of a federation, and not by name.
    pub(crate) fn has_only_as_member(&self, zone: &ZoneId) -> bool {
        self.ours.federation_zones.get(zone) == Some(&Origin::Federation)
    }

    /// Returns whether the partner has a quota of its own in a zone that it only has as a member of a pool.
    pub(crate) fn has_own_quota_as_member(&self, zone: &ZoneId) -> bool {
        self.ours.federation_zones.get(zone) == Some(&Origin::OwnQuota)
    }

    /// Makes a share by name end with the partner's membership.
    pub(crate) fn tie_to_membership(&mut self, zone: &ZoneId) {
        self.set_origin(zone, Origin::OwnQuota);
    }

    /// Returns whether the partner has any zone that it would keep without its memberships.
    pub fn has_separate_share(&self) -> bool {
        let marked = &self.ours.federation_zones;
        self.shared().any(|zone| marked.get(zone).is_none_or(|origin| *origin == Origin::Operator))
    }

    /// Changes the origin of a zone that the partner has as a member; ignores other zones.
    pub(super) fn set_origin(&mut self, zone: &ZoneId, origin: Origin) {
        self.update_statement(|ours| {
            if let Some(known) = ours.federation_zones.get_mut(zone) {
                *known = origin;
            }
        });
    }

    /// Registers the partner's newly marked zones, and gives up the zones that the partner has withdrawn.
    ///
    /// `is_fellow_member` says whether both domains are in a common federation, and `has_left` whether either of them
    /// has left their common pool. A zone that the operator has deregistered stays deregistered.
    pub(crate) fn follow_federation_zones(
        &mut self,
        is_fellow_member: bool,
        has_left: bool,
        new_request: impl FnMut() -> ZoneRequestNumber,
    ) {
        let marked = self.partner_statement().map(|theirs| theirs.federation_zones.clone()).unwrap_or_default();
        let mut registered = self.ours.registered_for_federations.clone();
        if marked.is_empty() && registered.is_empty() {
            return;
        }

        let mut wants = self.register_once(
            &mut registered,
            |zone| match marked.get(zone) {
                Some(Origin::Federation | Origin::OwnQuota) => is_fellow_member,
                // A loan by name outlasts the membership, even if the provider hasn't heard that the membership has
                // ended.
                Some(Origin::Operator) => is_fellow_member || has_left,
                None => false,
            },
            new_request,
        );

        // Give up the pool's zones at once after leaving, because the partner may never withdraw them.
        if has_left {
            let came_with_pool = |zone: &ZoneId| marked.get(zone).is_some_and(|origin| *origin != Origin::Operator);
            for zone in registered.extract_if(.., came_with_pool) {
                if let Some(request) = wants.remove(&zone) {
                    self.given_back.insert(zone, request);
                }
            }
        }

        registered.retain(|zone| marked.contains_key(zone));
        self.update_statement(|ours| {
            ours.wants = wants;
            ours.registered_for_federations = registered;
        });
    }
}
