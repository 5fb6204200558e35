//! Keeps the replicas that run a [`LocalBuild`] on this node. Such a replica is called *pinned*.

use kernel::RequestId;
use manager_messages::ToRear;
use rear_proto::{Code, Refusal};

use crate::{
    context::Context,
    intent::LocalBuild,
    messages::Effect,
    replica::{set::ReplicaSet, state::State},
};

impl ReplicaSet {
    pub(crate) fn local_build(&self, index: usize) -> Option<LocalBuild> {
        self.intent.local_build(&self.replicas.get(index)?.component)
    }

    /// Returns the refusal that ends the search of a pinned replica when this node has no room; `None` if the replica
    /// isn't pinned, or isn't searching this node.
    pub(crate) fn refusal_to_leave(&self, index: usize) -> Option<Refusal> {
        let build = self.local_build(index)?;
        if !matches!(self.replicas[index].state, State::LookingUp { .. }) {
            return None;
        }
        Some(Refusal::new(Code::Unavailable, build.explain("this node doesn't have enough free capacity")))
    }

    /// Makes the next search of a replica skip its present offer, unless the replica is pinned, and so can't go
    /// elsewhere.
    pub(crate) fn avoid_offer(&self, cx: &mut Context<'_>, index: usize, request: RequestId) {
        if self.local_build(index).is_none() {
            cx.emit(Effect::Rear(ToRear::Avoid { request }));
        }
    }
}
