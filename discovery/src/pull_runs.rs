//! Runs pull subscriptions (see `pulls.rs`). Each *run* sends an ordinary query to one of the partner's supernodes.
//! Offers that are missing from a complete response count as gone.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{ClockCorrection, NodeId, OutgoingRequestId, Rebase as _, Ticket, Time};
use rear_proto::{
    Code, Flavour, RecordError, Refusal, Request, Response, Row, Table, Trace,
    limits::MAX_LIST,
    message::{Flavours, List, Scope},
};

use crate::{
    config::Config,
    messages::{Context, Effect, PeerResponse, PullCommand},
    offers::{CompleteResponse, OfferSource, Offers},
    peers::{Group, Peers},
    pulls::{Detail, Failure, Interval, Pull, PullId, Pulls, Run, SHORTEST, Terms},
    query::{self, ListQuery},
    record,
    visibility::Viewer,
};

/// The pull subscriptions and their open requests.
#[derive(Debug, Default)]
pub(crate) struct PullRuns {
    config: Arc<Config>,
    pulls: Pulls,
    open: BTreeMap<OutgoingRequestId, OpenRun>,
    /// Tickets of operators that wait for the end of a run.
    waiting: Vec<(PullId, Ticket)>,
}

/// The request of a run.
#[derive(Debug)]
struct OpenRun {
    run: Run,
    pull: Pull,
    to: NodeId,
    asked_at: Time,
}

kernel::rebase!(OpenRun: asked_at);

impl PullRuns {
    pub(crate) fn new(config: Arc<Config>) -> Self {
        Self { config, ..Self::default() }
    }

    pub(crate) const fn pulls(&self) -> &Pulls {
        &self.pulls
    }

    /// Adjusts all times after a clock change; returns the rows that change.
    pub(crate) fn follow_clock(&mut self, set: &ClockCorrection) -> Vec<Row> {
        self.open.rebase(set);
        let changed = self.pulls.follow_clock(set);
        changed.into_iter().map(|(id, known)| record::put_pull(id, &known.pull, known.answered)).collect()
    }

    /// Creates, removes or runs a pull subscription for the operator.
    pub(crate) fn handle_command(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        ticket: Ticket,
        command: PullCommand,
    ) {
        match command {
            PullCommand::Put(pull) => {
                let result = self.subscribe_to(cx, offers, pull);
                cx.emit(Effect::PullCommandDone { ticket, result });
            }
            PullCommand::Remove(id) => {
                let result = self.remove(cx, id);
                cx.emit(Effect::PullCommandDone { ticket, result });
            }
            PullCommand::Run(id) => {
                let exists = self.pulls.trigger(id);
                if exists {
                    // The operator gets the response when the run is over.
                    self.waiting.push((id, ticket));
                } else {
                    cx.emit(Effect::PullCommandDone { ticket, result: Err(no_such_subscription(id)) });
                }
            }
        }
        self.start_due(cx, peers, offers);
    }

    /// Removes a subscription, and tells the operators that wait for its run.
    fn remove(&mut self, cx: &mut Context<'_>, id: PullId) -> Result<PullId, Refusal> {
        if self.pulls.remove(id).is_none() {
            return Err(no_such_subscription(id));
        }
        cx.emit(Effect::Keep(record::drop_pull(id)));
        self.respond_to_waiting(cx, id, &Err(no_such_subscription(id)));
        Ok(id)
    }

    /// Ends the pull subscriptions to former partners, which would refuse the queries.
    pub(crate) fn end_former_partners(&mut self, cx: &mut Context<'_>, offers: &Offers) {
        let ended: Vec<PullId> = self
            .pulls
            .iter()
            .filter(|(_, known)| offers.visibility().partner(&known.pull.partner).is_none())
            .map(|(id, _)| *id)
            .collect();
        for id in ended {
            self.pulls.remove(id);
            cx.emit(Effect::Keep(record::drop_pull(id)));
            let text = format!("subscription {} has ended: its domain is no longer a partner", id.0);
            self.respond_to_waiting(cx, id, &Err(Refusal::new(Code::NotFound, text)));
        }
    }

    /// Creates and stores a subscription, and returns its id.
    fn subscribe_to(&mut self, cx: &mut Context<'_>, offers: &Offers, pull: Pull) -> Result<PullId, Refusal> {
        if !offers.visibility().is_supernode() {
            let text = "only supernodes subscribe to partners: run the command on a supernode of this domain";
            return Err(Refusal::new(Code::NotAMember, text));
        }
        pull.selector.validate()?;
        if offers.visibility().partner(&pull.partner).is_none() {
            return Err(Refusal::new(Code::NotFound, "the partner does not exist"));
        }
        if pull.interval.is_too_short() {
            return Err(Refusal::new(Code::Malformed, format!("the interval must be at least {SHORTEST}")));
        }

        let highest_id = self.pulls.iter().next_back().map_or(0, |(PullId(id), _)| *id);
        let id = PullId(highest_id + 1);
        if !self.pulls.put(id, pull.clone()) {
            return Err(Refusal::new(
                Code::TooLarge,
                "this node already has the maximum number of subscriptions: remove one first",
            ));
        }
        cx.emit(Effect::Keep(record::put_pull(id, &pull, None)));
        Ok(id)
    }

