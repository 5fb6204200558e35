//! Tells the intents in the queue why they wait, from [surveys](crate::survey) and from the searches of those ahead.

use kernel::IntentId;
use rear_proto::Refusal;

use super::Manager;
use crate::{
    messages::Effect,
    survey::{Diagnosis, Provider, without_worker},
};

impl Manager {
    /// Returns the first job of each queue that has no slot, and whether that queue has jobs that no survey has reached.
    pub fn jobs_to_survey(&self) -> Vec<(IntentId, bool)> {
        let first = |head| {
            let states = self.line.queue_of(head).filter_map(|id| self.intents.get(&id));
            let mut jobs = states.filter(|state| state.placer.queue.is_queued_job(&state.set)).peekable();
            Some((jobs.peek()?.set.id(), jobs.any(|state| state.placer.queue.survey().is_none())))
        };
        self.line.heads().into_iter().filter_map(first).collect()
    }

    /// Passes news of a closed lender from the first intent of a queue to the others, which don't search.
    pub(super) fn share_closure(&mut self, cx: &mut kernel::Context<'_, Effect>, head: IntentId, refusal: &Refusal) {
        let Some(first) = self.intents.get(&head).filter(|_| self.line.is_head(head)) else { return };
        let closure = first.set.closure();
        let others = self.line.queue_of(head).skip(1).filter_map(|id| self.intents.get(&id));
        // Those that have heard of a closure are at the front.
        let concerned = others.take_while(|it| closure.or(it.set.closure()).is_some());
        for id in concerned.map(|it| it.set.id()).collect::<Vec<_>>() {
            self.with(cx, id, |state, cx| state.placer.share_closure(cx, &mut state.set, closure, refusal));
        }
    }

    pub(super) fn apply_survey(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, providers: &[Provider]) {
        let Some(first) = self.intents.get(&id) else { return };
        let diagnosis = Diagnosis::of(first.intent(), providers, cx.now);
        let jobs = self
            .line
            .queue_of(id)
            .filter_map(|id| self.intents.get(&id))
            .filter(|it| it.placer.queue.is_queued_job(&it.set));
        let jobs: Vec<_> = jobs.collect();
        // They have the same needs, so one of them answers for all.
        let simple = jobs.iter().map(|state| state.intent()).find(|intent| intent.can_do_without_worker());
        let drops_workers = simple.is_some_and(|intent| without_worker(intent, providers).is_some());
        let outdated =
            jobs.into_iter().filter(|state| drops_workers || state.placer.queue.survey() != Some(&diagnosis));
        for id in outdated.map(|state| state.set.id()).collect::<Vec<_>>() {
            let untouched = self.intents.get(&id).filter(|state| drops_workers && state.is_untouched());
            match untouched.and_then(|state| without_worker(state.intent(), providers)) {
                Some(plain) => self.with(cx, id, |state, cx| state.drop_worker(cx, plain)),
                None => self.with(cx, id, |state, cx| state.placer.note_survey(cx, &mut state.set, diagnosis.clone())),
            }
        }
    }
}
