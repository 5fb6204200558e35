//! The zones that a partner gets as a member of a federation, as they appear in the statements of both domains.
//!
//! The provider shares such a zone, and *marks* it in an extension of its statement. The consumer registers each marked
//! zone once, and gives the zone up when the provider withdraws it.

use std::collections::BTreeMap;

use kernel::{DomainKey, FederationId, Resources};
use rear_proto::{
    extensions::{
        Extended as _, Extension,
        statement::{self, REGISTERED_FOR_FEDERATIONS},
    },
    operator::{Quota, Statement, ZoneId, ZoneRequestNumber},
};
use serde::{Deserialize, Serialize};

use super::{Interconnect, PartnerLink};

/// The zones that the receiver has as a member of a federation, each with its [`Origin`].
const FOR_FEDERATIONS: Extension<Statement, BTreeMap<ZoneId, Origin>> = statement::FOR_FEDERATIONS.typed();

/// The zones that a supernode shares with federations, each with the limit of a member.
pub(crate) type FederationShares = BTreeMap<(ZoneId, FederationId), Resources>;

/// The source of a member's quota in a marked zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Origin {
    /// The partner has the zone only as a member.
    Federation,
    /// The operator has also shared the zone with this partner by name. That share outlasts the membership.
    Operator,
    /// The partner has the zone only as a member of a pool, but with a quota of its own.
    OwnQuota,
}

impl Interconnect {
    /// Makes `limits` the exact list of the zones that a partner has as a member of federations, each up to its limit.
    ///
    /// Returns the zones that the partner loses.
    pub(crate) fn set_federation_zones(
        &mut self,
        partner: &DomainKey,
        limits: &BTreeMap<ZoneId, Resources>,
    ) -> Vec<ZoneId> {
        let Some(link) = self.links.get_mut(partner) else { return Vec::new() };
        // The loop below moves every zone that stays from `no_longer_marked` to `marked`.
        let mut no_longer_marked = link.federation_zones();
        let mut marked = BTreeMap::new();
        if no_longer_marked.is_empty() && limits.is_empty() {
            return Vec::new();
        }

        for (id, limit) in limits {
            let Some(zone) = self.zones.get(id) else { continue };
            let origin = match no_longer_marked.remove(id) {
                Some(origin) => origin,
                None if link.is_shared(id) => Origin::Operator,
                None => Origin::Federation,
            };
            // A share by name takes precedence, and keeps its own quota.
            if origin == Origin::Federation {
                link.update_statement(|ours| {
                    ours.shares.insert(id.clone(), zone.info.clone());
                });
                link.set_quota(id, Quota { limit: *limit, ..Quota::whole() });
            }
            marked.insert(id.clone(), origin);
        }

        let lost: Vec<ZoneId> = no_longer_marked
            .into_iter()
            .filter(|(_, origin)| *origin != Origin::Operator)
            .map(|(zone, _)| zone)
            .collect();
        link.update_statement(|ours| {
            // Removing the share is enough: nothing new can start in the zone without it, even while the grant lasts.
            ours.shares.retain(|zone, _| !lost.contains(zone));
            set_or_unset(ours, FOR_FEDERATIONS, &marked);
        });
        lost
    }
}

impl PartnerLink {
    /// Returns the zones that the partner has as a member of federations.
    pub(super) fn federation_zones(&self) -> BTreeMap<ZoneId, Origin> {
        self.ours.get(FOR_FEDERATIONS).unwrap_or_default()
    }

    /// Returns whether the partner has a zone only as a member of a federation, and not by name.
    pub(crate) fn has_only_as_member(&self, zone: &ZoneId) -> bool {
        self.federation_zones().get(zone) == Some(&Origin::Federation)
    }

    /// Returns whether the partner has a quota of its own in a zone that it only has as a member of a pool.
    pub(crate) fn has_own_quota_as_member(&self, zone: &ZoneId) -> bool {
        self.federation_zones().get(zone) == Some(&Origin::OwnQuota)
    }

    /// Makes a share by name end with the partner's membership.
    pub(crate) fn tie_to_membership(&mut self, zone: &ZoneId) {
        self.set_origin(zone, Origin::OwnQuota);
    }

    /// Returns whether the partner has any zone that it would keep without its memberships.
    pub fn has_separate_share(&self) -> bool {
        let marked = self.federation_zones();
        self.shared().any(|zone| marked.get(zone).is_none_or(|origin| *origin == Origin::Operator))
    }

    /// Changes the origin of a zone that the partner has as a member; ignores other zones.
    pub(super) fn set_origin(&mut self, zone: &ZoneId, origin: Origin) {
        let mut marked = self.federation_zones();
        if let Some(known) = marked.get_mut(zone) {
            *known = origin;
            self.update_statement(|ours| set_or_unset(ours, FOR_FEDERATIONS, &marked));
        }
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
        let marked = self.partner_statement().and_then(|theirs| theirs.get(FOR_FEDERATIONS)).unwrap_or_default();
        let mut registered = self.ours.get(REGISTERED_FOR_FEDERATIONS).unwrap_or_default();
        if marked.is_empty() && registered.is_empty() {
            return;
        }

        let mut wants = self.register_once(
            &mut registered,
            |zone| match marked.get(zone) {
                Some(Origin::Federation | Origin::OwnQuota) => is_fellow_member,
                // A loan by name outlasts the membership, even if the lender hasn't heard that the membership has
                // ended.
                Some(Origin::Operator) => is_fellow_member || has_left,
                None => false,
            },
            usize::MAX,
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
            set_or_unset(ours, REGISTERED_FOR_FEDERATIONS, &registered);
        });
    }
}

/// Writes an extension, or removes it if the value is empty.
fn set_or_unset<T: Default + PartialEq>(ours: &mut Statement, extension: Extension<Statement, T>, value: &T) {
    if *value == T::default() {
        ours.unset(extension);
    } else {
        ours.set(extension, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marked_zones_keep_their_bytes() {
        let marked =
            [("zone0001".parse().unwrap(), Origin::Federation), ("zone0002".parse().unwrap(), Origin::Operator)];
        let mut extensions = BTreeMap::new();
        FOR_FEDERATIONS.write(&mut extensions, &marked.into());
        assert_eq!(extensions, [(5, b"\x02\x08zone0001\x00\x08zone0002\x01".to_vec())].into());
    }
}
