//! Exchanges signed monthly sums with the supernodes of partners, and stores the receipts.
//!
//! ```text
//!  timer or operator ──► Contract's sums ──► HELLO{signed sums} ──► the partner's sums for the same months ──► response
//! ```
//! Each two supernodes sign for the contracts between them, so a domain with several supernodes needs no common sum. Both statements of
//! a receipt are made within one round trip, and therefore cover the same time. Nothing waits for a receipt.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{NodeId, Span, Ticket, Time};
use manager_messages::{Month, PartnerUsage, ToContract};
use rear_proto::{
    Extensions, Record, Refusal, Response, Signed,
    extensions::{Extended as _, Extension, hello},
    limits::MAX_EXTENSION,
    local::Caller,
    membership::Credentials,
    message::Hello,
    wire::codec,
};
use serde::{Deserialize, Serialize};

use crate::{
    commands::CommandResult,
    env::Env,
    messages::{CommandResponse, Context, Effect, FederationRequest},
    receipt::{Receipt, UsageStatement, exceeds},
    record,
    timers::Timer,
    view::DomainView,
};

pub(crate) const USAGE: Extension<Hello, Statements> = hello::USAGE.typed();

/// The most use that is unsigned if a partner disappears.
const SIGNING_INTERVAL: Span = Span::secs(3600);

/// The pause before signing with a partner that has come back. It may be about to leave again.
const RETURN_PAUSE: Span = Span::secs(10);

type Statements = Vec<Signed<UsageStatement>>;

/// The receipts, and the progress of signing new ones.
#[derive(Debug, Default)]
pub struct Receipts {
    stored: BTreeMap<(NodeId, Month), MonthRecord>,
    /// The work that waits for Contract's sums.
    tasks: Vec<Task>,
    /// This node's statements that wait for a response.
    sent: BTreeMap<NodeId, (Statements, Credentials)>,
    /// Operators who wait for all those responses.
    waiting: Vec<Ticket>,
    /// The nodes that have not signed the latest sums.
    unsigned: BTreeSet<NodeId>,
    /// Those of them that were not connected.
    absent: BTreeSet<NodeId>,
}

/// Work that needs Contract's sums.
#[derive(Debug)]
pub(crate) enum Task {
    /// Sign with all partners.
    Sign(Option<Ticket>),
    /// Add this node's sums to a response.
    Respond(Box<HeldResponse>),
}

/// The response to a HELLO in which a partner has offered its sums.
#[derive(Debug)]
pub(crate) struct HeldResponse {
    ticket: Ticket,
    offer: Offer,
    response: Hello,
}

/// The statements in a HELLO.
#[derive(Debug)]
pub(crate) struct Offer {
    from: NodeId,
    statements: Statements,
    credentials: Credentials,
}

impl Offer {
    pub(crate) fn of(from: NodeId, request: &FederationRequest) -> Option<Self> {
        let FederationRequest::Hello(hello) = request else { return None };
        Self::read(from, hello)
    }

    fn read(from: NodeId, hello: &Hello) -> Option<Self> {
        Some(Self { from, statements: hello.get(USAGE)?, credentials: hello.credentials.clone()? })
    }
}

/// The receipts of one month and supernode.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct MonthRecord {
    latest: Receipt,
    /// An earlier one with a higher agreed figure. A partner can't take back what it has signed by counting less later.
    higher: Option<Receipt>,
}

impl Record for MonthRecord {}

impl Receipts {
    pub(crate) fn restore(&mut self, record: MonthRecord) {
        if let Some(own) = record.latest.own() {
            self.stored.insert((own.with.1, own.month), record);
        }
    }

    /// Returns the latest receipt of each month and supernode, after an earlier one if that has agreed on notably more.
    pub fn latest(&self) -> impl Iterator<Item = &Receipt> {
        self.stored.values().flat_map(|MonthRecord { latest, higher }| {
            let is_notable = |receipt: &&Receipt| {
                let (before, now) = (receipt.agreed(), latest.agreed());
                exceeds(&before.lent, &now.lent) || exceeds(&before.borrowed, &now.borrowed)
            };
            higher.iter().filter(is_notable).chain([latest])
        })
    }

