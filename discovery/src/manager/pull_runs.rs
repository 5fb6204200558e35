//! Runs pull subscriptions: each run sends an ordinary query to one of the partner's supernodes, and counts the offers
//! that are missing in a complete response as gone.

use kernel::{NodeId, OutgoingRequestId, QueryId, Ticket, Time};
use rear_proto::{
    Code, Extensions, RecordError, Refusal, Request, Response, Table, Trace,
    extensions::{Extended as _, list_flavours::ONLY},
    flavour::Flavour,
    limits::MAX_LIST,
    message::{Flavours, List, Scope},
};

use super::{Manager, open_runs::OpenRun, responses::CompleteResponse};
use crate::{
    answering,
    endpoints::Group,
    fan_out::ListQuery,
    messages::{Context, Effect, PullCommand},
    offer_checks::OfferSource,
    pulls::{Detail, Failure, Interval, Pull, PullId, Pulls, Run, SHORTEST, Terms},
    record,
    visibility::Viewer,
};

impl Manager {
    /// Returns the pull subscriptions.
    pub const fn pulls(&self) -> &Pulls {
        &self.pull_runs.pulls
    }

    /// Creates, removes or runs a pull subscription for the operator.
    pub(super) fn handle_pull_command(&mut self, cx: &mut Context<'_>, ticket: Ticket, command: PullCommand) {
        let missing = |id: PullId| Refusal::new(Code::NotFound, format!("subscription {} does not exist", id.0));
        let result = match command {
            PullCommand::Put(_) if !self.visibility.is_supernode() => {
                let text = "only supernodes subscribe to partners: run the command on a supernode of this domain";
                Err(Refusal::new(Code::NotAMember, text))
            }
            PullCommand::Put(pull) => self.subscribe_to(cx, pull),
            PullCommand::Remove(id) => match self.pull_runs.pulls.remove(id) {
                Some(_) => {
                    cx.emit(Effect::Keep(record::drop_pull(id)));
                    self.respond_to_waiting(cx, id, &Err(missing(id)));
                    Ok(id)
                }
                None => Err(missing(id)),
            },
            PullCommand::Run(id) if self.pull_runs.pulls.trigger(id) => {
                self.pull_runs.waiting.push((id, ticket));
                return self.start_due_pulls(cx);
            }
            PullCommand::Run(id) => Err(missing(id)),
        };
        cx.emit(Effect::PullCommandDone { ticket, result });
        self.start_due_pulls(cx);
    }

    /// Ends the pull subscriptions to former partners, which would refuse the queries.
    pub(super) fn end_pulls_of_former_partners(&mut self, cx: &mut Context<'_>) {
        let is_stranger = |pull: &Pull| self.visibility.partner(&pull.partner).is_none();
        let pulls = self.pull_runs.pulls.iter().filter(|(_, known)| is_stranger(&known.pull));
        let ended: Vec<PullId> = pulls.map(|(id, _)| *id).collect();
        for id in ended {
            self.pull_runs.pulls.remove(id);
            cx.emit(Effect::Keep(record::drop_pull(id)));
            let text = format!("subscription {} has ended: its domain is no longer a partner", id.0);
            self.respond_to_waiting(cx, id, &Err(Refusal::new(Code::NotFound, text)));
        }
    }

    fn subscribe_to(&mut self, cx: &mut Context<'_>, pull: Pull) -> Result<PullId, Refusal> {
        pull.selector.validate()?;
        if self.visibility.partner(&pull.partner).is_none() {
            return Err(Refusal::new(Code::NotFound, "the partner does not exist"));
        }
        if pull.interval.is_too_short() {
            return Err(Refusal::new(Code::Malformed, format!("the interval must be at least {SHORTEST}")));
        }
        let last = self.pull_runs.pulls.iter().next_back().map_or(0, |(id, _)| id.0);
        let id = PullId(last + 1);
        if !self.pull_runs.pulls.put(id, pull.clone()) {
            return Err(Refusal::new(
                Code::TooLarge,
                "this node already has the maximum number of subscriptions: remove one first",
            ));
        }
        cx.emit(Effect::Keep(record::put_pull(id, &pull, None)));
        Ok(id)
    }

    /// Starts all runs that are due.
    pub(super) fn start_due_pulls(&mut self, cx: &mut Context<'_>) {
        while let Some((run, pull)) = self.pull_runs.pulls.begin(cx.now) {
            let group = Group::Partner(pull.partner);
            let Some(to) = self.endpoints.best(group, &Default::default(), &mut self.rng) else {
                let why = "none of its supernodes can be reached".to_owned();
                self.run_failed(cx, run, &pull, why);
                continue;
            };
            let selector = answering::filters_for_partners(&pull.selector, Viewer::Me, &self.visibility);
            let query = QueryId(self.rng.bytes());
            let deadline = self.config.list_deadline;
            let mut list = List {
                query,
                selector,
                limit: MAX_LIST,
                scope: Scope::Domain,
                exclude: Vec::new(),
                hops_left: 0,
                trail: vec![answering::trail_mark(&query, &self.me)],
                deadline,
                extensions: Extensions::new(),
            };
            if let Some(flavour) = &pull.flavour {
                list.set(ONLY, flavour);
            }
            let request_id = self.next_request_id();
            self.pull_runs.open.insert(request_id, OpenRun { run, pull, to: to.node, asked_at: cx.now });
            cx.emit(Effect::SendRequest { request_id, to, request: Request::List(list), deadline, trace: Trace::None });
        }
    }

