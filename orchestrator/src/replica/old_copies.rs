//! The old copies of replicas, which run until their replacements do.

use std::collections::BTreeMap;

use kernel::{Key, RequestId, Resources};
use manager_messages::ToVfabric;
use rear_proto::{local::Placement, workload::Status};

use super::{
    list::Replicas,
    state::{Assignment, Replica, ReplicaData, Run, State},
};
use crate::{
    context::Context,
    intent::{Port, Protocol},
    messages::Effect,
    view::Endpoint,
};

/// An old replica that runs until its replacement does.
#[derive(Debug)]
pub(crate) struct OldCopy {
    pub(crate) request: RequestId,
    pub(crate) on: Placement,
    /// Its name.
    pub(crate) workload: String,
    pub(crate) origin: Key,
    /// Index of the replacement; `usize::MAX` if it has none.
    pub(crate) by: usize,
    pub(crate) is_slot: bool,
    /// Whether its provider is taking the capacity back, so that stopping it makes no room.
    pub(crate) has_notice: bool,
    pub(crate) resources: Resources,
    /// The open question whether its larger replacement would fit in its place.
    pub(crate) probe: Option<RequestId>,
    /// Its provider has one of these architectures; empty if unknown.
    pub(crate) architectures: Vec<String>,
    /// Its ports, by service and port of the service.
    pub(crate) targets: BTreeMap<(String, (Protocol, u16)), u16>,
    /// The ports at which it gets connections to the addresses of its workload.
    pub(crate) ports: Vec<Port>,
    pub(crate) endpoints: Vec<Endpoint>,
    /// Set if its provider is silent.
    pub(crate) left: Option<SilentPlace>,
}

/// The state to which a replica returns if its silent provider responds before another copy runs.
#[derive(Debug)]
pub(crate) struct SilentPlace {
    pub(super) place: Assignment,
    pub(super) run: Run,
    pub(super) data: Option<ReplicaData>,
}

impl OldCopy {
    /// Makes an entry for a replica whose provider is silent.
    pub(crate) fn silent(request: RequestId, place: Assignment, run: Run, replica: &Replica, index: usize) -> Self {
        Self {
            request,
            on: place.on,
            workload: replica.workload.name.clone(),
            origin: replica.origin,
            by: index,
            is_slot: replica.is_slot(),
            resources: replica.workload.resources,
            has_notice: false,
            probe: None,
            architectures: Vec::new(),
            targets: BTreeMap::new(),
            ports: Vec::new(),
            endpoints: run.endpoints.clone(),
            left: Some(SilentPlace { place, run, data: replica.data }),
        }
    }
}

/// The old copies of an intent's replicas.
#[derive(Debug, Default)]
pub(crate) struct OldCopies(Vec<OldCopy>);

impl OldCopies {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &OldCopy> {
        self.0.iter()
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, copy: OldCopy) {
        self.0.push(copy);
    }

    /// Removes the first copy that `is_meant` selects.
    pub(super) fn take(&mut self, is_meant: impl Fn(&OldCopy) -> bool) -> Option<OldCopy> {
        let at = self.0.iter().position(is_meant)?;
        Some(self.0.remove(at))
    }

    /// Notes that the provider of the newest copy has given notice.
    pub(super) fn note_notice(&mut self) {
        if let Some(copy) = self.0.last_mut() {
            copy.has_notice = true;
        }
    }

    /// Returns the copy that a replica has left at a silent provider.
    pub(super) fn silent(&self, index: usize) -> Option<&OldCopy> {
        self.iter().find(|copy| copy.by == index && copy.left.is_some())
    }

    /// Follows the new indexes of the replicas after an update.
    pub(super) fn renumber(&mut self, cx: &mut Context<'_>, successors: &BTreeMap<usize, usize>) {
        for copy in &mut self.0 {
            copy.by = successors.get(&copy.by).copied().unwrap_or(usize::MAX);
            // A provider that was silent may come back to a workload that has changed.
            copy.left = None;
            if let Some(probe) = copy.probe.take() {
                cx.release(probe);
            }
        }
    }

    pub(super) fn await_probe(&mut self, request: RequestId, probe: RequestId) {
        if let Some(copy) = self.0.iter_mut().find(|copy| copy.request == request) {
            copy.probe = Some(probe);
        }
    }

    pub(super) fn end_probe(&mut self, cx: &mut Context<'_>, probe: RequestId) {
        if let Some(copy) = self.0.iter_mut().find(|copy| copy.probe == Some(probe)) {
            copy.probe = None;
            cx.release(probe);
        }
    }

    /// Returns the addresses of the old replica that serves until the one with this index does.
    pub(crate) fn endpoints(&self, index: usize) -> Option<&[Endpoint]> {
        self.iter().find(|copy| copy.by == index).map(|copy| &*copy.endpoints)
    }

    /// Returns whether an old replica runs until the one with this index does.
    pub(crate) fn serves_for(&self, index: usize) -> bool {
        self.iter().any(|copy| copy.by == index && copy.left.is_none())
    }

    /// Returns whether a replica asks for its ports while the one that it replaces must still serve them.
    pub(crate) fn is_open_early(&self, replicas: &Replicas, index: usize) -> bool {
        let runs = |state: &State| matches!(state, State::Deployed { run, .. } if run.status == Status::Running);
        self.serves_for(index)
            && replicas.get(index).is_some_and(|it| !runs(&it.state) && it.workload.is_open_unready())
    }

    /// Asks again for the ports that such a replica lacks, now that it is ready: they pass to it before the old one closes them.
    pub(super) fn take_ports_late(&self, cx: &mut Context<'_>, replicas: &Replicas, index: usize) {
        let replica = &replicas[index];
        let State::Deployed { request, run, .. } = &replica.state else { return };
        if !self.serves_for(index) || !replica.workload.is_open_unready() {
            return;
        }
        let names = replica.workload.ports.iter().map(|port| port.name.clone());
        let ports = names.filter(|name| run.endpoints.iter().all(|endpoint| endpoint.name != *name)).collect();
        cx.emit(Effect::Vfabric(ToVfabric::Expose { request: *request, ports }));
    }
}
