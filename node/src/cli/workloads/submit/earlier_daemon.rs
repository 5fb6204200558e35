//! Adapts an intent to a daemon that hasn't been restarted since an upgrade.

use orchestrator::intent::{Image, Intent};

use crate::cli::client::Client;

/// Removes the requests for privileges if the daemon would take them for a change, and replace the containers.
pub(super) async fn adapt(client: &Client, intent: &mut Intent) -> anyhow::Result<()> {
    let mut plain = without_privilege_requests(intent.clone());
    // It would refuse these fields.
    for component in plain.workloads.iter_mut().chain(plain.schedules.iter_mut().flat_map(|it| &mut it.workloads)) {
        component.depends_on.clear();
        component.port_sources.clear();
        component.volume_names.clear();
        component.burstable.clear();
    }
    if plain != *intent && client.predates_0_4().await? {
        *intent = plain;
    }
    Ok(())
}

fn without_privilege_requests(mut intent: Intent) -> Intent {
    for workload in intent.all_workloads_mut() {
        let Image::Pod(pod) = &mut workload.image else { continue };
        for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
            *container = std::mem::take(container).without_privilege_requests();
        }
    }
    intent
}
