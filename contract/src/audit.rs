//! Checks stored rows for `tombolo audit`: invalid promises, and contradictions between the ledgers of two parties.
//!
//! These are pure functions over signed bytes. They need no clock: a promise contains every time that it depends on.

mod removed;

use std::{collections::BTreeMap, fmt};

use kernel::{ContractId, Digest, DomainKey, Key, NodeId, Span, Time};
use rear_proto::{Contract, Order, Renewal, Reserved, Row, Signed, Table, local::Side, record::decode};

use self::removed::{Absence, Removed};
use crate::record::{ContractRecord, End, HoldRecord, OrderName, RenewalRecord};

/// The result for one ledger.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Audit {
    /// Number of contracts.
    pub contracts: usize,
    /// Number of renewals.
    pub renewals: usize,
    /// The problems found.
    pub problems: Vec<Problem>,
}

/// The result of comparing two ledgers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Comparison {
    /// The contradictions.
    pub problems: Vec<Problem>,
    /// Number of contracts that one party never used, and the other may have dropped.
    pub dropped: usize,
    /// Number of contracts that were not compared, because one party may have moved them to an archive that wasn't
    /// given together with its ledger.
    pub archived: usize,
}

/// A problem in a ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The contract concerned, if any.
    pub contract: Option<ContractId>,
    /// The kind of problem.
    pub kind: ProblemKind,
    /// A sentence that describes it.
    pub text: String,
}

/// The kinds of problems.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProblemKind {
    /// A row can't be read, or is stored under another row's key.
    Damaged,
    /// A contract has an invalid signature, price, term or start.
    BadContract,
    /// The endorsement of the seller's tunnel key was not valid when the contract started: the seller was no member
    /// of the domain, and no supernode endorsed the key.
    BadEndorsement,
    /// A relay sold a contract without a bought contract to back it, or promised more than that one does.
    BadBacking,
    /// A hold is not valid.
    BadHold,
    /// A renewal is not valid, is missing, or belongs to no contract.
    BadRenewal,
    /// One order has two contracts.
    TwoContracts,
    /// One party lacks a contract or a renewal that it should have.
    Missing,
    /// A contract is live at one party and has ended at the other.
    EndMismatch,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// One party's contracts, decoded from its rows.
#[derive(Default)]
struct DecodedLedger {
    contracts: BTreeMap<ContractId, DecodedContract>,
    renewals: BTreeMap<ContractId, BTreeMap<u32, Signed<Renewal>>>,
    holds: BTreeMap<OrderName, HoldRecord>,
    /// The first contract of each order.
    by_order: BTreeMap<Digest, ContractId>,
    removed: Removed,
    problems: Vec<Problem>,
    /// When the copy was made, if known.
    until: Option<Time>,
}

/// A copy of a ledger, to compare with another party's.
#[derive(Debug, Clone, Copy)]
pub struct LedgerCopy<'a> {
    /// The node that wrote it, if known.
    pub owner: Option<NodeId>,
    pub rows: &'a [Row],
    /// The last time recorded in the copy. Later events aren't reported as missing from it. With `None`, the copy must
    /// contain every event.
    pub until: Option<Time>,
}

/// A stored contract, decoded.
struct DecodedContract {
    record: ContractRecord,
    contract: Contract,
    order: Order,
}

impl DecodedContract {
    /// Returns the party whose ledger contains this record.
    const fn owner(&self) -> NodeId {
        match self.record.side {
            Side::Consumer => self.order.buyer,
            Side::Provider => self.order.seller,
        }
    }

    /// Returns the contract's other party.
    const fn other(&self) -> NodeId {
        match self.record.side {
            Side::Consumer => self.order.seller,
            Side::Provider => self.order.buyer,
        }
    }
}

/// Tolerance for the difference between two parties' clocks plus a message's travel time.
const CLOCKS: Span = Span::secs(30);

