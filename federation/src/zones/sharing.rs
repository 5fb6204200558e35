//! Shares zones with partners: single ones, or all, also those that are created later.

use std::sync::Arc;

use kernel::{DomainKey, Resources};
use rear_proto::{
    Code, Flavour, Refusal,
    operator::{Quota, ZoneId},
};

use super::Zones;
use crate::{env::Env, interconnect::PartnerLink, messages::Context, view::DomainView};

impl Zones {
    /// Shares zones with a partner, each with its quota, all of them or none. Without a quota the previous one of the zone
    /// applies, even if it was unshared in between.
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
            let wanted = quota.clone().or_else(|| Some(self.interconnect.link(partner)?.quota(zone)));
            wanted.map_or(Ok(()), |wanted| self.check_guarantee(view, zone, partner, &wanted, offers))?;
        }
        for (zone, quota) in zones {
            self.interconnect.share(zone, partner)?;
            if let Some(quota) = quota {
                self.interconnect.link_mut(partner)?.set_quota(zone, quota.clone());
            }
        }
        Ok(())
    }

    /// Shares all zones with a partner, also later ones, each up to the limit; by default the previous one of the zone.
    /// Guarantees stay.
    pub(crate) fn share_all_zones(
        &mut self,
        view: DomainView<'_>,
        partner: &DomainKey,
        limit: Option<&Resources>,
        offers: &[Arc<Flavour>],
    ) -> Result<(), Refusal> {
        let link = self.interconnect.link_mut(partner)?.clone();
        let quota = |zone: &ZoneId| limit.map(|limit| Quota { limit: *limit, ..link.quota(zone) });
        let zones = self.interconnect.zones();
        let zones: Vec<_> = zones.map(|(zone, _)| (zone.clone(), quota(zone))).collect();
        self.share_zones(view, &zones, partner, offers)?;
        let later = limit.map(|limit| Quota { limit: *limit, ..Quota::whole() });
        let later = later.or_else(|| link.shares_all()).unwrap_or_else(Quota::whole);
        self.interconnect.link_mut(partner)?.set_shares_all(Some(&later));
        Ok(())
    }

    /// Shares new zones with the partners that get all of them.
    pub(crate) fn share_new_zones(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zones: &[ZoneId],
    ) {
        let partners: Vec<DomainKey> = self.interconnect.links().map(|(partner, _)| *partner).collect();
        for partner in partners {
            if self.share_if_all(view, zones, &partner) {
                self.link_changed(cx, env, view, partner);
            }
        }
    }

    /// Shares zones with a partner if it gets all of them; returns whether it does.
    pub(super) fn share_if_all(&mut self, view: DomainView<'_>, zones: &[ZoneId], partner: &DomainKey) -> bool {
        let quota = self.interconnect.link(partner).and_then(PartnerLink::shares_all);
        let Some(quota) = quota else { return false };
        let zones: Vec<_> = zones.iter().map(|zone| (zone.clone(), Some(quota.clone()))).collect();
        // Without a guarantee, nothing can refuse this.
        self.share_zones(view, &zones, partner, &[]).is_ok()
    }
}
