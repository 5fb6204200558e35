//! Decides what an update does with each replica.

use std::collections::BTreeMap;

use manager_messages::DataPlace;
use rear_proto::{Code, Refusal, local::Placement, workload::Status};

use super::{
    heirs::{Heirs, check_undivided, heirs},
    parting::{Parting, Versions, has_newer_image},
    proposal::Proposal,
    regrouping::gather,
    renaming::{keep_names, keeps_containers},
    revision::{Revision, UpdateKind},
};
use crate::{
    context::Context,
    intent::Intent,
    replica::{
        data::{
            keep::Stop,
            volume_move::{Part, Source},
        },
        inventory::Holding,
        set::ReplicaSet,
        state::Replica,
        updates::next_version::{Claim, Fate},
    },
};

/// An update of an intent, from its checks until its new replicas have taken over.
pub(crate) struct Rollout {
    new: ReplicaSet,
    kind: UpdateKind,
    /// The index of each old replica's successor.
    successors: BTreeMap<usize, usize>,
    partings: BTreeMap<usize, Parting>,
    fates: BTreeMap<usize, Fate>,
    /// The workload that gets the volumes in each place.
    heirs: Vec<(DataPlace, String)>,
    deleted_idle: Vec<DataPlace>,
    /// The new replicas that need more from the provider with their data, each with its present place.
    growing: Vec<(usize, Placement)>,
    /// The origins of the new replicas whose volumes suit the new `where`.
    settled: Vec<kernel::Key>,
    /// The volumes that must be copied before the update can be applied.
    pub(crate) moves: Vec<Part>,
    keeps_job: bool,
}

