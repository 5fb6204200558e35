//! Orders, holds, purchases, contracts and renewals, and the signatures that make them valid.
//!
//! ```text
//! direct   buyer signs Order ───────────────────────────► seller signs Contract{order, …}
//! hold     buyer signs Order ─► seller signs Reserved{order, …}
//!          buyer signs Purchase{digest of Reserved} ────► seller signs Contract{order, reserved, purchase, …}
//! renewal  buyer signs RenewalRequest{digest of Contract} ──► seller signs Renewal{ask, …}
//! ```

mod options;

use kernel::{ContractId, Digest, DomainKey, FlavourId, Key, NodeId, Resources, Span, Time};
use serde::{Deserialize, Serialize};

use crate::{
    flavour::Epoch,
    limits::MAX_SMALL_VALUE,
    membership::{Credentials, CredentialsError, Role},
    price::Rate,
    refusal::Refusal,
    signed::{self, Format, Signable, SignatureError, Signed, Signer},
};

pub use options::{DataLabel, Holder, OrderOptions, ShareTerms};

/// How the parties agree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// The seller holds the partition first; the buyer purchases it within the time that the seller gives.
    Hold,
    /// The parties agree on a contract at once.
    Direct,
}

/// A buyer's order to a seller; in mode [`Mode::Direct`] its signature binds the buyer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// Identifies this order between the two parties.
    pub key: Key,
    /// The node that buys and signs the order.
    pub buyer: NodeId,
    /// The node that sells.
    pub seller: NodeId,
    /// When the order was placed, by the borrower's clock; relays copy it.
    pub placed: Time,
    /// The flavour.
    pub flavour: FlavourId,
    /// The flavour's epoch when the buyer saw it.
    pub epoch: Epoch,
    /// The part of the flavour to buy.
    pub partition: Resources,
    /// How the parties agree.
    pub mode: Mode,
    /// The term of the contract.
    pub term: Span,
    /// Time within which the peering must open. If it doesn't, the contract lapses and nothing is owed.
    pub activate_within: Span,
    /// The highest acceptable price.
    pub ceiling: Rate,
    /// The buyer's end of the encrypted channel: an X25519 public key.
    pub tunnel_key: [u8; 32],
    /// The parts that only some orders have.
    pub options: OrderOptions,
}

impl Signable for Order {
    const TAG: &'static str = "tombolo order 2";
    const V1: Option<Format<Self>> = Some(signed::ORDER_V1);
    const MAX_BYTES: usize = MAX_SMALL_VALUE;

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}

/// The seller's statement that it holds a partition for a buyer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reserved {
    /// The order, as the buyer signed it.
    pub order: Signed<Order>,
    /// The price of the contract.
    pub price: Rate,
    /// The term that the seller grants, at most the one in the order.
    pub term: Span,
    /// Time within which the buyer must purchase, counted from the signing.
    pub purchase_within: Span,
    /// When the seller signed this, by its own clock.
    pub at: Time,
    /// How long the contract will stay valid while the seller can't reach the buyer. Zero stands for one lease.
    pub away: Span,
    /// The time after signing from which the hold may be cancelled in favour of another order; `None` if it never may.
    pub firm_for: Option<Span>,
    /// The notice that the seller must give before it ends the contract early; `None` if it can't be preempted.
    pub notice: Option<Span>,
}

impl Signable for Reserved {
    const TAG: &'static str = "tombolo reserved 2";
    const V1: Option<Format<Self>> = Some(signed::RESERVED_V1);

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}

/// The buyer's purchase of a held partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purchase {
    /// The order's key.
    pub key: Key,
    /// Digest of the [`Reserved`] that the buyer accepts.
    pub reserved: Digest,
}

impl Signable for Purchase {
    const TAG: &'static str = "tombolo purchase 1";
    const MAX_BYTES: usize = MAX_SMALL_VALUE;
}