    /// Returns the supernodes that did not sign when this node last asked.
    pub fn unsigned_nodes(&self) -> impl Iterator<Item = &NodeId> {
        self.unsigned.iter()
    }

    pub(crate) fn plan_signing(&self, env: &mut Env, now: Time) {
        env.timers.set_earlier(Timer::Sign, now + SIGNING_INTERVAL);
    }

    pub(crate) fn signer_connected(&mut self, env: &mut Env, now: Time, node: &NodeId) {
        if self.absent.remove(node) {
            env.timers.set_earlier(Timer::Sign, now + RETURN_PAUSE);
        }
    }

    /// Signs the sums that have changed with all connected partners.
    pub(crate) fn sign_usage(&mut self, cx: &mut Context<'_>, ticket: Option<Ticket>) {
        self.await_sums(cx, Task::Sign(ticket));
    }

    /// Sends the response to a request, with this node's sums if a partner has offered its own.
    pub(crate) fn reply_with_usage(
        &mut self,
        cx: &mut Context<'_>,
        view: DomainView<'_>,
        ticket: Ticket,
        offer: Option<Offer>,
        answer: Response,
    ) {
        match (offer.filter(|offer| may_sign(view, cx.now, &offer.from)), answer) {
            (Some(offer), Response::Hello(hello)) => {
                self.await_sums(cx, Task::Respond(Box::new(HeldResponse { ticket, offer, response: hello })));
            }
            (_, answer) => cx.emit(Effect::Reply { ticket, answer }),
        }
    }

    fn await_sums(&mut self, cx: &mut Context<'_>, task: Task) {
        if self.tasks.is_empty() {
            cx.emit(Effect::Contract(ToContract::SumUsage));
        }
        self.tasks.push(task);
    }

    /// Returns the work that has waited for Contract's sums.
    pub(crate) fn take_tasks(&mut self) -> Vec<Task> {
        std::mem::take(&mut self.tasks)
    }

    /// Adds this node's sums to a response, and sends it.
    pub(crate) fn respond(
        &mut self,
        cx: &mut Context<'_>,
        view: DomainView<'_>,
        held: HeldResponse,
        usage: &PartnerUsage,
    ) {
        let HeldResponse { ticket, offer, mut response } = held;
        let months = offer.statements.iter().filter_map(|theirs| Some(theirs.claimed()?.month));
        let own = self.statements(view, cx.now, offer.from, months.collect(), usage);
        response.set(USAGE, &own);
        if let Some(credentials) = &response.credentials {
            self.keep_receipts(cx, (&own, credentials), &offer);
        }
        cx.emit(Effect::Reply { ticket, answer: Response::Hello(response) });
    }

    /// Signs the sums that have changed. Returns the statements to send to each connected supernode.
    pub(crate) fn sign_changes(
        &mut self,
        view: DomainView<'_>,
        now: Time,
        ticket: Option<Ticket>,
        usage: &PartnerUsage,
    ) -> Vec<(NodeId, Statements)> {
        self.waiting.extend(ticket);
        let mut changed = BTreeMap::<NodeId, BTreeSet<Month>>::new();
        for (key, used) in usage.sums.iter().filter(|((_, month), _)| usage.months.contains(month)) {
            if self.stored.get(key).and_then(|stored| stored.latest.own()).is_none_or(|own| own.used != *used) {
                changed.entry(key.0).or_default().insert(key.1);
            }
        }
        self.unsigned = changed.keys().copied().collect();
        self.absent.clear();
        let mut signed = Vec::new();
        for (node, months) in changed {
            if !may_sign(view, now, &node) || !view.peers.is_announced(&node) {
                self.absent.insert(node);
            } else if let Some(credentials) = view.own_domain.credentials().filter(|_| !self.sent.contains_key(&node)) {
                let own = self.statements(view, now, node, months, usage);
                self.sent.insert(node, (own.clone(), credentials));
                signed.push((node, own));
            }
        }
        signed
    }