/// Verifies every contract, renewal and hold in these rows. If a key has several rows, the last one counts.
///
/// With a domain's key, this also verifies that each seller's tunnel key is endorsed, either by the seller's own proof
/// of membership, or by a supernode of that domain or another.
pub fn verify<'a>(rows: impl IntoIterator<Item = &'a Row>, domain: Option<&DomainKey>) -> Audit {
    let mut ledger = DecodedLedger::read(rows);
    let mut found = std::mem::take(&mut ledger.problems);

    let mut orders: BTreeMap<Digest, ContractId> = BTreeMap::new();
    for (id, stored) in &ledger.contracts {
        verify_contract(*id, stored, domain, &mut found);
        if let Some(first) = orders.insert(stored.contract.order.digest(), *id) {
            let text = format!("order {} has two contracts: {first} and {id}", stored.order.key);
            found.push(problem(*id, ProblemKind::TwoContracts, text));
        }
    }
    for (id, stored) in &ledger.contracts {
        ledger.verify_backing(*id, stored, &mut found);
    }
    for (id, renewals) in &ledger.renewals {
        verify_renewals(*id, ledger.contracts.get(id), renewals, &mut found);
    }
    for (name, hold) in &ledger.holds {
        if let Err(text) = verify_hold(name, hold) {
            found.push(Problem { contract: None, kind: ProblemKind::BadHold, text });
        }
    }

    let renewals = ledger.renewals.values().map(BTreeMap::len).sum();
    Audit { contracts: ledger.contracts.len(), renewals, problems: found }
}

/// Finds contradictions between the ledgers of two parties about their common contracts.
///
/// A contract that only the seller has is no contradiction once it has ended: the response was lost, and the contract
/// expired. A contract that only the buyer has is always a contradiction, because a seller stores a contract before it
/// responds.
///
/// If a ledger has no contracts, its owner can't be derived from the rows; use [`contradictions_of`] for that.
pub fn contradictions<'a>(
    ours: impl IntoIterator<Item = &'a Row>,
    theirs: impl IntoIterator<Item = &'a Row>,
) -> Vec<Problem> {
    contradictions_of(None, ours, None, theirs)
}

/// Like [`contradictions`], but with known owners, so that a ledger without contracts can be compared too.
pub fn contradictions_of<'a>(
    us: Option<NodeId>,
    ours: impl IntoIterator<Item = &'a Row>,
    them: Option<NodeId>,
    theirs: impl IntoIterator<Item = &'a Row>,
) -> Vec<Problem> {
    compare_all((us, DecodedLedger::read(ours)), (them, DecodedLedger::read(theirs))).problems
}

/// Like [`contradictions`], but for copies of different ages: an event after the end of a copy isn't missing from it.
pub fn contradictions_between(ours: LedgerCopy<'_>, theirs: LedgerCopy<'_>) -> Vec<Problem> {
    compare_copies(ours, theirs).problems
}

/// Like [`contradictions_between`], but also counts the contracts that one party has dropped or archived.
pub fn compare_copies(ours: LedgerCopy<'_>, theirs: LedgerCopy<'_>) -> Comparison {
    compare_all((ours.owner, DecodedLedger::read_copy(ours)), (theirs.owner, DecodedLedger::read_copy(theirs)))
}

/// Compares two ledgers, each given with its owner. An unknown owner is derived from the ledger's first contract.
fn compare_all(
    (us, ours): (Option<NodeId>, DecodedLedger),
    (them, theirs): (Option<NodeId>, DecodedLedger),
) -> Comparison {
    let us = us.or_else(|| ours.contracts.values().next().map(DecodedContract::owner));
    let them = them.or_else(|| theirs.contracts.values().next().map(DecodedContract::owner));

    let mut found = Comparison::default();
    find_missing(&ours, (them, &theirs), ("this ledger", "the other"), &mut found);
    for (id, stored) in &ours.contracts {
        if let Some(other) = theirs.contracts.get(id) {
            compare_ends(*id, (stored, &ours), (other, &theirs), &mut found.problems);
            compare_renewals(*id, stored, &ours, &theirs, &mut found.problems);
        }
    }
    find_missing(&theirs, (us, &ours), ("the other ledger", "this one"), &mut found);
    found
}

impl DecodedLedger {
    /// Decodes rows in the order in which they were written. A damaged row becomes one of the ledger's `problems`.
    fn read<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Self {
        let mut current: BTreeMap<(Table, &[u8]), &[u8]> = BTreeMap::new();
        for row in rows {
            match &row.value {
                Some(value) => current.insert((row.table, &row.key), value),
                None => current.remove(&(row.table, &row.key[..])),
            };
        }

        let mut ledger = Self::default();
        for ((table, key), value) in current {
            if let Err(text) = ledger.read_row(table, key, value) {
                ledger.problems.push(Problem { contract: None, kind: ProblemKind::Damaged, text });
            }
        }
        ledger
    }