/// A contract, signed by both parties.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contract {
    /// The order, as the buyer signed it.
    pub order: Signed<Order>,
    /// In mode [`Mode::Hold`]: the hold and its purchase.
    pub held: Option<PurchasedHold>,
    /// The agreed price.
    pub price: Rate,
    /// When the contract starts, by the seller's clock; for the record.
    pub start: Time,
    /// The agreed term.
    pub term: Span,
    /// Time within which the peering must open.
    pub activate_within: Span,
    /// At a relay: digest of the contract that backs this one.
    pub backed_by: Option<Digest>,
    /// The seller's end of the encrypted channel: an X25519 public key.
    pub tunnel_key: [u8; 32],
    /// The endorsement of the seller's tunnel key.
    pub endorsement: Endorsement,
    /// How long the contract stays valid while the seller can't reach the buyer. Zero stands for one lease.
    pub away: Span,
    /// The time after signing from which an unused contract may be cancelled in favour of another order; `None` if it never may.
    pub firm_for: Option<Span>,
    /// The notice that the seller must give before it ends the contract early; `None` if it can't be preempted.
    pub notice: Option<Span>,
}

impl Signable for Contract {
    const TAG: &'static str = "tombolo contract 2";
    const V1: Option<Format<Self>> = Some(signed::CONTRACT_V1);

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}

/// A hold and its purchase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PurchasedHold {
    /// The hold, signed by the seller.
    pub reserved: Signed<Reserved>,
    /// The purchase, signed by the buyer.
    pub purchase: Signed<Purchase>,
}

/// Proof that a tunnel key belongs to a party.
#[allow(
    clippy::large_enum_variant,
    reason = "credentials are the common case, and each order or contract has only one endorsement"
)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Endorsement {
    /// The party is a member of the domain, and vouches for its own key by signing the order or the contract.
    Member(Credentials),
    /// A supernode vouches for the key: one of the owner's domain, or one of a domain that vouches for that one in
    /// turn. Orders and contracts that cross a border have such an endorsement, and so do those that a relay signs.
    /// Nodes inside the receiving domain forward it unchanged.
    Supernode(Box<EndorsedKey>),
}

/// A tunnel key, endorsed by a supernode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndorsedKey {
    /// Proof that the endorser is a supernode, and of which domain.
    pub credentials: Credentials,
    /// The key, signed by the supernode.
    pub key: Signed<TunnelKey>,
}

/// A channel's public key, as a supernode signs it. A node of the supernode's domain holds the secret key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TunnelKey {
    /// The public X25519 key.
    pub key: [u8; 32],
    /// The supernode that vouches for the key.
    pub supernode: NodeId,
}

impl Signable for TunnelKey {
    const TAG: &'static str = "tombolo tunnel key 1";
    const MAX_BYTES: usize = MAX_SMALL_VALUE;
}

/// The reason why an endorsement is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EndorsementError {
    /// The endorser is not a member, or not of a trusted domain.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// The signature over the key is wrong.
    #[error(transparent)]
    Signature(#[from] SignatureError),
    /// The endorser is not a supernode.
    #[error("{0} signed the contract's encryption key on behalf of its domain, but is not a supernode")]
    NotASupernode(NodeId),
    /// The endorsement is for another key.
    #[error("the supernode's signature is for a different encryption key than the one in the order or contract")]
    OtherKey,
    /// The domain is neither this one nor a partner.
    #[error("domain {0} is neither this domain nor a partner")]
    Domain(DomainKey),
}

impl Endorsement {
    /// Creates the endorsement of a key by this supernode.
    pub fn vouch(key: [u8; 32], credentials: Credentials, signer: &Signer) -> Self {
        let signed = TunnelKey { key, supernode: signer.id() };
        Self::Supernode(Box::new(EndorsedKey { credentials, key: Signed::new(signed, signer) }))
    }

    /// Returns the domain that vouches, unverified.
    pub fn domain(&self) -> Option<DomainKey> {
        let credentials = match self {
            Self::Member(credentials) => credentials,
            Self::Supernode(vouched) => &vouched.credentials,
        };
        credentials.list.claimed().map(|list| list.domain.key)
    }

    /// Verifies the endorsement of the tunnel key of `bearer`. Either `bearer` itself vouches as a member of `own_domain`, or
    /// a supernode does whose domain is `own_domain` or passes `is_partner`.
    ///
    /// Returns the domain that vouches.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(
        &self,
        key: &[u8; 32],
        bearer: &NodeId,
        own_domain: &DomainKey,
        is_partner: impl Fn(&DomainKey) -> bool,
        now: Time,
    ) -> Result<DomainKey, EndorsementError> {
        match self {
            Self::Member(credentials) => {
                credentials.verify(own_domain, bearer, now)?;
                Ok(*own_domain)
            }
            Self::Supernode(vouched) => {
                let EndorsedKey { credentials, key: signed } = &**vouched;
                let domain = self.domain().unwrap_or(DomainKey([0; 32]));
                if domain != *own_domain && !is_partner(&domain) {
                    return Err(EndorsementError::Domain(domain));
                }
                let by = signed.claimed().map_or(*bearer, |claimed| claimed.supernode);
                let member = credentials.verify(&domain, &by, now)?;
                if member.role != Role::Supernode {
                    return Err(EndorsementError::NotASupernode(by));
                }
                let signed = signed.open(&by)?;
                if signed.key == *key { Ok(domain) } else { Err(EndorsementError::OtherKey) }
            }
        }
    }
}

