//! The shipped scenarios, read from the files in `scenarios/`.

use crate::scenario::Scenario;

/// Names and texts in listing order: small worlds first, large ones last.
const TEXTS: &[(&str, &str)] = &[
    ("quiet-city", include_str!("../scenarios/quiet-city.toml")),
    ("flash-crowd", include_str!("../scenarios/flash-crowd.toml")),
    ("hotspot", include_str!("../scenarios/hotspot.toml")),
    ("full-house", include_str!("../scenarios/full-house.toml")),
    ("supernode-lost", include_str!("../scenarios/supernode-lost.toml")),
    ("border-partition", include_str!("../scenarios/border-partition.toml")),
    ("flapping-node", include_str!("../scenarios/flapping-node.toml")),
    ("sleepers", include_str!("../scenarios/sleepers.toml")),
    ("lenders", include_str!("../scenarios/lenders.toml")),
    ("routines", include_str!("../scenarios/routines.toml")),
    ("batches", include_str!("../scenarios/batches.toml")),
    ("owners", include_str!("../scenarios/owners.toml")),
    ("shared-cards", include_str!("../scenarios/shared-cards.toml")),
    ("turns", include_str!("../scenarios/turns.toml")),
    ("midnight", include_str!("../scenarios/midnight.toml")),
    ("bad-lines", include_str!("../scenarios/bad-lines.toml")),
    ("churn", include_str!("../scenarios/churn.toml")),
    ("expelled", include_str!("../scenarios/expelled.toml")),
    ("zones", include_str!("../scenarios/zones.toml")),
    ("moot", include_str!("../scenarios/moot.toml")),
    ("small-pool", include_str!("../scenarios/small-pool.toml")),
    ("disk-loss", include_str!("../scenarios/disk-loss.toml")),
    ("clock-skew", include_str!("../scenarios/clock-skew.toml")),
    ("rolling-upgrade", include_str!("../scenarios/rolling-upgrade.toml")),
    ("liar", include_str!("../scenarios/liar.toml")),
    ("byzantine-members", include_str!("../scenarios/byzantine-members.toml")),
    ("byzantine-partners", include_str!("../scenarios/byzantine-partners.toml")),
    ("price-war", include_str!("../scenarios/price-war.toml")),
    ("catalogue-market", include_str!("../scenarios/catalogue-market.toml")),
    ("bad-day", include_str!("../scenarios/bad-day.toml")),
    ("resellers", include_str!("../scenarios/resellers.toml")),
    ("pool", include_str!("../scenarios/pool.toml")),
    ("hundred-domains", include_str!("../scenarios/hundred-domains.toml")),
    ("hundred-votes", include_str!("../scenarios/hundred-votes.toml")),
    ("hundred-thousand-tasks", include_str!("../scenarios/hundred-thousand-tasks.toml")),
    ("ten-thousand-nodes", include_str!("../scenarios/ten-thousand-nodes.toml")),
];

/// Returns all shipped scenarios; a test checks that each can be read.
pub fn all() -> Vec<Scenario> {
    TEXTS.iter().filter_map(|(name, text)| Scenario::read(name, text).ok()).collect()
}

/// Returns the names of the shipped scenarios.
pub fn names() -> impl Iterator<Item = &'static str> {
    TEXTS.iter().map(|(name, _)| *name)
}

/// Returns the text of a shipped scenario, for example as a template for another.
pub fn text(name: &str) -> Option<&'static str> {
    TEXTS.iter().find(|(known, _)| *known == name).map(|(_, text)| *text)
}

/// Returns the shipped scenario with this name, if there is one.
pub fn by_name(name: &str) -> Option<Scenario> {
    text(name).and_then(|text| Scenario::read(name, text).ok())
}

/// Returns a hint for an unknown name: similar names, or all names.
pub fn hint(word: &str) -> String {
    crate::scenario::hint(word, &names().collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::plan::{Plan, Trim};

    #[test]
    fn shipped_scenarios_are_valid_and_described() {
        for (name, text) in TEXTS {
            let scenario = Scenario::read(name, text).unwrap();
            assert_eq!(scenario.name, *name);
            assert!(scenario.about.ends_with('.'), "{name}: {}", scenario.about);
            assert!(!scenario.load.is_empty(), "{name} must have a load");
        }
        assert_eq!(all().len(), TEXTS.len());
    }

    #[test]
    fn every_file_is_shipped() {
        let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios")).unwrap();
        let mut files: Vec<String> =
            files.map(|file| file.unwrap().file_name().into_string().unwrap().replace(".toml", "")).collect();
        files.sort();
        let mut shipped: Vec<&str> = TEXTS.iter().map(|(name, _)| *name).collect();
        shipped.sort_unstable();
        assert_eq!(files, shipped);
    }

    #[test]
    fn shipped_scenarios_trigger_all_their_faults() {
        for scenario in all() {
            let plan = Plan::new(&scenario, 1, &Trim::default()).unwrap();
            for fault in 0..scenario.faults.len() {
                assert!(plan.acts.iter().any(|planned| planned.fault == fault), "{}: fault {fault}", scenario.name);
            }
            assert!(plan.arrivals.len() > 20, "{}", scenario.name);
        }
    }
}
