//! Automatic registration of a provider's zones.
//!
//! A borrower *follows* the zones of its provider: it registers each shared zone once, and gives the zone up when the
//! provider withdraws it.

use std::collections::{BTreeMap, BTreeSet};

use kernel::DomainKey;
use rear_proto::{
    limits::MAX_ZONES,
    operator::{Origin, ZoneId, ZoneRequestNumber},
};

use super::{CommandError, Interconnect, Phase, Relationship, Role};

impl Interconnect {
    /// Stops sharing a zone with a partner, even if the partner has registered it.
    ///
    /// A partner that also has the zone as a member of a federation keeps it for that reason.
    pub(crate) fn withdraw(&mut self, zone: &ZoneId, partner: &DomainKey) -> Result<(), CommandError> {
        let relationship = self.relationship_mut(partner)?;
        relationship.set_origin(zone, Origin::Federation);
        relationship.update_statement(|ours| {
            ours.shares.remove(zone);
        });
        Ok(())
    }
}

impl Relationship {
    /// Follows the partner's zones from now on, including the zones that the operator has deregistered.
    pub(crate) fn start_following(&mut self) {
        self.update_statement(|ours| ours.follows = Some(BTreeSet::new()));
    }

    /// Returns whether the partner registers the zones of this domain automatically.
    pub(crate) fn is_followed(&self) -> bool {
        self.partner_statement().is_some_and(|theirs| theirs.follows.is_some())
    }

    /// Returns whether the partner has taken back everything that it had lent to this domain.
    pub const fn has_ended_loan(&self) -> bool {
        self.has_ended_loan
    }

    /// If this domain follows the partner, registers the partner's newly shared zones and gives up its withdrawn zones.
    ///
    /// A zone that the operator has deregistered stays deregistered.
    pub(crate) fn follow_zones(&mut self, new_request: impl FnMut() -> ZoneRequestNumber) {
        let Some(mut followed) = self.ours.follows.clone() else { return };
        let has_borrowed = !followed.is_empty() || self.has_ended_loan;
        let wants = self.register_once(&mut followed, |_| true, new_request);
        // Having no zones only means that the loan has ended if there were zones before.
        self.has_ended_loan = has_borrowed && followed.is_empty();
        self.update_statement(|ours| {
            ours.wants = wants;
            ours.follows = Some(followed);
        });
    }

    /// Returns this domain's requests for zones, updated to match the zones that the partner shares.
    ///
    /// `followed` holds the zones that were registered automatically. A followed zone is given up when the partner
    /// withdraws it. A new zone is requested if `should_register` accepts it.
    pub(super) fn register_once(
        &mut self,
        followed: &mut BTreeSet<ZoneId>,
        should_register: impl Fn(&ZoneId) -> bool,
        mut new_request: impl FnMut() -> ZoneRequestNumber,
    ) -> BTreeMap<ZoneId, ZoneRequestNumber> {
        let offered: BTreeSet<ZoneId> = self.offered().map(|(zone, _)| zone.clone()).collect();
        let mut wants = self.ours.wants.clone();
        for withdrawn in followed.difference(&offered) {
            if let Some((zone, request)) = wants.remove_entry(withdrawn) {
                self.given_back.insert(zone, request);
            }
        }
        followed.retain(|zone| offered.contains(zone));

        let has_access = self.federation(Role::Borrower) == Phase::Registered;
        if !has_access {
            return wants;
        }

        for zone in offered {
            if !should_register(&zone) {
                continue;
            }
            // Only request a zone the first time it is seen, so that the operator can deregister it permanently.
            let is_new = followed.insert(zone.clone());
            let is_requested =
                matches!(self.registration(Role::Borrower, &zone), Phase::Registering | Phase::Registered);
            if is_new && !is_requested && wants.len() < MAX_ZONES {
                self.given_back.remove(&zone);
                wants.insert(zone, new_request());
            }
        }
        wants
    }
}
