//! Decides the kind of each replica, and everything that follows from it.
//!
//! | kind | waits for capacity | runs without its owner | leaves an unreachable provider after |
//! |---|---|---|---|
//! | server | a minute | 12 hours | one lease |
//! | job | a day | 3 days | as long as it had run, and at least one lease |
//! | tasks | a day | 3 days | as long as its task had run since its last checkpoint, and at least one lease |
//! | used service | as its users do | as its users do | one lease |
//! | capacity | a minute | 10 minutes | five leases, as a cluster waits for a machine |
//!
//! A server that would fit on a busy machine waits as long as a job, which only the orchestrator can tell.
//!
//! A replica that must not run twice never leaves. One with data waits five leases, and then only tries another path to its provider.
//! Preemption is routine, so a container's own files are also worth [waiting for](Policy::stays_with_files) then.

use kernel::Span;
use rear_proto::{pod::Container, workload::Restart};

use super::{
    CAPACITY_AWAY, Component, Condition, DEFAULT_WAIT, DataRules, Image, Intent, JOB_AWAY, JOB_WAIT, Kind, SERVER_AWAY,
};

/// How many leases a replica with data waits before it tries another path to its provider, since that restarts it.
const DATA_LEASES: u64 = 5;

/// The rules by which a replica waits, fails over, is updated and ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Policy {
    pub kind: Kind,
    pub data: DataRules,
    restart: Restart,
    /// Whether it has a limit on its time or its retries, or another workload waits for its success.
    is_bounded: bool,
    /// Whether it waits for a compose service in its own pod that must not run again after a failure.
    has_single_step: bool,
}

/// One row of the table above.
struct Row {
    wait: Span,
    away: Span,
    leases: u64,
    ends: bool,
}

impl Policy {
    const fn row(self) -> Row {
        match self.kind {
            Kind::Server | Kind::UsedService => Row { wait: DEFAULT_WAIT, away: SERVER_AWAY, leases: 1, ends: false },
            Kind::Job | Kind::Tasks => Row { wait: JOB_WAIT, away: JOB_AWAY, leases: 1, ends: true },
            Kind::Capacity => Row { wait: DEFAULT_WAIT, away: CAPACITY_AWAY, leases: 5, ends: false },
        }
    }

    /// Returns how long it waits for capacity by default. The user of a container in the style of `docker run` is waiting too.
    fn wait(self) -> Span {
        if self.data.keeps_files() && !self.data.resumes { DEFAULT_WAIT } else { self.row().wait }
    }

    /// Returns how long it keeps running without contact to its owner, unless its intent says otherwise.
    pub const fn away(self) -> Span {
        self.row().away
    }

    /// Returns whether it is a compose service whose restart rule and limits fit both a server and a job.
    pub fn is_guess(self) -> bool {
        self.data.resumes && matches!(self.restart, Restart::OnFailure | Restart::OnInterruption) && !self.is_bounded
    }

    /// Returns whether it finishes its work, and then frees its capacity.
    pub const fn ends_by_itself(self) -> bool {
        self.row().ends
    }

    /// Returns how long it waits for an unreachable provider at which it has `worked`; `None` if it never leaves.
    pub fn failover(self, lease: Span, worked: Option<Span>, has_data: bool) -> Option<Span> {
        let least = lease.times(if has_data { DATA_LEASES } else { self.row().leases });
        match worked {
            Some(_) if !self.may_repeat() => None,
            Some(worked) if self.ends_by_itself() => Some(worked.max(least)),
            Some(_) | None => Some(least),
        }
    }

    /// Returns whether its program, or each of its tasks, may start again after an interruption.
    pub fn may_repeat(self) -> bool {
        self.restart != Restart::Never || self.data.resumes
    }

    /// Returns whether it waits for a provider that has preempted it, rather than start elsewhere without its container's files.
    /// Replicas with siblings are interchangeable, so they move.
    pub fn stays_with_files(self, has_siblings: bool) -> bool {
        self.data.keeps_files() && self.may_repeat() && !has_siblings
    }

    /// Returns whether the replica itself starts only once. A slot starts again for other tasks.
    pub fn runs_once(self) -> bool {
        !self.may_repeat() && self.kind != Kind::Tasks
    }

    /// Returns whether a new version is tried again after it has failed. One that has taken over volumes `in_place` must also be
    /// free of limits, since each try would reset them.
    pub fn retries_update(self, in_place: bool) -> bool {
        self.restart.after_failure() && !self.has_single_step && !(in_place && self.is_bounded)
    }

