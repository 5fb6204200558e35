//! Connects the slots of a job to the [places that they share](crate::replica::shared_places).

use std::collections::BTreeSet;

use kernel::{RequestId, Resources};

use crate::{
    batch::slot::Slot,
    context::Context,
    messages::Effect,
    replica::{
        set::ReplicaSet,
        shared_places::{SharedPlace, Size},
        state::Replica,
    },
};

impl ReplicaSet {
    /// Returns how many slots share a place.
    pub(crate) fn seats(&self) -> u16 {
        self.intent.job().map_or(1, |(job, _)| job.seats())
    }

    /// Returns the resources of the place that a replica needs, which it may share.
    pub(crate) fn size_of_place(&self, replica: &Replica) -> Resources {
        self.intent.need(&replica.component, &replica.workload)
    }

    /// Returns the slots in the same place as this one, including itself.
    pub(crate) fn neighbours(&self, index: usize) -> Vec<usize> {
        let on = self.replicas[index].on();
        if self.seats() == 1 || on.is_none() {
            return vec![index];
        }
        self.replicas.slots().filter(|other| self.replicas[*other].on() == on).collect()
    }

    /// Returns how many further slots fit into the places that the job already has.
    pub(crate) fn free_seats(&self) -> usize {
        self.shared_places.iter().map(|place| self.seats_for_new_slots(place)).sum()
    }

    fn seats_for_new_slots(&self, place: &SharedPlace) -> usize {
        if !place.runs_tasks() || place.free_seats() == 0 {
            return 0;
        }
        let is_member = |replica: &Replica| replica.request().is_some_and(|request| place.members.contains(&request));
        let works = |replica: &Replica| replica.slot().is_some_and(Slot::takes_tasks) && !replica.is_unreachable();
        let mut members = self.replicas.iter().filter(|replica| is_member(replica)).peekable();
        if members.peek().is_none() || !members.all(works) {
            return 0;
        }

        let returns = |replica: &&Replica| {
            replica.awaits_data() && !is_member(replica) && replica.data.map(|data| data.place) == place.data
        };
        place.free_seats().saturating_sub(self.replicas.iter().filter(returns).count())
    }

    /// Returns the resources of the places that some replicas have or need, counting a shared place once.
    pub(crate) fn size_of_places<'a>(&self, replicas: impl Iterator<Item = &'a Replica>) -> Resources {
        let seats = usize::from(self.seats());
        let mut total = Resources::default();
        let mut shared = BTreeSet::new();
        let mut sharing = Vec::new();
        for replica in replicas {
            if seats > 1 && replica.is_slot() && !replica.is_collector() {
                shared.extend(replica.on());
                sharing.push(replica);
            } else {
                total = total.saturating_add(&self.size_of_place(replica));
            }
        }
        let places = shared.len().max(sharing.len().div_ceil(seats));
        sharing.iter().take(places).fold(total, |total, slot| total.saturating_add(&self.size_of_place(slot)))
    }

    /// Takes the requests that join a shared place out of the effects from position `first` on.
    pub(crate) fn share_places(&mut self, cx: &mut Context<'_>, first: usize) {
        let seats = self.seats();
        if seats == 1 && self.shared_places.is_empty() {
            return;
        }

        let mut routed = Vec::new();
        for mut effect in cx.out.split_off(first) {
            if let Effect::Rear(message) = &mut effect {
                let open = self.shared_places.iter().filter(|place| self.seats_for_new_slots(place) > 0);
                let open: Vec<_> = open.map(SharedPlace::request).collect();
                let size_of = |request: RequestId| {
                    if self.custody.ordered_data(request).is_some() {
                        return Some(Size::Nothing);
                    }
                    let slot = self.replicas.get(cx.requests.owner(request)?.replica)?.slot()?;
                    (seats > 1).then_some(if slot.only_collects() { Size::Collector } else { Size::Part(seats) })
                };
                let is_for_rear = self.shared_places.route(message, size_of, &open);
                if !is_for_rear {
                    continue;
                }
            }
            routed.push(effect);
        }
        cx.out.append(&mut routed);
    }
}
