//! Decides about listings, reservations and purchases.
//!
//! ```text
//!  reserved ── purchase ─► signed ── its node is deleted, or its contract ends ─► ended
//!     └── it expires, or its purchase fails ─────────────────────────────────────►┘
//! ```
//! A transaction has the id of the intent that buys its capacity. A reservation counts as a virtual node and against its offer,
//! but only in this book: callers prove no identity, so they must not block the capacity of providers.

use std::collections::{BTreeMap, VecDeque};

use daemon_virtual_nodes::ordered_name;
use kernel::{ContractId, DomainKey, FlavourId, IntentId, Resources, Span, Time};
use orchestrator::intent::{Constraints, Intent};
use rear_proto::{flavour::Flavour, price::Rate};
use serde::{Deserialize, Serialize};
use virtual_node::{ClaimPhase, Limits, NodeClaim, capacity_intent, node_name};

use crate::{
    failure::Failure,
    filter::Filter,
    flavours::{self, ListedId, describe},
    messages::{self, Contract, Credentials, Identity, Order, Transaction, timestamp},
    parts,
};

/// How long a reservation lasts: enough for a person who purchases by hand.
pub(crate) const RESERVED_FOR: Span = Span::secs(300);
/// The most reservations at a time, even if more virtual nodes are allowed.
pub(crate) const MAX_RESERVED: usize = 64;
/// The number of ended transactions that are remembered; older ones are unknown.
pub(crate) const MAX_ENDED: usize = 256;
/// The most flavours of a listing. FLUIDOS makes an object of each, and never deletes it.
pub(crate) const MAX_LISTED: usize = 32;
/// The most bytes of each text with which a buyer describes itself: those of a host name with a port.
const MAX_TEXT: usize = 260;
/// By how many per cent a contract may exceed the reserved price, since each relay rounds up.
const TOLERANCE_PERCENT: u64 = 1;
/// The stated life of a contract, which is renewed every hour: by default, providers renew for so long.
const LIFE: Span = Span::secs(365 * 86_400);

/// The state of the node on which decisions depend.
pub(crate) struct Observed<'a> {
    pub(crate) now: Time,
    /// The offers of other nodes that run containers.
    pub(crate) offers: &'a [Flavour],
    /// The capacity of all virtual nodes.
    pub(crate) claims: &'a [NodeClaim],
    pub(crate) limits: &'a Limits,
    /// This node, with the address at which the caller has reached it.
    pub(crate) seller: &'a Identity,
}

/// The transactions of FLUIDOS.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct Book {
    /// Reservations, and purchases whose nodes exist.
    open: BTreeMap<IntentId, Entry>,
    ended: VecDeque<IntentId>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Entry {
    buyer: Identity,
    /// The reserved partition, as the buyer has learnt it.
    flavour: messages::Flavour,
    offer: FlavourId,
    domain: DomainKey,
    place: Constraints,
    /// The amounts of the order.
    wanted: Resources,
    partition: Resources,
    ceiling: Rate,
    expires: Time,
    contract: Option<Contract>,
}

/// The next step of a purchase.
#[derive(Debug, PartialEq)]
pub(crate) enum Purchase {
    /// Submit this intent, and wait for its contract.
    Buy(Box<Intent>),
    /// It was purchased before.
    Signed(Box<Contract>),
}

/// The contract with a provider.
pub(crate) struct Bought {
    pub(crate) id: ContractId,
    pub(crate) offer: FlavourId,
    /// The offer, if this node still knows it.
    pub(crate) known: Option<Flavour>,
    pub(crate) partition: Resources,
    pub(crate) price: Rate,
    pub(crate) start: Time,
}

impl Book {
    /// Returns the flavours that meet a filter, the cheapest first. `listing` is a random number.
    pub(crate) fn list(&mut self, seen: &Observed<'_>, filter: &Filter, listing: u64) -> Vec<messages::Flavour> {
        self.forget_ended(seen);
        let part = |offer| Some((offer, parts::listed(&self.unreserved(offer, seen), filter, seen.limits)?));
        let mut found: Vec<_> = seen.offers.iter().filter_map(part).collect();
        found
            .sort_by_key(|(_, part)| (u128::from(part.price.amount.0) << 32) / u128::from(part.price.period.seconds()));
        found.truncate(MAX_LISTED);
        let flavour = |(offer, part): (&Flavour, parts::Part)| {
            let id = ListedId { offer: offer.id, amounts: part.amounts, listing };
            describe(id.to_string(), offer, &part.amounts, part.price, seen.seller, seen.now)
        };
        found.into_iter().map(flavour).collect()
    }

