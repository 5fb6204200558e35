//! A borrower follows the zones of its lender: it registers each shared zone once, and gives it up when the lender withdraws it.
//!
//! The lender needs no support for this, so it may have an earlier version.

use std::collections::{BTreeMap, BTreeSet};

use kernel::DomainKey;
use rear_proto::{
    extensions::{
        Extended as _,
        statement::{FOLLOWS, LOAN_ENDED},
    },
    limits::MAX_ZONES,
    operator::{ZoneId, ZoneRequestNumber},
};

use super::{CommandError, Interconnect, PartnerLink, Phase, Role, federation_zones::Origin};

/// The most zones that a borrower follows: their names fit into one extension.
const MAX_FOLLOWED: usize = 100;

impl Interconnect {
    /// Stops sharing a zone with a partner, even if the partner has registered it. A member of a federation keeps it as such.
    pub(crate) fn withdraw(&mut self, zone: &ZoneId, partner: &DomainKey) -> Result<(), CommandError> {
        let link = self.link_mut(partner)?;
        link.set_origin(zone, Origin::Federation);
        link.update_statement(|ours| drop(ours.shares.remove(zone)));
        Ok(())
    }
}

impl PartnerLink {
    /// Follows the partner's zones from now on, also those that the operator has deregistered.
    pub(crate) fn start_following(&mut self) {
        self.set_followed(&BTreeSet::new());
    }

    /// Returns whether the partner registers the zones of this domain by itself.
    pub(crate) fn is_followed(&self) -> bool {
        self.partner_statement().is_some_and(|theirs| theirs.has(FOLLOWS))
    }

    /// Returns whether the partner has taken back everything that it had lent to this domain.
    pub fn has_ended_loan(&self) -> bool {
        self.ours.has(LOAN_ENDED)
    }

    /// Registers the partner's newly shared zones and gives up its withdrawn ones, if this domain follows them. A zone that the
    /// operator has deregistered stays so.
    pub(crate) fn follow_zones(&mut self, new_request: impl FnMut() -> ZoneRequestNumber) {
        if !self.ours.has(FOLLOWS) {
            return;
        }
        let mut followed = self.ours.get(FOLLOWS).unwrap_or_default();
        let has_borrowed = !followed.is_empty() || self.has_ended_loan();
        let wants = self.register_once(&mut followed, |_| true, MAX_FOLLOWED, new_request);
        self.update_statement(|ours| ours.wants = wants);
        self.set_followed(&followed);
        let has_ended = has_borrowed && followed.is_empty();
        self.update_statement(|ours| if has_ended { ours.mark(LOAN_ENDED) } else { ours.unset(LOAN_ENDED) });
    }

    /// Returns this domain's requests without the `followed` zones that the partner has withdrawn, and with its new zones that are
    /// meant. Updates `followed`, which grows to at most `most` zones.
    pub(super) fn register_once(
        &mut self,
        followed: &mut BTreeSet<ZoneId>,
        is_meant: impl Fn(&ZoneId) -> bool,
        most: usize,
        mut new_request: impl FnMut() -> ZoneRequestNumber,
    ) -> BTreeMap<ZoneId, ZoneRequestNumber> {
        let offered: BTreeSet<ZoneId> = self.offered().map(|(zone, _)| zone.clone()).collect();
        let mut wants = self.ours.wants.clone();
        for zone in followed.difference(&offered) {
            self.given_back.extend(wants.remove_entry(zone));
        }
        followed.retain(|zone| offered.contains(zone));
        let has_access = self.federation(Role::Consumer) == Phase::Registered;
        for zone in offered.into_iter().filter(|zone| has_access && is_meant(zone)) {
            let is_wanted = matches!(self.registration(Role::Consumer, &zone), Phase::Registering | Phase::Registered);
            if followed.len() < most && followed.insert(zone.clone()) && !is_wanted && wants.len() < MAX_ZONES {
                self.given_back.remove(&zone);
                wants.insert(zone, new_request());
            }
        }
        wants
    }

    fn set_followed(&mut self, zones: &BTreeSet<ZoneId>) {
        self.update_statement(|ours| ours.set(FOLLOWS, zones));
    }
}
