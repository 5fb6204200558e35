//! Builds the selectors of an intent's requests.

use kernel::{Quantity, Resource, Resources};
use manager_messages::Program;
use rear_proto::{
    Selector,
    folders::DATA_SET,
    selector::{Bounds, Field, Filter, SERVICE, WordTest},
};

use crate::{Ability, Constraints, Deployment, Intent};

impl Intent {
    /// Returns the selector for a replica of the named workload.
    pub fn selector(&self, name: &str, replica: &Deployment) -> Selector {
        let mut selector = selector_for(replica, self.need(name, replica), &self.place, &self.abilities());
        if replica.has_containers() && self.needs_isolation() {
            selector.filters.push(Ability::NoIsolation.excluded());
        }
        // Explanations tell this filter from that of `where` by its list.
        if let architectures @ [_, ..] = self.architectures(name) {
            selector.filters.push(Filter::Word(Field::Architecture, WordTest::In(architectures.to_vec())));
        }
        if let Some(component) = self.component(name) {
            selector.filters.extend(component.workload.image_needs.hosts.iter().cloned().map(Filter::Reach));
        }
        selector
    }
}

/// Returns the selector of one replica. `shared` is what its intent needs for all containers.
///
/// Leaves out the price: other nodes see the selector, and must not learn the most that the user would pay.
pub fn selector(workload: &Deployment, place: &Constraints, shared: &[Ability]) -> Selector {
    selector_for(workload, workload.resources, place, shared)
}

fn selector_for(workload: &Deployment, mut need: Resources, place: &Constraints, shared: &[Ability]) -> Selector {
    if let Program::Account { service: name } = &workload.program {
        return service(name, place);
    }
    // Only slices run workloads.
    let mut filters = vec![
        Filter::Word(Field::Kind, WordTest::Is("K8Slice".to_owned())),
        Filter::Word(Field::Runtime, WordTest::Is(workload.runtime().to_owned())),
    ];
    let mut abilities = Ability::needed_by(workload);
    if workload.has_containers() {
        abilities.extend(shared);
    }
    for ability in abilities {
        filters.push(match ability {
            // The orchestrator narrows this to one of them as soon as a replica has a place.
            Ability::AllPorts => {
                let words = [Ability::AllPorts, Ability::ClusterPorts].map(|ability| ability.word().to_owned());
                Filter::Word(Field::Runtime, WordTest::In(words.into()))
            }
            other => other.required(),
        });
    }
    for reference in workload.library_references() {
        if let Some(name) = reference.data_set() {
            filters.push(Filter::Word(Field::Runtime, WordTest::Is(format!("{DATA_SET}{name}"))));
        }
    }
    if workload.has_containers() && !workload.has_worker() {
        filters.push(Ability::NoServers.excluded());
    }
    if workload.keeps_data() {
        filters.push(Ability::NoVolumes.excluded());
    }
    if workload.pod().is_some_and(|pod| !pod.seeds.is_empty()) {
        filters.push(Ability::NoRoot.excluded());
    }
    need.pods = need.pods.max(Quantity::units(1));
    for resource in Resource::ALL {
        let amount = need.of(resource);
        if !amount.is_zero() {
            filters.push(Filter::Amount(resource, Bounds::AtLeast(amount)));
        }
    }
    let Constraints { location, latency_ms, domains, not_domains, architecture, tags, gpu } = place;
    if !need.gpu.is_zero() {
        filters.extend(gpu.0.iter().cloned().map(Filter::Gpu));
    }
    let mut is = |field, word: &String| filters.push(Filter::Word(field, WordTest::Is(word.clone())));
    architecture.iter().for_each(|word| is(Field::Architecture, word));
    location.iter().for_each(|word| is(Field::Location, word));
    tags.iter().for_each(|word| is(Field::Tags, word));
    if let Some(latency) = latency_ms {
        filters.push(Filter::Latency(Bounds::AtMost(*latency)));
    }
    if !domains.is_empty() {
        filters.push(Filter::Word(Field::Domain, WordTest::In(domains.clone())));
    }
    if !not_domains.is_empty() {
        filters.push(Filter::Word(Field::Domain, WordTest::NotIn(not_domains.clone())));
    }
    Selector { filters }
}

/// Returns the selector of an order that runs nothing, and only leads to volumes or to the account at a service.
pub fn for_data(account_at: Option<&str>) -> Selector {
    let slice = || Selector { filters: vec![Filter::Word(Field::Kind, WordTest::Is("K8Slice".to_owned()))] };
    let mut selector = account_at.map_or_else(slice, |name| service(name, &Constraints::default()));
    selector.filters.retain(|filter| !matches!(filter, Filter::Amount(..)));
    selector
}

/// Returns the selector of a used service. Its place is free, except for excluded domains.
fn service(name: &str, place: &Constraints) -> Selector {
    let is = |field, word: &str| Filter::Word(field, WordTest::Is(word.to_owned()));
    let mut filters = vec![
        is(Field::Kind, "Service"),
        is(Field::Property(SERVICE.to_owned()), name),
        Filter::Amount(Resource::Pods, Bounds::AtLeast(Quantity::units(1))),
    ];
    if !place.not_domains.is_empty() {
        filters.push(Filter::Word(Field::Domain, WordTest::NotIn(place.not_domains.clone())));
    }
    Selector { filters }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use kernel::{Digest, Resources};
    use rear_proto::workload::Restart;

    use super::*;

    fn check(place: Constraints, expected: &str) {
        let workload = Deployment {
            name: "web".to_owned(),
            program: Program::Component { digest: Digest([1; 32]), size: 9, mounts: BTreeMap::new() },
            resources: Resources {
                cpu: Quantity::millis(500),
                memory: Quantity::bytes(64 << 20),
                ..Resources::default()
            },
            ports: Vec::new(),
            args: Vec::new(),
            env: BTreeMap::new(),
            restart: Restart::OnFailure,
            wall: None,
            reach: Vec::new(),
            purpose: rear_proto::workload::Purpose::Other,
        };
        assert_eq!(selector(&workload, &place, &[Ability::Udp]).to_string(), expected);
    }

    #[test]
    fn a_replica_asks_for_its_resources_and_one_pod() {
        check(Constraints::default(), "kind=K8Slice, runtime=wasm, cpu>=500m, memory>=64Mi, pods>=1");
    }

    #[test]
    fn a_used_service_is_found_by_its_name() {
        let place = Constraints {
            location: Some("IT".to_owned()),
            not_domains: vec!["gamma".to_owned()],
            ..Constraints::default()
        };
        let selector = service("postgres", &place).to_string();
        assert_eq!(selector, "kind=Service, property.service=postgres, pods>=1, domain not in (gamma)");
    }

    #[test]
    fn every_word_of_the_place_becomes_a_filter() {
        let words = |list: &[&str]| list.iter().map(|&word| word.to_owned()).collect();
        check(
            Constraints {
                gpu: crate::GpuFilters::default(),
                location: Some("IT".to_owned()),
                latency_ms: Some(50),
                domains: words(&["beta"]),
                not_domains: words(&["gamma", "delta"]),
                architecture: Some("arm64".to_owned()),
                tags: words(&["edge", "green"]),
            },
            "kind=K8Slice, runtime=wasm, cpu>=500m, memory>=64Mi, pods>=1, arch=arm64, location=IT, tags=edge, tags=green, \
             latency<=50ms, domain in (beta), domain not in (gamma, delta)",
        );
    }
}
