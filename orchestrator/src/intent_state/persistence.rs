//! Converts an intent's state to its row on disk, and back.

use std::collections::BTreeMap;

use kernel::{IntentId, RequestId, Time};
use manager_messages::{DataPlace, Keep, RemoteData};
use rear_proto::{RecordError, Table, data::Deletion, local::Placement, record, story::StepNode, workload::Status};

use super::{
    IntentState, PendingRelease, TargetState,
    addresses::Address,
    exit::ReplicaExit,
    idle_data::{IdleData, Notice},
    replica::{Replica, ReplicaData, State, Volumes},
    update::Replaced,
};
use crate::{
    intent::Intent,
    record::{
        Added, CapacityUse, Contact, Custody, DataDetails, ExitRecord, Gpus, IntentRecord, Jobs, Networks, Programs,
        Protocols, Relations, ReleaseRecord, ReplicaRecord, Scheduled, StoredData, StoredDataPlace, StoredIdleData,
        StoredImageNeeds, StoredKeep, StoredNode, StoredPhase, StoredPlacement, StoredRules, StoredStep,
        StoredTargetState, StoredTimes, Uses,
    },
    story::{RecordedStep, Steps},
    view::{Phase, Times},
};

impl IntentState {
    /// Restores an intent from its row.
    ///
    /// # Errors
    /// If the record can't be read, or contradicts itself.
    pub(crate) fn restore(id: IntentId, bytes: &[u8]) -> Result<Self, RecordError> {
        let kept: IntentRecord = record::decode(Table::Intents, bytes)?;
        let latest = kept.scheduled.latest.clone();
        let (within, unready, scheduled) = (kept.capacity.within, &kept.unready, kept.scheduled);
        let services = kept.uses.services;
        let mut intent = Intent::from_stored(
            kept.intent,
            &kept.added,
            kept.names,
            within,
            kept.contact.away,
            unready,
            scheduled,
            services,
        )
        .map_err(|why| RecordError { table: Table::Intents.name(), why: format!("intent {id}: {why}") })?;
        kept.programs.add_to(&mut intent);
        kept.protocols.add_to(&mut intent);
        kept.networks.add_to(&mut intent);
        kept.relations.add_to(&mut intent);
        kept.gpus.add_to(&mut intent).map_err(|why| RecordError { table: Table::Intents.name(), why })?;
        kept.jobs.add_to(&mut intent).map_err(|why| RecordError { table: Table::Intents.name(), why })?;
        StoredImageNeeds::add_to(kept.image_needs, &mut intent);
        match &kept.custody {
            Some(custody) => StoredRules::add_to(&custody.rules, &mut intent),
            None => intent.infer_data_rules(),
        }
        let mut state = Self { number: kept.jobs.number, ..Self::new(id, intent, kept.arrived, kept.contract) };
        for (index, replica) in (0..).zip(&mut state.replicas) {
            replica.awaits_others = kept.relations.unstarted.contains(&index);
        }
        if state.replicas.len() != kept.replicas.len() {
            let why = format!("intent {id} has {} replicas, not {}", state.replicas.len(), kept.replicas.len());
            return Err(RecordError { table: Table::Intents.name(), why });
        }
        // `resume` assigns new request numbers after the start; until then nothing refers to them.
        let unnumbered = RequestId(0);
        for (replica, kept) in state.replicas.iter_mut().zip(kept.replicas) {
            replica.attempt = kept.round;
            if let Some(on) = kept.on {
                replica.state = State::Reclaiming { request: unnumbered, on: on.into() };
            }
        }
        let release = |kept: ReleaseRecord| PendingRelease {
            request: unnumbered,
            replica: usize::from(kept.replica),
            origin: kept.origin,
            on: Some(kept.on.into()),
            stopping: true,
            is_confirmed: false,
        };
        if let Some(entry) = kept.added.last_ports.get(state.replicas.len()) {
            state.restore_workloads_entry(entry);
        }
        for (replica, ports) in state.replicas.iter_mut().zip(kept.added.last_ports) {
            replica.last_ports = ports;
        }
        for (index, (replica, data)) in state.replicas.iter_mut().zip(kept.contact.data).enumerate() {
            let details = kept.custody.as_ref().and_then(|it| it.details.get(index).copied());
            replica.data = data.map(|data| (data, details.unwrap_or_default()).into());
        }
        state.deletes_data = kept.contact.deletes_data;
        state.releases = kept.leaving.into_iter().map(release).collect();
        state.scheduled = latest;
        state.known_accounts = kept.uses.accounts.into_iter().map(Into::into).collect();
        state.target = kept.going.into();
        state.reason = kept.reason.map(Into::into);
        state.has_run = kept.ran;
        state.was_placed = kept.established;
        state.times = kept.times.into();
        state.steps = Steps::restored(kept.steps.into_iter().map(RecordedStep::from).collect());
        state.restore_custody(kept.custody);
        state.is_dirty = false;
        Ok(state)
    }

