//! The disk use of all pods, and the decision which of them must stop.
//!
//! Every pod may write [`LEAST_DISK`], or its request if that is more. Pods without a request share the storage of their contract
//! that the others don't use. A pod's allowance comes on top of its request or its share.
//!
//! Each pod asks for its own verdict after a measurement, so a slow measurement delays no other pod.

use std::collections::BTreeMap;
use std::time::Duration;

use driver::pod::{LEAST_DISK, PodSpec};

use super::budgets::Overuse;

/// Growth that is more than that of logs and process files.
pub(super) const NOTABLE: u64 = 16 << 20;
/// Growth counts for one to two times this long: a pod that has filled the disk can't grow any more.
const RECENT: Duration = Duration::from_secs(60);
/// The most that writable kept volumes exceed their limit: more than a fast disk takes between two measurements.
const MAX_EXCESS: u64 = 16 << 30;

/// The limit for which a pod must stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Excess {
    /// Its own, of so many bytes.
    Own(u64),
    /// The storage of its contract, together with the other pods there.
    Contract(u64),
    /// The storage limit of its owner's domain.
    Budget(Overuse),
    /// The floor of the engine's disk.
    Floor,
}

/// The disk use of pods, by their ids.
#[derive(Debug, Default)]
pub(crate) struct Accounts(BTreeMap<String, Account>);

#[derive(Debug, Default)]
struct Account {
    /// The storage that the pod has requested; 0 for none.
    request: u64,
    /// The storage of its contract.
    storage: u64,
    /// The bytes that it may write beyond its request, or beyond its share of that storage.
    allowance: u64,
    bytes: u64,
    runs: bool,
    /// Whether it has grown between its last two measurements.
    grows: bool,
    /// Its bytes at two earlier times, and the later of these times; `None` before its first measurement.
    earlier: Option<([u64; 2], Duration)>,
    /// Set from a start with kept volumes beyond its limit, until it is within the limit again.
    overdraft: Option<Overdraft>,
}

/// Kept volumes beyond their limit. The pod may run with them: otherwise its owner could neither delete nor copy the files.
#[derive(Debug, Clone, Copy)]
struct Overdraft {
    /// Their bytes at the first such start.
    first: u64,
    /// The limit of the pod in this run.
    ceiling: u64,
}

impl Account {
    /// Returns the most that it may write while the other pods of its contract take so much.
    fn limit(&self, taken: u64) -> u64 {
        let reserved = if self.request > 0 { self.request } else { self.storage.saturating_sub(taken) };
        reserved.saturating_add(self.allowance).max(LEAST_DISK)
    }

    /// Returns the bytes that it takes of its contract's storage.
    fn charge(&self) -> u64 {
        if self.beyond_request() > 0 && self.request == 0 {
            self.bytes - self.allowance
        } else {
            self.bytes.min(self.request)
        }
    }

    fn beyond_request(&self) -> u64 {
        self.bytes.saturating_sub(self.request.saturating_add(self.allowance).max(LEAST_DISK))
    }

    fn recent_growth(&self) -> u64 {
        self.earlier.map_or(0, |([oldest, _], _)| self.bytes.saturating_sub(oldest))
    }
}

impl Accounts {
    /// Notes that the containers of a pod are about to run, and returns whether they may write to its kept volumes. `kept` has the
    /// bytes of these, or `None` if the pod runs already.
    ///
    /// Each run can add the writes between two measurements. So volumes beyond the limit stay writable only until they have grown
    /// further. A worker needs no overdraft: it deletes the files of its last task.
    pub(crate) fn start(&mut self, spec: &PodSpec, allowance: u64, kept: Option<u64>, now: Duration) -> bool {
        let before = self.0.get(&spec.id).and_then(|account| account.overdraft);
        let bytes = kept.unwrap_or_default();
        let request = spec.limits.storage_bytes;
        let storage = spec.within.storage.to_units();
        let earlier = kept.map(|bytes| ([bytes; 2], now));
        let mut account =
            Account { request, storage, allowance, bytes, runs: true, grows: false, earlier, overdraft: None };
        let excess = bytes.saturating_sub(self.limit_beside_others(&spec.id, &account));
        let first = before.map_or(bytes, |before| before.first.min(bytes));
        let is_writable = excess == 0 || excess <= MAX_EXCESS && bytes - first < NOTABLE;
        if excess > 0 && !(is_writable && spec.pod.has_worker()) {
            let ceiling = if is_writable { first.saturating_add(NOTABLE) } else { bytes.saturating_add(LEAST_DISK) };
            account.overdraft = Some(Overdraft { first, ceiling });
        }
        self.0.insert(spec.id.clone(), account);
        is_writable
    }