    fn read_copy(copy: LedgerCopy<'_>) -> Self {
        Self { until: copy.until, ..Self::read(copy.rows) }
    }

    fn read_row(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), String> {
        match table {
            Table::Contracts => {
                let record: ContractRecord = decode(table, value).map_err(|error| error.to_string())?;
                let Some(contract) = record.contract.claimed().cloned() else {
                    return Err(damaged(table, "contains no contract"));
                };
                let Some(order) = contract.order.claimed().cloned() else {
                    return Err(damaged(table, "contains a contract without an order"));
                };
                let id = ContractId::from(record.contract.digest());
                if id.as_bytes() != key {
                    return Err(damaged(table, &format!("contains contract {id} under the wrong key")));
                }
                self.by_order.entry(contract.order.digest()).or_insert(id);
                self.contracts.insert(id, DecodedContract { record, contract, order });
            }
            Table::Renewals => {
                let RenewalRecord { renewal } = decode(table, value).map_err(|error| error.to_string())?;
                let Some((id, number)) = key.split_first_chunk::<16>() else {
                    return Err(damaged(table, "has a key that is too short"));
                };
                let Ok(number) = number.try_into() else {
                    return Err(damaged(table, "has a key that is not valid for a renewal"));
                };
                self.renewals.entry(ContractId(*id)).or_default().insert(u32::from_be_bytes(number), renewal);
            }
            Table::Reservations => {
                let hold: HoldRecord = decode(table, value).map_err(|error| error.to_string())?;
                let Some(name) = OrderName::from_bytes(key) else {
                    return Err(damaged(table, "has a key that is not valid for an order"));
                };
                self.holds.insert(name, hold);
            }
            Table::Starts => self.removed.read_row(key, value)?,
            _ => {}
        }
        Ok(())
    }

    /// Returns when a contract ends with its renewals, by its seller's clock.
    fn end(&self, id: &ContractId, contract: &Contract) -> Time {
        let renewals = self.renewals.get(id).into_iter().flat_map(BTreeMap::values);
        let renewed = renewals.filter_map(|renewal| renewal.claimed()).map(|renewal| renewal.term);
        contract.start + renewed.fold(contract.term, Span::plus)
    }

    /// Verifies that the contract which a relay bought (the back one) covers the contract that it sold (the front one).
    fn verify_backing(&self, id: ContractId, front: &DecodedContract, found: &mut Vec<Problem>) {
        // Only the relay's own ledger has the back contract.
        if front.record.side != Side::Provider {
            return;
        }
        let Some(digest) = front.contract.backed_by else { return };
        let back_id = ContractId::from(digest);
        let Some(back) = self.contracts.get(&back_id).filter(|back| back.record.side == Side::Consumer) else {
            let text = format!(
                "contract {id} resells the capacity of contract {back_id}, but the ledger has no record that this \
                 node bought that capacity"
            );
            found.push(problem(id, ProblemKind::BadBacking, text));
            return;
        };

        if front.order.partition != back.order.partition {
            let text = format!(
                "contract {id} resells the capacity bought under contract {back_id}, so both must be for the same \
                 amounts of resources, but the amounts differ"
            );
            found.push(problem(id, ProblemKind::BadBacking, text));
        }

        // Each contract's times are by the clock of its own seller, so allow for a difference between the two clocks.
        if front.contract.start + CLOCKS < back.contract.start {
            let text = format!(
                "contract {id} resells the capacity bought under contract {back_id}, but starts before it, when this \
                 node doesn't have the capacity yet"
            );
            found.push(problem(id, ProblemKind::BadBacking, text));
        }
        if self.end(&id, &front.contract) > self.end(&back_id, &back.contract) + CLOCKS {
            let text = format!(
                "contract {id} resells the capacity bought under contract {back_id}, but ends after it, when this \
                 node no longer has the capacity"
            );
            found.push(problem(id, ProblemKind::BadBacking, text));
        }

        if back.contract.price.within(&front.contract.price) != Some(true) {
            let text = format!(
                "contract {id} resells the capacity bought under contract {back_id}, but has a lower price than this \
                 node pays for that capacity"
            );
            found.push(problem(id, ProblemKind::BadBacking, text));
        }
        if front.contract.tunnel_key != back.contract.tunnel_key || front.order.tunnel_key != back.order.tunnel_key {
            let text = format!(
                "contract {id} resells the capacity bought under contract {back_id}, but the two contracts name \
                 different encryption keys; the keys must match for traffic between the borrower and the provider to \
                 be encrypted from end to end"
            );
            found.push(problem(id, ProblemKind::BadBacking, text));
        }
    }

