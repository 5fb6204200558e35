//! Prices with an amount for each GPU.
//!
//! The price of such a flavour is that of all it has, and `gpu_price_part` is the fraction that its GPUs cost. A fraction stays
//! true when a relay adds its margin.

use kernel::{Quantity, Resource, Resources};

use crate::{
    flavour::Flavour,
    price::{Money, Price, Rate},
};

/// The whole price, in the parts that the fraction counts. This keeps prices below a million units exact to a millionth.
const WHOLE: u128 = 1_000_000_000_000;

impl Flavour {
    /// Returns the price of a partition: as [`Price::of`] computes it, and separately for its GPUs if they have a price of their own.
    pub fn price_of(&self, partition: &Resources) -> Option<Rate> {
        let undivided = self.price.of(partition, &self.base)?;
        let Some(of_gpus) = gpu_part(self) else { return Some(undivided) };
        let part =
            |amount, partition| Some(Price { amount, ..self.price.clone() }.of(&partition, &self.base)?.amount.0);
        let gpus = part(of_gpus, Resources { gpu: partition.gpu, ..Resources::default() })?;
        let rest = part(Money(self.price.amount.0 - of_gpus.0), Resources { gpu: Quantity::ZERO, ..*partition })?;
        // Both parts are rounded up.
        Some(Rate { amount: Money(gpus.checked_add(rest)?).min(undivided.amount), ..undivided })
    }
}

/// Adds a price for each of its GPUs to a flavour whose price is for its other resources.
pub fn add_price(flavour: &mut Flavour, each: Money) {
    let of_gpus = each.0.saturating_mul(flavour.base.gpu.to_units());
    if of_gpus == 0 {
        return;
    }
    let price = &mut flavour.price;
    price.amount = Money(price.amount.0.saturating_add(of_gpus));
    if !price.priced.contains(&Resource::Gpu) {
        price.priced.push(Resource::Gpu);
    }
    let part = u128::from(of_gpus) * WHOLE / u128::from(price.amount.0);
    flavour.gpu_price_part = u64::try_from(part).ok();
}

/// Returns the amount that a flavour charges for all its GPUs, on top of the rest; `None` if it doesn't price them apart.
fn gpu_part(flavour: &Flavour) -> Option<Money> {
    if flavour.base.gpu.is_zero() || !flavour.price.priced.contains(&Resource::Gpu) {
        return None;
    }
    let part = flavour.gpu_price_part.map(u128::from).filter(|part| *part <= WHOLE)?;
    u64::try_from((u128::from(flavour.price.amount.0) * part).div_ceil(WHOLE)).ok().map(Money)
}

/// Returns the price of one GPU of a flavour, if that prices them apart.
pub fn price_of_one(flavour: &Flavour) -> Option<Rate> {
    gpu_part(flavour)?;
    flavour.price_of(&Resources { gpu: Quantity::units(1), ..Resources::default() })
}