    fn restore_custody(&mut self, custody: Option<Custody>) {
        if let Some(Custody { idle, implied_restarts, .. }) = custody {
            let is_pending = |on: &StoredPlacement| self.releases.iter().any(|it| it.on == Some((*on).into()));
            let restored =
                |it: StoredIdleData| StoredIdleData { stopping: it.stopping.filter(is_pending), ..it }.into();
            (self.idle, self.implied_restarts) = (idle.into_iter().map(restored).collect(), implied_restarts);
            self.note_returns();
        } else {
            self.infer_data();
        }
        for replica in &mut self.replicas {
            replica.is_changing = replica.awaits_others && replica.own_data().is_some_and(|data| !data.is_claimed);
            replica.renews_images = replica.is_changing;
        }
    }

    /// Returns the entry that follows those of the replicas in `last_ports`, if it has contents: `WORKLOAD/PORT` with the number of
    /// each address, and `WORKLOAD=NAME` for each first replica that has kept an earlier name.
    fn workloads_entry(&self) -> Option<BTreeMap<String, u16>> {
        let ports = self.addresses.iter().filter_map(|((of, port), it)| Some((format!("{of}/{port}"), it.last?)));
        let entry: BTreeMap<_, _> =
            ports.chain(self.kept_names().map(|(of, name)| (format!("{of}={name}"), 0))).collect();
        (!entry.is_empty()).then_some(entry)
    }

    fn restore_workloads_entry(&mut self, entry: &BTreeMap<String, u16>) {
        for (key, number) in entry {
            if let Some((of, port)) = key.split_once('/') {
                self.addresses.insert((of.to_owned(), port.to_owned()), Address::restored(*number));
            } else if let Some((of, name)) = key.split_once('=')
                && let Some(first) = self.replicas.iter_mut().find(|replica| replica.component == of)
            {
                name.clone_into(&mut first.workload.name);
            }
        }
    }

    /// Returns the record to write to disk.
    pub(crate) fn record(&self) -> IntentRecord {
        let release = |release: &PendingRelease| {
            let replica = u16::try_from(release.replica).unwrap_or(u16::MAX);
            release.on.map(|on| ReleaseRecord { replica, origin: release.origin, on: on.into() })
        };
        // After a restart, old replicas don't wait for their replacements.
        let replaced = |it: &Replaced| ReleaseRecord {
            replica: u16::try_from(it.by).unwrap_or(u16::MAX),
            origin: it.origin,
            on: it.on.into(),
        };
        // After a restart, a replica claims the place whose provider is silent, and REAR gives back the newer one.
        let left = |index| self.replaced.iter().filter(|it| it.by == index).find_map(|it| it.left.as_ref());
        let data = |(index, replica): (usize, &Replica)| {
            left(index).map_or(replica.data, |left| left.data).map(<(StoredData, DataDetails)>::from).unzip()
        };
        let (data, details): (Vec<_>, Vec<_>) = self.replicas.iter().enumerate().map(data).unzip();
        let replica = |(index, replica): (usize, &Replica)| ReplicaRecord {
            round: replica.attempt,
            on: left(index).map(|left| left.place.on).or_else(|| replica.on()).map(Into::into),
        };
        let changed = self.replaced.iter().filter(|it| it.left.is_none());
        let (intent, added, names, unready, scheduled, uses) = self.intent.to_stored();
        let last_ports = self.replicas.iter().map(|replica| replica.last_ports.clone());
        let last_ports = last_ports.chain(self.workloads_entry()).collect();
        IntentRecord {
            intent,
            arrived: self.arrived,
            contract: self.contract,
            going: self.target.into(),
            reason: self.reason.as_ref().map(|why| why.text.clone()),
            ran: self.has_run,
            established: self.was_placed,
            times: self.times.into(),
            replicas: self.replicas.iter().enumerate().map(replica).collect(),
            leaving: self.releases.iter().filter_map(release).chain(changed.map(replaced)).collect(),
            steps: self.steps.recorded_steps().iter().cloned().map(Into::into).collect(),
            added: Added { last_ports, ..added },
            names,
            capacity: CapacityUse { within: self.intent.within },
            unready,
            scheduled: Scheduled { latest: self.scheduled.clone(), ..scheduled },
            contact: Contact { away: self.intent.away, data, deletes_data: self.deletes_data },
            programs: Programs::of(&self.intent),
            protocols: Protocols::of(&self.intent),
            networks: Networks::of(&self.intent),
            gpus: Gpus::of(&self.intent),
            jobs: Jobs::of(&self.intent, self.number),
            relations: Relations::of(&self.intent, self.unstarted()),
            image_needs: StoredImageNeeds::of(&self.intent),
            custody: Some(Custody {
                rules: StoredRules::of(&self.intent),
                details: details.into_iter().map(Option::unwrap_or_default).collect(),
                idle: self.idle.iter().map(Into::into).collect(),
                implied_restarts: self.implied_restarts.clone(),
            }),
            uses: Uses { accounts: self.stored_accounts().into_iter().map(Into::into).collect(), ..uses },
        }
    }
}

