//! Tells a pod's owner when the kernel kills a process for lack of memory. The container may survive that, as PostgreSQL does.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use driver::{Cause, Reason};
use kernel::Quantity;

use super::cgroups::Group;
use super::memory_pressure::Pressure;
use crate::container::Member;
use crate::pod::Workload;

/// Time between two looks at the kernel's counters, each of which reads a few small files.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// The exit code after SIGKILL.
const KILLED: i64 = 137;
/// After this many shortages, a container may never fit, so they count as failures.
const MAX_SHORTAGES: u32 = 5;
const SHORTAGE: &str = "the provider's machine ran out of memory";

/// Why a process was killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kill {
    OwnLimit,
    /// The machine ran out of memory, or a control group that the container shares with other programs.
    Shortage,
}

/// Follows one run of a container.
pub(crate) struct KillWatch<'a> {
    workload: &'a Workload,
    member: &'a Member,
    ancestors: Vec<PathBuf>,
    /// The two latest readings, oldest first. The newer one may already include a kill that isn't known yet.
    readings: [Pressure; 2],
    latest: Option<Kill>,
}

impl<'a> KillWatch<'a> {
    pub(crate) fn new(workload: &'a Workload, member: &'a Member) -> Self {
        let reading = Pressure::read(&[]);
        Self { workload, member, ancestors: Vec::new(), readings: [reading.clone(), reading], latest: None }
    }

    /// Reports the kills in the running container. It returns once this process can't see the container's control group.
    pub(crate) async fn follow(&mut self) -> Option<Infallible> {
        let id = self.workload.engine.inspect(&self.member.name).await.ok()?.id?;
        let group = tokio::task::spawn_blocking(move || Group::of(&id)).await.ok()??;
        self.ancestors = group.memory_ancestors();
        self.readings.fill(Pressure::read(&self.ancestors));
        let mut known = 0;
        loop {
            tokio::time::sleep(LOOK_INTERVAL).await;
            let kills = group.memory_kills()?;
            if std::mem::replace(&mut known, kills) < kills {
                self.report(if self.is_short() { Kill::Shortage } else { Kill::OwnLimit });
            }
            self.readings = [self.readings[1].clone(), Pressure::read(&self.ancestors)];
        }
    }

    /// Returns the kill that explains the container's exit. `is_flagged` if the engine has noticed any kill, which on cgroup v1
    /// it doesn't when the whole machine runs out of memory.
    pub(crate) fn at_exit(&mut self, code: i64, is_flagged: bool) -> Option<Kill> {
        let is_worker = self.member.container.worker;
        if (is_flagged || code != 0) && self.is_short() {
            self.report(Kill::Shortage);
        } else if is_flagged && (self.latest.is_none() || code == KILLED) {
            self.report(Kill::OwnLimit);
        }
        // A program can succeed despite losing a child, but a guest that lost one in a shortage counts as interrupted.
        self.latest.filter(|kill| code != 0 || *kill == Kill::Shortage && self.workload.is_guest && !is_worker)
    }

    /// Returns the reason for an exit after a kill.
    pub(crate) fn reason(&self, kill: Kill) -> Reason {
        let Member { container, limits, shortages, .. } = self.member;
        if kill == Kill::OwnLimit {
            let limit = Quantity::bytes(limits.memory_bytes);
            return Reason::new(Cause::OutOfMemory, format!("out of memory: its limit is {limit}"));
        }
        // Services always come back, and the borrower counts the losses of a worker's tasks.
        let is_limited = !container.worker && !self.workload.data.options().resumes;
        let is_hopeless = is_limited && shortages.fetch_add(1, Ordering::Relaxed) + 1 >= MAX_SHORTAGES;
        Reason::new(if is_hopeless { Cause::Crashed } else { Cause::Lost }, SHORTAGE)
    }

    fn is_short(&self) -> bool {
        Pressure::read(&self.ancestors).ran_out_since(&self.readings[0])
    }

    fn report(&mut self, kill: Kill) {
        let Workload { data, logs, .. } = self.workload;
        let Member { container, limits, .. } = self.member;
        self.latest = Some(kill);
        // A worker explains this in the result of its task.
        if container.worker {
            return;
        }
        let setting = if data.options().resumes { "`mem_limit`" } else { "memory limit" };
        let text = match kill {
            Kill::Shortage => format!("a process of '{}' was killed because {SHORTAGE}", container.name),
            Kill::OwnLimit => format!(
                "a process of '{}' ran out of memory and was killed: raise its {setting} above {}, and submit the workload again",
                container.name,
                Quantity::bytes(limits.memory_bytes),
            ),
        };
        logs.note(&text);
        data.note_kill(text);
    }
}
