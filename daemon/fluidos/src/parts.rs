//! Decides which part of an offer to list or sell, and its price.
//!
//! FLUIDOS orders the lower bound of each resource that its filter names, and all that the flavour lists of the others. So a
//! listing has only the part that the filter needs: otherwise the first order for one core would take all memory and all pods.

use kernel::{Quantity, Resource, Resources};
use rear_proto::{flavour::Flavour, partition, price::Rate};
use virtual_node::Limits;

use crate::{
    failure::Failure,
    filter::{Filter, RESOURCES},
};

/// A share of an offer is counted in millionths.
const WHOLE: u128 = 1_000_000;

/// A part of an offer that a virtual node may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Part {
    /// The wanted amounts.
    pub(crate) amounts: Resources,
    /// The smallest valid partition that covers them.
    pub(crate) partition: Resources,
    /// The price of the partition.
    pub(crate) price: Rate,
}

/// Returns the part of an offer that a listing shows; `None` if no part meets both the filter and the limits.
pub(crate) fn listed(offer: &Flavour, filter: &Filter, limits: &Limits) -> Option<Part> {
    if filter.architecture.as_deref().is_some_and(|wanted| offer.kind.architecture() != Some(wanted)) {
        return None;
    }
    let mut amounts = completed(offer, &filter.least, limits);
    for &(resource, most) in &filter.most {
        // The provider rounds a lower bound up, but an upper bound alone must admit its smallest partition.
        let named = Some(filter.least.of(resource)).filter(|least| !least.is_zero());
        if most < named.unwrap_or(Steps::of(offer, resource).first) {
            return None;
        }
        *amounts.of_mut(resource) = amounts.of(resource).min(most);
    }
    quote(offer, amounts, limits).ok()
}

/// Returns the part for an order. A resource that is zero in `wanted` gets its share, but no more than was `listed`.
pub(crate) fn ordered(
    offer: &Flavour,
    wanted: &Resources,
    listed: &Resources,
    limits: &Limits,
) -> Result<Part, Failure> {
    if !wanted.gpu.is_zero() {
        let text = "FLUIDOS listings have no GPUs, so leave GPUs out of the order. When a pod requests GPUs, \
             Tombolo buys a separate virtual node for that pod";
        return Err(Failure::NoCapacity(text.to_owned()));
    }
    let mut amounts = completed(offer, wanted, limits);
    for resource in RESOURCES.into_iter().filter(|resource| wanted.of(*resource).is_zero()) {
        let most = listed.of(resource).max(Steps::of(offer, resource).first);
        *amounts.of_mut(resource) = amounts.of(resource).min(most);
    }
    quote(offer, amounts, limits)
}

/// Checks that the offer has these amounts, and that a virtual node may have them.
fn quote(offer: &Flavour, amounts: Resources, limits: &Limits) -> Result<Part, Failure> {
    let lacks =
        || Failure::NoCapacity(format!("the order needs {amounts}, but the offer has only {}", offer.available));
    let partition = partition::covering(offer, &amounts).map_err(|_| lacks())?;
    offer.available.holds(&partition).map_err(|_| lacks())?;
    if !partition.gpu.is_zero() {
        return Err(Failure::NoCapacity("the provider sells this offer only with GPUs".to_owned()));
    }
    if let Err(shortage) = limits.size.holds(&partition) {
        let resource = shortage.resource;
        let most = shortage.available;
        let wanted = partition.of(resource);
        let text = format!("the order needs {resource} {wanted}, but virtual-nodes.{resource} allows only {most}");
        return Err(Failure::Forbidden(text));
    }
    let price = offer.price_of(&partition).ok_or_else(lacks)?;
    match limits.max_price {
        Some(most) if price.within(&most) != Some(true) => {
            Err(Failure::Forbidden(format!("the order costs {price}, but virtual-nodes.max-price allows only {most}")))
        }
        Some(_) | None => Ok(Part { amounts, partition, price }),
    }
}

/// Adds the resources that are zero in `named`. Each gets the larger of the shares that the named cores and memory have of the
/// offer, or as much as possible if neither is named.
fn completed(offer: &Flavour, named: &Resources, limits: &Limits) -> Resources {
    let share_of = |resource: Resource| {
        let part = named.of(resource).nanos();
        let whole = offer.base.of(resource).nanos();
        (part > 0 && whole > 0).then(|| part.saturating_mul(WHOLE).div_ceil(whole).min(WHOLE))
    };
    let share = share_of(Resource::Cpu).max(share_of(Resource::Memory)).unwrap_or(WHOLE);
    let mut amounts = *named;
    for resource in RESOURCES.into_iter().filter(|resource| named.of(*resource).is_zero()) {
        let own = offer.base.of(resource).nanos().saturating_mul(share) / WHOLE;
        let most = own.min(offer.available.of(resource).min(limits.size.of(resource)).nanos());
        let is_affordable = |amount| {
            let mut alone = Resources::default();
            *alone.of_mut(resource) = amount;
            // A partition costs as much as its dearest resource.
            let is_within = |most: Rate| offer.price_of(&alone).and_then(|price| price.within(&most)) == Some(true);
            limits.max_price.is_none_or(is_within)
        };
        *amounts.of_mut(resource) = Steps::of(offer, resource).largest(most, is_affordable);
    }
    amounts
}

/// The amounts of one resource that a node can have of an offer.
struct Steps {
    first: Quantity,
    step: Quantity,
}

impl Steps {
    fn of(offer: &Flavour, resource: Resource) -> Self {
        let unit = match resource {
            Resource::Cpu => Quantity::millis(1),
            Resource::Memory | Resource::Storage => Quantity::bytes(1 << 20),
            Resource::Pods | Resource::Gpu => Quantity::units(1),
        };
        let Some(rule) = offer.policies.partitionable else {
            return Self { first: offer.base.of(resource), step: unit };
        };
        let step = Some(rule.step.of(resource)).filter(|step| !step.is_zero()).unwrap_or(unit);
        let min = rule.min.of(resource);
        // A node runs pods without storage, but not without the others.
        Self { first: if min.is_zero() && resource != Resource::Storage { step } else { min }, step }
    }

    /// Returns the largest amount up to `most` nano-units that passes the test, or else the first.
    fn largest(&self, most: u128, passes: impl Fn(Quantity) -> bool) -> Quantity {
        let amount = |steps: u64| self.step.checked_mul(steps).and_then(|more| more.checked_add(self.first));
        let steps = most.saturating_sub(self.first.nanos()) / self.step.nanos();
        let mut low = 0;
        let mut high = u64::try_from(steps).unwrap_or(u64::MAX);
        while low < high {
            let middle = high - (high - low) / 2;
            if amount(middle).is_some_and(&passes) {
                low = middle;
            } else {
                high = middle - 1;
            }
        }
        amount(low).unwrap_or(self.first)
    }
}