    /// Schedules the next round after the statements were sent, if one is needed.
    pub(crate) fn end_round(&mut self, cx: &mut Context<'_>, env: &mut Env, usage: &PartnerUsage) {
        if usage.is_growing || !self.sent.is_empty() {
            self.plan_signing(env, cx.now);
        }
        self.answer_signers(cx);
    }

    /// Signs the sums of some months, as many as fit into a message.
    fn statements(
        &self,
        view: DomainView<'_>,
        now: Time,
        node: NodeId,
        months: BTreeSet<Month>,
        usage: &PartnerUsage,
    ) -> Statements {
        let (Some(me), Some(partner)) = (view.own_domain.key(), view.partners.foreign().get(&node)) else {
            return Vec::new();
        };
        let months =
            months.into_iter().filter(|month| usage.months.contains(month) && (1..=12).contains(&month.number));
        let sign = |month| {
            let used = usage.sums.get(&(node, month)).cloned().unwrap_or_default();
            let (by, with) = ((me, view.own_domain.me()), (partner.domain, node));
            Signed::new(
                UsageStatement { month, at: now, by, with, used, extensions: Extensions::new() },
                view.own_domain.signer(),
            )
        };
        let mut statements: Statements = months.map(sign).collect();
        while codec::size(&statements) > MAX_EXTENSION && statements.pop().is_some() {}
        statements
    }

    pub(crate) fn handle_usage_response(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        answer: Result<Response, Refusal>,
    ) {
        if let (Some((own, credentials)), Ok(Response::Hello(hello))) = (self.sent.remove(&from), answer)
            && let Some(offer) = Offer::read(from, &hello)
            && self.keep_receipts(cx, (&own, &credentials), &offer)
        {
            self.unsigned.remove(&from);
        }
        self.answer_signers(cx);
    }

    fn answer_signers(&mut self, cx: &mut Context<'_>) {
        if self.sent.is_empty() {
            let result = || Ok(CommandResponse::Operated(CommandResult::Done));
            cx.emit_all(self.waiting.drain(..).map(|ticket| Effect::Respond { ticket, result: result() }));
        }
    }

    /// Stores the valid receipts of this node's statements and a partner's. Returns whether each own statement has one.
    fn keep_receipts(
        &mut self,
        cx: &mut Context<'_>,
        (own, credentials): (&Statements, &Credentials),
        offer: &Offer,
    ) -> bool {
        let month_of = |signed: &Signed<UsageStatement>| signed.claimed().map(|statement| statement.month);
        let pair = |own: &Signed<UsageStatement>| {
            let theirs = offer.statements.iter().find(|theirs| month_of(theirs) == month_of(own))?;
            let receipt = Receipt([(own.clone(), credentials.clone()), (theirs.clone(), offer.credentials.clone())]);
            receipt.verify().is_ok().then_some((month_of(own)?, receipt))
        };
        let receipts: Vec<_> = own.iter().filter_map(pair).collect();
        let is_complete = receipts.len() == own.len();
        for (month, latest) in receipts {
            let now = latest.agreed();
            let is_higher = |receipt: &Receipt| {
                let before = receipt.agreed();
                before.lent.least(&now.lent) != before.lent || before.borrowed.least(&now.borrowed) != before.borrowed
            };
            let earlier = self.stored.remove(&(offer.from, month));
            let higher = earlier.and_then(|earlier| earlier.higher.into_iter().chain([earlier.latest]).find(is_higher));
            let (record, key) =
                (MonthRecord { latest, higher }, [offer.from.as_bytes(), month.to_string().as_bytes()].concat());
            cx.emit(Effect::Keep(record::interconnect(record::RECEIPTS, &key, Some(&record))));
            self.restore(record);
        }
        is_complete
    }
}

fn may_sign(view: DomainView<'_>, now: Time, node: &NodeId) -> bool {
    matches!(view.caller(now, node).0, Caller::Partner { .. })
}