impl Rollout {
    /// Checks an update, and decides what becomes of the data of each replica.
    ///
    /// # Errors
    /// If the intent is ending, runs on a contract made by hand, or would lose the data of a workload.
    pub(crate) fn plan(set: &ReplicaSet, revision: &Revision) -> Result<Self, Refusal> {
        let &Revision { ref intent, ref stopped, kind, .. } = revision;
        if !set.is_live() {
            return Err(Refusal::new(Code::Closed, format!("workload '{}' has ended or is ending", set.intent().name)));
        }
        if set.contract().is_some() {
            let text = "a workload on a manually created contract can't be changed: delete it, and submit it again";
            return Err(Refusal::new(Code::Malformed, text));
        }
        if set.intent().within.is_some() || set.buys_capacity() || intent.within.is_some() {
            return Err(Refusal::new(
                Code::Malformed,
                "an intent that buys capacity for other intents, or uses such capacity, can't be changed: submit a \
                 new one",
            ));
        }
        check_undivided(set, intent)?;
        let mut new = set.next_version(intent.clone(), stopped);
        keep_names(set, &mut new, kind);
        let successors = successors(set, &new);
        let mut versions = Versions { old: set, new: &new, kind, settled: Vec::new() };
        let Heirs { whole: heirs, regrouped } = heirs(set, intent);
        // A stopped service must be able to start again.
        let whole = set.next_version(intent.clone(), &Default::default());
        let user = |holding: &Holding<'_>, heir: &str| {
            whole.replicas.iter().find(|it| it.component() == heir && it.number() == holding.number)
        };
        let mut settled = Vec::new();
        let mut moves = Vec::new();
        for (holding, heir) in &heirs {
            let place = holding.data.place;
            let suits = versions.constraints_of(holding).implies(&intent.place) || revision.settled.contains(&place);
            let Some(next) = user(holding, heir).filter(|next| suits || versions.takes_along(holding, next)) else {
                continue;
            };
            moves.extend(
                (!suits)
                    .then(|| Part::new(vec![Source::new(place, None)], heir, holding.number, &next.workload().name)),
            );
            versions.settled.push(place);
            settled.push(next.origin());
        }
        for (heir, sources) in &regrouped {
            moves.push(gather(set.intent(), intent, heir, sources)?);
        }
        let find =
            |name: &str, number| new.replicas.iter().position(|it| it.component() == name && it.number() == number);
        let mut partings = BTreeMap::new();
        let mut growing = Vec::new();
        for (index, replica) in set.replicas.iter().enumerate() {
            let held = heirs.iter().find(|(holding, _)| holding.replica == Some(index));
            let next = held.map_or(successors.get(&index).copied(), |(holding, heir)| find(heir, holding.number));
            let parting = versions.parting(index, held.map(|(holding, _)| holding), next.map(|next| &new[next]))?;
            partings.extend(parting.map(|parting| (index, parting)));
            let grows = |next: &usize| parting == Some(Parting::Returns) && versions.needs_more(replica, &new[*next]);
            growing.extend(next.filter(grows).zip(replica.on()));
        }
        versions.new = &whole;
        let mut deleted_idle = Vec::new();
        for (holding, heir) in heirs.iter().filter(|(holding, _)| holding.replica.is_none()) {
            if let Some(next) = user(holding, heir)
                && versions.deletes_idle(holding, next)?
            {
                deleted_idle.push(holding.data.place);
            }
        }
        let heirs = heirs.into_iter().map(|(holding, heir)| (holding.data.place, heir)).collect();
        let has_failed = kind.is_submission() && set.replicas.slots().any(|index| set[index].failure().is_some());
        let keeps_job =
            set.intent().job() == new.intent().job() && set.intent().place == new.intent().place && !has_failed;
        Ok(Self {
            new,
            kind,
            successors,
            partings,
            fates: BTreeMap::new(),
            heirs,
            deleted_idle,
            growing,
            settled,
            moves,
            keeps_job,
        })
    }

    /// Asks the providers of the replicas that grow whether they have room.
    pub(crate) fn probe(&self, cx: &mut Context<'_>, proposal: &mut Proposal) {
        for &(index, on) in self.growing.iter().filter(|_| self.moves.is_empty()) {
            let request = self.new.probe(cx, index, on);
            proposal.await_probe(cx, request, self.new[index].component());
        }
    }

    pub(crate) fn intent(&self) -> &Intent {
        self.new.intent()
    }

    /// Returns whether the job continues. If anything about it has changed, all its tasks run again.
    pub(crate) const fn keeps_job(&self) -> bool {
        self.keeps_job
    }

    /// Stops the old replicas that are no longer needed, and lets the changed ones serve until their successors run.
    pub(crate) fn stop_old(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        for (&index, parting) in &self.partings {
            match parting {
                Parting::Returns => set.pause(cx, index),
                Parting::Deletes => set.stop_for_good(cx, index, Stop::DeleteData),
                // It serves for a while, as one without data does.
                Parting::Leaves => {
                    if self.successors.contains_key(&index) {
                        set.events.note_fresh_start(cx, &set.replicas[index], "it had in its image's volume");
                    }
                    set.set_aside(cx, index, set.keep(index, Stop::Removal));
                }
            }
        }
        self.heirs.iter().for_each(|(place, heir)| set.custody.reassign(*place, heir));
        for place in &self.deleted_idle {
            set.custody.lower_at(*place, set.keep(usize::MAX, Stop::DeleteData));
        }
        set.prepare_update(cx, &self.successors);
        for (&before, &index) in &self.successors {
            let Some(fate) = self.fate(set, before, index) else { continue };
            self.fates.insert(before, fate);
            if fate == Fate::Replaced {
                set.replace_by(cx, before, index);
            } else if fate == Fate::ChangedInPlace
                && let Some(stand_in) = self.stand_in(set, before)
            {
                set.replace_by(cx, stand_in, index);
            }
        }
        if self.kind == UpdateKind::Adjustment {
            set.drain(cx, |index| !self.successors.contains_key(&index));
        }
        for index in
            (0..set.replicas.len()).filter(|index| self.fates.get(index).is_none_or(|it| *it == Fate::Replaced))
        {
            set.stop_for_good(cx, index, if set[index].is_slot() { Stop::Release } else { Stop::Removal });
        }
    }

    /// Returns a removed replica that can serve while another one restarts. One with volumes would take writes that are then lost.
    fn stand_in(&self, set: &ReplicaSet, restarting: usize) -> Option<usize> {
        (0..set.replicas.len()).filter(|index| !self.successors.contains_key(index)).find(|&index| {
            set[index].component() == set[restarting].component()
                && !set[restarting].has_volumes()
                && is_running(&set[index])
        })
    }

    /// Returns `None` for a slot of a job that is discarded.
    fn fate(&self, set: &ReplicaSet, before: usize, index: usize) -> Option<Fate> {
        let (old, replacement) = (&set[before], &self.new[index]);
        let new = &self.new;
        if old.is_slot() || replacement.is_slot() {
            return self.keeps_job.then_some(Fate::Unchanged);
        }
        // A workload that had no names to follow doesn't learn the first ones.
        let follows = |intent: &Intent, workload: &str| intent.has_names() || !intent.networks_of(workload).is_empty();
        // The providers of its containers may lack an ability that they need now. Those that keep containers have all.
        let had = set.intent().abilities();
        let needs_more =
            new.intent().abilities().iter().any(|ability| !had.contains(ability)) && !old.has_lasting_containers();
        // Scaling gives only a single workload its first name, its own, which is not worth a restart.
        let needs_names = self.kind.is_submission();
        let is_container = old.workload().has_containers();
        let learns_names = !follows(set.intent(), old.component()) && follows(new.intent(), old.component());
        let learns_names = (learns_names && needs_names || needs_more && is_container) && !old.workload().keeps_data();
        let has_ended = old.is_service() && old.exit().is_some();
        let has_images = !has_newer_image(set, new.intent(), old);
        let has_protocols = old.workload().ports.iter().all(|port| {
            set.intent().protocol(old.component(), &port.name) == new.intent().protocol(old.component(), &port.name)
        });
        // Its programs may have announced its address to others.
        let has_address = set.address_name(before) == new.address_name(index);
        let same_place = self.may_stay(set, replacement);
        let is_same = old.workload() == replacement.workload()
            && has_protocols
            && has_images
            && same_place
            && !learns_names
            && has_address;
        // A submission gives a failed replica another try, and the others may need an ended service again.
        let tries_again = self.kind.is_submission() && old.failure().is_some();
        let has_files = same_place
            && set.may_save_files(before, new.intent())
            && old.data().is_some_and(|data| self.heirs.iter().any(|(place, _)| *place == data.place));
        Some(if self.partings.contains_key(&before) {
            Fate::Replaced
        } else if is_same && !tries_again && !has_ended {
            Fate::Unchanged
        } else if keeps_containers(set, before, new.intent()) {
            let has_siblings = new.intent().component(old.component()).is_some_and(|it| it.replicas > 1);
            if has_siblings && is_running(old) { Fate::Postponed } else { Fate::ChangedInPlace }
        } else if set.may_have_volumes(before) || has_files {
            Fate::ChangedInPlace
        } else {
            Fate::Replaced
        })
    }

    /// Returns whether the new `where` lets a replica stay with its provider.
    fn may_stay(&self, set: &ReplicaSet, next: &Replica) -> bool {
        self.settled.contains(&next.origin())
            || !set.intent().place.moves(&self.intent().place, !next.workload().resources.gpu.is_zero())
    }

    /// Makes the new intent the current one. Returns the replicas that may claim the data that they have left.
    pub(crate) fn switch(self, cx: &mut Context<'_>, set: &mut ReplicaSet) -> BTreeMap<usize, Claim> {
        let may_claim = |index: &usize| {
            let parting = self.partings.iter().find(|(old, _)| self.successors.get(old) == Some(index));
            self.may_stay(set, &self.new[*index]) && parting.is_none_or(|(_, it)| *it == Parting::Returns)
        };
        let claim = |index| {
            let was_stopped = set.intent().component(self.new[index].component()).is_some_and(|it| it.replicas == 0);
            let returns = self.partings.keys().any(|old| self.successors.get(old) == Some(&index));
            (index, if was_stopped || returns { Claim::DataOrFiles } else { Claim::Data })
        };
        let claims = (0..self.new.replicas.len()).filter(may_claim).map(claim).collect();
        set.adopt(cx, self.new, &self.successors, &self.fates, self.kind.is_submission());
        claims
    }
}

fn is_running(replica: &Replica) -> bool {
    replica.run().is_some_and(|run| run.status == Status::Running)
}

/// Returns the replicas of a changed intent that take the places of the present ones, by index.
fn successors(set: &ReplicaSet, new: &ReplicaSet) -> BTreeMap<usize, usize> {
    let mut numbers = BTreeMap::<&str, usize>::new();
    let mut successors = BTreeMap::new();
    for (index, replacement) in new.replicas.iter().enumerate() {
        // By number, since a single replica has another name than the first of several.
        let number = numbers.entry(replacement.component()).or_default();
        let same = |(_, replica): &(usize, &Replica)| replica.component() == replacement.component();
        if let Some((before, _)) = set.replicas.iter().enumerate().filter(same).nth(*number) {
            successors.insert(before, index);
        }
        *number += 1;
    }
    successors
}