    /// Returns whether an old version keeps running when the new one fails.
    pub fn outlasts_failed_update(self) -> bool {
        self.retries_update(false) || self.kind == Kind::Server && self.restart != Restart::Never
    }

    /// Returns whether its failure stops the other pods of its workload.
    pub fn fails_together(self) -> bool {
        matches!(self.restart, Restart::OnFailure | Restart::Never) && !self.data.resumes
    }
}

impl Intent {
    /// Returns the policy for the replicas of the workload, used service or capacity with this name.
    pub fn policy(&self, name: &str) -> Policy {
        let Some(Component { workload, tasks, .. }) = self.component(name) else {
            let kind = if self.capacity.is_some() { Kind::Capacity } else { Kind::UsedService };
            return Policy { kind, ..Policy::default() };
        };
        let is_awaited = |condition| self.workloads.iter().any(|workload| workload.after.get(name) == Some(&condition));
        let must_succeed = is_awaited(Condition::Succeeded);
        let kind = match workload.kind {
            _ if tasks.is_some() => Kind::Tasks,
            Some(stated) => stated,
            None if must_succeed => Kind::Job,
            None if !workload.ports.is_empty() || workload.restart == Restart::Always => Kind::Server,
            None if is_awaited(Condition::Ready) && workload.restart != Restart::Never => Kind::Server,
            // Mistaking a job for a server loses its work, while the opposite only delays a failover.
            None => Kind::Job,
        };
        let is_bounded = must_succeed || workload.retries.is_some() || workload.wall.is_some();
        let is_single_step = |init: &Container| !init.sidecar && init.restart.is_some_and(|own| !own.after_failure());
        let has_single_step =
            matches!(&workload.image, Image::Pod(pod) if pod.init_containers.iter().any(is_single_step));
        Policy { kind, data: workload.data, restart: workload.restart, is_bounded, has_single_step }
    }

    /// Returns how long it waits for capacity before its first start.
    pub fn wait_limit(&self) -> Span {
        let waits = self.workloads.iter().map(|workload| self.policy(&workload.workload.name).wait());
        // The servers beside a job with tasks only assist it, and a schedule soon starts another run.
        let usual = if self.job().is_some() { waits.max() } else { waits.min().filter(|_| self.run.is_none()) };
        self.wait.or(usual).unwrap_or(DEFAULT_WAIT)
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::{Port, Workload},
        *,
    };

    const LEASE: Span = Span::secs(60);
    const DAY: Span = Span::secs(86_400);

    /// Returns the policy of a portless workload beside a web server, after a change to the two.
    fn policy(change: fn(&mut Workload, &mut Component)) -> Policy {
        let [mut own, mut web] = ["own", "web"]
            .map(|name| Component::new(Workload::new(name, Image::Oci("image".into()), Default::default()), 1));
        web.workload.ports.push(Port::tcp("http", 80));
        own.workload.all_ports = true;
        change(&mut own.workload, &mut web);
        Intent::new("test", vec![own, web]).policy("own")
    }

    #[test]
    fn a_workload_is_a_job_unless_something_shows_that_it_serves() {
        assert_eq!(policy(|_, _| ()).kind, Kind::Job);
        assert_eq!(policy(|_, web| web.after = [("own".into(), Condition::Succeeded)].into()).kind, Kind::Job);
        assert_eq!(policy(|_, web| web.after = [("own".into(), Condition::Ready)].into()).kind, Kind::Server);
        assert_eq!(policy(|own, _| own.restart = Restart::Always).kind, Kind::Server);
        assert_eq!(policy(|own, _| own.ports.push(Port::tcp("db", 5432))).kind, Kind::Server);
    }

    #[test]
    fn failover_weighs_the_work_that_it_would_lose() {
        let server = policy(|own, _| own.kind = Some(Kind::Server));
        assert_eq!(server.failover(LEASE, Some(DAY), false), Some(LEASE));
        assert_eq!(server.failover(LEASE, Some(DAY), true), Some(LEASE.times(5)));
        assert_eq!(policy(|_, _| ()).failover(LEASE, Some(DAY), false), Some(DAY));
        assert_eq!(policy(|own, _| own.restart = Restart::Never).failover(LEASE, Some(DAY), false), None);
    }
}