    /// Starts all runs that are due.
    pub(crate) fn start_due(&mut self, cx: &mut Context<'_>, peers: &mut Peers, offers: &Offers) {
        while let Some((run, pull)) = self.pulls.begin(cx.now) {
            let group = Group::Partner(pull.partner);
            let Some(to) = peers.choose(group, &BTreeSet::new()) else {
                let why = "none of its supernodes can be reached".to_owned();
                self.run_failed(cx, offers, run, &pull, why);
                continue;
            };

            let selector = query::filters_for_partners(&pull.selector, Viewer::Me, offers.visibility());
            let query = peers.new_query_id();
            let deadline = self.config.list_deadline;
            let list = List {
                query,
                selector,
                limit: MAX_LIST,
                scope: Scope::Domain,
                exclude: Vec::new(),
                hops_left: 0,
                trail: vec![query::trail_mark(&query, &offers.me())],
                deadline,
                only: pull.flavour,
                with_data: None,
                with_busy: false,
            };

            let request_id = peers.next_request_id();
            self.open.insert(request_id, OpenRun { run, pull, to: to.node, asked_at: cx.now });
            cx.emit(Effect::SendRequest { request_id, to, request: Request::List(list), deadline, trace: Trace::None });
        }
    }

    /// Handles the response to a run's request. Returns `false` if the response belongs to another kind of request.
    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        response: &PeerResponse,
    ) -> bool {
        let Some(open) = self.open.remove(&response.request_id) else { return false };
        let to = open.to;
        let why = match &response.answer {
            Ok(Response::Flavours(flavours)) if response.from == to => {
                self.accept_response(cx, peers, offers, open, flavours);
                return true;
            }
            Ok(_) => format!("unexpected response type from supernode {to}"),
            Err(refusal) => format!("cannot query supernode {to}: {}: {}", refusal.code().name(), refusal.text()),
        };
        self.run_failed(cx, offers, open.run, &open.pull, why);
        true
    }

    /// Ends a run with the offers that the partner has returned.
    fn accept_response(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        open: OpenRun,
        answer: &Flavours,
    ) {
        let OpenRun { run, pull, to: from, asked_at } = open;
        let source = OfferSource::of(peers.endpoints.get(&from));
        let mut accepted = Vec::<&Flavour>::new();
        let mut rejected = Vec::new();
        for flavour in &answer.flavours {
            if pull.flavour.is_some_and(|wanted| wanted != flavour.id) {
                continue;
            }
            match offers.rejection_reason(flavour, &from, source) {
                Some(why) => rejected.push((Some(flavour.clone()), why)),
                None => accepted.push(flavour),
            }
        }
        let is_complete = !answer.partial && answer.flavours.len() < MAX_LIST as usize;
        let terms = accepted.iter().map(|flavour| (flavour.id, Terms::of(flavour))).collect();

        if pull.detail == Detail::Offers {
            // The response to a query for a single offer says nothing about the other offers.
            if is_complete && pull.flavour.is_none() {
                let query = ListQuery {
                    viewer: Viewer::Me,
                    selector: pull.selector.clone(),
                    exclude: BTreeSet::new(),
                    with_data: None,
                    with_busy: false,
                    hops_left: 0,
                };
                let query = offers.query_for(&query, Group::Partner(pull.partner));
                let named = accepted.iter().map(|flavour| (flavour.provider.node, flavour.id)).collect();
                offers.prune(cx, &from, &CompleteResponse { query, own_domain: None, named }, asked_at);
            }
            for flavour in accepted {
                offers.store_candidate(cx, peers, from, flavour.clone());
            }
        }
        offers.reject_offers(cx, peers, from, rejected, false);

        if self.pulls.found(run, &terms, is_complete).is_none() {
            // The subscription was removed or replaced during the run.
            return;
        }
        // Store that a subscription that runs once has had its response, so that it doesn't run again after a restart.
        if let Some(known) = self.pulls.get(run.id)
            && known.pull.interval == Interval::Once
        {
            cx.emit(Effect::Keep(record::put_pull(run.id, &known.pull, known.answered)));
        }
        self.respond_to_waiting(cx, run.id, &Ok(run.id));
    }

    /// Records why a run has failed, and tells the operators that wait for it.
    fn run_failed(&mut self, cx: &mut Context<'_>, offers: &Offers, run: Run, pull: &Pull, why: String) {
        let name = match offers.visibility().partner(&pull.partner) {
            Some(partner) => partner.name.clone(),
            None => pull.partner.to_string(),
        };
        let what = match pull.flavour {
            Some(flavour) => format!("offer {flavour}"),
            None => format!("'{}'", pull.selector),
        };
        let failure = Failure(vec![format!("cannot update the subscription to {what} of {name}"), why]);
        let refusal = Refusal::new(Code::Unavailable, failure.to_string());

        let was_current_run = self.pulls.failed(run, failure);
        if was_current_run {
            self.respond_to_waiting(cx, run.id, &Err(refusal));
        }
    }

    /// Responds to the operators that wait for a run.
    fn respond_to_waiting(&mut self, cx: &mut Context<'_>, id: PullId, result: &Result<PullId, Refusal>) {
        for (_, ticket) in self.waiting.extract_if(.., |(waits_for, _)| *waits_for == id) {
            cx.emit(Effect::PullCommandDone { ticket, result: result.clone() });
        }
    }

    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let (id, pull, answered) = record::read_pull(key, value)?;
        if !self.pulls.put(id, pull) {
            let why = "there are too many subscriptions, or this subscription's interval is too short".to_owned();
            return Err(RecordError { table: Table::Subscriptions.name(), why });
        }
        self.pulls.restored(id, answered);
        Ok(())
    }
}

fn no_such_subscription(PullId(id): PullId) -> Refusal {
    Refusal::new(Code::NotFound, format!("subscription {id} does not exist"))
}
