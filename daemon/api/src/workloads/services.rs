//! Resolves the name of a service, a workload or a replica, for all calls that take one.

use agent::Managers;
use kernel::IntentId;
use orchestrator::intent::{Component, ServicePlace, current_name};
use rear_proto::{Code, Refusal};

/// Returns the place of a service. Other names pass unchanged, except for those that a compose file doesn't have.
pub(crate) fn find(managers: &Managers, id: &IntentId, name: &str) -> Result<ServicePlace, Refusal> {
    let unchanged = ServicePlace { workload: name.to_owned(), container: None };
    let Some(intent) = managers.orchestrator.definition(id) else { return Ok(unchanged) };
    if let Some(place) = intent.find_service(name) {
        return Ok(place);
    }
    if !is_compose(managers, id)
        || intent.component(name).is_some()
        || managers
            .orchestrator
            .workloads(id)
            .iter()
            .any(|workload| current_name(&workload.name, &workload.component) == name)
    {
        return Ok(unchanged);
    }
    let known: Vec<_> = intent.workloads.iter().flat_map(Component::service_names).collect();
    let text =
        format!("workload '{}' has no service '{}'; it has {}", intent.name, name.escape_debug(), known.join(", "));
    Err(Refusal::new(Code::NotFound, text))
}

/// Returns whether an intent comes from a compose file.
pub(crate) fn is_compose(managers: &Managers, id: &IntentId) -> bool {
    managers
        .orchestrator
        .definition(id)
        .is_some_and(|intent| intent.workloads.iter().any(|workload| workload.workload.data.resumes))
}

/// Returns the refusal for a service that has no container at a provider.
pub(crate) fn stopped(name: &str) -> Refusal {
    Refusal::new(
        Code::NotFound,
        format!(
            "service '{name}' isn't running: use `tombolo start` if it is stopped, or `tombolo restart` if it has ended"
        ),
    )
}
