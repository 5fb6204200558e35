//! Decides what an update does with data. The rule is the same for all volumes: they stay in their place, and a replica that
//! needs another contract returns to them. An update is refused if a replica would have to start without them.

use kernel::{Quantity, Span};
use manager_messages::DataPlace;
use rear_proto::{
    Code, Refusal,
    selector::{Field, Filter, WordTest},
};

use super::revision::UpdateKind;
use crate::{
    intent::{Component, Constraints, Intent, selector::selector},
    replica::{inventory::Holding, set::ReplicaSet, state::Replica},
};

/// The way to a change that can't keep the data.
const ANEW: &str = "save the files with `tombolo cp`, delete the workload with `tombolo delete`, and submit it \
     again with empty volumes";
/// The providers that don't list their volumes, and can't copy them.
pub(super) const NO_COPIES: &str =
    "its provider runs an earlier version of Tombolo or is a cluster without runtime.kube-image";
const IMMOVABLE: &str = "its data can't be moved to another provider. Leave the `where` setting as it is";

/// How a change of its intent parts a replica from its contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Parting {
    /// Its data waits for it to return under a new contract, at once or later.
    Returns,
    /// It leaves its data, which stays for the stated time.
    Leaves,
    /// Its owner deletes its data.
    Deletes,
}

/// The two versions of an intent.
pub(super) struct Versions<'a> {
    pub(super) old: &'a ReplicaSet,
    pub(super) new: &'a ReplicaSet,
    pub(super) kind: UpdateKind,
    /// The places of the volumes that suit the new `where`, or will be copied first.
    pub(super) settled: Vec<DataPlace>,
}

