//! Tells the intents in the queue why they wait, from [surveys](crate::survey) and from the searches of those ahead.

use kernel::IntentId;
use rear_proto::{Refusal, Selector};

use super::Manager;
use crate::{
    intent::LocalBuild,
    messages::Effect,
    survey::{Diagnosis, Provider, without_worker},
};

impl Manager {
    /// Returns the first intent of each queue that needs a survey, and whether that queue has intents that no survey has reached.
    pub fn intents_to_survey(&self) -> Vec<(IntentId, bool)> {
        let first = |head| {
            let states = self.line.queue_of(head).filter_map(|id| self.intents.get(&id));
            let waiting = states.filter_map(|state| {
                let (queue, set) = (&state.placer.queue, &state.set);
                let as_job = queue.is_queued_job(set).then(|| queue.survey().is_none());
                let as_other = set.replicas.unplaced().next().map(|_| queue.unsuitable().is_none());
                Some((set.id(), as_job.max(as_other)?))
            });
            let mut waiting = waiting.peekable();
            Some((waiting.peek()?.0, waiting.any(|(_, is_new)| is_new)))
        };
        self.line.heads().into_iter().filter_map(first).collect()
    }

    /// Returns whether an intent needs something that no known provider can do.
    pub fn lacks_suitable_provider(&self, id: &IntentId) -> bool {
        self.intents.get(id).and_then(|state| state.placer.queue.unsuitable()).is_some_and(|found| !found.is_empty())
    }

    /// Passes news of a closed lender from the first intent of a queue to the others, which don't search.
    pub(super) fn share_closure(&mut self, cx: &mut kernel::Context<'_, Effect>, head: IntentId, refusal: &Refusal) {
        let Some(first) = self.intents.get(&head).filter(|_| self.line.is_head(head)) else { return };
        let closure = first.set.replicas.closure();
        let others = self.line.queue_of(head).skip(1).filter_map(|id| self.intents.get(&id));
        // Those that have heard of a closure are at the front.
        let concerned = others.take_while(|it| closure.or(it.set.replicas.closure()).is_some());
        for id in concerned.map(|it| it.set.id()).collect::<Vec<_>>() {
            self.with(cx, id, |state, cx| state.placer.share_closure(cx, &mut state.set, closure, refusal));
        }
    }

    pub(super) fn apply_survey(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, providers: &[Provider]) {
        self.survey_jobs(cx, id, providers);
        self.survey_others(cx, id, providers);
    }

    /// Tells the replicas of a queue, other than slots, if no provider suits them.
    fn survey_others(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, providers: &[Provider]) {
        // The intents of a queue mostly have the same needs.
        let mut known = Vec::<((Selector, Option<LocalBuild>), Option<Diagnosis>)>::new();
        for id in self.line.queue_of(id).collect::<Vec<_>>() {
            let Some(state) = self.intents.get(&id) else { continue };
            let mut found = Vec::<(Selector, Diagnosis)>::new();
            for index in state.set.replicas.unplaced() {
                let replica = &state.set[index];
                let selector = state.intent().selector(replica.component(), replica.workload());
                let need = (selector, state.set.local_build(index));
                let place = known.iter().position(|(other, _)| *other == need).unwrap_or_else(|| {
                    known.push((need.clone(), Diagnosis::of_unsuitable(&need.0, need.1.clone(), providers)));
                    known.len() - 1
                });
                if found.iter().all(|(selector, _)| *selector != need.0) {
                    found.extend(known[place].1.clone().map(|diagnosis| (need.0, diagnosis)));
                }
            }
            if state.placer.queue.unsuitable() != Some(&found) {
                self.with(cx, id, |state, cx| state.placer.queue.record_unsuitable(cx, found));
            }
        }
    }

    fn survey_jobs(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, providers: &[Provider]) {
        let jobs = self
            .line
            .queue_of(id)
            .filter_map(|id| self.intents.get(&id))
            .filter(|it| it.placer.queue.is_queued_job(&it.set));
        let jobs: Vec<_> = jobs.collect();
        // They have the same needs, so one of them answers for all.
        let Some(first) = jobs.first() else { return };
        let diagnosis = Diagnosis::of(first.intent(), providers, cx.now);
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
