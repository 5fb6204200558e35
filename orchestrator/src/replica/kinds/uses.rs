//! Offered services that an intent uses.
//!
//! Each used service is a replica of its own, which runs at the seller. It has an account instead of a program, and is
//! replaced when it is lost. The seller can be this node.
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
    /// Returns whether the replica is an offered service that the workloads use.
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
        let mut ports = Vec::new();
        if let Some((on, run)) = self.sold() {
            for &port in run.ports.iter().flatten() {
                let backend = Backend { on, workload: self.workload.name.clone(), port };
                ports.push(PortView { port, backends: vec![backend] });
            }
        }
        ServiceView::new(self.workload.name.clone(), ports)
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
        let mut accounts = Vec::new();
        for service in self.used_services() {
            // Look at the ports rather than the status, because an account stays valid while its seller restarts.
            let Some((on, Run { ports: Some(_), .. })) = service.sold() else { return None };
            accounts.push((service.workload.name.clone(), on));
        }
        Some(accounts)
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
        if self.known_accounts == places {
            return;
        }
        // An unreachable provider may run a workload with another account. Wait until this node has reached the
        // provider, and can stop that workload.
        let is_any_reclaiming = set
            .replicas
            .iter()
            .any(|replica| !replica.is_service() && matches!(replica.state, State::Reclaiming { .. }));
        if is_any_reclaiming {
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

    /// Returns the places of the services whose accounts all running workloads have, for the row.
    pub(crate) fn stored_accounts(&self, set: &ReplicaSet) -> Vec<Placement> {
        // Store no accounts while workloads may still run with the earlier ones. If this node restarts, it then stops
        // these workloads again.
        let is_any_restarting =
            set.replicas.iter().any(|replica| matches!(replica.state, State::Restarting { .. }) && !replica.is_slot());
        if is_any_restarting { Vec::new() } else { self.known_accounts.clone() }
    }

    /// Releases the used services once all workloads have ended.
    pub(crate) fn end_services(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let has_live_workload = set.replicas.iter().any(|replica| !replica.is_service() && replica.exit.is_none());
        // A stopped application keeps its accounts.
        let is_stopped = set.intent.workloads.iter().any(|component| component.replicas == 0);
        if !set.is_live() || is_stopped || has_live_workload {
            return;
        }

        // After a failure, the services don't end as succeeded. They end with the intent, unless it has schedules.
        if let Some(why) = set.replicas.failure()
            && set.replicas.used_services().next().is_some()
        {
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
