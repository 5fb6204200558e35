//! Receipts: the usage between two supernodes in one month, as each of them has counted and signed it.
//!
//! Nobody signs the end of a contract, so contracts alone don't prove any usage. Each side therefore signs its own
//! sums, and the smaller of the two figures counts as agreed. A receipt contains everything that is needed to verify
//! it.

pub use rear_proto::usage::{Hours, Month, MonthlyUse, UsageStatement};
use rear_proto::{
    Signed,
    flavour::Domain,
    membership::{Credentials, Role},
    price::Money,
};
use serde::{Deserialize, Serialize};

/// The signed statements of both sides, each with the proof that its signer was a supernode of its domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt(pub [(Signed<UsageStatement>, Credentials); 2]);

/// One side of a verified receipt.
#[derive(Debug, Clone)]
pub struct Side<'a> {
    /// The signer's domain, with the name that the domain has given itself.
    pub domain: Domain,
    pub statement: &'a UsageStatement,
}

/// Why a receipt proves nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidReceipt {
    #[error("its figures or names differ from those that were signed")]
    Changed,
    #[error("its signatures are damaged or wrong")]
    Signature,
    #[error("a signer was not a supernode of its domain when it signed")]
    Signer,
    #[error("the two signatures are not for the same month and the same two parties")]
    Mismatch,
}

impl<'a> Side<'a> {
    /// Verifies the signature of one statement, and that the signer was a supernode of its domain when it signed.
    fn verify(signed: &'a Signed<UsageStatement>, credentials: &Credentials) -> Result<Self, InvalidReceipt> {
        let (domain, node) = signed.claimed().ok_or(InvalidReceipt::Signature)?.by;
        let statement = signed.open(&node).map_err(|_| InvalidReceipt::Signature)?;
        match credentials.verify(&domain, &node, statement.at) {
            Ok(signer) if signer.role == Role::Supernode => Ok(Self { domain: signer.domain, statement }),
            Ok(_) | Err(_) => Err(InvalidReceipt::Signer),
        }
    }
}

impl Receipt {
    /// Verifies both signatures, and that each signer's certificate was valid at the time of signing.
    ///
    /// # Errors
    /// The first thing that is wrong.
    pub fn verify(&self) -> Result<[Side<'_>; 2], InvalidReceipt> {
        let Self([(first, first_credentials), (second, second_credentials)]) = self;
        let first = Side::verify(first, first_credentials)?;
        let second = Side::verify(second, second_credentials)?;

        let is_same_month = first.statement.month == second.statement.month;
        let name_each_other =
            first.statement.by == second.statement.with && first.statement.with == second.statement.by;
        let (first_domain, _) = first.statement.by;
        let (second_domain, _) = second.statement.by;
        if !is_same_month || !name_each_other || first_domain == second_domain {
            return Err(InvalidReceipt::Mismatch);
        }
        Ok([first, second])
    }

    /// Returns the statement of the first side, which is this node's in a stored receipt.
    pub fn own(&self) -> Option<&UsageStatement> {
        let Self([(own, _), _]) = self;
        own.claimed()
    }

    /// Returns the agreed figures, from the point of view of the first side.
    pub fn agreed(&self) -> MonthlyUse {
        let Self([(own, _), (other, _)]) = self;
        let (Some(own), Some(other)) = (own.claimed(), other.claimed()) else { return MonthlyUse::default() };
        // What one side has lent, the other has borrowed.
        MonthlyUse {
            lent: own.used.lent.least(&other.used.borrowed),
            borrowed: own.used.borrowed.least(&other.used.lent),
        }
    }
}

/// Returns whether any figure in `hours` is notably higher than the same figure in `base`.
///
/// The difference must be more than 1 %, and more than a hundredth of an hour or of the currency. The two sides start
/// and stop counting at slightly different moments, so smaller differences are normal.
pub fn exceeds(hours: &Hours, base: &Hours) -> bool {
    let has_higher_cost = hours.cost.iter().any(|(currency, Money(cost))| {
        let base_cost = base.cost.get(currency).map_or(0, |Money(cost)| *cost);
        is_notably_higher(*cost, base_cost)
    });
    has_higher_cost
        || is_notably_higher(hours.cores, base.cores)
        || is_notably_higher(hours.gib, base.gib)
        || is_notably_higher(hours.gpus, base.gpus)
}

fn is_notably_higher(figure: u64, base: u64) -> bool {
    // Figures are in millionths, so 10,000 is a hundredth.
    figure.saturating_sub(base) > (figure / 100).max(10_000)
}
