//! Protects the volumes of servers. A provider deletes those of a workload that has succeeded, and a database that is shut down ends
//! with code 0, too.

use orchestrator::intent::{Component, Condition, Image};
use rear_proto::workload::Restart;

use crate::{groups::Group, service::Service};

/// Lets each server with volumes start again after any end, and notes the fate of the volumes of the other workloads.
pub(crate) fn protect_volumes(groups: &[Group<'_>], services: &[Service<'_>], workloads: &mut [Component]) {
    let awaited =
        workloads.iter().flat_map(|it| &it.after).filter(|(_, condition)| **condition == Condition::Succeeded);
    let awaited: Vec<String> = awaited.map(|(name, _)| name.clone()).collect();
    for (group, Component { workload, .. }) in groups.iter().zip(workloads) {
        if workload.restart == Restart::Always || !matches!(&workload.image, Image::Pod(pod) if pod.keeps_data()) {
            continue;
        }
        let must_end = workload.restart == Restart::Never || awaited.contains(&workload.name);
        if !must_end && group.members.iter().any(|(_, member)| is_server(member, services)) {
            workload.restart = Restart::Always;
        } else {
            group.first.field.note(
                "its volumes are deleted when it ends with code 0: set 'restart: always' for a server, or use \
                 'tombolo job run --out' for results",
            );
        }
    }
}

/// Returns whether a service has ports, runs its image's own program, or is used by another one.
fn is_server(service: &Service<'_>, services: &[Service<'_>]) -> bool {
    let mut needs = services.iter().flat_map(|other| &other.needs);
    let is_used =
        needs.any(|need| services[need.service].name == service.name && need.condition != Some(Condition::Succeeded));
    let has_own_program = !service.container.command.is_empty() || !service.container.args.is_empty();
    !service.ports.is_empty() || !has_own_program || is_used
}
