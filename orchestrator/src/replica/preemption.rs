//! Replicas whose provider has given notice.
//!
//! A server without data serves until its replacement runs. Any other replica uses the time that is left: its provider stops it
//! before the deadline, even if this node is offline.

use kernel::Span;
use rear_proto::{lending::NoticeCause, workload::Status};

use super::{placer::Placer, set::ReplicaSet, state::Replica};
use crate::{context::Context, intent::Kind, view::Change};

impl Replica {
    /// Returns why its provider has given notice on its present contract.
    pub(super) fn notice_cause(&self) -> Option<NoticeCause> {
        self.course.notice.filter(|(of, _)| Some(*of) == self.request()).map(|(_, cause)| cause)
    }

    /// Returns whether a second copy could take over without missing anything.
    fn is_replaceable(&self) -> bool {
        self.policy.kind == Kind::Server
            && self.policy.may_repeat()
            && !self.has_volumes()
            && !self.data.is_some_and(|data| data.has_writable_files)
            && self.run().is_some_and(|run| run.status == Status::Running)
    }
}

impl ReplicaSet {
    /// Returns a warning for a replica that has received notice, or that a notice would harm.
    pub(super) fn preemption_note(&self, replica: &Replica) -> Option<String> {
        if let Some(cause) = replica.notice_cause() {
            return Some(format!("its provider has given notice, so it will stop soon: {}", cause.sentence()));
        }
        let notice = replica.place()?.notice.filter(|_| self.needs_firm_contract(replica))?;
        let harm = if !replica.policy.may_repeat() {
            ", and 'restart: never' would then make it fail"
        } else if replica.has_volumes() {
            ". The workload then stops, and waits there with its data"
        } else {
            ""
        };
        Some(format!(
            "the lender can take the machine back with {notice} of notice{harm}. To prevent this in new contracts, \
             ask them to run `tombolo lend --notice none`"
        ))
    }
}

impl Placer {
    /// Handles a notice for a replica that is not a slot.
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
        let text = format!("must leave its provider within {}: {}", left.rounded(), cause.sentence());
        set.note_event(cx.now, index, Change::Lost(format!("{} {text}", set[index].workload.name)));
        cx.changed = true;
        if set[index].is_replaceable() && set.intent.within.is_none() && set.contract.is_none() {
            set.leave_data(cx, index);
            set.replace_by(cx, index, index);
            set.replaced.last_mut().into_iter().for_each(|old| old.has_notice = true);
            set[index].losses = 0;
            set.note_interruption(cx.now);
            set.reason = Some(set.about(index, &format!("it {text}")).into());
            self.wait_anew(set, cx.now);
            self.start_attempt(cx, set, index);
            cx.mark_changed();
        }
    }
}
