//! Partitions: which parts of a flavour can be bought, and the smallest part that covers a need.

use kernel::{Quantity, Resource, Resources};

use crate::{
    flavour::{Flavour, Partitionable},
    refusal::{Code, Refusal},
};

/// Checks that `partition` is a valid part of this flavour, regardless of how much is available.
///
/// # Errors
/// `BelowMinimum`, `NotAStep` or `TooLarge`, with the resource and the amounts.
pub fn check(flavour: &Flavour, partition: &Resources) -> Result<(), Refusal> {
    if partition.is_zero() {
        return Err(Refusal::new(Code::BelowMinimum, format!("flavour {}: the partition is empty", flavour.id)));
    }
    let Some(rule) = &flavour.policies.partitionable else {
        return if *partition == flavour.base {
            Ok(())
        } else {
            Err(Refusal::new(
                Code::NotAStep,
                format!(
                    "flavour {} can only be bought whole ({}), not in part ({partition})",
                    flavour.id, flavour.base
                ),
            ))
        };
    };
    for resource in Resource::ALL {
        let amount = partition.of(resource);
        let whole = flavour.base.of(resource);
        if amount > whole {
            let text = format!("flavour {}: {resource} {amount} exceeds its total of {whole}", flavour.id);
            return Err(Refusal::new(Code::TooLarge, text));
        }
        check_resource(flavour, rule, resource, amount)?;
    }
    Ok(())
}

fn check_resource(
    flavour: &Flavour,
    rule: &Partitionable,
    resource: Resource,
    amount: Quantity,
) -> Result<(), Refusal> {
    let min = rule.min.of(resource);
    let step = rule.step.of(resource);
    let Some(beyond) = amount.checked_sub(min) else {
        let text = format!("flavour {}: {resource} {amount} is below its minimum of {min}", flavour.id);
        return Err(Refusal::new(Code::BelowMinimum, text));
    };
    if step.is_zero() || beyond.nanos().is_multiple_of(step.nanos()) {
        return Ok(());
    }
    let text = format!("flavour {}: {resource} {amount} is not {min} plus a multiple of {step}", flavour.id);
    Err(Refusal::new(Code::NotAStep, text))
}

/// Returns the smallest partition of this flavour that covers `need`, regardless of how much is available.
///
/// If both the need and the minimum are zero, the result is an empty partition, which [`check`] refuses.
///
/// # Errors
/// `TooLarge` if the whole base or the largest valid partition doesn't cover the need, with the resource.
pub fn covering(flavour: &Flavour, need: &Resources) -> Result<Resources, Refusal> {
    smallest(flavour, need).map_err(|resource| {
        let wanted = need.of(resource);
        let whole = flavour.base.of(resource);
        let text =
            format!("flavour {}: it has {resource} {whole}, and offers no partition of at least {wanted}", flavour.id);
        Refusal::new(Code::TooLarge, text)
    })
}

/// Does the same as [`covering`], but returns only the resource if no partition covers the need.
pub(crate) fn smallest(flavour: &Flavour, need: &Resources) -> Result<Resources, Resource> {
    flavour.base.holds(need).map_err(|shortage| shortage.resource)?;
    let Some(rule) = &flavour.policies.partitionable else {
        return Ok(flavour.base);
    };
    let mut partition = flavour.base;
    for resource in Resource::ALL {
        let min = rule.min.of(resource);
        let step = rule.step.of(resource);
        let wanted = need.of(resource);
        let amount = match wanted.checked_sub(min) {
            None => Some(min),
            Some(beyond) if beyond.is_zero() || step.is_zero() => Some(wanted),
            Some(beyond) => {
                let steps = beyond.nanos().div_ceil(step.nanos());
                u64::try_from(steps).ok().and_then(|steps| step.checked_mul(steps)).and_then(|rest| {
                    // Keeps the unit suffix of the need, so that users recognise their own amounts.
                    wanted.checked_sub(beyond).and_then(|start| start.checked_add(rest))
                })
            }
        };
        *partition.of_mut(resource) = amount.filter(|amount| *amount <= flavour.base.of(resource)).ok_or(resource)?;
    }
    Ok(partition)
}

/// Describes the amounts of a resource that a valid partition may have.
pub(crate) fn amounts(flavour: &Flavour, resource: Resource) -> String {
    let whole = flavour.base.of(resource);
    match &flavour.policies.partitionable {
        Some(rule) if !rule.step.of(resource).is_zero() => {
            let min = rule.min.of(resource);
            let step = rule.step.of(resource);
            format!("{resource} {min} plus whole steps of {step}, up to {whole}")
        }
        Some(_) | None => format!("{resource} {whole}"),
    }
}
