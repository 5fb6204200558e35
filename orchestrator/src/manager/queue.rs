//! Tells waiting intents why they wait.
//!
//! Only the first intent of a queue, its *head*, searches for capacity. The other intents learn the reason from the
//! head's searches, and from [surveys](crate::survey) of the providers. A survey also shows whether an intent only has
//! to wait for busy providers, in which case it may wait longer than an intent that fits nowhere.

use kernel::{IntentId, Resources, Span};
use rear_proto::{Refusal, Selector};

use super::Manager;
use crate::{
    intent::{Calendar, JOB_WAIT, LocalBuild, MAX_WAIT},
    intent_state::IntentState,
    job_providers::with_free_share,
    messages::Effect,
    queue::demand::sum,
    survey::{Diagnosis, Provider, fit_when_idle, without_worker},
};

impl Manager {
    /// Returns, for each queue, the first intent that needs a survey, and whether the queue has an intent that no
    /// survey has reached yet. The jobs that need more memory follow.
    pub fn intents_to_survey(&self) -> Vec<(IntentId, bool)> {
        let waiting = self.line.heads().into_iter().filter_map(|head| self.first_to_survey(head));
        waiting.chain(self.growing_jobs.iter().map(|id| (*id, true))).collect()
    }

    /// Returns the entry of [`intents_to_survey`](Self::intents_to_survey) for the queue of `head`.
    fn first_to_survey(&self, head: IntentId) -> Option<(IntentId, bool)> {
        let mut first = None;
        for state in self.line.queue_of(head).filter_map(|id| self.intents.get(&id)) {
            let queue = &state.placer.queue;
            let is_queued_job = queue.is_queued_job(&state.set);
            let has_unplaced_replica = state.set.replicas.unplaced().next().is_some();
            if !is_queued_job && !has_unplaced_replica {
                continue;
            }

            let first_id = *first.get_or_insert(state.set.id());
            let lacks_survey =
                (is_queued_job && queue.survey().is_none()) || (has_unplaced_replica && queue.unsuitable().is_none());
            if lacks_survey {
                return Some((first_id, true));
            }
        }
        first.map(|id| (id, false))
    }

    /// Returns whether a survey has explained why a replica of an intent, other than a slot, gets no place.
    pub fn has_diagnosis(&self, id: &IntentId) -> bool {
        self.intents.get(id).and_then(|state| state.placer.queue.unsuitable()).is_some_and(|found| !found.is_empty())
    }

    /// Passes the news that a provider is closed, or no longer closed, from the head of a queue to the other intents,
    /// which don't search.
    pub(super) fn share_closure(&mut self, cx: &mut kernel::Context<'_, Effect>, head: IntentId, refusal: &Refusal) {
        let Some(first) = self.intents.get(&head) else { return };
        if !self.line.is_head(head) {
            return;
        }

        let closure = first.set.replicas.closure();
        let others = self.line.queue_of(head).skip(1).filter_map(|id| self.intents.get(&id));
        // If the head has found no closure, only the intents that have heard of an earlier closure need the news.
        // They are at the front of the queue, so the rest needn't be scanned.
        let concerned = others.take_while(|other| closure.is_some() || other.set.replicas.closure().is_some());
        let concerned: Vec<_> = concerned.map(|other| other.set.id()).collect();
        for id in concerned {
            self.with(cx, id, |state, cx| state.placer.share_closure(cx, &mut state.set, closure, refusal));
        }
    }

    /// Applies a survey of the providers to all intents in the same queue as intent `id`.
    pub(super) fn apply_survey(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, providers: &[Provider]) {
        if self.growing_jobs.contains(&id) {
            return self.with(cx, id, |state, cx| {
                if let Some(batch) = &mut state.batch {
                    batch.grow(cx, &mut state.set, providers);
                }
            });
        }
        self.survey_jobs(cx, id, providers);
        self.shrink_shares(cx, id, providers);
        self.survey_others(cx, id, providers);

        let queue: Vec<_> = self.line.queue_of(id).collect();
        for id in queue {
            let Some(state) = self.intents.get(&id) else { continue };
            if state.placer.queue.may_await_busy(&state.set) && self.only_lacks_room(state, providers) {
                let wait = self.wait_for_busy(state);
                self.with(cx, id, |state, cx| state.placer.queue.await_busy(cx, &state.set, wait));
            }
        }
    }

    /// Lets the jobs in the queue of intent `id` take a free card with the cores and the memory that are left there.
    fn shrink_shares(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, providers: &[Provider]) {
        let jobs = self.line.queue_of(id).filter_map(|id| self.intents.get(&id));
        let smaller: Vec<_> = jobs
            .filter(|state| state.placer.queue.is_queued_job(&state.set))
            .filter_map(|state| Some((state, with_free_share(state.intent(), providers)?)))
            .filter(|(state, _)| state.is_untouched())
            .map(|(state, smaller)| (state.set.id(), smaller))
            .collect();
        for (id, job) in smaller {
            self.with(cx, id, |state, cx| {
                state.replace_waiting_job(cx, job);
            });
        }
    }

