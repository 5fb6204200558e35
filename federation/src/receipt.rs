//! Receipts: the use between two supernodes in one month, as each of them has counted and signed it.
//!
//! Nobody signs the end of a contract, so contracts alone prove no use. Each side therefore signs its own sums, and the smaller of two
//! figures counts as agreed. A receipt contains everything that is needed to verify it.

use kernel::{DomainKey, NodeId, Time};
pub use manager_messages::{Hours, Month, MonthlyUse};
use rear_proto::{
    Extensions, Signable, Signed,
    flavour::Domain,
    membership::{Credentials, Role},
};
use serde::{Deserialize, Serialize};

/// The sums of one supernode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageStatement {
    pub month: Month,
    /// When the sums were taken and signed.
    pub at: Time,
    /// The signer's domain, and the signer.
    pub by: (DomainKey, NodeId),
    /// The partner, and its supernode.
    pub with: (DomainKey, NodeId),
    pub used: MonthlyUse,
    /// Fields added by later versions.
    pub extensions: Extensions,
}

impl Signable for UsageStatement {
    const TAG: &'static str = "tombolo usage 1";
}

/// The signed statements of both sides, each with the proof that its signer was a supernode of its domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt(pub [(Signed<UsageStatement>, Credentials); 2]);

/// One side of a verified receipt.
#[derive(Debug, Clone)]
pub struct Side<'a> {
    /// The domain, under its own name for itself.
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

impl Receipt {
    /// Verifies the signatures, and the signers' certificates for the time of signing.
    ///
    /// # Errors
    /// The first thing that is wrong.
    pub fn verify(&self) -> Result<[Side<'_>; 2], InvalidReceipt> {
        let [one, other] = self.0.each_ref().map(|(signed, credentials)| {
            let (domain, node) = signed.claimed().ok_or(InvalidReceipt::Signature)?.by;
            let statement = signed.open(&node).map_err(|_| InvalidReceipt::Signature)?;
            let signer = credentials.verify(&domain, &node, statement.at).ok().filter(|it| it.role == Role::Supernode);
            Ok(Side { domain: signer.ok_or(InvalidReceipt::Signer)?.domain, statement })
        });
        let (one, other) = (one?, other?);
        let (a, b) = (one.statement, other.statement);
        if a.month != b.month || a.by != b.with || a.with != b.by || a.by.0 == b.by.0 {
            return Err(InvalidReceipt::Mismatch);
        }
        Ok([one, other])
    }

    /// Returns the statement of the first side, which is this node's in a stored receipt.
    pub fn own(&self) -> Option<&UsageStatement> {
        self.0[0].0.claimed()
    }

    /// Returns the agreed figures, from the view of the first side.
    pub fn agreed(&self) -> MonthlyUse {
        let [Some(own), Some(other)] = self.0.each_ref().map(|(signed, _)| signed.claimed().map(|it| &it.used)) else {
            return MonthlyUse::default();
        };
        MonthlyUse { lent: own.lent.least(&other.borrowed), borrowed: own.borrowed.least(&other.lent) }
    }
}

/// Returns whether a figure exceeds that of `base` by more than 1 %, and by more than a hundredth of an hour or of the currency.
/// The two sides start and stop counting at slightly different moments, so smaller differences are normal.
pub fn exceeds(hours: &Hours, base: &Hours) -> bool {
    let costs = hours.cost.iter().map(|(currency, cost)| (cost.0, base.cost.get(currency).map_or(0, |it| it.0)));
    let mut pairs =
        [(hours.cores, base.cores), (hours.gib, base.gib), (hours.gpus, base.gpus)].into_iter().chain(costs);
    pairs.any(|(figure, base)| figure.saturating_sub(base) > (figure / 100).max(10_000))
}
