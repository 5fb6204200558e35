//! Shares zones with partners: either single zones, or all zones including those that are created later.

use std::sync::Arc;

use kernel::{DomainKey, Resources};
use rear_proto::{
    Code, Flavour, Refusal,
    operator::{Quota, ZoneId},
};

use super::Zones;
use crate::{env::Env, interconnect::Relationship, messages::Context, view::DomainView};

impl Zones {
    /// Shares zones with a partner, each with its quota. If any of the quotas is refused, no zone is shared.
    ///
    /// A zone without a quota gets the quota that the partner had there before, even if the zone was unshared in
    /// between.
    pub(crate) fn share_zones(
        &mut self,
        view: DomainView<'_>,
        zones: &[(ZoneId, Option<Quota>)],
        partner: &DomainKey,
        offers: &[Arc<Flavour>],
    ) -> Result<(), Refusal> {
        for (zone, quota) in zones {
            if quota.as_ref().is_some_and(|quota| quota.limit.holds(&quota.guaranteed).is_err()) {
                return Err(Refusal::new(
                    Code::Malformed,
                    "the resources guaranteed to the partner exceed the quota's limit, which is the most that the \
                     partner may use",
                ));
            }
            if let Some(quota) = quota {
                self.check_guarantee(view, zone, partner, quota, offers)?;
            } else if let Some(relationship) = self.interconnect.relationship(partner) {
                self.check_guarantee(view, zone, partner, &relationship.quota(zone), offers)?;
            }
        }

        for (zone, quota) in zones {
            self.interconnect.share(zone, partner)?;
            if let Some(quota) = quota {
                self.interconnect.relationship_mut(partner)?.set_quota(zone, quota.clone());
            }
        }
        Ok(())
    }

    /// Shares all zones with a partner, including future zones, each up to `limit`.
    ///
    /// Without a limit, each zone keeps the limit that it had before. The partner keeps its guarantees in either case.
    pub(crate) fn share_all_zones(
        &mut self,
        view: DomainView<'_>,
        partner: &DomainKey,
        limit: Option<&Resources>,
        offers: &[Arc<Flavour>],
    ) -> Result<(), Refusal> {
        let relationship = self.interconnect.relationship_mut(partner)?.clone();
        let mut zones = Vec::new();
        for (zone, _) in self.interconnect.zones() {
            let quota = limit.map(|limit| Quota { limit: *limit, ..relationship.quota(zone) });
            zones.push((zone.clone(), quota));
        }
        self.share_zones(view, &zones, partner, offers)?;

        let future_quota = match limit {
            Some(limit) => Quota { limit: *limit, ..Quota::whole() },
            None => relationship.shares_all().unwrap_or_else(Quota::whole),
        };
        self.interconnect.relationship_mut(partner)?.set_shares_all(Some(&future_quota));
        Ok(())
    }

    /// Shares new zones with the partners that get all zones.
    pub(crate) fn share_new_zones(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zones: &[ZoneId],
    ) {
        let partners: Vec<DomainKey> = self.interconnect.relationships().map(|(partner, _)| *partner).collect();
        for partner in partners {
            if self.share_if_all(view, zones, &partner) {
                self.relationship_changed(cx, env, view, partner);
            }
        }
    }

    /// Shares zones with a partner if that partner gets all zones. Returns whether the zones were shared.
    pub(super) fn share_if_all(&mut self, view: DomainView<'_>, zones: &[ZoneId], partner: &DomainKey) -> bool {
        let Some(quota) = self.interconnect.relationship(partner).and_then(Relationship::shares_all) else {
            return false;
        };
        let zones: Vec<_> = zones.iter().map(|zone| (zone.clone(), Some(quota.clone()))).collect();
        // The quota for future zones has no guarantee, so it can't be refused, and needs no offers to be checked
        // against.
        self.share_zones(view, &zones, partner, &[]).is_ok()
    }
}
