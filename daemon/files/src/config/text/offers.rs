//! Writes the offers as tables of the configuration file, with explanations.

use std::fmt::Write as _;

use kernel::Settings as _;
use rear::offer::Offer;
use serde::Serialize;

use super::comment;
use crate::config::Config;

/// The tables of an offer: the header line of each, and its explanation.
const TABLES: &[(&str, &str)] = &[
    (
        "[[offer]]",
        "An offer is also called a flavour. Its id is derived from its name, so renaming an offer creates a new one. \
         Kinds: K8Slice, VM, Service, Sensor. `expiresIn` (at most 1d) is how long other nodes may rely on their copy \
         of the offer.",
    ),
    (
        "[offer.characteristics]",
        "The total capacity, in Kubernetes' format (500m, 1.5, 64Mi), and the drivers that run workloads.",
    ),
    ("[offer.policies.partitionable.min]", "The smallest partition."),
    (
        "[offer.policies.partitionable.step]",
        "The step size for parts of this offer: a buyer can purchase `min` plus any whole number of steps.",
    ),
    (
        "[offer.price]",
        "The price of the total capacity per period (minute, hour, day, month). The price of a part is set by the \
         largest fraction that it takes of any priced resource. For example, if CPU and memory are both priced, a \
         part with half of the CPU and a quarter of the memory costs half the price. Each GPU adds `perGpu`.",
    ),
];

/// Writes the offers after the explanation of the field `offer`.
pub(super) fn write(text: &mut String, offers: &[Offer]) {
    #[derive(Serialize)]
    struct Offers<'a> {
        offer: &'a [Offer],
    }
    text.push('\n');
    comment(text, Config::FIELDS.iter().find(|(field, _)| *field == "offer").map_or("", |&(_, about)| about));
    if offers.is_empty() {
        // An empty list would be written as a plain key, and conflict with offers that a user adds as tables.
        return;
    }
    for line in toml::to_string(&Offers { offer: offers }).unwrap_or_default().lines() {
        if let Some((_, about)) = TABLES.iter().find(|(header, _)| *header == line) {
            comment(text, about);
        }
        let _ = writeln!(text, "{line}");
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::TABLES;
    use crate::config::text::tests::changed;

    #[test]
    fn the_tables_of_an_offer_are_explained() {
        let text = changed().to_text();
        for (header, about) in TABLES {
            let (before, _) = text.split_once(&format!("\n{header}\n")).expect(header);
            let words = before.rsplit("\n\n").next().unwrap().replace("\n# ", " ");
            assert!(words.contains(about), "{header} is explained as:\n{words}");
        }
    }
}