impl Versions<'_> {
    /// Decides whether a replica keeps its contract when its data passes to `next`.
    ///
    /// # Errors
    /// If that would start without the data of its volumes, or of its account.
    pub(super) fn parting(
        &self,
        index: usize,
        holding: Option<&Holding<'_>>,
        next: Option<&Replica>,
    ) -> Result<Option<Parting>, Refusal> {
        let replica = &self.old[index];
        if self.deletes_data() && replica.is_cut_off() {
            return Ok(Some(Parting::Deletes));
        }
        let is_stopped = self.kind == UpdateKind::Stop && next.is_none();
        let has_files = holding.is_some() && next.is_some_and(|next| self.awaits_files(index, next));
        if !self.old.may_have_volumes(index) && !has_files {
            let has_account =
                replica.has_data_to_find() || replica.failure().is_some() && self.old.custody.has_left_account(replica);
            if has_account && self.moves(replica) {
                return Err(self.refusal(replica.component(), IMMOVABLE));
            }
            return Ok(is_stopped.then_some(Parting::Returns));
        }
        let is_of_image = replica.has_only_image_volumes() && holding.is_none_or(is_of_image);
        let is_replaceable = is_of_image && !replica.has_data_to_find();
        let needs_contract = next.is_none_or(|next| {
            next.component() != replica.component()
                || next.workload().resources != replica.workload().resources
                || !can_use_volumes(next)
                || self.needs_more(replica, next)
        });
        let misfit = next.and_then(|next| self.misfit(holding, is_of_image, next));
        match misfit.or_else(|| self.obstacle_to_stop(index, next, needs_contract)) {
            Some(_) if is_replaceable && !self.deletes_data() => Ok(Some(Parting::Leaves)),
            Some(why) => self.give_up(replica.component(), is_of_image, &why).map(Some),
            None if is_replaceable && next.is_none() && !is_stopped => Ok(Some(Parting::Leaves)),
            None => Ok(needs_contract.then_some(Parting::Returns)),
        }
    }

    /// Decides whether idle volumes are deleted when they pass to `next`.
    ///
    /// # Errors
    /// If that would start without them.
    pub(super) fn deletes_idle(&self, holding: &Holding<'_>, next: &Replica) -> Result<bool, Refusal> {
        let is_of_image = is_of_image(holding);
        let is_replaceable =
            is_of_image && self.new.intent().component(next.component()).is_some_and(|it| it.replicas > 1);
        // Its replica already does without them.
        let is_ignored = self.old.replicas.iter().any(|it| it.origin() == next.origin() && !can_use_volumes(it))
            && !can_use_volumes(next);
        match self.misfit(Some(holding), is_of_image, next).filter(|_| !is_replaceable && !is_ignored) {
            Some(why) => self.give_up(holding.component, is_of_image || holding.data.is_gone, &why).map(|_| true),
            None => Ok(false),
        }
    }

    /// Returns whether `next` asks anything of its provider that `replica` doesn't.
    pub(super) fn needs_more(&self, replica: &Replica, next: &Replica) -> bool {
        let [old, new] = [replica, next].map(|it| selector(it.workload(), &self.old.intent().place, &[]));
        let is_in_cluster = replica.data().is_some_and(|data| data.cluster.is_some());
        let mut words = new.filters.iter().filter(|it| match it {
            // Only clusters list what they lack.
            Filter::Word(Field::Runtime, WordTest::NotIn(_)) => is_in_cluster,
            other => matches!(other, Filter::Word(..)),
        });
        old.need().holds(&new.need()).is_err() || words.any(|word| !old.filters.contains(word))
    }

    /// Returns whether volumes can and should be copied to the provider that `next` needs.
    pub(super) fn takes_along(&self, holding: &Holding<'_>, next: &Replica) -> bool {
        let has_siblings = self.new.full_intent().component(next.component()).is_some_and(|it| it.replicas > 1);
        let is_cut_off = holding.replica.is_some_and(|index| self.old[index].is_cut_off());
        let is_dropped =
            is_of_image(holding) && (has_siblings || self.deletes_data()) || is_cut_off && self.deletes_data();
        let has_gpus = !next.workload().resources.gpu.is_zero();
        self.constraints_of(holding).moves(&self.new.intent().place, has_gpus)
            && can_use_volumes(next)
            && holding.can_be_copied()
            && !is_dropped
    }

    /// Returns the `where` that a place is known to suit.
    pub(super) fn constraints_of<'a>(&'a self, holding: &Holding<'a>) -> &'a Constraints {
        holding.contents.constraints.as_ref().unwrap_or(&self.old.intent().place)
    }

    /// Returns whether `next` starts on the files that a replica may save when it stops.
    fn awaits_files(&self, index: usize, next: &Replica) -> bool {
        let is_settled = self.old[index].data().is_some_and(|it| self.settled.contains(&it.place));
        self.old.may_save_files(index, self.new.intent()) && (is_settled || !self.moves(next))
    }

    fn moves(&self, replica: &Replica) -> bool {
        self.old.intent().place.moves(&self.new.intent().place, !replica.workload().resources.gpu.is_zero())
    }

    fn deletes_data(&self) -> bool {
        self.kind == UpdateKind::Submission { deletes_data: true }
    }

    /// Returns why `next` can't use the volumes where they are, with the remedy.
    fn misfit(&self, holding: Option<&Holding<'_>>, is_of_image: bool, next: &Replica) -> Option<String> {
        if !can_use_volumes(next) {
            let why = "making the workload ephemeral would delete the data in its image's volume. To keep the data, \
                 don't set `ephemeral`";
            return is_of_image.then(|| why.to_owned());
        }
        if self.moves(next) && !holding.is_some_and(|it| self.settled.contains(&it.data.place)) {
            return Some(format!("it hasn't started yet, or {NO_COPIES}, so {IMMOVABLE}"));
        }
        let after = self.new.intent().component(next.component())?;
        let before = self.old.full_intent().component(next.component()).map_or(0, |it| it.replicas);
        // The replicas of a compose service don't expect to share a volume.
        if (1..after.replicas).contains(&before) && !is_of_image && !after.workload.data.resumes {
            return Some(format!(
                "each replica has its own volumes, so a new replica would start without the existing \
                 data. Keep the number of replicas at {before}"
            ));
        }
        misfit_of_volumes(holding?, after)
    }

    /// Returns why a replica must not stop for a change, with the remedy.
    fn obstacle_to_stop(&self, index: usize, next: Option<&Replica>, needs_contract: bool) -> Option<String> {
        let replica = &self.old[index];
        let declares = replica.workload().keeps_data();
        let is_same = next.is_some_and(|next| next.workload() == replica.workload())
            && !has_newer_image(self.old, self.new.intent(), replica);
        let why = if is_same && !needs_contract {
            return None;
        } else if replica.data().is_none_or(|data| data.kept_for == Span::ZERO) && (needs_contract || declares) {
            "its provider may remove the data when the workload stops. Ask the provider to upgrade Tombolo or, if it is up to date, \
             to set rear.keep-data"
        } else if next?.policy().runs_once() && declares && !replica.data()?.is_claimed {
            "it is a job that may run only once. Wait for it to finish, or give it another restart policy"
        } else if self.old.is_silent(index) {
            "the provider that stores the workload's data is not responding. Try again when the provider is back"
        } else {
            return None;
        };
        Some(why.to_owned())
    }

    /// `--delete-data` gives up the volume of an image, which its owner never asked for, but none that a workload declares.
    fn give_up(&self, workload: &str, is_dispensable: bool, why: &str) -> Result<Parting, Refusal> {
        match self.kind {
            UpdateKind::Submission { deletes_data: true } if is_dispensable => Ok(Parting::Deletes),
            UpdateKind::Submission { .. } if is_dispensable => {
                Err(self.refusal(workload, &format!("{why}, or add --delete-data to start with empty volumes")))
            }
            UpdateKind::Submission { .. } | UpdateKind::Adjustment | UpdateKind::Stop => {
                Err(self.refusal(workload, why))
            }
        }
    }

    fn refusal(&self, workload: &str, why: &str) -> Refusal {
        let verb = if self.kind == UpdateKind::Stop { "stop" } else { "change" };
        Refusal::new(Code::Malformed, format!("cannot {verb} '{workload}': {why}"))
    }
}

