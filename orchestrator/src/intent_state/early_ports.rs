//! Local ports of a pod that opens them before it is ready. The replica that it replaces keeps its own until then.

use manager_messages::ToVfabric;
use rear_proto::workload::Status;

use super::{IntentState, State};
use crate::{context::Context, messages::Effect};

impl IntentState {
    /// Returns whether a replica asks for its ports while the one that it replaces must still serve them.
    pub(crate) fn is_open_early(&self, index: usize) -> bool {
        let runs = |state: &State| matches!(state, State::Deployed { run, .. } if run.status == Status::Running);
        self.replaces(index)
            && self.replicas.get(index).is_some_and(|it| !runs(&it.state) && it.workload.image.is_open_unready())
    }

    /// Asks again for the ports that such a replica lacks, now that it is ready: they pass to it before the old one closes them.
    pub(super) fn take_ports_late(&self, context: &mut Context<'_>, index: usize) {
        let replica = &self.replicas[index];
        let State::Deployed { request, run, .. } = &replica.state else { return };
        if !self.replaces(index) || !replica.workload.image.is_open_unready() {
            return;
        }
        let names = replica.workload.ports.iter().map(|port| port.name.clone());
        let ports = names.filter(|name| run.endpoints.iter().all(|endpoint| endpoint.name != *name)).collect();
        context.emit(Effect::Vfabric(ToVfabric::Expose { request: *request, ports }));
    }
}
