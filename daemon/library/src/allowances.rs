//! Decides whether the files of a borrower's workload may enter this node's library.
//!
//! The *room* is the space that the owner's files leave. Borrowers together leave one part of it to the owner. A single borrower, and
//! any contract beyond its allowance, leaves another part to the other borrowers. A file counts once for each
//! [sender](crate::senders), however many of its workloads use it.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, Key, NodeId, Span, readable_size};
use library::{for_one, kept_part};
use rear_proto::{Code, Refusal, data::StorageBudget};
use vfabric::messages::Instance;

/// The limits for the files of borrowers.
#[derive(Debug, Clone, Copy)]
pub struct FileLimits {
    /// The allowance of a contract that has less storage, in bytes.
    pub least_allowance: u64,
    /// The size of each kept part, in per cent of the room.
    pub kept_share: u8,
}

/// Blobs with their senders, and the sizes that manifests state. A false size makes another entry, so it can't change the account of
/// others.
pub(super) type Blobs = BTreeSet<(Key, Digest, u64)>;

/// A workload of a borrower.
#[derive(Debug, Clone)]
pub(super) struct Claimant {
    pub(super) instance: Instance,
    pub(super) borrower: NodeId,
    /// Tells the versions of the workload apart.
    pub(super) program: Digest,
    /// The storage of its contract, in bytes.
    pub(super) storage: u64,
    pub(super) budget: Option<StorageBudget>,
}

/// The blobs that the workloads of borrowers use, or are copying, each with its claimant.
#[derive(Debug, Default)]
pub(super) struct Claims(BTreeMap<Instance, (Claimant, Blobs)>);

impl Claims {
    /// Forgets the workloads that are gone.
    pub(super) fn retain(&mut self, hosted: &BTreeSet<Instance>) {
        self.0.retain(|instance, _| hosted.contains(instance));
    }

    /// Forgets the former version of a workload that was changed in its place.
    pub(super) fn forget_former(&mut self, by: &Claimant) {
        self.0.retain(|instance, (known, _)| *instance != by.instance || known.program == by.program);
    }

    /// Adds blobs to those of a workload, also beyond the limits.
    pub(super) fn note(&mut self, by: &Claimant, wanted: &Blobs) {
        self.0.entry(by.instance.clone()).or_insert_with(|| (by.clone(), Blobs::new())).1.extend(wanted);
    }

    /// Returns the blobs of all workloads, with `wanted`.
    pub(super) fn all(&self, wanted: &Blobs) -> Blobs {
        self.with(wanted, |_| true)
    }

    /// Adds blobs to those of a workload, if they fit into `room`, which includes the space that all of them take already.
    ///
    /// # Errors
    /// `Storage`, with a sentence for the borrower. It has a time for a retry if they only have to wait for other workloads.
    pub(super) fn add(&mut self, by: &Claimant, wanted: &Blobs, room: u64, limits: FileLimits) -> Result<(), Refusal> {
        let Some(obstacle) = self.obstacle(by, wanted, room, limits) else {
            self.note(by, wanted);
            return Ok(());
        };
        let alone = Self(self.0.get(&by.instance).map(|own| (by.instance.clone(), own.clone())).into_iter().collect());
        if let Some(obstacle) = alone.obstacle(by, wanted, room, limits) {
            let text = format!("{obstacle}: leave some files out, or ask the provider for more space");
            return Err(Refusal::new(Code::Storage, text));
        }
        let mut refusal = Refusal::new(Code::Storage, format!("waiting for other workloads to end, since {obstacle}"));
        refusal.retry_after = Some(Span::ZERO);
        Err(refusal)
    }

    /// Returns why blobs don't fit, if they don't.
    fn obstacle(&self, by: &Claimant, wanted: &Blobs, room: u64, limits: FileLimits) -> Option<String> {
        let all = bytes(&self.all(wanted));
        if all <= bytes(&self.all(&Blobs::new())) {
            return None;
        }
        let exceeds = |needed, most, limit: &str| {
            (needed > most)
                .then(|| format!("the files need {}, but {limit} {}", readable_size(needed), readable_size(most)))
        };
        let of_budget = || {
            let budget = by.budget?;
            let needed = bytes(&self.with(wanted, |claim| claim.budget.is_some_and(|other| other.id == budget.id)));
            exceeds(needed, budget.limit, "your storage limit is")
        };
        let for_all = room - kept_part(room, limits.kept_share);
        let for_one = for_one(room, limits.kept_share);
        let of_contract = bytes(&self.with(wanted, |claim| claim.instance.allocation == by.instance.allocation));
        let of_borrower = bytes(&self.with(wanted, |claim| claim.borrower == by.borrower));
        let allowance = by.storage.max(limits.least_allowance);
        of_budget()
            .or_else(|| {
                exceeds(of_borrower, for_one, "in the provider's library (library.size), one borrower may use at most")
            })
            .or_else(|| (all > for_all).then(|| "other borrowers have filled the provider's library".to_owned()))
            .or_else(|| {
                exceeds(of_contract, allowance, "unless you request more storage, they may have")
                    .filter(|_| all > for_one)
            })
    }

