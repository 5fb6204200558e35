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

use crate::{
    interconnect::Interconnect,
    messages::{Context, Effect},
    record,
};

/// The loans that have moved to another key.
#[derive(Debug, Default)]
pub(crate) struct Successions {
    by_first_key: BTreeMap<DomainKey, Succession>,
}

/// The keys that have had the same loans, one after another.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Succession {
    /// The borrower's local name.
    name: String,
    /// Oldest first.
    replaced: Vec<DomainKey>,
    /// `None` until a new key has joined.
    heir: Option<DomainKey>,
    /// The zones that were shared with the last replaced key, each with its limit.
    pub(crate) limits: BTreeMap<ZoneId, Resources>,
    /// Those of them that the heir gets. The operator has ended the other loans.
    lent: BTreeSet<ZoneId>,
}

impl Record for Succession {}

impl Succession {
    /// Returns the zones that the heir gets, each with its limit.
    pub(crate) fn inherited(&self) -> BTreeMap<ZoneId, Resources> {
        let mut limits = self.limits.clone();
        limits.retain(|zone, _| self.lent.contains(zone));
        limits
    }

    /// Returns whether the operator has taken back the replacement of this key.
    fn is_undone_for(&self, key: &DomainKey) -> bool {
        self.heir.is_none() && self.lent.is_empty() && self.replaced.last() == Some(key)
    }
}

impl Successions {
    /// Returns the name of the borrower that had this key before it was replaced.
    pub(crate) fn replaced_borrower(&self, key: &DomainKey) -> Option<&str> {
        self.by_first_key.values().find(|entry| entry.replaced.contains(key)).map(|entry| entry.name.as_str())
    }

    /// Returns the keys that a borrower's loans had before, even if no new key has joined yet.
    pub(crate) fn predecessors(&self, interconnect: &Interconnect, name: &str) -> BTreeSet<DomainKey> {
        let present = interconnect.named(name);
        let own = self.by_first_key.values().filter(|entry| entry.name == name && entry.heir == present);
        own.flat_map(|entry| entry.replaced.iter().copied()).collect()
    }

    pub(crate) fn awaited_heir(&self, name: &str) -> Option<&Succession> {
        self.by_first_key.values().find(|entry| entry.name == name && entry.heir.is_none())
    }

    /// Refuses a key that was replaced. Its orders would lead to the data that now belongs to its heir.
    pub(crate) fn check_not_replaced(&self, key: &DomainKey) -> Result<(), Refusal> {
        if self.by_first_key.values().any(|entry| entry.replaced.contains(key) && !entry.is_undone_for(key)) {
            let text = "the provider has revoked the borrower's key with `tombolo lend --replace`. The borrower must \
                join again with a new key: run `tombolo join` on a new node, with an empty data directory";
            return Err(Refusal::new(Code::Closed, text));
        }
        Ok(())
    }

    /// Ends the succession of a key that becomes a partner again.
    pub(crate) fn reinstate(&mut self, cx: &mut Context<'_>, key: DomainKey, name: &str) {
        let undone = self.by_first_key.iter().find(|(_, entry)| entry.is_undone_for(&key));
        if let Some((first, mut succession)) = undone.map(|(first, entry)| (*first, entry.clone())) {
            (succession.heir, succession.name) = (succession.replaced.pop(), name.to_owned());
            self.store(cx, first, succession);
        }
    }

    /// Keeps the loans of a replaced key for the next one that joins under its name.
    pub(crate) fn await_heir(
        &mut self,
        cx: &mut Context<'_>,
        old: DomainKey,
        name: String,
        limits: BTreeMap<ZoneId, Resources>,
    ) {
        let first =
            self.by_first_key.iter().find(|(_, entry)| entry.heir == Some(old)).map_or(old, |(first, _)| *first);
        let lent = limits.keys().cloned().collect();
        let mut replaced = self.by_first_key.get(&first).map(|entry| entry.replaced.clone()).unwrap_or_default();
        replaced.push(old);
        self.store(cx, first, Succession { name, replaced, heir: None, limits, lent });
    }

    pub(crate) fn restore(&mut self, first: DomainKey, succession: Succession) {
        self.by_first_key.insert(first, succession);
    }

    /// Records the key that has joined in place of a replaced one.
    pub(crate) fn name_heir(&mut self, cx: &mut Context<'_>, heir: DomainKey, invited: &str, name: String) {
        let awaiting = self.by_first_key.iter().find(|(_, entry)| entry.name == invited && entry.heir.is_none());
        let Some((first, succession)) = awaiting.map(|(first, entry)| (*first, entry.clone())) else { return };
        self.store(cx, first, Succession { heir: Some(heir), name, ..succession });
    }

    /// Keeps a loan from moving to the new key, after the operator has ended it.
    pub(crate) fn disinherit(&mut self, cx: &mut Context<'_>, name: &str, zone: &ZoneId) -> bool {
        let awaiting = self.by_first_key.iter().find(|(_, entry)| entry.name == name && entry.heir.is_none());
        let Some((first, mut succession)) = awaiting.map(|(first, entry)| (*first, entry.clone())) else {
            return false;
        };
        let was_lent = succession.lent.remove(zone);
        self.store(cx, first, succession);
        was_lent
    }

    fn store(&mut self, cx: &mut Context<'_>, first: DomainKey, succession: Succession) {
        cx.emit(Effect::Keep(record::interconnect(record::SUCCESSION, first.as_bytes(), Some(&succession))));
        self.by_first_key.insert(first, succession);
        self.send_lineages(cx);
    }

    /// Sends Contract the first key of each heir's loans, if there are any.
    pub(crate) fn send_lineages(&self, cx: &mut Context<'_>) {
        let lineages: BTreeMap<_, _> =
            self.by_first_key.iter().filter_map(|(first, entry)| Some((entry.heir?, *first))).collect();
        if !lineages.is_empty() {
            cx.emit(Effect::Contract(ToContract::Lineages(lineages)));
        }
    }
}
