//! The services that each replica saw last. The orchestrator forgets a replica when it orders its stop, but the replica needs its
//! siblings until it has ended.

use std::{collections::BTreeMap, sync::Arc};

use daemon_host::host::AgentHandle;
use orchestrator::services::Services;
use parking_lot::Mutex;
use rear_proto::local::Placement;

#[derive(Default)]
pub(super) struct LastServices(Arc<Mutex<BTreeMap<(Placement, String), Services>>>);

impl LastServices {
    /// Returns the present services of a replica, or the last ones if it is stopping; `None` if there is no such replica.
    pub(super) async fn read(&self, agent: &AgentHandle, on: Placement, workload: &str) -> Option<Services> {
        let all = Arc::clone(&self.0);
        let workload = workload.to_owned();
        let reading = agent.read(move |managers, _| {
            let mut all = all.lock();
            let fabric = &managers.vfabric;
            let Some(request) = fabric.borrower().request_at(on, &workload) else {
                return fabric.may_run_at(on, &workload).then(|| all.get(&(on, workload)).cloned())?;
            };
            let Some(services) = managers.orchestrator.services(request) else {
                return all.get(&(on, workload)).cloned();
            };
            if services.is_empty() {
                all.remove(&(on, workload));
            } else if all.insert((on, workload), services.clone()).is_none() {
                all.retain(|(on, workload), _| fabric.may_run_at(*on, workload));
            }
            Some(services)
        });
        reading.await.ok()?
    }
}
