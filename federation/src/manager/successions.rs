//! Moves a borrower's loans to a new key, for example after its laptop was stolen.
//!
//! The old key stops being a partner at once. The next domain that accepts a loan under the same name is its heir: it gets the
//! same zones and limits, and Contract leads its orders to the old key's data.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, DomainKey, Resources};
use manager_messages::ToContract;
use rear_proto::{Code, Record, Refusal, operator::ZoneId};
use serde::{Deserialize, Serialize};

use super::Manager;
use crate::{
    messages::{Context, Effect},
    record::{self, Grant, LoanTerms},
};

/// The keys that have had the same loans, one after another.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Succession {
    /// The borrower's local name.
    name: String,
    replaced: BTreeSet<DomainKey>,
    /// `None` until a new key has joined.
    heir: Option<DomainKey>,
    /// The zones that were shared with the last replaced key, each with its limit.
    pub(super) limits: BTreeMap<ZoneId, Resources>,
}

impl Record for Succession {}

impl Manager {
    /// Returns the keys that a borrower's loans had before, even if no new key has joined yet.
    pub fn predecessors(&self, name: &str) -> BTreeSet<DomainKey> {
        let present = self.interconnect().named(name);
        let own = self.successions.values().filter(|it| it.name == name && it.heir == present);
        own.flat_map(|it| it.replaced.iter().copied()).collect()
    }

    pub(super) fn awaited_heir(&self, name: &str) -> Option<&Succession> {
        self.successions.values().find(|it| it.name == name && it.heir.is_none())
    }

    /// Returns whether the loans under a name wait for the successor of this key.
    pub(super) fn was_replaced(&self, name: &str, key: &DomainKey) -> bool {
        self.awaited_heir(name).is_some_and(|it| it.replaced.contains(key))
    }

    /// Removes a borrower as a partner, and keeps its loans for a new key. Repeating this changes nothing.
    pub(super) fn replace_borrower(&mut self, cx: &mut Context<'_>, name: &str, zone: &ZoneId) -> Result<(), Refusal> {
        if self.awaited_heir(name).is_some() && self.interconnect().named(name).is_none() {
            return Ok(());
        }
        let old = self.managed_partner(name)?;
        let link =
            self.interconnect().link(&old).filter(|it| it.quotas().contains_key(zone) && !it.has_only_as_member(zone));
        let Some(link) = link.filter(|_| self.partners.get_live(&old).is_some()) else {
            let text = format!(
                "this machine was never lent to {name} by name, so there is no loan to move: see `tombolo loans`"
            );
            return Err(Refusal::new(Code::NotFound, text));
        };
        let zones = link.shared().filter(|zone| !link.has_only_as_member(zone)).chain([zone]);
        let limits = zones.map(|zone| (zone.clone(), link.quota(zone).limit)).collect();
        let (name, first) = (link.name().to_owned(), self.lineage(&old));
        self.remove_partner(cx, &name, true, &[])?;
        // The old key may have seen an invitation that is still unused.
        self.withdraw_invitations(cx, &name, &Grant::Nothing);
        let mut replaced = self.successions.get(&first).map(|it| it.replaced.clone()).unwrap_or_default();
        replaced.insert(old);
        self.store_succession(cx, first, Succession { name, replaced, heir: None, limits });
        Ok(())
    }

    /// Gives a new borrower the loans that wait under its name.
    pub(super) fn succeed(&mut self, cx: &mut Context<'_>, heir: DomainKey, name: &str) {
        let awaiting = self.successions.iter().find(|(_, it)| it.name == name && it.heir.is_none());
        let Some((first, succession)) = awaiting.map(|(first, it)| (*first, it.clone())) else { return };
        for (zone, limit) in succession.limits.clone() {
            // The operator may have deleted the zone meanwhile.
            let _ = self.share_loan(cx, heir, &LoanTerms { zone, limit, is_named: true }, &[]);
        }
        self.store_succession(cx, first, Succession { heir: Some(heir), ..succession });
    }

    /// Keeps a loan from moving to the new key, after the operator has ended it.
    pub(super) fn disinherit(&mut self, cx: &mut Context<'_>, name: &str, zone: &ZoneId) -> bool {
        let awaiting = self.successions.iter().find(|(_, it)| it.name == name && it.heir.is_none());
        let Some((first, mut succession)) = awaiting.map(|(first, it)| (*first, it.clone())) else { return false };
        let was_lent = succession.limits.remove(zone).is_some();
        self.store_succession(cx, first, succession);
        was_lent
    }

    fn store_succession(&mut self, cx: &mut Context<'_>, first: DomainKey, succession: Succession) {
        cx.emit(Effect::Keep(record::interconnect(record::SUCCESSION, first.as_bytes(), Some(&succession))));
        self.successions.insert(first, succession);
        self.resume_successions(cx);
    }

    /// Returns the key that stands for a partner in the labels of its data. A replaced key that becomes a partner again must not
    /// find the data of its heir.
    fn lineage(&self, key: &DomainKey) -> DomainKey {
        match self.successions.iter().find(|(_, it)| it.heir == Some(*key)) {
            Some((first, _)) => *first,
            None => match self.successions.values().filter(|it| it.replaced.contains(key)).count() {
                0 => *key,
                times => DomainKey(Digest::derive("replaced key", &[key.as_bytes(), &(times as u64).to_be_bytes()]).0),
            },
        }
    }

    /// Sends Contract the lineages, if there are any.
    pub(super) fn resume_successions(&self, cx: &mut Context<'_>) {
        let keys = self.successions.values().flat_map(|it| it.replaced.iter().chain(&it.heir));
        let lineages: BTreeMap<_, _> = keys.map(|key| (*key, self.lineage(key))).collect();
        if !lineages.is_empty() {
            cx.emit(Effect::Contract(ToContract::Lineages(lineages)));
        }
    }
}
