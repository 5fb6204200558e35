//! The names of runtimes in settings and offers.

use orchestrator::intent::Ability;
use rear::offer::Offer;
use rear_proto::{flavour::Kind, folders::DATA_SET};

/// The name of containers among the runtimes of nodes and offers.
pub const RUNTIME: &str = rear_proto::workload::CONTAINERS;

/// Adds further abilities of a node to an offer. Most of them only apply to offers with containers.
pub fn add_runtimes(offer: &mut Offer, abilities: &[Ability]) {
    let Kind::K8Slice(slice) = &mut offer.kind else { return };
    let has_containers = slice.runtimes.iter().any(|word| word == RUNTIME);
    for ability in abilities {
        let is_new = !slice.runtimes.iter().any(|word| word == ability.word());
        if is_new && (has_containers || ability.concerns_components()) {
            slice.runtimes.push(ability.word().to_owned());
        }
    }
}

/// Says in an offer that its workloads can mount a data set.
pub fn add_data_set(offer: &mut Offer, name: &str) {
    if let Kind::K8Slice(slice) = &mut offer.kind {
        slice.runtimes.push(format!("{DATA_SET}{name}"));
    }
}