    fn with(&self, wanted: &Blobs, is_meant: impl Fn(&Claimant) -> bool) -> Blobs {
        let meant = self.0.values().filter(|(claimant, _)| is_meant(claimant));
        meant.flat_map(|(_, blobs)| blobs).chain(wanted).copied().collect()
    }
}

fn bytes(blobs: &Blobs) -> u64 {
    blobs.iter().fold(0, |sum, (_, _, size)| sum.saturating_add(*size))
}

#[cfg(test)]
mod tests {
    use kernel::AllocationId;

    use super::*;

    const ROOM: u64 = 1000;

    /// Claims one file for a workload; returns the sentence of a refusal.
    fn claim(claims: &mut Claims, borrower: u8, contract: u8, storage: u64, file: &str, size: u64) -> Option<String> {
        let instance = Instance { allocation: AllocationId([contract; 16]), workload: file.to_owned() };
        let by = Claimant {
            instance,
            borrower: NodeId([borrower; 32]),
            program: Digest::of(b"first"),
            budget: None,
            storage,
        };
        let wanted = [(Key([borrower; 16]), Digest::of(file.as_bytes()), size)];
        let limits = FileLimits { least_allowance: 20, kept_share: 10 };
        claims.add(&by, &wanted.into(), ROOM, limits).err().map(|refusal| refusal.text())
    }

    #[test]
    fn one_borrower_leaves_room_for_others_whatever_it_has_bought() {
        let mut claims = Claims::default();
        assert!(
            claim(&mut claims, 1, 1, ROOM, "huge", 801)
                .is_some_and(|why| why.contains("one borrower may use at most 800"))
        );
        assert_eq!(claim(&mut claims, 1, 1, 0, "model", 800), None);
        assert!(claim(&mut claims, 1, 2, ROOM, "more", 1).is_some());
        assert_eq!(claim(&mut claims, 2, 3, 0, "small", 20), None);
    }

    #[test]
    fn files_only_wait_if_they_would_fit_alone() {
        let mut claims = Claims::default();
        assert_eq!(claim(&mut claims, 1, 1, 0, "first", 500), None);
        assert!(claim(&mut claims, 1, 2, 0, "second", 500).is_some_and(|why| why.starts_with("waiting")));
        assert!(claim(&mut claims, 1, 2, 0, "third", 801).is_some_and(|why| why.starts_with("the files need 801 B")));
    }

    #[test]
    fn files_of_the_former_version_of_a_workload_do_not_count() {
        let mut claims = Claims::default();
        assert_eq!(claim(&mut claims, 1, 1, 0, "model", 800), None);
        let instance = Instance { allocation: AllocationId([1; 16]), workload: "model".to_owned() };
        let mut by =
            Claimant { instance, borrower: NodeId([1; 32]), program: Digest::of(b"first"), budget: None, storage: 0 };
        claims.forget_former(&by);
        assert_eq!(bytes(&claims.all(&Blobs::new())), 800);
        by.program = Digest::of(b"second");
        claims.forget_former(&by);
        assert_eq!(bytes(&claims.all(&Blobs::new())), 0);
    }

    #[test]
    fn the_last_room_is_for_contracts_within_their_allowance() {
        let mut claims = Claims::default();
        assert_eq!(claim(&mut claims, 1, 1, 0, "model", 790), None);
        assert_eq!(claim(&mut claims, 2, 2, 0, "first", 15), None);
        assert!(claim(&mut claims, 2, 2, 0, "second", 15).is_some_and(|why| why.contains("request more storage")));
        assert_eq!(claim(&mut claims, 2, 3, 50, "second", 50), None);
    }

    #[test]
    fn borrowers_together_leave_a_part_to_the_owner_until_a_workload_ends() {
        let mut claims = Claims::default();
        assert_eq!(claim(&mut claims, 1, 1, ROOM, "first", 450), None);
        assert_eq!(claim(&mut claims, 2, 2, ROOM, "second", 450), None);
        assert!(claim(&mut claims, 3, 3, ROOM, "third", 1).is_some_and(|why| why.contains("other borrowers")));
        assert_eq!(claim(&mut claims, 1, 4, 0, "first", 450), None, "its own file takes no more room");
        assert_eq!(claim(&mut claims, 3, 3, 0, "first", 450), claim(&mut claims, 3, 3, 0, "other", 450));
        claims.retain(&BTreeSet::new());
        assert_eq!(claim(&mut claims, 3, 3, 0, "third", 800), None);
    }

    #[test]
    fn files_of_all_contracts_with_one_budget_must_fit_its_limit() {
        let mut claims = Claims::default();
        let fits = [(1, 1), (2, 1), (3, 2)].map(|(contract, budget)| {
            let instance = Instance { allocation: AllocationId([contract; 16]), workload: "web".to_owned() };
            let budget = Some(StorageBudget::new(Key([budget; 16]), 100, 0));
            let by = Claimant { instance, borrower: NodeId([1; 32]), program: Digest::of(b""), storage: 0, budget };
            let limits = FileLimits { least_allowance: 20, kept_share: 10 };
            claims.add(&by, &[(Key([1; 16]), Digest::of(&[contract]), 60)].into(), ROOM, limits).is_ok()
        });
        assert_eq!(fits, [true, false, true]);
    }
}