impl From<TargetState> for StoredTargetState {
    fn from(target: TargetState) -> Self {
        match target {
            TargetState::Live => Self::Live,
            TargetState::Failed => Self::Failed,
            TargetState::Deleting { was } => Self::Deleting { was: was.into() },
        }
    }
}

impl From<StoredTargetState> for TargetState {
    fn from(target: StoredTargetState) -> Self {
        match target {
            StoredTargetState::Live => Self::Live,
            StoredTargetState::Failed => Self::Failed,
            StoredTargetState::Deleting { was } => Self::Deleting { was: was.into() },
        }
    }
}

impl From<ReplicaData> for (StoredData, DataDetails) {
    fn from(data: ReplicaData) -> Self {
        let ReplicaData {
            place,
            node,
            kept_for,
            is_written,
            until,
            is_gone,
            volumes,
            becomes_overdue,
            is_claimed,
            is_in_engine,
            began_in_image,
        } = data;
        let place = match place {
            DataPlace::Local(allocation) => StoredDataPlace::Local(allocation),
            DataPlace::Remote(RemoteData { origin, channel }) => StoredDataPlace::Remote { origin, channel },
        };
        let volumes = (volumes != Volumes::None).then_some(volumes == Volumes::Certain);
        (
            StoredData { place, node, kept_for, is_written, until, is_gone },
            DataDetails { volumes, becomes_overdue, is_claimed, is_in_engine, began_in_image },
        )
    }
}

impl From<(StoredData, DataDetails)> for ReplicaData {
    fn from((data, details): (StoredData, DataDetails)) -> Self {
        let DataDetails { volumes, becomes_overdue, is_claimed, is_in_engine, began_in_image } = details;
        let volumes =
            volumes.map_or(Volumes::None, |is_certain| if is_certain { Volumes::Certain } else { Volumes::Likely });
        let StoredData { place, node, kept_for, is_written, until, is_gone } = data;
        let place = match place {
            StoredDataPlace::Local(allocation) => DataPlace::Local(allocation),
            StoredDataPlace::Remote { origin, channel } => DataPlace::Remote(RemoteData { origin, channel }),
        };
        Self {
            place,
            node,
            kept_for,
            is_written,
            until,
            is_gone,
            volumes,
            becomes_overdue,
            is_claimed,
            is_in_engine,
            began_in_image,
        }
    }
}

impl From<&IdleData> for StoredIdleData {
    fn from(idle: &IdleData) -> Self {
        Self {
            component: idle.component.clone(),
            number: idle.number,
            name: idle.name.clone(),
            service: idle.service.clone(),
            data: idle.data.into(),
            keep: match idle.keep {
                Keep::Nothing(_) => StoredKeep::Nothing,
                Keep::Data => StoredKeep::Data,
                Keep::Wanted | Keep::All => StoredKeep::Wanted,
            },
            stopping: if let Notice::Stopping(on, _) = idle.notice { Some(on.into()) } else { None },
            is_confirmed: idle.notice == Notice::Confirmed,
        }
    }
}