    /// Returns whether this copy is recent enough to contain an event at that time.
    fn covers(&self, at: Time) -> bool {
        self.until.is_none_or(|until| at + CLOCKS <= until)
    }
}

fn problem(contract: ContractId, kind: ProblemKind, text: String) -> Problem {
    Problem { contract: Some(contract), kind, text }
}

/// Returns the text for a damaged row.
fn damaged(table: Table, what: &str) -> String {
    format!("a row of table '{}' {what}", table.name())
}

fn verify_contract(id: ContractId, stored: &DecodedContract, domain: Option<&DomainKey>, found: &mut Vec<Problem>) {
    let DecodedContract { record, contract, order } = stored;
    if let Err(error) = Contract::verify(&record.contract, &order.buyer, &order.seller) {
        found.push(problem(id, ProblemKind::BadContract, format!("contract {id} is not valid: {error}")));
    }

    let Some(domain) = domain else { return };
    // Every other domain counts as a partner here, so that any domain's supernode may have endorsed the key.
    let endorsed =
        contract.endorsement.verify(&contract.tunnel_key, &order.seller, domain, |_: &DomainKey| true, contract.start);
    if let Err(error) = endorsed {
        let text = format!(
            "the provider's encryption key in contract {id} had no valid proof of ownership when the contract \
             started: {error}"
        );
        found.push(problem(id, ProblemKind::BadEndorsement, text));
    }
}

/// Verifies that a contract's renewals are numbered without gaps, and that each was validly signed during the term.
fn verify_renewals(
    id: ContractId,
    stored: Option<&DecodedContract>,
    renewals: &BTreeMap<u32, Signed<Renewal>>,
    found: &mut Vec<Problem>,
) {
    let Some(DecodedContract { record, contract, order }) = stored else {
        let text = format!("renewals of contract {id} exist, but the contract is missing");
        found.push(problem(id, ProblemKind::BadRenewal, text));
        return;
    };

    let mut end: Time = contract.start + contract.term;
    for (next, (n, signed)) in (1u32..).zip(renewals) {
        if *n != next {
            found.push(problem(id, ProblemKind::BadRenewal, format!("renewal {next} of contract {id} is missing")));
            return;
        }

        let text = match Renewal::verify(signed, &record.contract.digest(), &order.buyer, &order.seller) {
            Ok((_, request)) if request.n != *n => {
                format!("renewal {n} of contract {id} was signed as renewal {}", request.n)
            }
            Ok((renewal, _)) if renewal.at > end || renewal.at < contract.start => {
                format!("renewal {n} of contract {id} was signed outside the contract's term")
            }
            Ok((renewal, _)) => {
                end = end + renewal.term;
                continue;
            }
            Err(error) => format!("renewal {n} of contract {id} is not valid: {error}"),
        };
        found.push(problem(id, ProblemKind::BadRenewal, text));
    }
}

/// Verifies a hold that is stored under this name. The error describes what is wrong with it.
fn verify_hold(name: &OrderName, hold: &HoldRecord) -> Result<(), String> {
    let key: Key = name.key;
    let signed = hold.reserved.claimed().map(|reserved| &reserved.order);
    let order = signed.and_then(Signed::claimed);
    let (Some(signed), Some(order)) = (signed, order) else {
        return Err(format!("cannot read the signed record of reservation {key}"));
    };

    if order.buyer != name.buyer || order.key != key {
        return Err(format!("the signed record of reservation {key} belongs to another order"));
    }
    if let Err(error) = Reserved::verify(&hold.reserved, signed, &order.buyer, &order.seller) {
        return Err(format!("the signed record of reservation {key} is not valid: {error}"));
    }
    Ok(())
}

