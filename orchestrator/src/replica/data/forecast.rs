//! Predicts what a stop or a deletion would do to an intent's data, so that its owner can be told before she decides.

use kernel::{Span, Time};
use manager_messages::Keep;

use super::keep::Stop;
use crate::{
    replica::{set::ReplicaSet, state::Replica},
    view::KeptData,
    volumes::Forecast,
};

impl Replica {
    /// Returns whether the replica would find the files of its containers again after a stop.
    fn keeps_containers(&self) -> bool {
        let is_kept = self.data.is_some_and(|data| data.kept_for > Span::ZERO && data.cluster.is_none());
        is_kept && self.policy.data.keeps_files()
    }
}

impl ReplicaSet {
    pub(crate) fn forecast(&self, now: Time) -> Forecast {
        let mut forecast = Forecast { after_stop: self.custody.kept_data(), ..Forecast::default() };
        let keeps_nothing = self.keep(usize::MAX, Stop::Removal).deletion().is_some();

        for (index, replica) in self.replicas.iter().enumerate() {
            let Some(data) = replica.data.filter(|_| !replica.is_slot()) else { continue };
            let workload = replica.workload.name.clone();
            let has_containers = replica.on().is_some() && replica.workload.has_containers();
            if has_containers && !replica.keeps_containers() {
                forecast.losing_files.push(workload.clone());
            }
            if has_containers && (data.cluster.is_some() || !replica.policy.data.keeps_files()) {
                forecast.losing_files_at_restart.push(workload.clone());
            }

            let until = if keeps_nothing { now } else { data.promised_until().unwrap_or(now + data.kept_for) };
            let kept = KeptData { workload, node: data.node, until, becomes_overdue: false };
            let has_data = replica.own_data().is_some() || self.may_have_volumes(index);
            if has_data {
                forecast.after_deletion.push(kept.clone());
            }
            // A stop leaves the accounts at services in use.
            if (has_data || (has_containers && replica.keeps_containers())) && !replica.is_service() {
                forecast.after_stop.push(KeptData { becomes_overdue: data.becomes_overdue && !keeps_nothing, ..kept });
            }
        }

        for idle in self.custody.idle().iter().filter(|idle| idle.is_kept() && !idle.is_of_containers()) {
            // The contract under which the provider learns of the deletion starts the period again.
            let needs_contract = idle.keep == Keep::Wanted && idle.data.becomes_overdue;
            let until = idle.data.promised_until().filter(|_| !needs_contract).unwrap_or(now + idle.data.kept_for);
            let workload = idle.name.clone();
            forecast.after_deletion.push(KeptData { workload, node: idle.data.node, until, becomes_overdue: false });
        }
        forecast
    }
}
