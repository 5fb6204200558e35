//! The manager: keeps the intents and routes each response to its intent.

mod after;
mod announcements;
mod applications;
mod commands;
mod data;
mod observing;
mod queries;
mod queue;
mod revisions;
mod sharing;
mod turns;
mod updates;
mod user_limits;
mod user_shares;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{ClockCorrection, IntentId, NodeId, Rebase as _, RequestId, Ticket, Time, Timers, Wake};
use manager_messages::ToOrchestrator;
use rear_proto::{RecordError, Refusal, Table, Trace, local::Placement};

use crate::{
    batch::{after::JobStage, rows::task_row_of, state::Batch},
    config::Config,
    context::{Context, Requests, Timer, TimerKind},
    intent_state::IntentState,
    messages::{Control, Effect, ExecutorReport, Input},
    queue::{
        demand::{held, rank},
        line::Line,
    },
    replica::{
        kinds::capacity::CapacityState,
        list::{MAX_LOG_BYTES, SHORT_LOG, replica_of},
        log_history::log_of,
        state::Assignment,
    },
    view::IntentView,
};
pub use applications::Destination;
pub(crate) use applications::is_live;
use revisions::Revisions;
pub use revisions::{Changes, UserChanges};
pub use user_shares::Stored;

/// Manages the intents of a node.
#[derive(Debug)]
pub struct Manager {
    config: Config,
    me: NodeId,
    intents: BTreeMap<IntentId, IntentState>,
    /// Recently deleted intents, oldest first.
    deleted: VecDeque<IntentView>,
    requests: Requests,
    /// The intent of each request that REAR has for a shared place.
    shared_requests: BTreeMap<RequestId, IntentId>,
    /// The jobs that wait for a survey, to learn whether their memory can grow.
    growing_jobs: BTreeSet<IntentId>,
    timers: Timers<Timer>,
    revisions: Revisions,
    line: Line,
    /// The number of the latest submission. These numbers order the intents in the queue.
    submissions: u64,
    /// Whether a job has reached another stage, which may concern the jobs that wait for it.
    have_jobs_changed: bool,
    /// The free bytes of the disk with the jobs' results, once they have been measured.
    free_for_results: Option<u64>,
    /// The time of this node's start, or of the latest correction of its clock.
    pub(crate) clock_since: Time,
    /// The reason why schedules may not start runs at present, if there is one.
    pub(crate) run_refusal: Option<Refusal>,
}

impl Manager {
    /// Creates a manager without intents.
    pub fn new(config: Config, me: NodeId) -> Self {
        Self {
            config,
            me,
            intents: BTreeMap::new(),
            deleted: VecDeque::new(),
            requests: Requests::new(),
            shared_requests: BTreeMap::new(),
            growing_jobs: BTreeSet::new(),
            timers: Timers::default(),
            revisions: Revisions::new(),
            line: Line::default(),
            submissions: 0,
            have_jobs_changed: false,
            free_for_results: None,
            clock_since: Time::default(),
            run_refusal: None,
        }
    }

    /// Restores a row from disk.
    ///
    /// # Errors
    /// If the row can't be read.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        if table == Table::Ended
            && let Some((id, name)) = log_of(key)
        {
            return self.intents.get_mut(&id).map_or(Ok(()), |state| state.set.log_histories.restore(name, value));
        }
        if table == Table::Ended {
            let (id, replica) = replica_of(key)?;
            // Intents are restored before the exits of their replicas, so an exit without an intent can be ignored.
            return match self.intents.get_mut(&id) {
                Some(state) => state.set.replicas.restore_exit(replica, value),
                None => Ok(()),
            };
        }
        if table == Table::Tasks {
            let (id, number) = task_row_of(key)?;
            return match self.intents.get_mut(&id) {
                Some(IntentState { batch: Some(batch), set, .. }) => batch.restore_job(set, number, value),
                _ => Ok(()),
            };
        }
        if table != Table::Intents {
            let why = "the orchestrator does not use this table".to_owned();
            return Err(RecordError { table: table.name(), why });
        }

