//! The labelled lines with which `run`, `lend` and `join` describe a node and its offers.

use std::collections::BTreeSet;

use daemon::api::schema::Flavour;
use kernel::Resources;
use rear_proto::Money;

use crate::cli::{
    cells::{Cell as _, size},
    terminal,
};

/// Returns the lines of a fact behind its label.
pub(crate) fn fact(label: &str, text: &str) -> String {
    format!("{}{label:9}{:#}{}", terminal::HEADING, terminal::HEADING, text.replace('\n', "\n         "))
}

/// Describes the amounts that people choose by, with the models of the offers' GPUs.
pub(crate) fn capacity(amounts: &Resources, offers: &[&Flavour]) -> String {
    let models: BTreeSet<_> = offers.iter().filter_map(|offer| offer.characteristics.gpu_model.as_deref()).collect();
    let gpus = match models.into_iter().collect::<Vec<_>>().join(", ") {
        _ if amounts.gpu.is_zero() => String::new(),
        models if models.is_empty() => format!(", gpu {}", amounts.gpu),
        models => format!(", gpu {} ({})", amounts.gpu, models.cell()),
    };
    format!("cpu {}, memory {}{gpus}", amounts.cpu, size(amounts.memory.to_units()))
}

/// Describes the prices of offers, each with the capacity that it is for.
pub(crate) fn prices(offers: &[&Flavour]) -> String {
    if offers.iter().all(|offer| offer.price.rate.amount == Money(0)) {
        return "free of charge".to_owned();
    }
    let price = |offer: &&Flavour| {
        format!(
            "priced proportionally, at {} for {}",
            offer.price.rate.cell(),
            capacity(&offer.characteristics.base.0, &[*offer])
        )
    };
    offers.iter().map(price).collect::<Vec<_>>().join("\n")
}
