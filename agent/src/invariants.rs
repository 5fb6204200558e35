//! The invariants, each written once, with the scope in which it can be checked.
//!
//! The documentation of each check begins with the invariant's number, which a [`Violation`] repeats, and one of these
//! scopes:
//!
//! - *node*: the invariant holds on one node, after each event.
//! - *world*: it holds between nodes that know each other's contracts.
//! - *quiet*: it holds once nothing is pending and all leases have passed.

use std::collections::BTreeMap;

use kernel::{ContractId, Digest, DomainKey, FlavourId, Key, NodeId, Quantity, QueryId, Resource, Resources, Time};
use rear::Status;
use rear_proto::{local::Side, operator::ZoneId};

use crate::managers::Managers;

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invariant {number}: {what}")]
pub struct Violation {
    /// Number of the invariant in the design.
    pub number: u8,
    /// The violation, with the objects concerned.
    pub what: String,
}

/// 1 and 6, *node*: no grant exceeded the free amount of any resource when it was made, nor the quota of the partner
/// that it was made to.
///
/// So the taken part of a flavour never grows beyond the flavour's base, and a partner's part of a zone never grows
/// beyond its quota. Either may stay beyond it, because an operator can reduce base and quota below earlier grants.
/// The storage of kept data, and of orders that return to it, is exempt.
#[derive(Debug, Default)]
pub struct Grants {
    taken: BTreeMap<FlavourId, Resources>,
    used: BTreeMap<(DomainKey, ZoneId), Resources>,
}

impl Grants {
    /// Checks the grants made since the last check.
    ///
    /// # Errors
    /// The first oversold flavour, or the first partner over its quota.
    pub fn check(&mut self, managers: &Managers) -> Result<(), Violation> {
        let mut taken = BTreeMap::new();
        for book in managers.rear.books() {
            let granted = without_storage(&book.taken, book.for_data);
            // Capacity taken before the first check is accepted.
            let before = self.taken.get(&book.flavour).copied().unwrap_or(granted);
            if let Some(over) = new_excess(&book.base, &before, &granted) {
                return Err(Violation { number: 1, what: format!("flavour {}: {over}", book.flavour) });
            }
            taken.insert(book.flavour, granted);
        }
        self.taken = taken;
        self.check_quotas(managers)
    }

    fn check_quotas(&mut self, managers: &Managers) -> Result<(), Violation> {
        let federation = &managers.federation;
        let mut all = BTreeMap::new();
        for (partner, relationship) in federation.interconnect().relationships() {
            for (zone, _) in federation.interconnect().zones() {
                let used = without_storage(
                    &federation.zones().taken(partner, zone),
                    federation.zones().returned_storage(partner, zone),
                );
                if used.is_zero() {
                    continue;
                }

                let before = self.used.get(&(*partner, zone.clone())).copied().unwrap_or(used);
                if let Some(over) = new_excess(&relationship.quota(zone).limit, &before, &used) {
                    let what = format!("partner {} in zone {zone}: {over}", relationship.name());
                    return Err(Violation { number: 6, what });
                }
                all.insert((*partner, zone.clone()), used);
            }
        }
        self.used = all;
        Ok(())
    }
}

const fn without_storage(all: &Resources, exempt: Quantity) -> Resources {
    Resources { storage: all.storage.saturating_sub(exempt), ..*all }
}

/// Describes the first resource of `taken` that exceeds `most` and has grown since `before`.
fn new_excess(most: &Resources, before: &Resources, taken: &Resources) -> Option<String> {
    for resource in Resource::ALL {
        let amount = taken.of(resource);
        let limit = most.of(resource);
        if amount > limit && amount > before.of(resource) {
            return Some(format!("{resource} usage ({amount}) exceeds the limit of {limit}"));
        }
    }
    None
}

/// 6, *node*: everything that a partner has bought here from zones was counted against its quotas.
///
/// `of` returns the partner that a node belongs to. The check is valid if partners see only offers in zones.
///
/// # Errors
/// The first partner that has bought more than was counted.
pub fn check_accounted(managers: &Managers, of: impl Fn(&NodeId) -> Option<DomainKey>) -> Result<(), Violation> {
    let mut sold: BTreeMap<DomainKey, Resources> = BTreeMap::new();
    for contract in managers.contract.contracts() {
        if contract.state.is_live()
            && contract.role == Side::Provider
            && let Some(partner) = of(&contract.buyer)
        {
            let total = sold.entry(partner).or_default();
            *total = total.saturating_add(&contract.partition);
        }
    }

    for (partner, sold) in sold {
        let mut taken = Resources::default();
        for (zone, _) in managers.federation.interconnect().zones() {
            taken = taken.saturating_add(&managers.federation.zones().taken(&partner, zone));
        }
        if let Err(short) = taken.holds(&sold) {
            let what = format!(
                "partner {partner} has bought more capacity than this node has counted against the partner's quotas: \
                 {short}"
            );
            return Err(Violation { number: 6, what });
        }
    }
    Ok(())
}

