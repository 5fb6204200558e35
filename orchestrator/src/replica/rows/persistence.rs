//! Converts the replicas to their part of the intent's row, and back.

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
        state::{Replica, State},
    },
    story::Steps,
};

impl Replicas {
    /// Returns the workloads whose first replica has kept an earlier name, each with that name.
    fn kept_names<'a>(&'a self, intent: &'a Intent) -> impl Iterator<Item = (&'a str, &'a str)> {
        intent.workloads.iter().filter(|component| component.tasks.is_none()).filter_map(|component| {
            let first = self.iter().find(|replica| replica.component == component.workload.name)?;
            (first.workload.name != component.replica_name(1)).then_some((&*first.component, &*first.workload.name))
        })
    }
}

impl ReplicaSet {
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
            replica.slot.iter_mut().for_each(|slot| slot.restore_since(stored.working_since));
            if let Some(name) = progress.kept_names.remove(&replica.component) {
                replica.workload.name = name;
            }
        }
        for ReleaseRecord { replica, origin, on } in progress.releases {
            self.releases.add(request, replica.into(), origin, Some(on), true);
        }
        for mut idle in progress.idle {
            idle.stopping.take_if(|on| self.releases.iter().all(|it| it.on != Some(*on)));
            self.custody.add(idle.into());
        }
        self.number = progress.number;
        self.stopped = progress.stopped;
        self.inventory = progress.volumes;
        self.deletes_data = progress.deletes_data;
        self.target = progress.target;
        self.reasons.replace(progress.reason);

        self.was_placed = progress.was_placed;
        self.timeline.restore(progress.has_run, progress.times.into());
        self.steps = Steps::restored(progress.steps.into_iter().map(Into::into).collect());
        self.custody.note_returns(&self.replicas);
        if progress.lacks_data_details {
            self.infer_data();
        }
        for replica in self.replicas.iter_mut() {
            let data = if self.timeline.has_run() { replica.data_to_leave() } else { replica.own_data() };
            replica.is_changing = replica.awaits_others && data.is_some_and(|data| !data.is_claimed);
            replica.renews_images = replica.is_changing;
        }
    }

    /// Returns the replicas' part of the row.
    pub(crate) fn progress(&self) -> Progress {
        let release =
            |index, origin, on| ReleaseRecord { replica: u16::try_from(index).unwrap_or(u16::MAX), origin, on };
        let releases = self.releases.iter().filter_map(|it| Some(release(it.replica, it.origin, it.on?)));
        // After a restart, old replicas don't wait for their replacements.
        let old_copies =
            self.old_copies.iter().filter(|it| it.left.is_none()).map(|it| release(it.by, it.origin, it.on));
        let replica = |(index, replica): (usize, &Replica)| {
            // After a restart, a replica claims the place whose provider is silent, and REAR gives back the newer one.
            let left = self.old_copies.silent(index).and_then(|copy| copy.left.as_ref());
            ReplicaRecord {
                kind: Some(replica.policy.kind),
                attempt: replica.attempt,
                failures: replica.failures,
                on: left.map(|left| left.place.on).or_else(|| replica.on()),
                is_unstarted: replica.awaits_others || replica.is_changing || replica.course.postponed.is_some(),
                last_ports: replica.last_ports.clone(),
                data: left.map_or(replica.data, |left| left.data),
                working_since: replica.slot.as_ref().and_then(Slot::stored_since),
                loan_price: replica.loan_price(),
            }
        };
        Progress {
            arrived: self.timeline.arrived(),
            number: self.number,
            contract: self.contract,
            target: self.target,
            reason: self.reasons.main().map(str::to_owned),
            has_run: self.timeline.has_run(),
            was_placed: self.was_placed,
            times: self.timeline.first_run().into(),
            replicas: self.replicas.iter().enumerate().map(replica).collect(),
            releases: releases.chain(old_copies).collect(),
            kept_names: self
                .replicas
                .kept_names(&self.intent)
                .map(|(of, name)| (of.to_owned(), name.to_owned()))
                .collect(),
            idle: self.custody.idle().iter().map(Into::into).collect(),
            deletes_data: self.deletes_data,
            stopped: self.stopped.clone(),
            volumes: self.inventory.clone(),
            steps: self.steps.recorded_steps().iter().cloned().map(Into::into).collect(),
            ..Progress::default()
        }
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
