//! Moves a borrower's loans to a new key, for example after its laptop was stolen.
//!
//! The old key stops being a partner at once. The next domain that accepts a loan under the same name is its heir: it gets the
//! same zones and limits, and Contract leads its orders to the old key's data. The old key can't become a partner again, unless the
//! operator ends those loans before an heir has joined.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, Resources};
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
    /// Oldest first.
    replaced: Vec<DomainKey>,
    /// `None` until a new key has joined.
    heir: Option<DomainKey>,
    /// The zones that were shared with the last replaced key, each with its limit.
    pub(super) limits: BTreeMap<ZoneId, Resources>,
    /// Those of them that the heir gets. The operator has ended the other loans.
    lent: BTreeSet<ZoneId>,
}

impl Record for Succession {}

impl Succession {
    /// Returns whether the operator has taken back the replacement of this key.
    fn is_undone_for(&self, key: &DomainKey) -> bool {
        self.heir.is_none() && self.lent.is_empty() && self.replaced.last() == Some(key)
    }
}

impl Manager {
    /// Returns the name of the borrower that had this key before it was replaced.
    pub fn replaced_borrower(&self, key: &DomainKey) -> Option<&str> {
        self.successions.values().find(|it| it.replaced.contains(key)).map(|it| it.name.as_str())
    }

    /// Returns the keys that a borrower's loans had before, even if no new key has joined yet.
    pub fn predecessors(&self, name: &str) -> BTreeSet<DomainKey> {
        let present = self.interconnect().named(name);
        let own = self.successions.values().filter(|it| it.name == name && it.heir == present);
        own.flat_map(|it| it.replaced.iter().copied()).collect()
    }

    pub(super) fn awaited_heir(&self, name: &str) -> Option<&Succession> {
        self.successions.values().find(|it| it.name == name && it.heir.is_none())
    }

    /// Refuses a key that was replaced. Its orders would lead to the data that now belongs to its heir.
    pub(super) fn check_not_replaced(&self, key: &DomainKey) -> Result<(), Refusal> {
        if self.successions.values().any(|it| it.replaced.contains(key) && !it.is_undone_for(key)) {
            let text = "the provider has revoked the borrower's key with `tombolo lend --replace`. The borrower must \
                join again with a new key: run `tombolo join` on a new node, with an empty data directory";
            return Err(Refusal::new(Code::Closed, text));
        }
        Ok(())
    }

    /// Ends the succession of a key that becomes a partner again.
    pub(super) fn reinstate(&mut self, cx: &mut Context<'_>, key: DomainKey, name: &str) {
        let undone = self.successions.iter().find(|(_, it)| it.is_undone_for(&key));
        if let Some((first, mut succession)) = undone.map(|(first, it)| (*first, it.clone())) {
            (succession.heir, succession.name) = (succession.replaced.pop(), name.to_owned());
            self.store_succession(cx, first, succession);
        }
    }

    /// Removes a borrower as a partner, and keeps its loans for a new key. Repeating this changes nothing.
    pub(super) fn replace_borrower(&mut self, cx: &mut Context<'_>, name: &str, zone: &ZoneId) -> Result<(), Refusal> {
        if self.awaited_heir(name).is_some() && self.interconnect().named(name).is_none() {
            return Ok(());
        }
        let old = self.managed_partner(name)?;
        let link = self.interconnect().link(&old).filter(|_| self.partners.get_live(&old).is_some());
        let Some(link) = link.filter(|it| it.quotas().contains_key(zone)) else {
            let text = format!(
                "this machine was never lent to {name}, so there is no loan to move: if `tombolo loans` shows the \
                 loan on another machine, add --node with that machine's name"
            );
            return Err(Refusal::new(Code::NotFound, text));
        };
        let zones = link.shared().filter(|zone| !link.has_only_as_member(zone)).chain([zone]);
        let limits: BTreeMap<_, _> = zones.map(|zone| (zone.clone(), link.quota(zone).limit)).collect();
        let (name, lent) = (link.name().to_owned(), limits.keys().cloned().collect());
        let first = self.successions.iter().find(|(_, it)| it.heir == Some(old)).map_or(old, |(first, _)| *first);
        self.remove_partner(cx, &name, true, &[])?;
        // The old key may have seen an invitation that is still unused.
        self.withdraw_invitations(cx, &name, &Grant::Nothing);
        let mut replaced = self.successions.get(&first).map(|it| it.replaced.clone()).unwrap_or_default();
        replaced.push(old);
        self.store_succession(cx, first, Succession { name, replaced, heir: None, limits, lent });
        Ok(())
    }

    /// Gives a new borrower the loans that wait under the name in its invitation. As a partner, it may have another name already.
    pub(super) fn succeed(&mut self, cx: &mut Context<'_>, heir: DomainKey, invited: &str, name: String) {
        let awaiting = self.successions.iter().find(|(_, it)| it.name == invited && it.heir.is_none());
        let Some((first, succession)) = awaiting.map(|(first, it)| (*first, it.clone())) else { return };
        for (zone, limit) in succession.limits.clone().into_iter().filter(|(zone, _)| succession.lent.contains(zone)) {
            // The operator may have deleted the zone meanwhile.
            let _ = self.share_loan(cx, heir, &LoanTerms { zone, limit, is_named: true }, &[]);
        }
        self.store_succession(cx, first, Succession { heir: Some(heir), name, ..succession });
    }

    /// Keeps a loan from moving to the new key, after the operator has ended it.
    pub(super) fn disinherit(&mut self, cx: &mut Context<'_>, name: &str, zone: &ZoneId) -> bool {
        let awaiting = self.successions.iter().find(|(_, it)| it.name == name && it.heir.is_none());
        let Some((first, mut succession)) = awaiting.map(|(first, it)| (*first, it.clone())) else { return false };
        let was_lent = succession.lent.remove(zone);
        self.store_succession(cx, first, succession);
        was_lent
    }

    fn store_succession(&mut self, cx: &mut Context<'_>, first: DomainKey, succession: Succession) {
        cx.emit(Effect::Keep(record::interconnect(record::SUCCESSION, first.as_bytes(), Some(&succession))));
        self.successions.insert(first, succession);
        self.resume_successions(cx);
    }

    /// Sends Contract the first key of each heir's loans, if there are any.
    pub(super) fn resume_successions(&self, cx: &mut Context<'_>) {
        let lineages: BTreeMap<_, _> =
            self.successions.iter().filter_map(|(first, it)| Some((it.heir?, *first))).collect();
        if !lineages.is_empty() {
            cx.emit(Effect::Contract(ToContract::Lineages(lineages)));
        }
    }
}
