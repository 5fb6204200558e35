//! An eviction keeps a workload of another node off this machine, until the machine's owner undoes it.

use kernel::{AllocationId, ContractId, DomainKey, Key, NodeId, Resources, Span, Time};
use manager_messages::Borrower;
use rear_proto::{Code, Record, Refusal};
use serde::{Deserialize, Serialize};

use crate::{
    allocation::{Allocation, Status},
    capacity::Taker,
    messages::EvictionOrder,
};

/// The start of the keys of evictions in the table `starts`.
pub const EVICTION_PREFIX: &[u8] = b"eviction/";
/// The most characters of a reason, which has to fit into the borrower's messages.
const MAX_REASON: usize = 160;
/// How long this node refuses orders that may be for an evicted [`Unkeyed`] workload. This is long enough for that
/// workload to find another provider, but shorter than the minute for which other workloads of the same size wait.
const DIVERSION: Span = Span::secs(45);

/// An evicted workload. `owner` and `name` are only for display, and play no part in recognising the workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Eviction {
    pub owner: String,
    pub name: String,
    pub reason: Option<String>,
    pub since: Time,
    partner: Option<DomainKey>,
    subject: Subject,
}

/// How the evicted workload is recognised when it comes back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Subject {
    /// The workload whose orders carry this id.
    Keyed(Key),
    Unkeyed(Box<Unkeyed>),
}

/// A workload whose orders don't identify it, such as one on a contract that an operator has made. Unless the workload
/// returns to its data, it can only be recognised when it is deployed, by its fingerprint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Unkeyed {
    buyer: Option<NodeId>,
    allocation: AllocationId,
    contract: Option<ContractId>,
    size: Resources,
    fingerprints: Vec<Key>,
}

kernel::rebase!(Eviction: since);

impl Record for Eviction {
    const VERSION: u16 = 1;
}

impl Eviction {
    pub(crate) fn new(now: Time, sale: &Allocation, order: EvictionOrder) -> Result<Self, Refusal> {
        let EvictionOrder { allocation, owner, name, fingerprints, reason } = order;
        let reason = reason.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
        if reason.as_ref().is_some_and(|text| text.chars().count() > MAX_REASON || text.contains(char::is_control)) {
            let text = format!("the reason must be one line of at most {MAX_REASON} characters");
            return Err(Refusal::new(Code::Malformed, text));
        }

        let unkeyed = Unkeyed {
            buyer: sale.role.buyer(),
            allocation,
            contract: sale.contract,
            size: sale.resources,
            fingerprints,
        };
        let subject = match sale.workload {
            Some(workload) => Subject::Keyed(workload),
            None => Subject::Unkeyed(Box::new(unkeyed)),
        };
        Ok(Self { owner, name, reason, since: now, partner: partner_of(sale.custody.borrower.as_ref()), subject })
    }

    /// Returns the eviction's id, which is the same for repeated evictions of a workload.
    pub fn id(&self) -> Key {
        let subject = match &self.subject {
            Subject::Keyed(workload) => workload.0,
            Subject::Unkeyed(unkeyed) => unkeyed.allocation.0,
        };
        Key::derive("eviction", &[&subject, &self.partner.map_or([0; 32], |partner| partner.0)])
    }

    pub(crate) fn row_key(&self) -> Vec<u8> {
        [EVICTION_PREFIX, &self.id().0].concat()
    }

    /// Returns what the workload's borrower is told. `domain` is the name of this node's domain.
    pub(crate) fn refusal(&self, domain: &str) -> Refusal {
        let reason = self.reason.as_ref().map_or_else(String::new, |reason| format!(": \"{reason}\""));
        Refusal::new(Code::Evicted, format!("stopped by the machine's owner ({domain}){reason}"))
    }

    /// Returns whether a sale runs the evicted workload, and so has to end.
    pub(crate) fn covers(&self, sale: &Allocation) -> bool {
        let is_meant = match &self.subject {
            Subject::Keyed(workload) => sale.workload == Some(*workload),
            Subject::Unkeyed(unkeyed) => sale.id == unkeyed.allocation && sale.contract == unkeyed.contract,
        };
        is_meant
            && matches!(sale.status, Status::Inactive | Status::Active)
            && self.is_of(sale.custody.borrower.as_ref(), sale.role.buyer())
    }

    /// Returns whether to refuse an order. `kept` is the allocation with the data to which the order returns.
    pub(crate) fn refuses(&self, now: Time, taker: Taker<'_>, size: &Resources, kept: Option<AllocationId>) -> bool {
        let Taker::Remote { buyer, borrower, workload, .. } = taker else { return false };
        let is_meant = match (&self.subject, kept) {
            (Subject::Keyed(evicted), _) => workload == Some(*evicted),
            (Subject::Unkeyed(unkeyed), Some(kept)) => unkeyed.size == *size && unkeyed.allocation == kept,
            // Any order of the same size may be for the evicted workload, so such orders are only refused briefly.
            (Subject::Unkeyed(unkeyed), None) => unkeyed.size == *size && now.since(self.since) < DIVERSION,
        };
        is_meant && self.is_of(Some(borrower), Some(buyer))
    }

    /// Returns the fingerprints of the workloads that must not start on an allocation.
    pub(crate) fn barred_on(&self, sale: &Allocation) -> &[Key] {
        match &self.subject {
            Subject::Unkeyed(unkeyed) if self.is_of(sale.custody.borrower.as_ref(), sale.role.buyer()) => {
                &unkeyed.fingerprints
            }
            Subject::Unkeyed(_) | Subject::Keyed(_) => &[],
        }
    }

    /// Returns whether an order or a sale belongs to the same party as the evicted workload.
    fn is_of(&self, borrower: Option<&Borrower>, buyer: Option<NodeId>) -> bool {
        if self.partner != partner_of(borrower) {
            return false;
        }
        match &self.subject {
            Subject::Keyed(_) => true,
            // A partner is the same party through whichever supernode it orders. Any other party is known by its node.
            Subject::Unkeyed(unkeyed) => self.partner.is_some() || unkeyed.buyer == buyer,
        }
    }
}

fn partner_of(borrower: Option<&Borrower>) -> Option<DomainKey> {
    match borrower? {
        Borrower::Partner(share) => Some(share.partner),
        Borrower::Domain | Borrower::Foreign => None,
    }
}