impl From<StoredIdleData> for IdleData {
    fn from(idle: StoredIdleData) -> Self {
        let StoredIdleData { component, number, name, service, data, keep, stopping, is_confirmed } = idle;
        let keep = match keep {
            StoredKeep::Nothing => Keep::Nothing(Deletion::Owner),
            StoredKeep::Data => Keep::Data,
            StoredKeep::Wanted => Keep::Wanted,
        };
        let notice = match stopping {
            Some(on) => Notice::Stopping(on.into(), keep),
            None if is_confirmed => Notice::Confirmed,
            None => Notice::Due,
        };
        Self {
            component,
            number,
            name,
            service,
            data: data.into(),
            keep,
            notice,
            next_order: Time::default(),
            failures: 0,
            is_late: false,
        }
    }
}

impl From<Phase> for StoredPhase {
    fn from(phase: Phase) -> Self {
        match phase {
            Phase::Pending => Self::Pending,
            Phase::Discovering => Self::Discovering,
            Phase::Reserving => Self::Reserving,
            Phase::Peering => Self::Peering,
            Phase::Deploying => Self::Deploying,
            Phase::Running => Self::Running,
            Phase::Failed => Self::Failed,
            Phase::Deleted => Self::Deleted,
            Phase::Succeeded => Self::Succeeded,
        }
    }
}

impl From<StoredPhase> for Phase {
    fn from(phase: StoredPhase) -> Self {
        match phase {
            StoredPhase::Pending => Self::Pending,
            StoredPhase::Discovering => Self::Discovering,
            StoredPhase::Reserving => Self::Reserving,
            StoredPhase::Peering => Self::Peering,
            StoredPhase::Deploying => Self::Deploying,
            StoredPhase::Running => Self::Running,
            StoredPhase::Failed => Self::Failed,
            StoredPhase::Deleted => Self::Deleted,
            StoredPhase::Succeeded => Self::Succeeded,
        }
    }
}

impl From<Times> for StoredTimes {
    fn from(times: Times) -> Self {
        let Times { discovered, reserved, peered, running } = times;
        Self { discovered, reserved, peered, running }
    }
}

impl From<StoredTimes> for Times {
    fn from(times: StoredTimes) -> Self {
        let StoredTimes { discovered, reserved, peered, running } = times;
        Self { discovered, reserved, peered, running }
    }
}

impl From<Placement> for StoredPlacement {
    fn from(on: Placement) -> Self {
        match on {
            Placement::Local(allocation) => Self::Local(allocation),
            Placement::Remote(contract) => Self::Remote(contract),
        }
    }
}

impl From<StoredPlacement> for Placement {
    fn from(on: StoredPlacement) -> Self {
        match on {
            StoredPlacement::Local(allocation) => Self::Local(allocation),
            StoredPlacement::Remote(contract) => Self::Remote(contract),
        }
    }
}

impl From<RecordedStep> for StoredStep {
    fn from(step: RecordedStep) -> Self {
        let RecordedStep { replica, attempt, is_remote, action, node, at } = step;
        let node = match node {
            StepNode::Node(node) => StoredNode::Node(node),
            StepNode::Behind(letter) => StoredNode::Behind(letter),
        };
        Self { replica, round: attempt, beyond: is_remote, action, node, at }
    }
}

impl From<StoredStep> for RecordedStep {
    fn from(step: StoredStep) -> Self {
        let StoredStep { replica, round, beyond, action, node, at } = step;
        let node = match node {
            StoredNode::Node(node) => StepNode::Node(node),
            StoredNode::Behind(letter) => StepNode::Behind(letter),
        };
        Self { replica, attempt: round, is_remote: beyond, action, node, at }
    }
}

impl From<ReplicaExit> for ExitRecord {
    fn from(exit: ReplicaExit) -> Self {
        let ReplicaExit { status, node, lines } = exit;
        let cause = status.cause();
        Self { status: status.into(), node, lines: lines.into_iter().map(Into::into).collect(), cause }
    }
}

impl From<ExitRecord> for ReplicaExit {
    fn from(record: ExitRecord) -> Self {
        let ExitRecord { status, node, lines, cause } = record;
        let status = Status::from(status).with_cause(cause).with_earlier_cause();
        Self { status, node, lines: lines.into_iter().map(Into::into).collect() }
    }
}
