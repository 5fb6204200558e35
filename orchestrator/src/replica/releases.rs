//! The places that an intent is giving back: first the workload stops, then REAR releases the allocation.

use std::collections::BTreeMap;

use kernel::{Key, RequestId};
use manager_messages::ToRear;
use rear_proto::local::Placement;

use super::state::{Replica, State};
use crate::{context::Context, messages::Effect};

/// A request whose allocation is being released.
#[derive(Debug)]
pub(crate) struct PendingRelease {
    pub(super) request: RequestId,
    /// The index of the replica that had the place, or of its successor.
    pub(super) replica: usize,
    pub(super) origin: Key,
    /// The place; `None` if the request hadn't got one yet.
    pub(super) on: Option<Placement>,
    /// Whether the Virtual Fabric must still confirm that the workload has stopped.
    pub(super) stopping: bool,
    /// Whether the provider has confirmed that the workload has stopped.
    pub(super) is_confirmed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Releases(Vec<PendingRelease>);

impl Releases {
    pub(super) fn add(
        &mut self,
        request: RequestId,
        replica: usize,
        origin: Key,
        on: Option<Placement>,
        stopping: bool,
    ) {
        self.0.push(PendingRelease { request, replica, origin, on, stopping, is_confirmed: false });
    }

    /// Takes the request and the place from a replica, which is left with nothing. `stopping` says whether its workload
    /// has to stop before the place is released.
    pub(super) fn take_from(&mut self, cx: &mut Context<'_>, index: usize, replica: &mut Replica, stopping: bool) {
        let Some(request) = replica.request() else { return };
        self.add(request, index, replica.origin, replica.on(), stopping);
        replica.state = State::Empty;
        cx.changed = true;
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &PendingRelease> {
        self.0.iter()
    }

    /// Returns whether the data that a replica has claimed is still in use by an earlier copy of the replica.
    pub(super) fn awaits_stop(&self, index: usize, replica: &Replica) -> bool {
        let mut earlier = self.iter().filter(|release| release.origin == replica.origin || release.replica == index);
        replica.data.is_some_and(|data| data.is_claimed && !data.is_gone)
            && replica.losses == 0
            && replica.searches == 0
            && earlier.any(|release| release.on.is_some())
    }

    /// Releases an allocation whose workload has stopped. Returns `false` if no release was waiting for this stop.
    pub(super) fn stopped(&mut self, cx: &mut Context<'_>, request: RequestId, is_confirmed: bool) -> bool {
        let Some(release) = self.0.iter_mut().find(|release| release.request == request && release.stopping) else {
            return false;
        };
        release.stopping = false;
        release.is_confirmed = is_confirmed;
        cx.emit(Effect::Rear(ToRear::Release { request }));
        true
    }

    pub(super) fn remove(&mut self, at: usize) -> PendingRelease {
        self.0.remove(at)
    }

    /// Makes a replica wait for the stop in the place whose data it has claimed.
    pub(super) fn hand_over(&mut self, on: Placement, index: usize) {
        for release in self.0.iter_mut().filter(|release| release.on == Some(on)) {
            release.replica = index;
        }
    }

    /// Follows the new indexes of the replicas after an update.
    pub(super) fn renumber(&mut self, successors: &BTreeMap<usize, usize>) {
        for release in &mut self.0 {
            release.replica = successors.get(&release.replica).copied().unwrap_or(usize::MAX);
        }
    }

    /// Gives the stored releases new requests, after a restart.
    pub(super) fn reopen(&mut self, cx: &mut Context<'_>) {
        for release in self.0.iter_mut().filter(|release| release.on.is_some()) {
            release.request = cx.open(release.replica, 0);
        }
    }
}
