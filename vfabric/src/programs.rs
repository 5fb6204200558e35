//! The programs that occupy this machine, for its operator to see.

use kernel::Time;
use rear_proto::{
    application::ApplicationName,
    workload::{Image, Status, Workload},
};

use crate::{hosted_allocation::HostedWorkload, manager::Manager, messages::Instance};

/// A workload on this node that hasn't ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    pub instance: Instance,
    pub application: Option<ApplicationName>,
    pub workload: Workload,
    pub state: ProgramState,
    /// When this node started it.
    pub since: Option<Time>,
}

/// A workload that runs on this node, or has left data here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Occupant {
    pub instance: Instance,
    pub application: Option<ApplicationName>,
    /// The size of its volumes and other files when they were last measured.
    pub bytes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProgramState {
    Starting,
    Running,
    Restarting,
    Stopping,
    /// It is from before this node restarted, and its owner hasn't deployed it again yet. Its containers may still be running.
    Unknown,
}

impl ProgramState {
    /// Returns the state's name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Restarting => "restarting",
            Self::Stopping => "stopping",
            Self::Unknown => "unknown",
        }
    }

    const fn of(hosted: &HostedWorkload) -> Option<Self> {
        match hosted.status {
            Some(Status::Succeeded | Status::Failed { .. } | Status::Stopped) => None,
            _ if hosted.stopping.is_some() => Some(Self::Stopping),
            None | Some(Status::Starting) => Some(Self::Starting),
            Some(Status::Running) => Some(Self::Running),
            Some(Status::BackingOff { .. }) => Some(Self::Restarting),
        }
    }
}

impl Manager {
    /// Returns the workloads that may have files on this machine.
    pub fn occupants(&self) -> impl Iterator<Item = Occupant> {
        let hosted = self.hosted_allocations.iter().flat_map(|(&allocation, all)| {
            all.workloads.iter().map(move |(name, hosted)| Occupant {
                instance: Instance { allocation, workload: name.clone() },
                application: hosted.data.options.application,
                bytes: hosted.data.bytes,
            })
        });
        hosted.chain(self.dormant.iter().map(|(instance, it)| Occupant {
            instance: instance.clone(),
            application: it.record.application,
            bytes: it.record.data.unwrap_or_default(),
        }))
    }

    /// Returns the workloads that may be running here. An account at a service has no program.
    pub fn programs(&self) -> impl Iterator<Item = Program> {
        let hosted = self.hosted_allocations.iter().flat_map(|(&allocation, all)| {
            all.workloads.iter().filter_map(move |(name, hosted)| {
                Some(Program {
                    state: ProgramState::of(hosted)?,
                    instance: Instance { allocation, workload: name.clone() },
                    application: hosted.data.options.application,
                    workload: (*hosted.workload).clone(),
                    since: hosted.since,
                })
            })
        });
        let earlier = self.dormant.iter().filter(|(_, it)| it.record.end.is_none() && it.may_run());
        let earlier = earlier.map(|(instance, it)| Program {
            instance: instance.clone(),
            application: it.record.application,
            workload: it.record.workload.clone().into(),
            state: ProgramState::Unknown,
            since: it.record.since,
        });
        hosted.chain(earlier).filter(|it| !matches!(it.workload.image, Image::Service { .. }))
    }
}
