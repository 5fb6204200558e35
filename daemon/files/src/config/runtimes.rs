//! The names of runtimes in settings and offers.

use orchestrator::intent::Ability;
use rear::offer::Offer;
use rear_proto::flavour::Kind;

/// The name of containers among the runtimes of nodes and offers.
pub const RUNTIME: &str = rear_proto::workload::CONTAINERS;

/// Adds further abilities of a node to an offer. All but files are those of containers.
pub fn add_runtimes(offer: &mut Offer, abilities: &[Ability]) {
    let Kind::K8Slice(slice) = &mut offer.kind else { return };
    let has_containers = slice.runtimes.iter().any(|word| word == RUNTIME);
    for ability in abilities {
        let is_new = !slice.runtimes.iter().any(|word| word == ability.word());
        if is_new && (has_containers || *ability == Ability::LibraryFiles) {
            slice.runtimes.push(ability.word().to_owned());
        }
    }
}
