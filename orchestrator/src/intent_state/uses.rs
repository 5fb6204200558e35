//! Offered services that an intent uses. Each is a replica of its own, which runs at the seller: it is replaced when it is lost,
//! and needs an account instead of a program. The seller can be this node.
//!
//! ```text
//!  service    placed ─► deployed ─► running at the seller ─► this node has its account
//!  workloads  placed ────────────── wait ───────────────────────────► deployed, with the accounts
//!  a service is replaced ─► another account ─► the workloads are restarted in their places
//! ```

use kernel::{
    RequestId, Span, Time,
    planted::{self, Bug},
};
use rear_proto::{local::Placement, workload::Status};

use super::{
    IntentState, TargetState,
    exit::ReplicaExit,
    replica::{Replica, Run, State},
};
use crate::{
    context::{Context, TimerKind},
    intent::Kind,
    messages::{AccountRequest, Effect},
    services::{Backend, PortView, ServiceView},
};

/// How long a seller may take to send an account.
const ACCOUNT_TIMEOUT: Span = Span::secs(10);
/// Pause after a seller did not send an account.
const ACCOUNT_RETRY_PAUSE: Span = Span::secs(1);

impl Replica {
    /// Returns whether it is an offered service that the workloads use.
    pub(crate) const fn is_service(&self) -> bool {
        matches!(self.policy.kind, Kind::UsedService)
    }

    /// Returns the place of a service that was requested from its seller, and the state of that request.
    const fn sold(&self) -> Option<(Placement, &Run)> {
        match &self.state {
            State::Deployed { place, run, .. } if self.is_service() => Some((place.on, run)),
            _ => None,
        }
    }

    /// Returns the service as the workloads see it.
    pub(super) fn service_view(&self) -> ServiceView {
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

impl IntentState {
    fn used_services(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(|replica| replica.is_service())
    }

    /// Returns the services whose accounts this node lacks: the request, the place and the name of each.
    fn missing_accounts(&self) -> impl Iterator<Item = (RequestId, Placement, String)> {
        self.used_services().filter_map(|replica| {
            let (on, run) = replica.sold()?;
            let is_missing = run.status == Status::Running && run.ports.is_none();
            is_missing.then_some((replica.request()?, on, replica.workload.name.clone()))
        })
    }

    /// Asks the sellers for the missing accounts, unless an earlier request is still open or has just failed.
    pub(crate) fn request_accounts(&mut self, context: &mut Context<'_>) {
        if self.intent.uses.is_empty() && self.account_requests.is_empty() {
            return;
        }
        let mut open = std::collections::BTreeMap::new();
        for (request, on, workload) in self.missing_accounts() {
            let earlier = self.account_requests.get(&request).copied().filter(|again| *again > context.now);
            let again = earlier.unwrap_or_else(|| {
                context.emit(Effect::FetchAccount(AccountRequest { request, on, workload, deadline: ACCOUNT_TIMEOUT }));
                context.now + ACCOUNT_TIMEOUT + ACCOUNT_RETRY_PAUSE
            });
            open.insert(request, again);
        }
        match open.values().min() {
            Some(again) => context.timers.set(self.timer(TimerKind::Accounts), *again),
            None => context.timers.cancel(&self.timer(TimerKind::Accounts)),
        }
        self.account_requests = open;
    }

    /// Notes that a seller has not sent an account.
    pub(crate) fn account_failed(&mut self, now: Time, request: RequestId) {
        if let Some(again) = self.account_requests.get_mut(&request) {
            *again = now + if planted::is(Bug::FetchOnce) { Span::secs(86_400) } else { ACCOUNT_RETRY_PAUSE };
        }
    }

    /// Returns the names and the places of the services that a replica uses; `None` if an account is missing.
    pub(crate) fn accounts_for(&self, index: usize) -> Option<Vec<(String, Placement)>> {
        if self.replicas.get(index).is_none_or(Replica::is_service) { Some(Vec::new()) } else { self.accounts() }
    }

    /// Returns the names and the places of all used services; `None` if an account is missing.
    pub(super) fn accounts(&self) -> Option<Vec<(String, Placement)>> {
        let account = |replica: &Replica| {
            let (on, run) = replica.sold()?;
            // An account stays valid while its seller restarts.
            run.ports.is_some().then(|| (replica.workload.name.clone(), on))
        };
        self.used_services().map(account).collect()
    }

    /// Notes that this node has the account at a service, and deploys the workloads that waited for it.
    pub(crate) fn account_opened(&mut self, context: &mut Context<'_>, index: usize, ports: Vec<u16>) {
        if let State::Deployed { run, .. } = &mut self.replicas[index].state {
            run.ports = Some(ports);
            self.changed = true;
            self.advance(context);
        }
    }

    /// Stops the workloads that run with other accounts than the present ones, to deploy them again.
    pub(super) fn renew_accounts(&mut self, context: &mut Context<'_>, accounts: &[(String, Placement)]) {
        let places: Vec<_> = accounts.iter().map(|(_, on)| *on).collect();
        // An unreachable provider may run a workload with another account. This node stops the workload once it reaches the provider.
        let is_lost = |replica: &Replica| !replica.is_service() && matches!(replica.state, State::Reclaiming { .. });
        if self.known_accounts == places || self.replicas.iter().any(is_lost) {
            return;
        }
        self.known_accounts = places;
        (self.is_dirty, self.changed) = (true, true);
        for index in 0..self.replicas.len() {
            let replica = &self.replicas[index];
            let may_run = match &replica.state {
                State::Deployed { run, .. } => !run.status.is_final(),
                State::Placed { fresh, .. } => !fresh,
                _ => false,
            };
            // A workload that may run only once continues without the service.
            if may_run && !replica.is_service() && replica.policy.may_repeat() {
                self.redeploy(context, index);
            }
        }
    }

    /// Returns the places of the services whose accounts all running workloads have.
    pub(super) fn stored_accounts(&self) -> Vec<Placement> {
        // After a restart of this node, workloads that may not have stopped yet are stopped again.
        let is_restarting =
            |replica: &Replica| matches!(replica.state, State::Restarting { .. }) && replica.slot.is_none();
        if self.replicas.iter().any(is_restarting) { Vec::new() } else { self.known_accounts.clone() }
    }

    /// Releases the services once all workloads have ended.
    pub(super) fn end_services(&mut self, context: &mut Context<'_>) {
        let is_left = |replica: &Replica| !replica.is_service() && replica.exit.is_none();
        // A stopped application keeps its accounts.
        let is_stopped = self.intent.workloads.iter().any(|component| component.replicas == 0);
        if self.target != TargetState::Live || is_stopped || self.replicas.iter().any(is_left) {
            return;
        }
        if let Some(why) = self.failure().filter(|_| self.used_services().next().is_some()) {
            if self.intent.schedules.is_empty() {
                self.fail(context, why);
            }
            return;
        }
        for index in 0..self.replicas.len() {
            let replica = &mut self.replicas[index];
            if replica.exit.is_some() {
                continue;
            }
            let node = replica.place().map(|place| place.node);
            replica.exit = Some(ReplicaExit { status: Status::Succeeded, node, lines: Vec::new() });
            self.unsaved_exits.push(index);
            self.stop_and_release(context, index);
        }
    }
}
