//! Replicas whose provider has given notice that it will take its machine back.
//!
//! A server without data serves until its replacement runs, or until it is clear that there is no room for one. The
//! provider stops any other replica, even if this node is offline: a server that can't move at once, and a job before
//! the deadline. A single container that keeps its files then waits for them, as it would for a volume.

use std::collections::BTreeSet;

use kernel::{NodeId, Span};
use manager_messages::Outlook;
use rear_proto::{Code, Refusal, lending::NoticeCause, local::Placement, price::Rate, workload::Status};

use crate::{
    context::Context,
    intent::{Intent, Kind},
    replica::{
        list::Replicas,
        placer::Placer,
        reasons::PAYING_REMEDY,
        set::ReplicaSet,
        state::{RESULT_RETRIES, Replica, SLOT_RETRIES},
        stop_order::depends_on,
    },
    view::Change,
};

const fn is_free(price: Rate) -> bool {
    price.amount.0 == 0
}

impl Replica {
    /// Returns why the provider has given notice on the replica's present contract; `None` if it hasn't.
    pub(in crate::replica) fn notice_cause(&self) -> Option<NoticeCause> {
        let (request, cause) = self.course.notice?;
        if self.request() == Some(request) { Some(cause) } else { None }
    }

    pub(crate) fn note_slot_notice(&mut self, cause: NoticeCause) {
        self.course.slot_notice = self.request().map(|request| (request, cause));
    }

    /// Remembers the price of the place that the replica is losing, if that place is a free loan.
    pub(crate) fn note_loan_price(&mut self) {
        self.course.loan_price = self.loan_price();
    }

    /// Returns the price of the replica's present or latest place, if that is a free loan: it costs nothing, and the
    /// provider may take it back.
    pub(in crate::replica) fn loan_price(&self) -> Option<Rate> {
        let Some(place) = self.place() else { return self.course.loan_price };
        let price = place.price?;
        if place.notice.is_some() && is_free(price) { Some(price) } else { None }
    }

    /// Returns whether the replica has been preempted, and is expected to run again.
    pub(in crate::replica) fn is_preempted(&self) -> bool {
        self.exit.is_none() && (self.course.is_preempted || self.data.is_some_and(|data| data.is_preempted))
    }

    /// Returns whether the replica would wait for its container's files after a preemption, rather than move.
    fn stays_with_files(&self) -> bool {
        self.policy.stays_with_files(self.has_siblings) && self.container_files().is_some() && !self.loses_files()
    }

    /// Returns whether all the replica's files end with its container. A cluster only keeps the mounted files that the
    /// container may write.
    fn loses_files(&self) -> bool {
        self.data.is_some_and(|data| data.cluster.is_some() && !data.has_writable_files)
    }

    /// Returns whether a preemption has tied the replica to its container's files.
    pub(in crate::replica) fn waits_for_files(&self) -> bool {
        self.stays_with_files() && self.needed_data().is_some_and(|data| data.is_preempted)
    }

    fn note_preemption(&mut self) {
        self.course.is_preempted = true;
        let stays = self.stays_with_files();
        if let Some(data) = &mut self.data {
            data.is_preempted = true;
            // Data that counts as written makes the replica return to this provider.
            data.is_written |= stays;
        }
    }

    /// Makes a container that has lost its contract ask the same provider first, since this node may have missed
    /// a notice.
    pub(in crate::replica) fn suspect_preemption(&mut self) {
        // After a restart, this node doesn't know whether the contract had a notice period. It also has yet to find the
        // provider, which takes more retries.
        let is_reclaiming = self.place().is_none() && matches!(self.on(), Some(Placement::Remote(_)));
        let is_guest = self.place().is_some_and(|place| place.notice.is_some());

        if (is_guest || is_reclaiming) && self.stays_with_files() && self.silence.is_none() {
            if let Some(data) = &mut self.data {
                data.is_written = true;
            }
            let retries = if is_reclaiming { RESULT_RETRIES } else { SLOT_RETRIES };
            self.result_retries = self.result_retries.max(retries);
        }
    }

    /// Learns from a refusal by the provider that has the replica's data whether the provider only needs its machine for
    /// the moment, or has ended the loan.
    pub(in crate::replica) fn note_providers_refusal(&mut self, refusal: &Refusal) {
        if matches!(self.outlook(), Some(Outlook::Closed { .. } | Outlook::NextInLine)) {
            self.note_preemption();
        } else if refusal.code() == Code::NotShared
            && self.waits_for_files()
            && let Some(data) = &mut self.data
        {
            // The loan has ended, so stop waiting for the files.
            data.is_preempted = false;
        }
    }

    /// Works out whether the replica is a server that its data ties to its provider, and returns whether that has
    /// changed.
    pub(in crate::replica) fn update_cannot_move(&mut self, intent: &Intent) -> bool {
        // A virtual node's cluster decides by itself how its pods use a notice.
        let is_own_server = self.policy.kind == Kind::Server && intent.within.is_none();
        let keeps_files = self.policy.stays_with_files(self.has_siblings) && !self.loses_files();
        let has_data = keeps_files || self.workload.keeps_data();
        // A server that must not run again has only the rest of the notice to finish its work.
        let cannot_move = is_own_server && has_data && self.policy.may_repeat();
        std::mem::replace(&mut self.course.cannot_move, cannot_move) != cannot_move
    }

    /// Returns whether a second copy could take over without missing anything.
    fn is_replaceable(&self) -> bool {
        self.policy.kind == Kind::Server
            && self.policy.may_repeat()
            && !self.has_volumes()
            && !self.stays_with_files()
            && !self.data.is_some_and(|data| data.has_writable_files)
            && self.run().is_some_and(|run| run.status == Status::Running)
    }
}