    /// Reserves under a new `id`. The same order of the same buyer gets its first reservation while that lasts.
    pub(crate) fn reserve(&mut self, seen: &Observed<'_>, id: IntentId, order: Order) -> Result<Transaction, Failure> {
        self.forget_ended(seen);
        let Order { flavour, buyer, configuration } = order;
        let texts = [&buyer.id, &buyer.address, &buyer.domain, &buyer.cluster.id];
        if texts.iter().any(|text| text.len() > MAX_TEXT) {
            return Err(Failure::Malformed(format!("buyerID: each field may have at most {MAX_TEXT} bytes")));
        }
        let listed: ListedId = flavour.parse()?;
        let offer = seen.offers.iter().find(|offer| offer.id == listed.offer).ok_or_else(flavours::unknown)?;
        let wanted = configuration.as_ref().map_or(listed.amounts, Resources::from);
        let is_repeated = |entry: &Entry| (&entry.buyer, &entry.flavour.id, entry.wanted) == (&buyer, &flavour, wanted);
        if let Some((id, entry)) = self.reserved(seen).find(|(_, entry)| is_repeated(entry)) {
            return Ok(entry.transaction(id));
        }
        let parts::Part { partition, price, .. } =
            parts::ordered(&self.unreserved(offer, seen), &wanted, &listed.amounts, seen.limits)?;
        self.check_number(seen)?;
        let tolerated = Rate { amount: price.amount.with_tolerance(TOLERANCE_PERCENT), ..price };
        // An offer may have empty words, but an intent may not.
        let stated = |word: Option<&str>| word.filter(|word| !word.trim().is_empty()).map(str::to_owned);
        let entry = Entry {
            buyer,
            flavour: describe(flavour, offer, &partition, price, seen.seller, seen.now),
            offer: offer.id,
            domain: offer.domain.key,
            place: Constraints {
                architecture: stated(offer.kind.architecture()),
                location: stated(offer.location.as_ref().and_then(|location| location.country.as_deref())),
                domains: vec![offer.domain.name.clone()],
                ..Constraints::default()
            },
            wanted,
            partition,
            ceiling: tolerated,
            expires: seen.now + RESERVED_FOR,
            contract: None,
        };
        Ok(self.open.entry(id).or_insert(entry).transaction(&id))
    }

    /// Returns the next step in the purchase of a transaction.
    pub(crate) fn purchase(&mut self, seen: &Observed<'_>, id: &IntentId) -> Result<Purchase, Failure> {
        self.forget_ended(seen);
        let entry = self.entry(id)?;
        if let Some(contract) = &entry.contract {
            return Ok(Purchase::Signed(Box::new(contract.clone())));
        }
        // The setting may have changed since the reservation.
        let lower = |most: &Rate| entry.ceiling.within(most) != Some(true);
        Ok(Purchase::Buy(Box::new(Intent {
            name: ordered_name(id),
            place: entry.place.clone(),
            ceiling: seen.limits.max_price.filter(lower).or(Some(entry.ceiling)),
            // The caller waits for the response.
            wait: Some(Span::ZERO),
            ..capacity_intent(id, entry.partition)
        })))
    }

    /// Completes a purchase. The intent may have bought another offer of the same domain, country and architecture; that one must
    /// meet the security standards of the reserved one.
    pub(crate) fn sign(&mut self, id: &IntentId, bought: &Bought) -> Result<Contract, Failure> {
        let entry = self.entry(id)?;
        let reserved = &entry.flavour;
        let seller = &entry.flavour.owner;
        let is_as_good = |offer: &&Flavour| {
            let mut standards = reserved.kind.data.properties.security_standards.iter();
            offer.domain.key == entry.domain
                && standards.all(|standard| offer.properties.security_standards.contains(standard))
        };
        let flavour = match bought.known.as_ref().filter(is_as_good) {
            Some(offer) => describe(reserved.id.clone(), offer, &bought.partition, bought.price, seller, bought.start),
            None if bought.offer == entry.offer => messages::Flavour { price: bought.price.into(), ..reserved.clone() },
            None => {
                let text = "the purchase used a different offer from the one that you reserved, and its domain or \
                     security standards don't match your reservation: reserve again";
                return Err(Failure::NoCapacity(text.to_owned()));
            }
        };
        let extra = [("tombolo-contract", bought.id.to_string()), ("tombolo-node", node_name(id))];
        let contract = Contract {
            id: format!("contract-{}", bought.id),
            transaction: id.to_string(),
            flavour,
            buyer: entry.buyer.clone(),
            buyer_cluster: entry.buyer.cluster.id.clone(),
            seller: seller.clone(),
            peering_target_credentials: Credentials { cluster: seller.cluster.id.clone(), kubeconfig: String::new() },
            expiration_time: timestamp(bought.start + LIFE),
            configuration: (&bought.partition).into(),
            extra_information: extra.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        };
        self.open.entry(*id).and_modify(|entry| entry.contract = Some(contract.clone()));
        Ok(contract)
    }