/// A buyer's request to renew a contract.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewalRequest {
    /// Digest of the contract.
    pub contract: Digest,
    /// Renewal number, from 1.
    pub n: u32,
    /// The requested extension of the term.
    pub term: Span,
    /// The highest acceptable price.
    pub ceiling: Rate,
}

impl Signable for RenewalRequest {
    const TAG: &'static str = "tombolo renewal ask 1";
    const MAX_BYTES: usize = MAX_SMALL_VALUE;

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}

/// A renewal, signed by both parties.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// The renewal request, as the buyer signed it.
    pub request: Signed<RenewalRequest>,
    /// The price from then on.
    pub price: Rate,
    /// The extension of the term.
    pub term: Span,
    /// When the seller signed this, by its own clock.
    pub at: Time,
}

impl Signable for Renewal {
    const TAG: &'static str = "tombolo renewal 1";

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}

/// How far the start of a contract may be from the time of its order: a seller refuses orders that are older or dated
/// further ahead, and a buyer refuses contracts that start outside of this time.
pub const LATEST_START: Span = Span::secs(60);

/// The reason why a contract is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ContractError {
    /// A signature is wrong.
    #[error(transparent)]
    Signature(#[from] SignatureError),
    /// The order is between other parties.
    #[error("the order names a different buyer or seller")]
    Parties,
    /// The price is over the ceiling, or in another currency.
    #[error("the price {price} is not within the order's maximum price of {ceiling}")]
    Price {
        /// The contract's price.
        price: Rate,
        /// The order's ceiling.
        ceiling: Rate,
    },
    /// The terms differ from the order.
    #[error("the {0} does not match the order")]
    Terms(&'static str),
    /// The hold or its purchase doesn't belong to the order.
    #[error("the reservation was made for a different order")]
    Hold,
    /// The contract starts too long after the order, or too long before it for a difference between clocks.
    #[error("the contract's start time differs from the order's time by more than 60 s")]
    Start,
}

/// Returns the id of a signed contract.
pub fn id(contract: &Signed<Contract>) -> ContractId {
    contract.digest().into()
}

impl Order {
    /// Returns the key from which the buyer's end of the channel is derived: that of an earlier order, if this one leads to
    /// its data.
    pub fn channel(&self) -> Key {
        self.options.channel.unwrap_or(self.key)
    }

    /// Returns the id by which operators follow the borrower's request. It is the same at every hop, and tells nobody
    /// anything new, because it is derived from two fields that relays copy.
    pub fn request_id(&self) -> Key {
        // Orders that return to the same data share a tunnel key, and only differ in their time.
        Key::derive("tombolo request 1", &[&self.tunnel_key, &self.placed.0.to_le_bytes()])
    }

    /// Returns whether the buyer says that it comes back to the data of an earlier order. Only the provider can check that.
    pub const fn returns(&self) -> bool {
        self.options.channel.is_some() || self.options.returns
    }

    /// Returns the term of each renewal.
    pub fn renewal(&self) -> Span {
        self.options.renewal.filter(|term| *term > Span::ZERO).unwrap_or(self.term)
    }

    /// Opens an order, and checks that it is between these two parties.
    fn open<'a>(signed: &'a Signed<Self>, buyer: &NodeId, seller: &NodeId) -> Result<&'a Self, ContractError> {
        let order = signed.open(buyer)?;
        if order.buyer == *buyer && order.seller == *seller { Ok(order) } else { Err(ContractError::Parties) }
    }
}

impl Contract {
    /// Returns the time without contact that the seller grants; `None` if it is one lease.
    pub fn away(&self) -> Option<Span> {
        Some(self.away).filter(|away| *away > Span::ZERO)
    }

