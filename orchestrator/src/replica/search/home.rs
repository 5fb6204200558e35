//! Keeps the containers of an intent in one [`Home`]. Until a replica has a place, any will do.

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
    /// Notes the cluster of the place that its search is about to report.
    pub(crate) fn note_cluster(&mut self, request: RequestId, cluster: ClusterId) {
        self.course.cluster = Some((request, cluster));
    }

    /// Returns the cluster that its current search has found.
    pub(in crate::replica) fn found_cluster(&self) -> Option<ClusterId> {
        self.course.cluster.filter(|(request, _)| self.request() == Some(*request)).map(|(_, cluster)| cluster)
    }

    /// Returns the home of its place or its data, if it is a container.
    fn home(&self) -> Option<Home> {
        let is_there = self.on().is_some() || self.needed_data().is_some_and(|data| !data.is_gone);
        let data = self.data.filter(|_| is_there && self.exit.is_none() && self.is_container())?;
        Some(Home::of(data.cluster))
    }

    const fn is_container(&self) -> bool {
        self.workload.has_containers()
    }

    /// Returns whether it has a new place that it can give up without any loss.
    fn can_follow(&self) -> bool {
        matches!(self.state, State::Placed { fresh: true, .. }) && self.needed_data().is_none()
    }
}

impl ReplicaSet {
    fn has_home(&self) -> bool {
        self.intent.needs_all_ports() && self.contract.is_none()
    }

    /// Returns the home that is decided. A new place in a cluster decides it too, since the machines were preferred and lacked room.
    pub(in crate::replica) fn home(&self) -> Option<Home> {
        let settled = self.replicas.iter().filter(|it| !it.can_follow());
        let with_data = || settled.clone().filter(|it| it.own_data().is_some()).find_map(Replica::home);
        let stopped = || {
            let mut idle = self.custody.idle().iter().filter(|it| it.keep == Keep::Wanted && !it.is_stale);
            let kept = idle.find(|it| it.data.volumes != Volumes::None && !it.data.is_gone && it.service.is_none())?;
            Some(Home::of(kept.data.cluster))
        };
        let running = || settled.clone().find_map(Replica::home);
        let placed = || self.replicas.iter().filter_map(Replica::home).find(|home| *home != Home::Machines);
        self.has_home().then(|| with_data().or_else(stopped).or_else(running).or_else(placed)).flatten()
    }

    /// Returns the selector for the next place of a replica.
    pub(in crate::replica) fn selector(&self, index: usize) -> Selector {
        let replica = &self.replicas[index];
        let mut selector = self.intent.selector(&replica.component, &replica.workload);
        if let Some(home) = self.home().filter(|_| replica.is_container() && replica.needed_data().is_none()) {
            home.narrow(&mut selector);
        }
        selector
    }
}

impl Placer {
    /// Has the replicas whose new places are away from the others search again.
    pub(super) fn keep_together(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let Some(home) = set.home() else { return };
        for index in 0..set.replicas.len() {
            if set[index].can_follow() && set[index].home().is_some_and(|own| own != home) {
                set.release(cx, index);
                self.start_attempt(cx, set, index);
            }
        }
    }

    /// Returns how the search of a replica chooses the home, if that is still open.
    pub(super) fn together(&self, set: &ReplicaSet, index: usize) -> Option<Together> {
        let is_open = set.has_home() && set[index].is_container() && set.home().is_none();
        is_open.then_some(Together { after: self.tried_cluster })
    }

    /// Notes the cluster that had no room for all replicas, before they give up their places.
    pub(super) fn note_tried_home(&mut self, set: &ReplicaSet) {
        self.tried_cluster = if let Some(Home::Cluster(cluster)) = set.home() { Some(cluster) } else { None };
    }
}
