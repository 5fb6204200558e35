//! Converts the replicas to their part of the intent's row, and back.

use std::collections::BTreeMap;

use kernel::{RequestId, Time};
use manager_messages::Keep;
use rear_proto::data::Deletion;

use crate::{
    batch::slot::Slot,
    intent::Intent,
    record::fields::{IdleRecord, Progress, ReleaseRecord, ReplicaRecord, StoredKeep},
    replica::{
        idle::{IdleData, Notice},
        list::Replicas,
        set::ReplicaSet,
        shared_places::SharedPlaces,
        state::State,
    },
    story::Steps,
};

impl Replicas {
    /// Returns the workloads whose first replica has kept an earlier name, each with that name.
    fn kept_names(&self, intent: &Intent) -> BTreeMap<String, String> {
        let mut names = BTreeMap::new();
        for component in intent.workloads.iter().filter(|component| component.tasks.is_none()) {
            if let Some(first) = self.iter().find(|replica| replica.component == component.workload.name)
                && first.workload.name != component.replica_name(1)
            {
                names.insert(first.component.clone(), first.workload.name.clone());
            }
        }
        names
    }
}

impl ReplicaSet {
    /// Restores a new set from the replicas' part of the row.
    pub(crate) fn restore_progress(&mut self, mut progress: Progress) {
        // `resume` assigns new request numbers after the start; until then nothing refers to them.
        let request = RequestId(0);
        for (replica, stored) in self.replicas.iter_mut().zip(progress.replicas) {
            replica.policy.kind = stored.kind.unwrap_or(replica.policy.kind);
            replica.attempt = stored.attempt;
            replica.failures = stored.failures;
            replica.state = stored.on.map_or(State::Empty, |on| State::Reclaiming { request, on });
            replica.awaits_others = stored.is_unstarted;
            replica.last_ports = stored.last_ports;
            replica.data = stored.data;
            replica.course.loan_price = stored.loan_price;
            if let Some(slot) = &mut replica.slot {
                slot.restore_since(stored.working_since);
            }
            if let Some(name) = progress.kept_names.remove(&replica.component) {
                replica.workload.name = name;
            }
        }

        for ReleaseRecord { replica, origin, on } in progress.releases {
            self.releases.add(request, replica.into(), origin, Some(on), true);
        }
        for mut idle in progress.idle {
            // Only a release that continues can end the wait for a stop.
            idle.stopping.take_if(|on| self.releases.iter().all(|release| release.on != Some(*on)));
            self.custody.add(idle.into());
        }

        self.shared_places = SharedPlaces::restored(progress.shared_places);
        self.number = progress.number;
        self.stopped = progress.stopped;
        self.inventory = progress.volumes;
        self.deletes_data = progress.deletes_data;
        self.target = progress.target;
        self.reasons.replace(progress.reason);
        self.was_placed = progress.was_placed;
        self.timeline.restore(progress.has_run, progress.times.into());
        self.steps = Steps::restored(progress.steps.into_iter().map(Into::into).collect(), progress.step_details);

        self.custody.note_returns(&self.replicas);
        if progress.lacks_data_details {
            self.infer_data();
        }

        // The row lists a replica whose new version is on trial as unstarted. Unlike a replica that has never started,
        // it has data that it hasn't merely claimed.
        for replica in self.replicas.iter_mut() {
            let data = if self.timeline.has_run() { replica.data_to_leave() } else { replica.own_data() };
            replica.is_changing = replica.awaits_others && data.is_some_and(|data| !data.is_claimed);
            replica.renews_images = replica.is_changing;
        }
    }

    /// Returns the replicas' part of the row.
    pub(crate) fn progress(&self) -> Progress {
        Progress {
            arrived: self.timeline.arrived(),
            number: self.number,
            contract: self.contract,
            target: self.target,
            reason: self.reasons.main().map(str::to_owned),
            has_run: self.timeline.has_run(),
            was_placed: self.was_placed,
            times: self.timeline.first_run().into(),
            replicas: (0..self.replicas.len()).map(|index| self.replica_record(index)).collect(),
            releases: self.release_records(),
            shared_places: self.shared_places.origins(),
            kept_names: self.replicas.kept_names(&self.intent),
            idle: self.custody.idle().iter().map(Into::into).collect(),
            deletes_data: self.deletes_data,
            stopped: self.stopped.clone(),
            volumes: self.inventory.clone(),
            step_details: self.steps.stored_details(),
            steps: self.steps.recorded_steps().iter().cloned().map(Into::into).collect(),
            ..Progress::default()
        }
    }

    fn replica_record(&self, index: usize) -> ReplicaRecord {
        let replica = &self.replicas[index];
        // If the replica has left a silent provider, store that place. After a restart, the replica reclaims it, and
        // REAR gives back the newer place.
        let (on, data) = match self.old_copies.silent(index).and_then(|copy| copy.left.as_ref()) {
            Some(left) => (Some(left.place.on), left.data),
            None => (replica.on(), replica.data),
        };

        ReplicaRecord {
            kind: Some(replica.policy.kind),
            attempt: replica.attempt,
            failures: replica.failures,
            on,
            is_unstarted: replica.awaits_others || replica.is_changing || replica.course.postponed.is_some(),
            last_ports: replica.last_ports.clone(),
            data,
            working_since: replica.slot.as_ref().and_then(Slot::stored_since),
            loan_price: replica.loan_price(),
        }
    }

    /// Returns the places that must be released after a restart.
    fn release_records(&self) -> Vec<ReleaseRecord> {
        let mut records = Vec::new();
        for release in self.releases.iter() {
            if let Some(on) = release.on {
                let replica = u16::try_from(release.replica).unwrap_or(u16::MAX);
                records.push(ReleaseRecord { replica, origin: release.origin, on });
            }
        }

        // After a restart, old copies stop without waiting for their replacements.
        for copy in self.old_copies.iter().filter(|copy| copy.left.is_none()) {
            let replica = u16::try_from(copy.by).unwrap_or(u16::MAX);
            records.push(ReleaseRecord { replica, origin: copy.origin, on: copy.on });
        }
        records
    }
}

impl From<&IdleData> for IdleRecord {
    fn from(idle: &IdleData) -> Self {
        Self {
            component: idle.component.clone(),
            number: idle.number,
            name: idle.name.clone(),
            service: idle.service.clone(),
            data: idle.data,
            keep: match idle.keep {
                Keep::Nothing(_) => StoredKeep::Nothing,
                Keep::Data => StoredKeep::Data,
                Keep::Wanted | Keep::All => StoredKeep::Wanted,
            },
            stopping: if let Notice::Stopping(on, _) = idle.notice { Some(on) } else { None },
            is_confirmed: idle.notice == Notice::Confirmed,
            is_stale: idle.is_stale,
        }
    }
}

impl From<IdleRecord> for IdleData {
    fn from(idle: IdleRecord) -> Self {
        let IdleRecord { component, number, name, service, data, keep, stopping, is_confirmed, is_stale } = idle;
        let keep = match keep {
            StoredKeep::Nothing => Keep::Nothing(Deletion::Owner),
            StoredKeep::Data => Keep::Data,
            StoredKeep::Wanted => Keep::Wanted,
        };
        let notice = match stopping {
            Some(on) => Notice::Stopping(on, keep),
            None if is_confirmed => Notice::Confirmed,
            None => Notice::Due,
        };
        Self {
            component,
            number,
            name,
            service,
            data,
            keep,
            notice,
            next_order: Time::default(),
            failures: 0,
            is_late: false,
            is_stale,
        }
    }
}
