//! Moves a borrower's loans to a new key, for example after the borrower's laptop was stolen.
//!
//! The old key stops being a partner at once. The next domain that accepts a loan under the same name is the old key's
//! *heir*: it gets the same zones and limits, and Contract leads its orders to the old key's data. The old key can't
//! become a partner again, unless the operator ends those loans before an heir has joined.
//!
//! An heir can be replaced in turn. The whole chain of keys is a *succession*, which is identified by its first key.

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
    /// The keys that were replaced, oldest first.
    replaced: Vec<DomainKey>,
    /// The key that has the loans; `None` until a new key has joined.
    heir: Option<DomainKey>,
    /// The zones that were shared with the last replaced key, each with its limit.
    pub(crate) limits: BTreeMap<ZoneId, Resources>,
    /// The zones in `limits` that the heir gets. The operator has ended the loans of the other zones.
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

    /// Returns whether the succession waits for a new key to join under this name.
    fn awaits_heir(&self, name: &str) -> bool {
        self.name == name && self.heir.is_none()
    }

    /// Returns whether the operator has undone the replacement of this key, by ending all loans before an heir joined.
    fn is_undone_for(&self, key: &DomainKey) -> bool {
        self.heir.is_none() && self.lent.is_empty() && self.replaced.last() == Some(key)
    }
}

impl Successions {
    /// Returns the name of the borrower that had this key, if the operator has replaced the key.
    pub(crate) fn replaced_borrower(&self, key: &DomainKey) -> Option<&str> {
        let succession = self.by_first_key.values().find(|succession| succession.replaced.contains(key))?;
        Some(&succession.name)
    }

    /// Returns the earlier keys of the borrower with this name, even if no new key has joined yet.
    pub(crate) fn predecessors(&self, interconnect: &Interconnect, name: &str) -> BTreeSet<DomainKey> {
        let current_key = interconnect.named(name);
        self.by_first_key
            .values()
            .filter(|succession| succession.name == name && succession.heir == current_key)
            .flat_map(|succession| succession.replaced.iter().copied())
            .collect()
    }

    /// Returns the succession that waits for a new key to join under this name, if there is one.
    pub(crate) fn awaited_heir(&self, name: &str) -> Option<&Succession> {
        self.by_first_key.values().find(|succession| succession.awaits_heir(name))
    }

    /// Returns the first key and a copy of the first succession that matches, for the caller to change and `store`.
    fn find_copy(&self, matches: impl Fn(&Succession) -> bool) -> Option<(DomainKey, Succession)> {
        let (first, succession) = self.by_first_key.iter().find(|(_, succession)| matches(succession))?;
        Some((*first, succession.clone()))
    }

    /// Refuses a key that was replaced. Its orders would lead to the data that now belongs to its heir.
    pub(crate) fn check_not_replaced(&self, key: &DomainKey) -> Result<(), Refusal> {
        let is_replaced = self
            .by_first_key
            .values()
            .any(|succession| succession.replaced.contains(key) && !succession.is_undone_for(key));
        if is_replaced {
            let text = "the provider has revoked the borrower's key with `tombolo lend --replace`. The borrower must \
                join again with a new key: run `tombolo join` on a new node, with an empty data directory";
            return Err(Refusal::new(Code::Closed, text));
        }
        Ok(())
    }

    /// Makes a key its own heir when it becomes a partner again, if the operator has undone its replacement.
    pub(crate) fn reinstate(&mut self, cx: &mut Context<'_>, key: DomainKey, name: &str) {
        let Some((first, mut succession)) = self.find_copy(|succession| succession.is_undone_for(&key)) else { return };
        succession.heir = succession.replaced.pop();
        name.clone_into(&mut succession.name);
        self.store(cx, first, succession);
    }

    /// Keeps the loans of the replaced key `old` for the next key that joins under its name.
    pub(crate) fn await_heir(
        &mut self,
        cx: &mut Context<'_>,
        old: DomainKey,
        name: String,
        limits: BTreeMap<ZoneId, Resources>,
    ) {
        // If the old key was an heir itself, its succession continues. Otherwise, a new succession starts with it.
        let continued = self.by_first_key.iter().find(|(_, succession)| succession.heir == Some(old));
        let first = continued.map_or(old, |(first, _)| *first);
        let lent = limits.keys().cloned().collect();
        let mut replaced =
            self.by_first_key.get(&first).map(|succession| succession.replaced.clone()).unwrap_or_default();
        replaced.push(old);
        self.store(cx, first, Succession { name, replaced, heir: None, limits, lent });
    }

    pub(crate) fn restore(&mut self, first: DomainKey, succession: Succession) {
        self.by_first_key.insert(first, succession);
    }

    /// Records the key that has joined in place of a replaced key.
    ///
    /// `invited` is the name in the heir's invitation, and `name` is the heir's name as a partner.
    pub(crate) fn name_heir(&mut self, cx: &mut Context<'_>, heir: DomainKey, invited: &str, name: String) {
        let Some((first, succession)) = self.find_copy(|succession| succession.awaits_heir(invited)) else { return };
        self.store(cx, first, Succession { heir: Some(heir), name, ..succession });
    }

    /// Prevents a loan that the operator has ended from moving to the heir. Returns whether it was waiting for an heir.
    pub(crate) fn disinherit(&mut self, cx: &mut Context<'_>, name: &str, zone: &ZoneId) -> bool {
        let Some((first, mut succession)) = self.find_copy(|succession| succession.awaits_heir(name)) else {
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

    /// Sends Contract the first key of each heir's succession, if there are any heirs.
    pub(crate) fn send_lineages(&self, cx: &mut Context<'_>) {
        let mut lineages = BTreeMap::new();
        for (first, succession) in &self.by_first_key {
            if let Some(heir) = succession.heir {
                lineages.insert(heir, *first);
            }
        }
        if !lineages.is_empty() {
            cx.emit(Effect::Contract(ToContract::Lineages(lineages)));
        }
    }
}