/// 4, *world*: both parties of a contract have the same bytes, and each order has only one contract.
///
/// # Errors
/// The first order with two different contracts.
pub fn check_agreement(nodes: &[&Managers]) -> Result<(), Violation> {
    // Match contracts by their orders. A contract's id is derived from its bytes, so two copies that differ would also
    // have different ids.
    let mut known: BTreeMap<(NodeId, Key), Digest> = BTreeMap::new();
    for managers in nodes {
        for contract in managers.contract.contracts() {
            let digest = *known.entry((contract.buyer, contract.key)).or_insert(contract.digest);
            if digest != contract.digest {
                let what = format!("order {} has two contracts: {digest} and {}", contract.key, contract.digest);
                return Err(Violation { number: 4, what });
            }
        }
    }
    Ok(())
}

/// 4, *quiet*: a contract is live at both parties or at neither.
///
/// # Errors
/// The first contract that is live at one party alone.
pub fn check_both_or_neither(nodes: &[&Managers]) -> Result<(), Violation> {
    let mut lives: BTreeMap<ContractId, Vec<&'static str>> = BTreeMap::new();
    for managers in nodes {
        for contract in managers.contract.contracts().filter(|contract| contract.state.is_live()) {
            lives.entry(contract.id).or_default().push(contract.role.name());
        }
    }
    match lives.into_iter().find(|(_, parties)| parties.len() != 2) {
        None => Ok(()),
        Some((contract, parties)) => {
            let what = format!("contract {contract} is live only on the side of the {}", parties.join(" and "));
            Err(Violation { number: 4, what })
        }
    }
}

/// 4, *quiet*: at a relay, the contract it sold and the one that backs it are both live or both ended, and one
/// allocation of type Forwarding exists for the two.
///
/// # Errors
/// The first contract without its counterpart.
pub fn check_relay(managers: &Managers) -> Result<(), Violation> {
    let live: Vec<_> = managers.contract.contracts().filter(|contract| contract.state.is_live()).collect();

    // For the digest of each bought contract that is resold, the sold contract that it backs.
    let mut backs: BTreeMap<Digest, ContractId> = BTreeMap::new();
    for front in live.iter().filter(|contract| contract.role == Side::Provider) {
        let Some(backed_by) = front.backed_by else { continue };
        if !live.iter().any(|back| back.role == Side::Consumer && back.digest == backed_by) {
            let what = format!(
                "contract {} is still in force, but the purchased contract whose capacity it resells is not",
                front.id
            );
            return Err(Violation { number: 4, what });
        }
        if let Some(other) = backs.insert(backed_by, front.id) {
            let what =
                format!("contracts {other} and {} both resell the capacity of the same purchased contract", front.id);
            return Err(Violation { number: 4, what });
        }
    }

    let chains = backs.len();
    let allocations =
        managers.rear.living().filter(|allocation| matches!(allocation.role, rear::Role::Forwarding { .. })).count();
    if chains != allocations {
        let what = format!(
            "there are {chains} relayed contracts but {allocations} allocations of type Forwarding; \
             the numbers must be equal"
        );
        return Err(Violation { number: 4, what });
    }

    // A bought contract that this node does not use itself must back a sold contract.
    for back in live.iter().filter(|contract| contract.role == Side::Consumer) {
        let is_used = managers.rear.living().any(|allocation| allocation.contract == Some(back.id));
        if !is_used && !backs.contains_key(&back.digest) {
            let what = format!("contract {} was bought, but is neither used nor resold", back.id);
            return Err(Violation { number: 4, what });
        }
    }
    Ok(())
}

