//! The property by which an offer says that its owner's programs keep GPUs from being lent. It only explains a wait.

use rear_proto::{flavour::Properties, limits::MAX_WORDS};

const WITHHELD: &str = "gpus-used-by-owner";

/// Adds the property, unless that would exceed a limit.
pub fn announce(properties: &mut Properties) {
    // A supernode adds one more property, the zone.
    if properties.additional.len() + 1 < MAX_WORDS {
        properties.additional.insert(WITHHELD.to_owned(), "true".to_owned());
    }
}

pub fn are_announced(properties: &Properties) -> bool {
    properties.additional.contains_key(WITHHELD)
}
