//! What the owners of workloads have asked for, as their commands show.

use std::collections::BTreeMap;

use agent::Command;
use kernel::IntentId;
use orchestrator::intent::Image;

use crate::plan::NodeNo;

/// The owners of all pods, by the name of the workload.
#[derive(Debug, Default)]
pub(super) struct Owners(BTreeMap<String, BTreeMap<IntentId, Owner>>);

#[derive(Debug)]
pub(super) struct Owner {
    pub(super) node: NodeNo,
    pub(super) intent: IntentId,
    pub(super) kind: Kind,
    pub(super) has_deleted_intent: bool,
    pub(super) has_deleted_data: bool,
}

/// The kinds of workloads whose volumes have different rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Server,
    /// It has no ports.
    Job,
    /// Its volume has only the results of tasks.
    Slot,
    /// It runs on a virtual node, whose cluster decides about its volumes.
    OfCluster,
}

impl Owners {
    pub(super) fn record(&mut self, node: NodeNo, command: &Command) {
        match command {
            Command::Submit { id, intent, .. } | Command::Update { id, intent } => {
                for component in
                    intent.workloads.iter().filter(|workload| matches!(workload.workload.image, Image::Pod(_)))
                {
                    let kind = match component.tasks {
                        _ if intent.within.is_some() => Kind::OfCluster,
                        Some(_) => Kind::Slot,
                        None if component.workload.ports.is_empty() => Kind::Job,
                        None => Kind::Server,
                    };
                    let owner = Owner { node, intent: *id, kind, has_deleted_intent: false, has_deleted_data: false };
                    self.0.entry(component.workload.name.clone()).or_default().insert(*id, owner);
                }
            }
            Command::Delete(id) => self.change(id, |owner| owner.has_deleted_intent = true),
            Command::Restore(id) => self.change(id, |owner| owner.has_deleted_intent = false),
            Command::DeleteWithData(id) | Command::DeleteData(id) => {
                self.change(id, |owner| owner.has_deleted_data = true)
            }
            _ => {}
        }
    }

    fn change(&mut self, intent: &IntentId, change: impl Fn(&mut Owner)) {
        self.0.values_mut().filter_map(|owners| owners.get_mut(intent)).for_each(change);
    }

    /// Returns the possible owners of a replica, whose name may end with its number. Only tests use a name twice.
    pub(super) fn of(&self, replica: &str) -> impl Iterator<Item = &Owner> {
        self.0.get(replica).or_else(|| self.0.get(replica.rsplit_once('-')?.0)).into_iter().flat_map(BTreeMap::values)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