    /// Returns whether a transaction has its contract.
    pub(crate) fn is_signed(&self, id: &IntentId) -> bool {
        self.open.get(id).is_some_and(|entry| entry.contract.is_some())
    }

    /// Takes back a contract that its buyer has not received. A repeated purchase signs it again.
    pub(crate) fn take_back(&mut self, id: &IntentId) {
        self.open.entry(*id).and_modify(|entry| entry.contract = None);
    }

    /// Returns the intents of expired transactions without a contract. FLUIDOS knows nothing of their nodes, which would never end.
    pub(crate) fn abandoned(&self, now: Time, claims: &[NodeClaim]) -> Vec<IntentId> {
        let is_abandoned =
            |id: &IntentId| self.open.get(id).is_some_and(|entry| entry.contract.is_none() && entry.expires <= now);
        claims
            .iter()
            .filter(|claim| claim.phase != ClaimPhase::Ending)
            .map(|claim| claim.id)
            .filter(is_abandoned)
            .collect()
    }

    /// Ends a transaction.
    pub(crate) fn end(&mut self, id: &IntentId) {
        if self.open.remove(id).is_some() {
            if self.ended.len() >= MAX_ENDED {
                self.ended.pop_front();
            }
            self.ended.push_back(*id);
        }
    }

    fn entry(&self, id: &IntentId) -> Result<&Entry, Failure> {
        self.open.get(id).ok_or_else(|| match self.ended.contains(id) {
            true => {
                Failure::Ended(format!("transaction {id} has expired, failed or lost its virtual node: reserve again"))
            }
            false => unknown_transaction(),
        })
    }

    fn forget_ended(&mut self, seen: &Observed<'_>) {
        let has_ended = |(id, entry): &(&IntentId, &Entry)| match seen.claims.iter().find(|claim| claim.id == **id) {
            Some(claim) => matches!(claim.phase, ClaimPhase::Failed(_) | ClaimPhase::Ending),
            None => entry.contract.is_some() || entry.expires <= seen.now,
        };
        let ended: Vec<_> = self.open.iter().filter(has_ended).map(|(id, _)| *id).collect();
        ended.iter().for_each(|id| self.end(id));
    }

    /// Returns the transactions that have no intent yet.
    fn reserved<'a>(&'a self, seen: &'a Observed<'_>) -> impl Iterator<Item = (&'a IntentId, &'a Entry)> {
        self.open.iter().filter(|(id, _)| !seen.claims.iter().any(|claim| claim.id == **id))
    }

    /// Returns an offer without its reserved parts.
    fn unreserved(&self, offer: &Flavour, seen: &Observed<'_>) -> Flavour {
        let reserved = self.reserved(seen).filter(|(_, entry)| entry.offer == offer.id);
        let available = reserved.fold(offer.available, |left, (_, entry)| left.saturating_sub(&entry.partition));
        Flavour { available, ..offer.clone() }
    }

    /// Checks that there may be one more reservation.
    fn check_number(&self, seen: &Observed<'_>) -> Result<(), Failure> {
        let nodes = seen.claims.len();
        let reserved = self.reserved(seen).count();
        let most = seen.limits.nodes;
        if nodes + reserved >= most {
            return Err(Failure::Forbidden(format!(
                "there are {nodes} virtual nodes and {reserved} reservations, and virtual-nodes.nodes allows {most} \
                 in total: delete a virtual node, or wait until a reservation expires"
            )));
        }
        if reserved >= MAX_RESERVED {
            let text =
                format!("{MAX_RESERVED} reservations are already waiting to be purchased: wait until one expires");
            return Err(Failure::Unavailable(text));
        }
        Ok(())
    }
}

impl Entry {
    fn transaction(&self, id: &IntentId) -> Transaction {
        Transaction {
            id: id.to_string(),
            flavour: self.flavour.id.clone(),
            configuration: (&self.partition).into(),
            buyer: self.buyer.clone(),
            cluster: self.buyer.cluster.id.clone(),
            expiration_time: timestamp(self.expires),
        }
    }
}

/// Returns the refusal for an id without a transaction.
pub(crate) fn unknown_transaction() -> Failure {
    Failure::Unknown("there is no such transaction: reserve a flavour first".to_owned())
}