    /// Returns whether an intent would start if the other workloads made room for it.
    fn only_lacks_room(&self, state: &IntentState, providers: &[Provider]) -> bool {
        let set = &state.set;
        let mut replicas = Vec::new();
        let mut was_refused_room = false;
        for index in set.replicas.unplaced() {
            let replica = &set[index];
            replicas.push((state.intent().selector(replica.component(), replica.workload()), set.local_build(index)));
            if replica.has_found_no_room() {
                was_refused_room = true;
            }
        }

        let total = sum(set, |replica| !replica.is_slot());
        let exceeds_own_limit = self.line.shares.exceeded(state.intent().user, &Resources::default(), &total).is_some();
        was_refused_room && !exceeds_own_limit && fit_when_idle(&replicas, providers)
    }

    /// Returns how long an intent waits for busy providers, counted from its arrival. That is as long as a job waits,
    /// except that a run of a schedule gives way to the next run.
    fn wait_for_busy(&self, state: &IntentState) -> Span {
        let arrived = state.set.timeline.arrived();
        if let Some(run) = &state.intent().run
            && let Some(owner) = self.known_intent(&run.of)
            && let Some(schedule) = owner.intent().schedules.iter().find(|schedule| schedule.name == run.schedule)
            && let Ok(calendar) = Calendar::new(&schedule.times, schedule.time_zone.as_deref())
            && let Some(next) = calendar.next(arrived)
        {
            return arrived.until(next).min(MAX_WAIT);
        }
        JOB_WAIT
    }

    /// Records why the replicas in the queue of intent `id`, other than slots, get no place.
    fn survey_others(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, providers: &[Provider]) {
        // The intents of a queue mostly have the same needs, so each need is diagnosed only once.
        let mut diagnosed = Vec::<((Selector, Option<LocalBuild>), Option<Diagnosis>)>::new();
        let queue: Vec<_> = self.line.queue_of(id).collect();
        for id in queue {
            let Some(state) = self.intents.get(&id) else { continue };
            let mut unsuitable = Vec::<(Selector, Diagnosis)>::new();
            for index in state.set.replicas.unplaced() {
                let replica = &state.set[index];
                let selector = state.intent().selector(replica.component(), replica.workload());
                let build = state.set.local_build(index);

                let earlier = diagnosed.iter().position(|((other_selector, other_build), _)| {
                    *other_selector == selector && *other_build == build
                });
                let position = match earlier {
                    Some(position) => position,
                    None => {
                        let diagnosis = Diagnosis::of_replica(&selector, build.clone(), providers, cx.now);
                        diagnosed.push(((selector.clone(), build), diagnosis));
                        diagnosed.len() - 1
                    }
                };

                let (_, diagnosis) = &diagnosed[position];
                let is_listed = unsuitable.iter().any(|(listed, _)| *listed == selector);
                if !is_listed && let Some(diagnosis) = diagnosis {
                    unsuitable.push((selector, diagnosis.clone()));
                }
            }

            if state.placer.queue.unsuitable() != Some(&unsuitable) {
                self.with(cx, id, |state, cx| state.placer.queue.record_unsuitable(cx, unsuitable));
            }
        }
    }

    /// Records why the jobs in the queue of intent `id` have no slot. A job that only lacks a provider for its worker,
    /// and can do without one, is changed to run without it.
    fn survey_jobs(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, providers: &[Provider]) {
        let jobs: Vec<_> = self
            .line
            .queue_of(id)
            .filter_map(|id| self.intents.get(&id))
            .filter(|state| state.placer.queue.is_queued_job(&state.set))
            .collect();

        // The jobs of a queue have the same needs, so the diagnosis of the first job applies to all of them.
        let Some(first) = jobs.first() else { return };
        let diagnosis = Diagnosis::of(first.intent(), providers, cx.now);
        let simple_job = jobs.iter().map(|state| state.intent()).find(|intent| intent.can_do_without_worker());
        let drops_workers = simple_job.is_some_and(|intent| without_worker(intent, providers).is_some());

        let outdated: Vec<_> = jobs
            .into_iter()
            .filter(|state| drops_workers || state.placer.queue.survey() != Some(&diagnosis))
            .map(|state| state.set.id())
            .collect();
        for id in outdated {
            if drops_workers
                && let Some(state) = self.intents.get(&id)
                && state.is_untouched()
                && let Some(plain) = without_worker(state.intent(), providers)
            {
                self.with(cx, id, |state, cx| state.drop_worker(cx, plain));
            } else {
                self.with(cx, id, |state, cx| state.placer.note_survey(cx, &mut state.set, diagnosis.clone()));
            }
        }
    }
}
