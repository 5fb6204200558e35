//! Keeps the containers of an intent in one [`Home`]: either all on machines, or all within one cluster.
//!
//! This only concerns intents whose services reach each other on all ports. Until a replica has a place, any home will
//! do.

use kernel::RequestId;
use manager_messages::{ClusterId, Keep, Together};
use rear_proto::Selector;

use crate::{
    context::Context,
    home::Home,
    replica::{
        placer::Placer,
        set::ReplicaSet,
        state::{Replica, State, Volumes},
    },
};

impl Replica {
    /// Notes the cluster of the place that the replica's search is about to report.
    pub(crate) fn note_cluster(&mut self, request: RequestId, cluster: ClusterId) {
        self.course.cluster = Some((request, cluster));
    }

    /// Returns the cluster that the replica's current search has found.
    pub(in crate::replica) fn found_cluster(&self) -> Option<ClusterId> {
        let (request, cluster) = self.course.cluster?;
        if self.request() == Some(request) { Some(cluster) } else { None }
    }

    /// Returns the home of the replica's place or data; `None` if it has neither, has ended, or isn't a container.
    fn home(&self) -> Option<Home> {
        let has_place_or_data = self.on().is_some() || self.needed_data().is_some_and(|data| !data.is_gone);
        if !has_place_or_data || self.exit.is_some() || !self.is_container() {
            return None;
        }
        self.data.map(|data| Home::of(data.cluster))
    }

    const fn is_container(&self) -> bool {
        self.workload.has_containers()
    }

    /// Returns whether the replica has a new place that it can give up without any loss, to follow the other replicas.
    fn can_follow(&self) -> bool {
        matches!(self.state, State::Placed { fresh: true, .. }) && self.needed_data().is_none()
    }
}

impl ReplicaSet {
    /// Returns whether the intent's containers must share a home.
    fn has_home(&self) -> bool {
        self.intent.needs_all_ports() && self.contract.is_none()
    }

    /// Returns the intent's home; `None` if that is still open, or if the intent needs no common home.
    pub(in crate::replica) fn home(&self) -> Option<Home> {
        if !self.has_home() {
            return None;
        }

        // Data is the hardest thing to move, so it decides first.
        let mut settled = self.replicas.iter().filter(|replica| !replica.can_follow());
        if let Some(home) = settled.clone().filter(|replica| replica.own_data().is_some()).find_map(Replica::home) {
            return Some(home);
        }
        // That includes the volumes to which stopped services will return.
        for idle in self.custody.idle() {
            let is_awaited = idle.keep == Keep::Wanted && !idle.is_stale;
            let has_volumes = idle.data.volumes != Volumes::None && !idle.data.is_gone && idle.service.is_none();
            if is_awaited && has_volumes {
                return Some(Home::of(idle.data.cluster));
            }
        }

        if let Some(home) = settled.find_map(Replica::home) {
            return Some(home);
        }

        // A new place in a cluster decides too, because the search prefers machines, so these must have lacked room.
        self.replicas.iter().filter_map(Replica::home).find(|home| *home != Home::Machines)
    }

    /// Returns the selector for the next place of a replica.
    pub(in crate::replica) fn selector(&self, index: usize) -> Selector {
        let replica = &self.replicas[index];
        let mut selector = self.intent.selector(&replica.component, &replica.workload);
        if let Some(home) = self.home()
            && replica.is_container()
            && replica.needed_data().is_none()
        {
            home.narrow(&mut selector);
        }
        selector
    }
}

impl Placer {
    /// Makes the replicas whose new places are outside the intent's home search again.
    pub(super) fn keep_together(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let Some(home) = set.home() else { return };
        for index in 0..set.replicas.len() {
            if set[index].can_follow() && set[index].home().is_some_and(|own| own != home) {
                set.release(cx, index);
                self.start_attempt(cx, set, index);
            }
        }
    }

    /// Returns the search option with which a replica chooses the intent's home; `None` if it has no such
    /// choice to make.
    pub(super) fn together(&self, set: &ReplicaSet, index: usize) -> Option<Together> {
        let chooses_home = set.has_home() && set[index].is_container() && set.home().is_none();
        if chooses_home { Some(Together { after: self.tried_cluster }) } else { None }
    }

    /// Notes the cluster that had no room for all replicas, so that the next search tries every other cluster first.
    /// Call this before the replicas give up their places.
    pub(super) fn note_tried_home(&mut self, set: &ReplicaSet) {
        self.tried_cluster = if let Some(Home::Cluster(cluster)) = set.home() { Some(cluster) } else { None };
    }
}
