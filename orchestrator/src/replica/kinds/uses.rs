//! Offered services that an intent uses. Each is a replica of its own, which runs at the seller: it is replaced when it is lost,
//! and needs an account instead of a program. The seller can be this node.
//!
//! ```text
//!  service    placed ─► deployed ─► running at the seller ─► this node has its account
//!  workloads  placed ────────────── wait ───────────────────────────► deployed, with the accounts
//!  a service is replaced ─► another account ─► the workloads are restarted in their places
//! ```

use rear_proto::{local::Placement, workload::Status};

use crate::{
    context::Context,
    intent::Kind,
    replica::{
        list::Replicas,
        placer::Placer,
        set::ReplicaSet,
        state::{Replica, Run, State},
    },
    services::{Backend, PortView, ServiceView},
};

impl Replica {
    /// Returns whether it is an offered service that the workloads use.
    pub(crate) const fn is_service(&self) -> bool {
        matches!(self.policy.kind, Kind::UsedService)
    }

    /// Returns the place of a service that was requested from its seller, and the state of that request.
    pub(crate) const fn sold(&self) -> Option<(Placement, &Run)> {
        match &self.state {
            State::Deployed { place, run, .. } if self.is_service() => Some((place.on, run)),
            _ => None,
        }
    }

    /// Returns the service as the workloads see it.
    pub(crate) fn service_view(&self) -> ServiceView {
        let port = |on, port| {
            let backend = Backend { on, workload: self.workload.name.clone(), port };
            PortView { port, backends: vec![backend] }
        };
        let ports = self
            .sold()
            .into_iter()
            .flat_map(|(on, run)| run.ports.iter().flatten().map(move |number| port(on, *number)));
        ServiceView::new(self.workload.name.clone(), ports.collect())
    }
}

impl Replicas {
    pub(crate) fn used_services(&self) -> impl Iterator<Item = &Replica> {
        self.iter().filter(|replica| replica.is_service())
    }

    /// Returns the names and the places of the services that a replica uses; `None` if an account is missing.
    pub(crate) fn accounts_for(&self, index: usize) -> Option<Vec<(String, Placement)>> {
        if self.get(index).is_none_or(Replica::is_service) { Some(Vec::new()) } else { self.accounts() }
    }

    /// Returns the names and the places of all used services; `None` if an account is missing.
    pub(crate) fn accounts(&self) -> Option<Vec<(String, Placement)>> {
        let account = |replica: &Replica| {
            let (on, run) = replica.sold()?;
            // An account stays valid while its seller restarts.
            run.ports.is_some().then(|| (replica.workload.name.clone(), on))
        };
        self.used_services().map(account).collect()
    }
}

impl Placer {
    /// Notes that this node has the account at a service, and deploys the workloads that waited for it.
    pub(crate) fn account_opened(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, ports: Vec<u16>) {
        if let State::Deployed { run, .. } = &mut set.replicas[index].state {
            run.ports = Some(ports);
            cx.changed = true;
            self.advance(cx, set);
        }
    }

    /// Stops the workloads that run with other accounts than the present ones, to deploy them again.
    pub(in crate::replica) fn renew_accounts(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        accounts: &[(String, Placement)],
    ) {
        let places: Vec<_> = accounts.iter().map(|(_, on)| *on).collect();
        // An unreachable provider may run a workload with another account. This node stops the workload once it reaches the provider.
        let is_lost = |replica: &Replica| !replica.is_service() && matches!(replica.state, State::Reclaiming { .. });
        if self.known_accounts == places || set.replicas.iter().any(is_lost) {
            return;
        }
        self.known_accounts = places;
        cx.mark_changed();
        for index in 0..set.replicas.len() {
            let replica = &set[index];
            let may_run = match &replica.state {
                State::Deployed { run, .. } => !run.status.is_final(),
                State::Placed { fresh, .. } => !fresh,
                _ => false,
            };
            // A workload that may run only once continues without the service.
            if may_run && !replica.is_service() && replica.policy.may_repeat() {
                set.redeploy(cx, index);
            }
        }
    }

    /// Returns the places of the services whose accounts all running workloads have.
    pub(crate) fn stored_accounts(&self, set: &ReplicaSet) -> Vec<Placement> {
        // After a restart of this node, workloads that may not have stopped yet are stopped again.
        let is_restarting = |replica: &Replica| matches!(replica.state, State::Restarting { .. }) && !replica.is_slot();
        if set.replicas.iter().any(is_restarting) { Vec::new() } else { self.known_accounts.clone() }
    }

    /// Releases the services once all workloads have ended.
    pub(crate) fn end_services(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let is_left = |replica: &Replica| !replica.is_service() && replica.exit.is_none();
        // A stopped application keeps its accounts.
        let is_stopped = set.intent.workloads.iter().any(|component| component.replicas == 0);
        if !set.is_live() || is_stopped || set.replicas.iter().any(is_left) {
            return;
        }
        if let Some(why) = set.replicas.failure().filter(|_| set.replicas.used_services().next().is_some()) {
            if set.intent.schedules.is_empty() {
                self.fail(cx, set, why);
            }
            return;
        }
        for index in 0..set.replicas.len() {
            if set[index].exit.is_none() {
                set.replicas.note_exit(index, Status::Succeeded, Vec::new());
                set.stop_and_release(cx, index);
            }
        }
    }

    pub(crate) fn restore_accounts(&mut self, stored: &[Placement]) {
        self.known_accounts = stored.to_vec();
    }
}