impl Replicas {
    pub(crate) fn has_notice(&self) -> bool {
        self.shown().any(|(_, replica)| replica.notice_cause().is_some())
    }

    /// Returns whether a preemption has taken away something that a replica depends on.
    pub(in crate::replica) fn lacks_dependency(&self, intent: &Intent, replica: &Replica) -> bool {
        self.iter().any(|other| other.is_preempted() && depends_on(intent, &replica.component, &other.component))
    }

    /// Returns the price ceiling that keeps a replica from moving from a free loan to a paid offer.
    ///
    /// Returns `None` if the replica has lost no free loan, or if its user has set a maximum price.
    pub(in crate::replica) fn loan_ceiling(&self, intent: &Intent, replica: &Replica) -> Option<Rate> {
        let mut price = replica.course.loan_price;

        // Any slot may take over the tasks of another, so all slots share the ceiling, unless one of them already pays.
        if replica.is_slot() {
            for slot in self.iter().filter(|other| other.is_slot()) {
                if slot.place().and_then(|place| place.price).is_some_and(|price| !is_free(price)) {
                    return None;
                }
                price = price.or(slot.course.loan_price);
            }
        }

        let price = price?;
        let has_maximum_price = intent.ceiling_with(replica.workload.resources.gpu).is_some();
        if has_maximum_price { None } else { Some(price) }
    }
}

impl ReplicaSet {
    /// Returns the provider and the price of each contract, unless the replicas use capacity that was bought
    /// separately.
    pub(crate) fn own_contracts(&self) -> impl Iterator<Item = (NodeId, Rate)> {
        let buys_itself = self.intent.within.is_none() && self.contract.is_none();
        let buyers = if buys_itself { self.replicas.iter().as_slice() } else { &[] };
        let mut seen = BTreeSet::new();
        let mut places: Vec<_> = buyers.iter().filter_map(Replica::place).collect();
        // Slots may share a contract.
        places.retain(|place| self.seats() == 1 || seen.insert(place.on));
        places.into_iter().filter_map(|place| place.price.map(|price| (place.node, price)))
    }

    /// Returns a warning for a replica that has received notice, or that a notice would harm.
    pub(in crate::replica) fn preemption_note(&self, replica: &Replica) -> Option<String> {
        // Other jobs go on elsewhere by themselves.
        if let Some((request, cause)) = replica.course.slot_notice
            && replica.request() == Some(request)
            && self.intent.is_shell()
        {
            return Some(format!("{}, so this shell will end soon: save your work now", cause.sentence()));
        }
        if let Some(cause) = replica.notice_cause() {
            return Some(format!(
                "its provider is taking the machine back, so the workload will stop soon: {}",
                cause.sentence()
            ));
        }

        if replica.place().is_none()
            && !replica.is_slot()
            && self.is_live()
            && self.replicas.loan_ceiling(&self.intent, replica).is_some()
        {
            return Some(format!(
                "it ran free of charge before, so it will not move to a paid offer automatically: {PAYING_REMEDY}"
            ));
        }

        let notice = replica.place()?.notice?;
        if !self.needs_firm_contract(replica) {
            return None;
        }

        let harm = if !replica.policy.may_repeat() {
            ". The workload would then fail, because it has 'restart: never'".to_owned()
        } else if replica.has_volumes() && !(replica.has_siblings && replica.has_only_image_volumes()) {
            ". The workload then stops until the machine is available again, and keeps its data".to_owned()
        } else if replica.policy.stays_with_files(replica.has_siblings) {
            // Until the replica has started, nobody knows whether its image has a volume.
            if replica.run().is_none_or(|run| run.status == Status::Starting) {
                return None;
            }
            if !replica.loses_files() {
                let is_in_cluster = replica.data.is_some_and(|data| data.cluster.is_some());
                let files = if is_in_cluster { "mounted files" } else { "files" };
                return Some(format!(
                    "the provider can take the machine back with {notice} of notice. The workload then stops until the machine \
                     is available again, and keeps its {files}. If the workload doesn't need its files, set {} to let it move \
                     instead",
                    replica.ephemeral_key()
                ));
            }
            ". The workload then moves, and loses the files that it has written".to_owned()
        } else if replica.policy.data.keeps_files() {
            ". The workload's replicas then move, and lose the files that they have written".to_owned()
        } else {
            String::new()
        };
        Some(format!(
            "the provider can take the machine back with {notice} of notice{harm}. To prevent this in new contracts, ask the provider to \
             run `tombolo lend --notice none`"
        ))
    }
}

impl Placer {
    /// Handles a notice for a replica that is not a slot. The provider takes its machine back within `left`.
    pub(crate) fn noticed(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        left: Span,
        cause: NoticeCause,
    ) {
        if set[index].notice_cause().is_some() || !set.is_live() {
            return;
        }

        let request = set[index].request();
        set[index].course.notice = request.map(|request| (request, cause));
        let text = format!("will be preempted by its provider within {}: {}", left.rounded(), cause.sentence());
        set.events.note(cx.now, &set.replicas[index], Change::Lost(format!("{} {text}", set[index].workload.name)));
        set[index].note_preemption();
        cx.mark_changed();

        // Search for a new place at once, while the replica keeps serving as an old copy.
        let may_buy_another = set.intent.within.is_none() && set.contract.is_none();
        if set[index].is_replaceable() && may_buy_another {
            set.leave_data(cx, index);
            set.replace_by(cx, index, index);
            set.old_copies.note_notice(cause);
            set[index].losses = 0;
            set.timeline.note_interruption(cx.now);
            set.reasons.explain(set.about(index, &format!("it {text}")));
            self.wait_anew(set, cx.now);
            self.start_attempt(cx, set, index);
        }
    }
}