/// Finds the contracts in `ledger` that the ledger `other` lacks, although its `owner` is their other party.
///
/// `here` and `there` are what the two ledgers are called in the problems' texts.
fn find_missing(
    ledger: &DecodedLedger,
    (owner, other): (Option<NodeId>, &DecodedLedger),
    (here, there): (&str, &str),
    found: &mut Comparison,
) {
    let mut archived = 0;
    for (id, stored) in &ledger.contracts {
        if Some(stored.other()) != owner || other.contracts.contains_key(id) {
            continue;
        }
        if let Some(second) = other.by_order.get(&stored.contract.order.digest()) {
            let key = stored.order.key;
            let text = format!("order {key} has two different contracts: {id} in {here} and {second} in {there}");
            found.problems.push(problem(*id, ProblemKind::TwoContracts, text));
            continue;
        }
        // A copy that is older than the contract can't contain it.
        if !other.covers(stored.contract.start) {
            continue;
        }

        let text = match stored.record.side {
            Side::Consumer => {
                format!("contract {id} is in {here} (the borrower's), but missing in {there} (the provider's)")
            }
            Side::Provider if stored.record.end.is_none() => {
                format!("contract {id} is live in {here} (the provider's), but missing in {there} (the borrower's)")
            }
            // The response may have been lost, so that the contract ended without the buyer ever seeing it.
            Side::Provider => continue,
        };
        match other.removed.explain(stored, ledger) {
            Some(Absence::Dropped) => found.dropped += 1,
            Some(Absence::Archived) => archived += 1,
            None => found.problems.push(problem(*id, ProblemKind::Missing, text)),
        }
    }

    found.archived += archived;
    let most = other.removed.archived();
    if archived > most {
        let text = format!(
            "{archived} contracts of {here} are missing in {there}. They can't all have been archived, because only \
             {most} contracts were moved from {there} to archives"
        );
        found.problems.push(Problem { contract: None, kind: ProblemKind::Missing, text });
    }
}

/// Reports a contract that has ended in one ledger, but is live in the other although that one should know of the end.
fn compare_ends(
    id: ContractId,
    (ours, our_ledger): (&DecodedContract, &DecodedLedger),
    (theirs, their_ledger): (&DecodedContract, &DecodedLedger),
    found: &mut Vec<Problem>,
) {
    let text = match (&ours.record.end, &theirs.record.end) {
        (None, Some(end)) if should_know_of_end(our_ledger, &ours.contract, end) => {
            format!("contract {id} is live in this ledger, but has ended in the other: {}", end.reason.name())
        }
        (Some(end), None) if should_know_of_end(their_ledger, &ours.contract, end) => {
            format!("contract {id} has ended in this ledger ({}), but is live in the other", end.reason.name())
        }
        _ => return,
    };
    found.push(problem(id, ProblemKind::EndMismatch, text));
}

/// Returns whether `ledger` should contain the end of a contract, given the other party's record `end` of it.
fn should_know_of_end(ledger: &DecodedLedger, contract: &Contract, end: &End) -> bool {
    // If the contract lasts without contact, the parties may have been out of contact ever since the end.
    let may_be_unaware = end.untold && contract.away().is_some();
    ledger.covers(end.at) && !may_be_unaware
}

/// Reports the renewals in the buyer's ledger that the seller's ledger lacks, or has in a different form. A renewal
/// that only the seller has is no contradiction, since the response may have been lost.
fn compare_renewals(
    id: ContractId,
    stored: &DecodedContract,
    ours: &DecodedLedger,
    theirs: &DecodedLedger,
    found: &mut Vec<Problem>,
) {
    let (buyer, seller) = match stored.record.side {
        Side::Consumer => (ours, theirs),
        Side::Provider => (theirs, ours),
    };

    let at_seller = seller.renewals.get(&id);
    for (n, renewal) in buyer.renewals.get(&id).into_iter().flatten() {
        match at_seller.and_then(|renewals| renewals.get(n)) {
            Some(other) if other.digest() == renewal.digest() => {}
            Some(_) => {
                let text = format!("renewal {n} of contract {id} differs between the two ledgers");
                found.push(problem(id, ProblemKind::TwoContracts, text));
            }
            // The seller's copy is older than the renewal.
            None if renewal.claimed().is_some_and(|renewal| !seller.covers(renewal.at)) => {}
            None => {
                let text =
                    format!("renewal {n} of contract {id} is in the borrower's ledger, but missing in the provider's");
                found.push(problem(id, ProblemKind::Missing, text));
            }
        }
    }
}
