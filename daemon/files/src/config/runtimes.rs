//! The names of runtimes in settings and offers.

use rear::offer::Offer;
use rear_proto::{flavour::Kind, library};

/// The name of containers among the runtimes of nodes and offers.
pub const RUNTIME: &str = rear_proto::workload::CONTAINERS;

/// Adds further abilities of a node to an offer. All but files are those of containers.
pub fn add_runtimes(offer: &mut Offer, words: &[&str]) {
    let Kind::K8Slice(slice) = &mut offer.kind else { return };
    let has = |word: &str| slice.runtimes.iter().any(|known| known == word);
    let new = words.iter().filter(|word| !has(word) && (**word == library::FILES || has(RUNTIME)));
    let new: Vec<_> = new.map(|word| (*word).to_owned()).collect();
    slice.runtimes.extend(new);
}