    /// Handles the response to a run's request; returns whether the request belongs to a run.
    pub(super) fn handle_pull_response(
        &mut self,
        cx: &mut Context<'_>,
        request_id: OutgoingRequestId,
        from: &NodeId,
        answer: &Result<Response, Refusal>,
    ) -> bool {
        let Some(OpenRun { run, pull, to, asked_at }) = self.pull_runs.open.remove(&request_id) else { return false };
        match answer {
            Ok(Response::Flavours(flavours)) if *from == to => {
                self.take_pull_response(cx, run, &pull, to, asked_at, flavours)
            }
            Ok(_) => self.run_failed(cx, run, &pull, format!("unexpected response type from supernode {to}")),
            Err(refusal) => {
                let why = format!("cannot query supernode {to}: {}: {}", refusal.code().name(), refusal.text());
                self.run_failed(cx, run, &pull, why);
            }
        }
        true
    }

    fn take_pull_response(
        &mut self,
        cx: &mut Context<'_>,
        run: Run,
        pull: &Pull,
        from: NodeId,
        asked_at: Time,
        answer: &Flavours,
    ) {
        let source = OfferSource::of(self.endpoints.get(&from));
        let (mut accepted, mut rejected) = (Vec::<&Flavour>::new(), Vec::new());
        let is_wanted = |flavour: &&Flavour| pull.flavour.is_none_or(|only| only == flavour.id);
        for flavour in answer.flavours.iter().filter(is_wanted) {
            match self.rejection_reason(flavour, &from, source) {
                Some(why) => rejected.push((Some(flavour.clone()), why)),
                None => accepted.push(flavour),
            }
        }
        let is_whole = !answer.partial && answer.flavours.len() < MAX_LIST as usize;
        let offers = accepted.iter().map(|flavour| (flavour.id, Terms::of(flavour))).collect();
        if pull.detail == Detail::Offers {
            let named = accepted.iter().map(|flavour| (flavour.provider.node, flavour.id)).collect();
            let group = Group::Partner(pull.partner);
            let (selector, viewer) = (pull.selector.clone(), Viewer::Me);
            let query = ListQuery {
                viewer,
                selector,
                exclude: Default::default(),
                with_data: None,
                with_busy: false,
                hops_left: 0,
            };
            // A response with a single offer says nothing about the others.
            if is_whole && pull.flavour.is_none() {
                let response = CompleteResponse { query: self.query_for(&query, group), own_domain: None, named };
                self.prune(cx, &from, &response, asked_at);
            }
            for flavour in accepted {
                self.store_candidate(cx, from, flavour.clone());
            }
        }
        self.reject_offers(cx, from, rejected, false);
        if self.pull_runs.pulls.found(run, &offers, is_whole).is_none() {
            return;
        }
        let known = self.pull_runs.pulls.get(run.id).map(|known| (known.pull.clone(), known.answered));
        if let Some((pull, answered)) = known.filter(|(pull, _)| pull.interval == Interval::Once) {
            cx.emit(Effect::Keep(record::put_pull(run.id, &pull, answered)));
        }
        self.respond_to_waiting(cx, run.id, &Ok(run.id));
    }

    fn run_failed(&mut self, cx: &mut Context<'_>, run: Run, pull: &Pull, why: String) {
        let partner = self.visibility.partner(&pull.partner);
        let name = partner.map_or_else(|| pull.partner.to_string(), |partner| partner.name.clone());
        let what = pull.flavour.map_or_else(|| format!("'{}'", pull.selector), |flavour| format!("offer {flavour}"));
        let failure = Failure(vec![format!("cannot update the subscription to {what} of {name}"), why]);
        let refusal = Refusal::new(Code::Unavailable, failure.to_string());
        if self.pull_runs.pulls.failed(run, failure) {
            self.respond_to_waiting(cx, run.id, &Err(refusal));
        }
    }

    /// Responds to the operators that wait for a run.
    fn respond_to_waiting(&mut self, cx: &mut Context<'_>, id: PullId, result: &Result<PullId, Refusal>) {
        self.pull_runs.waiting.retain(|(waits_for, ticket)| {
            if *waits_for == id {
                cx.emit(Effect::PullCommandDone { ticket: *ticket, result: result.clone() });
            }
            *waits_for != id
        });
    }

    pub(super) fn restore_pull(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let (id, pull, answered) = record::read_pull(key, value)?;
        if !self.pull_runs.pulls.put(id, pull) {
            let why = "there are too many subscriptions, or this subscription's interval is too short".to_owned();
            return Err(RecordError { table: Table::Subscriptions.name(), why });
        }
        self.pull_runs.pulls.restored(id, answered);
        Ok(())
    }
}
