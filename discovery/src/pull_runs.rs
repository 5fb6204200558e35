//! Runs pull subscriptions: each run sends an ordinary query to one of the partner's supernodes, and counts the offers
//! that are missing in a complete response as gone.

use std::{collections::BTreeMap, sync::Arc};

use kernel::{ClockCorrection, NodeId, OutgoingRequestId, Rebase as _, Ticket, Time};
use rear_proto::{
    Code, Extensions, Flavour, RecordError, Refusal, Request, Response, Row, Table, Trace,
    extensions::{Extended as _, list_flavours::ONLY},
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
        self.pulls.follow_clock(set).map(|(id, known)| record::put_pull(*id, &known.pull, known.answered)).collect()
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
        let missing = |id: PullId| Refusal::new(Code::NotFound, format!("subscription {} does not exist", id.0));
        let result = match command {
            PullCommand::Put(_) if !offers.visibility().is_supernode() => {
                let text = "only supernodes subscribe to partners: run the command on a supernode of this domain";
                Err(Refusal::new(Code::NotAMember, text))
            }
            PullCommand::Put(pull) => self.subscribe_to(cx, offers, pull),
            PullCommand::Remove(id) => match self.pulls.remove(id) {
                Some(_) => {
                    cx.emit(Effect::Keep(record::drop_pull(id)));
                    self.respond_to_waiting(cx, id, &Err(missing(id)));
                    Ok(id)
                }
                None => Err(missing(id)),
            },
            PullCommand::Run(id) if self.pulls.trigger(id) => {
                self.waiting.push((id, ticket));
                return self.start_due(cx, peers, offers);
            }
            PullCommand::Run(id) => Err(missing(id)),
        };
        cx.emit(Effect::PullCommandDone { ticket, result });
        self.start_due(cx, peers, offers);
    }

    /// Ends the pull subscriptions to former partners, which would refuse the queries.
    pub(crate) fn end_former_partners(&mut self, cx: &mut Context<'_>, offers: &Offers) {
        let is_stranger = |pull: &Pull| offers.visibility().partner(&pull.partner).is_none();
        let pulls = self.pulls.iter().filter(|(_, known)| is_stranger(&known.pull));
        let ended: Vec<PullId> = pulls.map(|(id, _)| *id).collect();
        for id in ended {
            self.pulls.remove(id);
            cx.emit(Effect::Keep(record::drop_pull(id)));
            let text = format!("subscription {} has ended: its domain is no longer a partner", id.0);
            self.respond_to_waiting(cx, id, &Err(Refusal::new(Code::NotFound, text)));
        }
    }

    fn subscribe_to(&mut self, cx: &mut Context<'_>, offers: &Offers, pull: Pull) -> Result<PullId, Refusal> {
        pull.selector.validate()?;
        if offers.visibility().partner(&pull.partner).is_none() {
            return Err(Refusal::new(Code::NotFound, "the partner does not exist"));
        }
        if pull.interval.is_too_short() {
            return Err(Refusal::new(Code::Malformed, format!("the interval must be at least {SHORTEST}")));
        }
        let last = self.pulls.iter().next_back().map_or(0, |(id, _)| id.0);
        let id = PullId(last + 1);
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
            let Some(to) = peers.choose(group, &Default::default()) else {
                let why = "none of its supernodes can be reached".to_owned();
                self.run_failed(cx, offers, run, &pull, why);
                continue;
            };
            let selector = query::filters_for_partners(&pull.selector, Viewer::Me, offers.visibility());
            let query = peers.new_query_id();
            let deadline = self.config.list_deadline;
            let mut list = List {
                query,
                selector,
                limit: MAX_LIST,
                scope: Scope::Domain,
                exclude: Vec::new(),
                hops_left: 0,
                trail: vec![query::trail_mark(&query, &offers.me())],
                deadline,
                extensions: Extensions::new(),
            };
            if let Some(flavour) = &pull.flavour {
                list.set(ONLY, flavour);
            }
            let request_id = peers.next_request_id();
            self.open.insert(request_id, OpenRun { run, pull, to: to.node, asked_at: cx.now });
            cx.emit(Effect::SendRequest { request_id, to, request: Request::List(list), deadline, trace: Trace::None });
        }
    }

    /// Handles the response to a run's request; returns whether the request belongs to a run.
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

    fn accept_response(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        OpenRun { run, pull, to: from, asked_at }: OpenRun,
        answer: &Flavours,
    ) {
        let source = OfferSource::of(peers.endpoints.get(&from));
        let mut accepted = Vec::<&Flavour>::new();
        let mut rejected = Vec::new();
        let is_wanted = |flavour: &&Flavour| pull.flavour.is_none_or(|only| only == flavour.id);
        for flavour in answer.flavours.iter().filter(is_wanted) {
            match offers.rejection_reason(flavour, &from, source) {
                Some(why) => rejected.push((Some(flavour.clone()), why)),
                None => accepted.push(flavour),
            }
        }
        let is_whole = !answer.partial && answer.flavours.len() < MAX_LIST as usize;
        let terms = accepted.iter().map(|flavour| (flavour.id, Terms::of(flavour))).collect();
        if pull.detail == Detail::Offers {
            let named = accepted.iter().map(|flavour| (flavour.provider.node, flavour.id)).collect();
            let group = Group::Partner(pull.partner);
            let query = ListQuery {
                viewer: Viewer::Me,
                selector: pull.selector.clone(),
                exclude: Default::default(),
                with_data: None,
                with_busy: false,
                hops_left: 0,
            };
            // A response with a single offer says nothing about the others.
            if is_whole && pull.flavour.is_none() {
                let response = CompleteResponse { query: offers.query_for(&query, group), own_domain: None, named };
                offers.prune(cx, &from, &response, asked_at);
            }
            for flavour in accepted {
                offers.store_candidate(cx, peers, from, flavour.clone());
            }
        }
        offers.reject_offers(cx, peers, from, rejected, false);
        if self.pulls.found(run, &terms, is_whole).is_none() {
            return;
        }
        let known = self.pulls.get(run.id).map(|known| (known.pull.clone(), known.answered));
        if let Some((pull, answered)) = known.filter(|(pull, _)| pull.interval == Interval::Once) {
            cx.emit(Effect::Keep(record::put_pull(run.id, &pull, answered)));
        }
        self.respond_to_waiting(cx, run.id, &Ok(run.id));
    }

    fn run_failed(&mut self, cx: &mut Context<'_>, offers: &Offers, run: Run, pull: &Pull, why: String) {
        let partner = offers.visibility().partner(&pull.partner);
        let name = partner.map_or_else(|| pull.partner.to_string(), |partner| partner.name.clone());
        let what = pull.flavour.map_or_else(|| format!("'{}'", pull.selector), |flavour| format!("offer {flavour}"));
        let failure = Failure(vec![format!("cannot update the subscription to {what} of {name}"), why]);
        let refusal = Refusal::new(Code::Unavailable, failure.to_string());
        if self.pulls.failed(run, failure) {
            self.respond_to_waiting(cx, run.id, &Err(refusal));
        }
    }

    /// Responds to the operators that wait for a run.
    fn respond_to_waiting(&mut self, cx: &mut Context<'_>, id: PullId, result: &Result<PullId, Refusal>) {
        self.waiting.retain(|(waits_for, ticket)| {
            if *waits_for == id {
                cx.emit(Effect::PullCommandDone { ticket: *ticket, result: result.clone() });
            }
            *waits_for != id
        });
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