/// 2, *world*: returns the contracts with an active virtual node, but no active allocation of type Node at the other
/// end of the chain of contracts.
///
/// This may last for a lease; then both have ended, or both are active again. Chains with a node that is not in
/// `nodes` are ignored.
pub fn without_far_end(nodes: &[&Managers]) -> Vec<ContractId> {
    // For the digest of each contract: its seller, the digest of the contract that backs it, and its id.
    let mut sellers: BTreeMap<Digest, (&Managers, Option<Digest>, ContractId)> = BTreeMap::new();
    for managers in nodes {
        for contract in managers.contract.contracts().filter(|contract| contract.role == Side::Provider) {
            sellers.insert(contract.digest, (managers, contract.backed_by, contract.id));
        }
    }

    let mut unmatched = Vec::new();
    for managers in nodes {
        for contract in managers.contract.contracts().filter(|contract| contract.role == Side::Consumer) {
            let has_active_virtual_node = managers.rear.living().any(|allocation| {
                matches!(allocation.role, rear::Role::VirtualNode { .. })
                    && allocation.contract == Some(contract.id)
                    && allocation.status == Status::Active
            });
            if !has_active_virtual_node {
                continue;
            }

            // Follow the chain through the relays to the provider. Each contract names the digest of the one that backs
            // it, so there can't be a cycle.
            let mut digest = contract.digest;
            while let Some(&(seller, backed_by, id)) = sellers.get(&digest) {
                let Some(next) = backed_by else {
                    if !has_active_allocation(seller, id) {
                        unmatched.push(contract.id);
                    }
                    break;
                };
                digest = next;
            }
        }
    }
    unmatched
}

fn has_active_allocation(managers: &Managers, contract: ContractId) -> bool {
    managers
        .rear
        .living()
        .any(|allocation| allocation.contract == Some(contract) && allocation.status == Status::Active)
}

/// 5, *world*: a node sees only those flavours of another domain that this domain shows to the node's own domain.
///
/// `shows` returns whether a domain shows a flavour, by its origin, to domain `own_domain`.
///
/// # Errors
/// The first flavour that the node should not see.
pub fn check_exposed(
    managers: &Managers,
    now: Time,
    own_domain: &DomainKey,
    shows: impl Fn(&DomainKey, &FlavourId) -> bool,
) -> Result<(), Violation> {
    for candidate in managers.discovery.candidates(now) {
        let flavour = candidate.flavour;
        let is_foreign = flavour.domain.key != *own_domain;
        if is_foreign && !shows(&flavour.domain.key, &flavour.origin) {
            let what = format!(
                "flavour {} of domain {} is visible to domain {own_domain}, which it is not shared with",
                flavour.id, flavour.domain.key
            );
            return Err(Violation { number: 5, what });
        }
    }
    Ok(())
}

/// 9, *node*: no query visits a node twice. If the same requester repeats a query, it gets the same response. Any other
/// requester is told that the query has gone round in a loop.
#[derive(Debug, Default)]
pub struct Queries {
    /// The queries that were answered since the last call of `turn`, each with its first requester.
    answered: BTreeMap<QueryId, NodeId>,
    /// The same for the period before that call.
    before: BTreeMap<QueryId, NodeId>,
}

impl Queries {
    /// Records that a query was answered with a list.
    ///
    /// # Errors
    /// When it was answered before, to another requester.
    pub fn answer(&mut self, query: QueryId, asker: NodeId) -> Result<(), Violation> {
        let known = self.before.get(&query).copied();
        let first = *self.answered.entry(query).or_insert(known.unwrap_or(asker));
        if first == asker {
            return Ok(());
        }
        Err(Violation { number: 9, what: format!("query {query} was answered for {first}, and again for {asker}") })
    }

    /// Starts a new period, and forgets the queries that were not answered in the period that has just ended. No query
    /// circulates for long, so older queries don't matter.
    pub fn turn(&mut self) {
        self.before = std::mem::take(&mut self.answered);
    }
}

/// 3, *quiet*: no capacity is taken, and every flavour is complete again.
///
/// # Errors
/// The first allocation, flavour, contract or router that shows otherwise.
pub fn check_nothing_held(managers: &Managers) -> Result<(), Violation> {
    if let Some(allocation) = managers.rear.living().next() {
        let what = format!("allocation {} ({}) was not released", allocation.id, allocation.role.name());
        return Err(Violation { number: 3, what });
    }
    if let Some(book) = managers.rear.books().find(|book| !book.taken.is_zero() || book.available != book.base) {
        let what = format!("flavour {}: only {} of {} available", book.flavour, book.available, book.base);
        return Err(Violation { number: 3, what });
    }
    if let Some(contract) = managers.contract.contracts().find(|contract| contract.state.is_live()) {
        let what = format!("contract {} is still {}", contract.id, contract.state.name());
        return Err(Violation { number: 3, what });
    }
    if let Some(router) = managers.network.routers().next() {
        let what = format!("the router of contract {} still exists", router.contract);
        return Err(Violation { number: 3, what });
    }
    Ok(())
}