    /// Changes the allowance of a pod.
    pub(crate) fn allow(&mut self, id: &str, allowance: u64) {
        if let Some(account) = self.0.get_mut(id) {
            account.allowance = allowance;
        }
    }

    /// Returns the most that a pod may write while it is alone.
    pub(crate) fn limit(&self, id: &str) -> u64 {
        self.0.get(id).map_or(LEAST_DISK, |account| account.limit(0))
    }

    /// Notes a measurement of a pod.
    pub(crate) fn measured(&mut self, id: &str, bytes: u64, now: Duration) {
        let is_within = self.0.get(id).is_some_and(|own| bytes <= self.limit_beside_others(id, own));
        let Some(account) = self.0.get_mut(id) else { return };
        account.grows = account.earlier.is_some() && bytes > account.bytes;
        account.earlier = match account.earlier {
            None => Some(([bytes; 2], now)),
            Some(([_, last], at)) if now.saturating_sub(at) >= RECENT => Some(([last, bytes], now)),
            recent => recent,
        };
        account.bytes = bytes;
        account.overdraft = account.overdraft.filter(|_| !is_within);
    }

    /// Notes that only the kept volumes of a pod are left.
    pub(crate) fn stopped(&mut self, id: &str, kept: u64) {
        if let Some(account) = self.0.get_mut(id) {
            (account.bytes, account.runs, account.grows) = (kept, false, false);
        }
    }

    pub(crate) fn remove(&mut self, id: &str) {
        self.0.remove(id);
    }

    /// Returns the bytes that a pod may still write; `None` before its start.
    pub(crate) fn headroom(&self, id: &str) -> Option<u64> {
        let own = self.0.get(id)?;
        let limit = own.overdraft.map_or_else(|| self.limit_beside_others(id, own), |overdraft| overdraft.ceiling);
        Some(limit.saturating_sub(own.bytes))
    }

    /// Returns the limit for which a pod must stop now; `is_pressing` if pods must make room on the engine's disk.
    pub(crate) fn verdict(&self, id: &str, is_pressing: bool) -> Option<Excess> {
        let own = self.0.get(id)?;
        let is_meant = |found: Option<(&String, &Account)>| found.is_some_and(|(other, _)| other == id);
        let sharing = self.of_contract(id).filter(|(_, account)| {
            account.runs && account.overdraft.is_none() && account.request == 0 && account.beyond_request() > 0
        });
        let filling = self.0.iter().filter(|(_, account)| {
            account.runs && (account.beyond_request() > 0 || account.recent_growth() >= NOTABLE)
        });
        if own.bytes > own.overdraft.map_or(own.limit(0), |overdraft| overdraft.ceiling) {
            Some(Excess::Own(own.limit(0)))
        } else if own.bytes > self.limit_beside_others(id, own)
            && is_meant(sharing.max_by_key(|(_, account)| (account.grows, account.bytes)))
        {
            Some(Excess::Contract(own.storage))
        } else if is_pressing
            && is_meant(filling.max_by_key(|(_, account)| (account.beyond_request(), account.recent_growth())))
        {
            Some(Excess::Floor)
        } else {
            None
        }
    }

    fn limit_beside_others(&self, id: &str, own: &Account) -> u64 {
        let others = self.of_contract(id).filter(|(other, _)| *other != id).map(|(_, account)| account.charge());
        own.limit(others.fold(0, u64::saturating_add))
    }

    fn of_contract<'a>(&'a self, id: &'a str) -> impl Iterator<Item = (&'a String, &'a Account)> {
        self.0.iter().filter(move |(other, _)| contract_of(other) == contract_of(id))
    }
}

/// Returns the part of a pod's id that names its contract.
pub(crate) fn contract_of(id: &str) -> &str {
    id.split('/').next().unwrap_or(id)
}

#[cfg(test)]
mod tests;
