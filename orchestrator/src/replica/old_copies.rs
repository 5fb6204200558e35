//! The old copies of replicas, which run until their replacements do.
//!
//! A replica leaves an old copy when an update replaces or removes it, when its provider gives notice, and when it
//! gives up waiting for a silent provider.

use std::collections::BTreeMap;

use kernel::{Key, RequestId, Resources};
use manager_messages::ToVfabric;
use rear_proto::{lending::NoticeCause, local::Placement, workload::Status};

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
    /// The name by which the provider knows the copy.
    pub(crate) workload: String,
    pub(crate) origin: Key,
    /// Index of the replacement; `usize::MAX` if it has none.
    pub(crate) by: usize,
    pub(crate) is_slot: bool,
    /// Set if the provider is taking the capacity back, so that stopping the copy makes no room.
    pub(crate) notice: Option<NoticeCause>,
    pub(crate) resources: Resources,
    /// The open request that asks whether a larger replacement would fit in the copy's place.
    pub(crate) probe: Option<RequestId>,
    /// The provider has one of these architectures; empty if unknown.
    pub(crate) architectures: Vec<String>,
    /// The copy's port behind each port of a service, by the service's name and the port's protocol and number.
    pub(crate) targets: BTreeMap<(String, (Protocol, u16)), u16>,
    /// The ports at which the copy gets connections to the addresses of its workload.
    pub(crate) ports: Vec<Port>,
    pub(crate) endpoints: Vec<Endpoint>,
    /// Set if the copy was left at a silent provider.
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
    /// Creates the old copy that a replica leaves at a silent provider.
    pub(crate) fn silent(request: RequestId, place: Assignment, run: Run, replica: &Replica, index: usize) -> Self {
        Self {
            request,
            on: place.on,
            workload: replica.workload.name.clone(),
            origin: replica.origin,
            by: index,
            is_slot: replica.is_slot(),
            resources: replica.workload.resources,
            notice: None,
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
    pub(super) fn note_notice(&mut self, cause: NoticeCause) {
        if let Some(copy) = self.0.last_mut() {
            copy.notice = Some(cause);
        }
    }

    /// Returns the copy that a replica has left at a silent provider.
    pub(super) fn silent(&self, index: usize) -> Option<&OldCopy> {
        self.iter().find(|copy| copy.by == index && copy.left.is_some())
    }

    /// Follows the new indexes of the replicas after an update. `successors` maps old indexes to new ones.
    pub(super) fn renumber(&mut self, cx: &mut Context<'_>, successors: &BTreeMap<usize, usize>) {
        for copy in &mut self.0 {
            copy.by = successors.get(&copy.by).copied().unwrap_or(usize::MAX);
            // The update may have changed the workload, so the replica must not return to a copy at a silent provider.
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

    /// Returns the addresses of the old copy that serves until the replica with this index does.
    pub(crate) fn endpoints(&self, index: usize) -> Option<&[Endpoint]> {
        self.iter().find(|copy| copy.by == index).map(|copy| &*copy.endpoints)
    }

    /// Returns whether an old copy at a responding provider runs until the replica with this index does.
    pub(crate) fn serves_for(&self, index: usize) -> bool {
        self.iter().any(|copy| copy.by == index && copy.left.is_none())
    }

    /// Returns whether a replica asks for its ports before it is ready, while its old copy must still serve them.
    pub(crate) fn is_open_early(&self, replicas: &Replicas, index: usize) -> bool {
        let Some(replica) = replicas.get(index) else { return false };
        let is_ready = replica.run().is_some_and(|run| run.status == Status::Running);
        self.serves_for(index) && !is_ready && replica.workload.is_open_unready()
    }

    /// Asks again for the ports that a replica didn't get while it was [open early](Self::is_open_early), now that it
    /// is ready. The ports thus pass to the replica before its old copy closes them.
    pub(super) fn take_ports_late(&self, cx: &mut Context<'_>, replicas: &Replicas, index: usize) {
        let replica = &replicas[index];
        let State::Deployed { request, run, .. } = &replica.state else { return };
        if !self.serves_for(index) || !replica.workload.is_open_unready() {
            return;
        }

        let names = replica.workload.ports.iter().map(|port| port.name.clone());
        let missing = names.filter(|name| run.endpoints.iter().all(|endpoint| endpoint.name != *name)).collect();
        cx.emit(Effect::Vfabric(ToVfabric::Expose { request: *request, ports: missing }));
    }
}
