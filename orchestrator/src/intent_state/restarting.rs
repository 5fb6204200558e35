//! Replicas that stop and start again in their places: at their user's command, with other accounts, or for the next task.

use kernel::RequestId;
use manager_messages::ToVfabric;
use rear_proto::{Code, Refusal};

use super::{
    IntentState, TargetState,
    keep::Stop,
    replica::{Replica, State},
};
use crate::{context::Context, messages::Effect};

impl IntentState {
    /// Stops the workload of a replica, to deploy one again under the same contract.
    pub(super) fn redeploy(&mut self, context: &mut Context<'_>, index: usize) {
        self.stop_in_place(context, index, Stop::Restart);
    }

    pub(super) fn stop_in_place(&mut self, context: &mut Context<'_>, index: usize, stop: Stop) {
        let keep = self.keep(index, stop);
        let replica = &mut self.replicas[index];
        let (State::Deployed { request, place, .. } | State::Placed { request, place, .. }) = &replica.state else {
            return;
        };
        let (request, place, workload) = (*request, place.clone(), replica.workload.name.clone());
        context.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on: place.on, workload, keep }));
        replica.state = State::Restarting { request, place };
        self.changed = true;
    }

    /// Deploys a workload again that has stopped for that; returns whether it was one.
    pub(super) fn restart(&mut self, context: &mut Context<'_>, request: RequestId, is_confirmed: bool) -> bool {
        let stopped = self.replicas.iter().enumerate().find_map(|(index, replica)| match &replica.state {
            State::Restarting { request: of, place } if *of == request => Some((index, place.clone())),
            _ => None,
        });
        let Some((index, place)) = stopped else { return false };
        // Its earlier version may still run.
        if self.replicas[index].is_changing && !is_confirmed {
            self.stop_later(context, index);
            return true;
        }
        // The row and the story of a job don't grow with its tasks.
        let fresh = self.replicas[index].slot.is_none();
        self.replicas[index].state = State::Placed { request, place, fresh };
        (self.is_dirty, self.changed) = (self.is_dirty || fresh, true);
        self.slot_cleared(context, index, is_confirmed);
        self.advance(context);
        true
    }

    /// Restarts the running replicas, or those of the named workload or replica. Their persistent volumes stay. A named
    /// service of a compose file also runs again after its end.
    ///
    /// # Errors
    /// If none runs, or one may run only once.
    pub(crate) fn restart_replicas(&mut self, context: &mut Context<'_>, name: Option<&str>) -> Result<(), Refusal> {
        let runs = |replica: &Replica| matches!(&replica.state, State::Deployed { run, .. } if !run.status.is_final());
        let is_named =
            |replica: &Replica| name.is_none_or(|name| replica.workload.name == name || replica.component == name);
        let is_meant = |index: &usize| {
            let replica = &self.replicas[*index];
            (runs(replica) || name.is_some() && replica.policy.data.resumes && replica.exit.is_some())
                && is_named(replica)
                && !replica.is_service()
        };
        let meant: Vec<_> = (0..self.replicas.len()).filter(is_meant).collect();
        if meant.is_empty() || self.target != TargetState::Live || self.buys_capacity() {
            let which = name.map_or_else(String::new, |name| format!(" '{}'", name.escape_debug()));
            return Err(Refusal::new(
                Code::NotFound,
                format!("intent '{}' has no running workload{which}", self.intent.name),
            ));
        }
        if let Some(once) = meant.iter().map(|index| &self.replicas[*index]).find(|it| !it.policy.may_repeat()) {
            let text = format!("workload '{}' has 'restart: never': submit it again instead", once.workload.name);
            return Err(Refusal::new(Code::Closed, text));
        }
        self.renewals += 1;
        for index in meant {
            self.replicas[index].renews_images = true;
            if self.replicas[index].exit.is_some() {
                self.run_again(context, index)
            } else {
                self.redeploy(context, index)
            }
        }
        Ok(())
    }
}
