//! `/v1/receipts`: monthly sums that two partners have signed.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use federation::receipt::{self, Hours, InvalidReceipt, Side};
use kernel::{DomainKey, NodeId, Time};
use rear_proto::{price::Money, wire::codec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which receipts to list.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReceiptQuery {
    /// The first UTC month, such as `2027-01`.
    pub from: Option<String>,
    /// The last UTC month, inclusive.
    pub to: Option<String>,
    /// Only the receipts with this partner.
    pub partner: Option<String>,
    /// Read by the code that pages all lists. It is named here so that only mistyped filters are refused.
    #[schemars(skip)]
    pub after: Option<String>,
    /// Like `after`.
    #[schemars(skip)]
    pub limit: Option<String>,
}

/// A record of the capacity that two supernodes lent each other in one month, signed by both. The signed data is in
/// `proof`, and the other fields are derived from it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Receipt {
    /// The UTC month, such as `2027-01`.
    pub month: String,
    /// The usage that both parties agree on, which is the smaller of their two figures for each amount. It is given
    /// from the point of view of the first entry in `sides`.
    pub agreed: SignedUse,
    /// The statement that each party signed. The first entry belongs to the node that returned this receipt.
    pub sides: [ReceiptSide; 2],
    /// The two signed statements with their signers' certificates, in Base64.
    pub proof: String,
}

/// What one side of a receipt has signed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReceiptSide {
    /// The name that the domain uses for itself. Names aren't unique, so use the key to identify the domain.
    pub domain: String,
    /// The domain's key.
    pub key: DomainKey,
    /// The supernode that has signed.
    pub node: NodeId,
    /// When the supernode signed, in milliseconds since 1970. Usage after this time isn't included.
    pub signed_at: Time,
    /// Its own figures.
    pub counted: SignedUse,
}

/// The capacity that one party to a receipt has lent to and borrowed from the other.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SignedUse {
    /// The capacity that this party has lent to the other.
    pub lent: SignedHours,
    /// The capacity that this party has borrowed from the other.
    pub borrowed: SignedHours,
}

/// The usage recorded in a receipt (reserved capacity multiplied by time), and its price.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SignedHours {
    /// The reserved CPU, in core-hours.
    pub core_hours: f64,
    /// The reserved memory, in GiB-hours.
    pub gib_hours: f64,
    /// The reserved GPUs, in GPU-hours.
    pub gpu_hours: f64,
    /// The cost in each currency, as a decimal string.
    pub amounts: BTreeMap<String, Money>,
}

/// The response to `POST /v1/receipts`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UsageSigned {
    /// The partners that haven't signed a receipt for their latest usage, because they are unreachable.
    pub unsigned: Vec<String>,
}

impl From<&Hours> for SignedHours {
    fn from(Hours { cores, gib, gpus, cost }: &Hours) -> Self {
        let [core_hours, gib_hours, gpu_hours] = [cores, gib, gpus].map(|microhours| *microhours as f64 / 1e6);
        let amounts = cost.iter().map(|(currency, cost)| (currency.to_string(), *cost)).collect();
        Self { core_hours, gib_hours, gpu_hours, amounts }
    }
}

impl From<&receipt::MonthlyUse> for SignedUse {
    fn from(used: &receipt::MonthlyUse) -> Self {
        Self { lent: (&used.lent).into(), borrowed: (&used.borrowed).into() }
    }
}

impl TryFrom<&receipt::Receipt> for Receipt {
    type Error = InvalidReceipt;

    /// Verifies a receipt, and writes out its figures.
    fn try_from(receipt: &receipt::Receipt) -> Result<Self, InvalidReceipt> {
        let sides = receipt.verify()?;
        Ok(Self {
            month: sides[0].statement.month.to_string(),
            agreed: (&receipt.agreed()).into(),
            sides: sides.map(|Side { domain, statement }| ReceiptSide {
                domain: domain.name,
                key: domain.key,
                node: statement.by.1,
                signed_at: statement.at,
                counted: (&statement.used).into(),
            }),
            proof: STANDARD.encode(codec::encode(receipt)),
        })
    }
}

impl Receipt {
    /// Verifies the signatures, and that all other fields say what was signed. Returns the signed form.
    ///
    /// # Errors
    /// The first thing that is wrong.
    pub fn verify(&self) -> Result<receipt::Receipt, InvalidReceipt> {
        let signed = STANDARD.decode(&self.proof).ok().and_then(|bytes| codec::decode::<receipt::Receipt>(&bytes).ok());
        let signed = signed.ok_or(InvalidReceipt::Signature)?;
        if Self::try_from(&signed)? == *self { Ok(signed) } else { Err(InvalidReceipt::Changed) }
    }
}