    /// Verifies a contract between two parties: all signatures in it, and that its terms are within the order.
    ///
    /// It doesn't check the endorsement, the existence of a backing contract, or whether the same order led to another
    /// contract.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify<'a>(
        signed: &'a Signed<Self>,
        buyer: &NodeId,
        seller: &NodeId,
    ) -> Result<(&'a Self, &'a Order), ContractError> {
        let contract = signed.open(seller)?;
        let order = Order::open(&contract.order, buyer, seller)?;
        check_price(contract.price, order.ceiling)?;
        check_term(contract.term, order.term)?;
        if contract.activate_within > order.activate_within {
            return Err(ContractError::Terms("time to activate"));
        }
        match (order.mode, &contract.held) {
            (Mode::Direct, None) => check_begin(contract.start, order.placed)?,
            (Mode::Hold, Some(held)) => held.verify(contract, order, buyer, seller)?,
            (Mode::Direct, Some(_)) | (Mode::Hold, None) => return Err(ContractError::Hold),
        }
        Ok((contract, order))
    }
}

impl Reserved {
    /// Returns the time without contact that the seller will grant for its own capacity; `None` if it is one lease.
    pub fn away(&self) -> Option<Span> {
        Some(self.away).filter(|away| *away > Span::ZERO)
    }

    /// Verifies the seller's hold for this order: both signatures, and that its terms are within the order.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify<'a>(
        signed: &'a Signed<Self>,
        order: &Signed<Order>,
        buyer: &NodeId,
        seller: &NodeId,
    ) -> Result<&'a Self, ContractError> {
        let reserved = signed.open(seller)?;
        if reserved.order != *order {
            return Err(ContractError::Hold);
        }
        let order = Order::open(order, buyer, seller)?;
        if order.mode != Mode::Hold {
            return Err(ContractError::Hold);
        }
        check_price(reserved.price, order.ceiling)?;
        check_term(reserved.term, order.term)?;
        check_begin(reserved.at, order.placed)?;
        Ok(reserved)
    }
}

impl Renewal {
    /// Verifies a renewal of the contract with this digest: both signatures, and that its terms are within the request.
    ///
    /// It can't tell whether this is the next renewal; callers must compare `n`.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify<'a>(
        signed: &'a Signed<Self>,
        contract: &Digest,
        buyer: &NodeId,
        seller: &NodeId,
    ) -> Result<(&'a Self, &'a RenewalRequest), ContractError> {
        let renewal = signed.open(seller)?;
        let request = renewal.request.open(buyer)?;
        if request.contract != *contract {
            return Err(ContractError::Terms("contract"));
        }
        if request.n == 0 {
            return Err(ContractError::Terms("number of the renewal"));
        }
        check_price(renewal.price, request.ceiling)?;
        check_term(renewal.term, request.term)?;
        Ok((renewal, request))
    }
}

impl PurchasedHold {
    fn verify(&self, contract: &Contract, order: &Order, buyer: &NodeId, seller: &NodeId) -> Result<(), ContractError> {
        let reserved = Reserved::verify(&self.reserved, &contract.order, buyer, seller)?;
        let purchase = self.purchase.open(buyer)?;
        if purchase.reserved != self.reserved.digest() || purchase.key != order.key {
            return Err(ContractError::Hold);
        }
        // The purchase may come as late as the hold allows, plus a tolerance for differing clocks. It can't come before
        // the hold, because both times are from the seller's clock.
        let latest = reserved.at + reserved.purchase_within + LATEST_START;
        if contract.start < reserved.at || contract.start > latest {
            return Err(ContractError::Start);
        }
        if contract.price != reserved.price || contract.term > reserved.term {
            return Err(ContractError::Terms("price or term of the hold"));
        }
        if contract.notice != reserved.notice {
            return Err(ContractError::Terms("notice of the hold"));
        }
        Ok(())
    }
}

fn check_price(price: Rate, ceiling: Rate) -> Result<(), ContractError> {
    if price.within(&ceiling) == Some(true) { Ok(()) } else { Err(ContractError::Price { price, ceiling }) }
}

fn check_term(term: Span, wanted: Span) -> Result<(), ContractError> {
    if term == Span::ZERO || term > wanted { Err(ContractError::Terms("term")) } else { Ok(()) }
}

fn check_begin(at: Time, placed: Time) -> Result<(), ContractError> {
    let difference = at.since(placed).max(placed.since(at));
    if difference > LATEST_START { Err(ContractError::Start) } else { Ok(()) }
}
