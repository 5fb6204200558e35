//! Zones that a partner has as a member of a federation, in the statements of both domains.
//!
//! The provider shares such a zone and marks it. The consumer registers each marked zone once, and gives it up when the
//! provider withdraws it. A consumer with an earlier version ignores the mark, and its operator registers the zone.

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
}

impl Interconnect {
    /// Gives a partner exactly these zones as a member of federations, each up to its limit. Returns the zones that it loses.
    pub(crate) fn set_federation_zones(
        &mut self,
        partner: &DomainKey,
        limits: &BTreeMap<ZoneId, Resources>,
    ) -> Vec<ZoneId> {
        let Some(link) = self.links.get_mut(partner) else { return Vec::new() };
        let (mut before, mut marked) = (link.federation_zones(), BTreeMap::new());
        if before.is_empty() && limits.is_empty() {
            return Vec::new();
        }
        for (id, limit) in limits {
            let Some(zone) = self.zones.get(id) else { continue };
            let first = if link.ours.shares.contains_key(id) { Origin::Operator } else { Origin::Federation };
            let origin = before.remove(id).unwrap_or(first);
            if origin == Origin::Federation {
                link.update_statement(|ours| drop(ours.shares.insert(id.clone(), zone.info.clone())));
                link.set_quota(id, Quota { limit: *limit, ..Quota::whole() });
            }
            marked.insert(id.clone(), origin);
        }
        link.update_statement(|ours| {
            // Without the share, nothing new can start there, even while the grant lasts.
            ours.shares.retain(|zone, _| before.get(zone) != Some(&Origin::Federation));
            write(ours, FOR_FEDERATIONS, &marked);
        });
        before.into_iter().filter(|(_, origin)| *origin == Origin::Federation).map(|(zone, _)| zone).collect()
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

    /// Changes the origin of a zone that the partner has as a member; ignores other zones.
    pub(super) fn set_origin(&mut self, zone: &ZoneId, origin: Origin) {
        let mut marked = self.federation_zones();
        if let Some(known) = marked.get_mut(zone) {
            *known = origin;
            self.update_statement(|ours| write(ours, FOR_FEDERATIONS, &marked));
        }
    }

    /// Registers the partner's newly marked zones if it `is_fellow_member`, and gives up those that it has withdrawn. A zone
    /// that the operator has deregistered stays so.
    ///
    /// If either domain `has_left` their pool, the pool's zones are given up at once: the partner may never withdraw them.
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
        let is_meant = |zone: &ZoneId| {
            marked.get(zone).is_some_and(|origin| is_fellow_member || has_left && *origin == Origin::Operator)
        };
        let mut wants = self.register_once(&mut registered, is_meant, usize::MAX, new_request);
        for zone in registered.extract_if(.., |zone| has_left && marked.get(zone) == Some(&Origin::Federation)) {
            self.given_back.extend(wants.remove_entry(&zone));
        }
        registered.retain(|zone| marked.contains_key(zone));
        self.update_statement(|ours| {
            ours.wants = wants;
            write(ours, REGISTERED_FOR_FEDERATIONS, &registered);
        });
    }
}

/// Writes an extension, or removes it if the value is empty.
fn write<T: Default + PartialEq>(ours: &mut Statement, extension: Extension<Statement, T>, value: &T) {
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
