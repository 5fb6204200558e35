//! Amounts in the objects of a cluster.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Amount;
use kernel::Quantity;

/// Reads an amount; an invalid one counts as zero.
pub(crate) fn quantity(amount: &Amount) -> Quantity {
    amount.0.parse().unwrap_or(Quantity::ZERO)
}