fn can_use_volumes(replica: &Replica) -> bool {
    replica.policy().data.keeps_files() || replica.has_volumes()
}

fn is_of_image(holding: &Holding<'_>) -> bool {
    holding.contents.existing().all(|(_, volume)| volume.size.is_none())
}

/// Returns why a provider can't give its volumes the form that a workload declares, with the remedy.
pub(super) fn misfit_of_volumes(Holding { data, contents, .. }: &Holding<'_>, component: &Component) -> Option<String> {
    let declared = component.declared_volumes();
    let is_listed = contents.is_reported || data.has_writable_files;
    // In version 0.3, a cluster knows a volume by its position, and can't resize it.
    let may_be_positional = !(data.is_in_engine || data.began_in_image || is_listed);
    let stored = contents.existing().map(|(key, it)| (key, it.size, it.position));
    if may_be_positional && !stored.eq(declared.iter().map(|(key, it)| (key, Some(it.size), it.position))) {
        return Some(format!(
            "{NO_COPIES}, and may not recognise a volume that has changed, so the workload could lose its data. \
             Instead of changing its persistent volumes, keep their names, sizes and order, or {ANEW}"
        ));
    }
    if declared.is_empty() && !data.began_in_image && !is_listed {
        let why = "its provider runs an earlier version of Tombolo, which deletes a workload's volumes when none of \
             them is mounted. Keep at least one mount, or ask the provider to upgrade Tombolo";
        return Some(why.to_owned());
    }
    contents.existing().find_map(|(key, volume)| {
        let size = declared.get(key)?.size;
        let used = volume.used.filter(|used| *used > size && Some(size) < volume.size)?.div_ceil(1 << 20);
        let size = Quantity::bytes(size);
        Some(format!(
            "volume '{key}' holds {used}Mi, which is more than {size}. Choose a larger size, or delete files first"
        ))
    })
}

/// Returns whether the tags of a replica mean other images in a changed intent. One that was not on this machine says nothing.
pub(super) fn has_newer_image(set: &ReplicaSet, new: &Intent, replica: &Replica) -> bool {
    set.intent().images(replica.component()).zip(new.images(replica.component())).is_some_and(|(old, new)| old != new)
}