        let id = IntentId(key.try_into().map_err(|_| RecordError {
            table: table.name(),
            why: format!("a database key of {} bytes is not an intent id", key.len()),
        })?);
        let state = IntentState::restore(id, value)?;
        self.submissions = self.submissions.max(state.set.number());
        self.intents.insert(id, state);
        Ok(())
    }

    /// Resumes all intents after a (re)start.
    pub fn start(&mut self, now: Time, _starts: u32, out: &mut Vec<Effect>) {
        self.clock_since = now;
        let cx = &mut kernel::Context::new(now, out);

        // Count what every intent holds before any intent resumes. Otherwise, an intent that resumes early could take
        // the part of its user's limit that running intents still use.
        for IntentState { set, .. } in self.intents.values() {
            self.line.shares.set(set.id(), set.intent().user, held(set));
        }

        let ranks: BTreeSet<_> = self.intents.values().map(|state| rank(&state.set)).collect();
        for rank in ranks {
            self.with(cx, rank.intent, IntentState::resume);
            self.with(cx, rank.intent, |state, _| state.placer.queue.rejoin_line(&state.set));
        }

        // An intent that no longer exists can't report on its capacity, so tell the intents that run within it.
        let bought: BTreeSet<_> = self.intents.values().filter_map(|state| state.intent().within).collect();
        let gone: Vec<_> = bought.into_iter().filter(|capacity| !self.intents.contains_key(capacity)).collect();
        for capacity in gone {
            self.report_capacity(cx, capacity, &CapacityState::Gone);
        }

        self.follow_jobs(cx);
        self.move_line(cx);
    }

    /// Runs `act` on one intent, then writes and reports its changes. Does nothing if the intent doesn't exist.
    pub(crate) fn with(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        id: IntentId,
        act: impl FnOnce(&mut IntentState, &mut Context<'_>),
    ) {
        let Self { config, me, intents, deleted, requests, shared_requests, timers, revisions, line, .. } = self;
        let Some(state) = intents.get_mut(&id) else { return };
        revisions.note(id);
        let first_effect = cx.out.len();
        let mut context = Context {
            now: cx.now,
            me: *me,
            config,
            requests,
            timers,
            line,
            out: cx.out,
            intent: id,
            is_dirty: false,
            changed: false,
        };

        let old_capacity = if state.set.buys_capacity() { Some(state.set.capacity()) } else { None };
        let old_stage = state.job_stage();
        act(state, &mut context);
        state.close(&mut context);
        state.set.watch_starts(&mut context);
        state.set.share_places(&mut context, first_effect);
        shared_requests.extend(state.set.shared_places.requests().map(|request| (request, id)));
        let shared_responses = state.set.shared_places.take_responses();
        if state.set.is_live() && state.batch.as_ref().is_some_and(Batch::awaits_survey) {
            self.growing_jobs.insert(id);
        } else {
            self.growing_jobs.remove(&id);
        }
        let stage = state.job_stage();
        self.have_jobs_changed |= stage != old_stage || stage == Some(JobStage::Unexamined);

        let mut changed_capacity = None;
        if let Some(old_capacity) = old_capacity {
            let capacity = state.set.capacity();
            if capacity != old_capacity {
                changed_capacity = Some(capacity);
            }
        }

        // Of a deleted intent, only a view remains, so that users can still look it up for a while.
        if state.is_over() {
            if let Some(state) = intents.remove(&id) {
                deleted.push_back(state.view(me));
            }
            while deleted.len() > config.deleted_shown {
                if let Some(oldest) = deleted.pop_front() {
                    revisions.forget(oldest.id, oldest.user);
                }
            }
        }

        if let Some(capacity) = changed_capacity {
            self.report_capacity(cx, id, &capacity);
        }

        // Requests that exceed a user's limit never reach REAR, but fail in the same way as if REAR had refused them.
        for (request, refusal) in std::mem::take(&mut self.line.over_limit) {
            self.handle_message(cx, ToOrchestrator::Failed { request, refusal });
        }
        for response in shared_responses {
            self.handle_message(cx, response);
        }
    }

    /// Reports the new state of the capacity that intent `id` buys to the intents that run within that capacity.
    fn report_capacity(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, capacity: &CapacityState) {
        let inner_intents: Vec<_> = self.inside(id).collect();
        for inner in inner_intents {
            self.with(cx, inner, |state, cx| state.placer.follow_capacity(cx, &mut state.set, capacity));
        }
    }

    /// Runs `act` on the intent that made a request, with the index of the request's replica. Does nothing if the
    /// replica no longer depends on this request.
    fn with_replica(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        request: RequestId,
        act: impl FnOnce(&mut IntentState, &mut Context<'_>, usize),
    ) {
        let Some(owner) = self.requests.owner(request) else { return };
        self.with(cx, owner.intent, |state, cx| {
            if state.set.replicas.is_current(owner.replica, request) {
                act(state, cx, owner.replica);
            }
        });
    }

    /// Makes waiting intents retry earlier because capacity may have become available. Skips `except`, the intent that
    /// caused the event.
    fn retry_sooner(&mut self, cx: &mut kernel::Context<'_, Effect>, except: Option<IntentId>) {
        for id in self.line.heads() {
            if Some(id) != except {
                self.with(cx, id, |state, cx| state.placer.retry_sooner(cx, &mut state.set));
            }
        }
    }

    /// Shortens the logs of the oldest intents, and then drops them, while all logs together exceed [`MAX_LOG_BYTES`].
    fn bound_logs(&mut self, cx: &mut kernel::Context<'_, Effect>) {
        let mut total: usize = self.intents.keys().map(|id| self.log_bytes(id)).sum();
        if total <= MAX_LOG_BYTES {
            return;
        }

        let with_logs = self.intents.iter().filter(|(id, _)| self.log_bytes(id) > 0);
        let oldest_first: BTreeSet<_> = with_logs.map(|(id, state)| (state.set.timeline.arrived(), *id)).collect();
        for lines in [SHORT_LOG, 0] {
            for (_, id) in &oldest_first {
                if total <= MAX_LOG_BYTES {
                    return;
                }
                total -= self.log_bytes(id);
                self.with(cx, *id, |state, cx| {
                    state.set.replicas.shorten_logs(cx, lines);
                    state.set.log_histories.shorten(lines);
                });
                total += self.log_bytes(id);
            }
        }
    }

    fn log_bytes(&self, id: &IntentId) -> usize {
        self.intents.get(id).map_or(0, |state| state.set.replicas.log_bytes() + state.set.log_histories.bytes())
    }

    /// Handles a message about one request.
    fn handle_message(&mut self, cx: &mut kernel::Context<'_, Effect>, message: ToOrchestrator) {
        // Orders for data and probes are requests that belong to no replica.
        if self.follow_order(cx, &message) || self.follow_probe(cx, &message) {
            return;
        }

        match message {
            ToOrchestrator::LookedUp { request, local } => {
                // A replica whose image exists only on this node must not go on to search other nodes.
                if local.is_none()
                    && let Some(owner) = self.requests.owner(request)
                    && let Some(state) = self.intents.get(&owner.intent)
                    && let Some(refusal) = state.set.refusal_to_leave(owner.replica)
                {
                    return self.handle_message(cx, ToOrchestrator::Failed { request, refusal });
                }
                self.with_replica(cx, request, |state, cx, index| {
                    state.placer.looked_up(cx, &mut state.set, index, request, local)
                });
            }
            ToOrchestrator::NodeUser(user) => self.line.shares.node_user = user,
            ToOrchestrator::GiveWay { request } => self.give_way(cx, request),
            ToOrchestrator::UserLimits(limits) => self.apply_limits(cx, limits),
            ToOrchestrator::Held { request } => {
                self.with_replica(cx, request, |state, cx, index| {
                    state.placer.held(cx, &mut state.set, index, request)
                });
            }
            ToOrchestrator::Ready { request, contract, provider, price, notice, place, data } => {
                let assignment =
                    Assignment { on: Placement::Remote(contract), node: provider, price: Some(price), notice };
                self.with_replica(cx, request, |state, cx, index| {
                    state.ready(cx, index, request, assignment, (place, data));
                });
            }
            ToOrchestrator::InCluster { request, cluster } => {
                self.with_replica(cx, request, |state, _, index| state.set[index].note_cluster(request, cluster));
            }
            ToOrchestrator::Lasts { request, lifetime } => self.with_replica(cx, request, |state, cx, index| {
                if let Some(batch) = &mut state.batch {
                    batch.note_lifetime(cx.now, &mut state.set, index, lifetime);
                }
            }),
            ToOrchestrator::Outlook { request, outlook } => {
                self.with_replica(cx, request, |state, _, index| state.set[index].note_outlook(outlook));
            }
            ToOrchestrator::Evicted { request, refusal } => {
                self.with_replica(cx, request, |state, cx, index| state.evicted(cx, index, &refusal));
            }
            ToOrchestrator::Notice { request, left, cause } => {
                self.with_replica(cx, request, |state, cx, index| state.noticed(cx, index, left, cause));
            }
            ToOrchestrator::Failed { request, refusal } => {
                let Some(owner) = self.requests.owner(request) else { return };
                self.with_replica(cx, request, |state, cx, index| state.failed(cx, index, &refusal));
                self.share_closure(cx, owner.intent, &refusal);
                self.consider_turn(cx, owner.intent);
            }
            ToOrchestrator::Ended { request, reason, text } => {
                let Some(owner) = self.requests.owner(request) else { return };
                self.with(cx, owner.intent, |state, cx| {
                    if state.set.replicas.is_current(owner.replica, request) {
                        state.ended(cx, owner.replica, reason, text);
                    } else {
                        // No replica uses this contract any more. Its end counts as a stop that the provider hasn't
                        // confirmed.
                        state.stopped(cx, request, false);
                    }
                });
            }
            ToOrchestrator::Silent { request, lasts } => {
                let Some(owner) = self.requests.owner(request) else { return };
                self.with(cx, owner.intent, |state, cx| {
                    state.placer.silent(cx, &mut state.set, owner.replica, request, lasts)
                });
            }
            ToOrchestrator::Heard { request } => {
                let Some(owner) = self.requests.owner(request) else { return };
                self.with(cx, owner.intent, |state, cx| state.set.heard(cx, owner.replica, request));
            }
            ToOrchestrator::Released { request } => {
                let Some(owner) = self.requests.owner(request) else { return };
                let mut was_used = false;
                self.with(cx, owner.intent, |state, cx| was_used = state.released(cx, request));
                if was_used {
                    self.line.nudge_all();
                } else {
                    // Only a reservation was given back. If that started searches at once, waiting intents would keep
                    // waking each other without a pause.
                    self.retry_sooner(cx, Some(owner.intent));
                }
            }
            ToOrchestrator::Status { request, status } => {
                self.with_replica(cx, request, |state, cx, index| state.status(cx, index, status));
            }
            ToOrchestrator::Place { request, place } => {
                self.with_replica(cx, request, |state, cx, index| state.set[index].learn_place(cx, place));
            }
            ToOrchestrator::Volumes { request, state: volumes } => {
                self.with_replica(cx, request, |state, cx, index| state.set.volumes_reported(cx, index, volumes));
            }
            ToOrchestrator::VolumeUse { request, used } => {
                let Some(owner) = self.requests.owner(request) else { return };
                self.with(cx, owner.intent, |state, cx| {
                    if !state.set.replicas.is_current(owner.replica, request) {
                        state.set.note_last_use(cx, request, &used);
                    } else if let Some(&data) = state.set[owner.replica].data() {
                        state.set.note_use(cx, data.place.into(), used);
                    }
                });
            }
            ToOrchestrator::VolumeCapacities { request, capacities } => {
                self.with_replica(cx, request, |state, cx, index| {
                    state.set.inventory.note_capacities(cx, &state.set.replicas[index], &capacities)
                });
            }
            ToOrchestrator::Warnings { request, warnings } => self.with_replica(cx, request, |state, cx, index| {
                state.set[index].note_warnings(warnings);
                cx.changed = true;
            }),
            ToOrchestrator::Terms { request, data, longest_grace } => {
                self.with_replica(cx, request, |state, cx, index| {
                    state.set[index].terms_reported(cx, data, longest_grace)
                });
            }
            ToOrchestrator::LastLines { request, lines } => {
                let Some(owner) = self.requests.owner(request) else { return };
                self.with(cx, owner.intent, |state, _| state.set.log_histories.add_last_lines(request, &lines));
                self.with_replica(cx, request, |state, cx, index| state.last_lines(cx, index, lines));
                self.bound_logs(cx);
            }
            ToOrchestrator::Undeployed { request, is_confirmed } => {
                let Some(owner) = self.requests.owner(request) else { return };
                self.with(cx, owner.intent, |state, cx| state.stopped(cx, request, is_confirmed));
            }
            ToOrchestrator::Exposed { request, port, url } => {
                self.with_replica(cx, request, |state, cx, index| state.exposed(cx, index, port, url));
            }
        }
    }
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        let cx = &mut kernel::Context::new(now, out);
        match input {
            Input::Manager(message) => self.receive(cx, message),
            Input::Submit { ticket, id, intent, contract } => {
                let result = self.submit(cx, id, intent, contract, None);
                respond(ticket, id, result, cx);
            }
            Input::Update { ticket, id, intent } => self.update(cx, ticket, id, intent, false),
            Input::Delete { ticket, id, deletes_data } => respond(ticket, id, self.delete(cx, id, deletes_data), cx),
            Input::DeleteData { ticket, id } => respond(ticket, id, self.delete_data(cx, id), cx),
            Input::Restore { ticket, id } => {
                let result = self.restore_deleted(cx, id);
                respond(ticket, id, result, cx);
            }
            Input::Control { ticket, id, control: Control::User(command) } => {
                self.handle_command(cx, ticket, id, command)
            }
            Input::Control { ticket, id, control: Control::Executor(ExecutorReport::Survey(providers)) } => {
                self.apply_survey(cx, id, &providers);
                respond(ticket, id, Ok(()), cx);
            }
            Input::Control { ticket, id, control: Control::Executor(report) } => {
                let result = self.try_with(cx, id, |state, cx| state.handle_report(cx, report));
                respond(ticket, id, result, cx);
            }
            Input::ResultSizes(sizes) => self.note_result_sizes(cx, sizes),
            Input::CapacityMayBeAvailable => self.retry_sooner(cx, None),
            Input::NotExposed { request, port, why } => {
                self.with_replica(cx, request, |state, cx, index| state.set.not_exposed(cx, index, &port, &why));
            }
            Input::AccountOpened { request, ports } => {
                self.with_replica(cx, request, |state, cx, index| {
                    state.placer.account_opened(cx, &mut state.set, index, ports)
                });
            }
            Input::AccountFailed { request } => {
                self.with_replica(cx, request, |state, cx, _| state.accounts.account_failed(cx.now, request));
            }
            Input::StepDetails(details) => {
                let Some(owner) = self.requests.owner(details.request) else { return };
                self.with(cx, owner.intent, |state, cx| {
                    state.set.steps.add_details(&cx.me, owner.replica, owner.attempt, details);
                });
            }
            Input::Recorded { trace: Trace::Own(number), step } => {
                let request = RequestId(number);
                let Some(owner) = self.requests.owner(request) else { return };
                let began = self.requests.began(request, now, step.at);
                self.with(cx, owner.intent, |state, cx| state.set.recorded(cx, owner, request, began, step));
            }
            Input::Recorded { trace: Trace::None | Trace::Served(_), step: _ } => {}
        }
        self.follow_jobs(cx);
        self.move_line(cx);
    }

    fn clock_set(&mut self, correction: &ClockCorrection, out: &mut Vec<Effect>) {
        let cx = &mut kernel::Context::new(correction.after, out);

        // A wait for capacity may be longer than the clock's error, so its timer isn't shifted like the others. The
        // loop below computes it again from the intent's arrival.
        self.timers.rebase_except(correction, |timer| timer.due == TimerKind::EndOfWait);
        self.requests.rebase(correction);
        self.line.rebase(correction);
        self.clock_since = correction.after;
        for view in &mut self.deleted {
            view.arrived.rebase(correction);
        }

        let ids: Vec<_> = self.intents.keys().copied().collect();
        for id in ids {
            let has_wait_timer = self.timers.has(&Timer { intent: id, due: TimerKind::EndOfWait });
            self.with(cx, id, |state, cx| {
                state.follow_clock(cx, correction);
                state.check_schedules_now(cx);
                if has_wait_timer {
                    state.placer.queue.set_wait_timer(cx, &state.set);
                }
            });
        }
    }

    fn next_wake(&self) -> Option<Wake> {
        self.timers.next_wake()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let cx = &mut kernel::Context::new(now, out);
        while let Some(Timer { intent, due }) = self.timers.due(now) {
            match due {
                TimerKind::EndOfWait => {
                    self.with(cx, intent, |state, cx| state.placer.wait_expired(cx, &mut state.set))
                }
                TimerKind::Replica(replica) => {
                    self.search_ahead_of(cx, intent);
                    self.with(cx, intent, |state, cx| state.placer.retry(cx, &mut state.set, replica));
                }
                TimerKind::Job => self.with(cx, intent, IntentState::job_due),
                TimerKind::Slots => self.with(cx, intent, |state, cx| {
                    if let Some(batch) = &mut state.batch {
                        batch.check_slots(cx, &mut state.set, &mut state.placer);
                    }
                }),
                TimerKind::Stable(replica) => {
                    self.with(cx, intent, |state, cx| state.set.clear_restart_reason(cx, replica));
                }
                TimerKind::Proposal => self.with(cx, intent, IntentState::probes_overdue),
                // These need no action of their own: `with` calls `IntentState::close`, which takes their next step.
                TimerKind::IdleData | TimerKind::Visits | TimerKind::Move | TimerKind::Copies => {
                    self.with(cx, intent, |_, _| {})
                }
                TimerKind::Starts => self.with(cx, intent, IntentState::check_starts),
                TimerKind::Schedules => self.follow_schedules(cx, intent),
                TimerKind::Drained => self.with(cx, intent, |state, cx| state.set.stop_removed(cx)),
                TimerKind::Postponed => self.with(cx, intent, |state, cx| state.set.restart_overdue(cx)),
                TimerKind::Accounts => {
                    self.with(cx, intent, |state, cx| state.accounts.request_accounts(cx, &state.set))
                }
            }
            self.follow_jobs(cx);
            self.move_line(cx);
        }
    }
}

fn respond(ticket: Ticket, id: IntentId, result: Result<(), Refusal>, cx: &mut kernel::Context<'_, Effect>) {
    cx.emit(Effect::Respond { ticket, result: result.map(|()| id) });
}

#[cfg(test)]
mod tests;
