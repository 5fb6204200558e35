//! Exchanges signed monthly usage sums with the supernodes of partners, and stores the receipts.
//!
//! ```text
//!  timer or operator ──► Contract's sums ──► HELLO{signed sums} ──► the partner's sums for the same months ──► response
//! ```
//! Each pair of supernodes signs for the contracts between those two, so a domain with several supernodes needs no
//! common sum. Both statements of a receipt are made within one round trip, and therefore cover the same time. No
//! contract or workload waits for a receipt.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{NodeId, Span, Ticket, Time};
use manager_messages::{Month, PartnerUsage, ToContract};
use rear_proto::{Record, Refusal, Response, Signed, local::Caller, membership::Credentials, message::Hello};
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

/// The time between two rounds of signing, and therefore the most usage that stays unsigned if a partner disappears.
const SIGNING_INTERVAL: Span = Span::secs(3600);

/// The pause before signing with a partner that has come back. It is short, because the partner may soon leave again.
const RETURN_PAUSE: Span = Span::secs(10);

type Statements = Vec<Signed<UsageStatement>>;

/// The receipts, and the progress of signing new ones.
#[derive(Debug, Default)]
pub struct Receipts {
    /// The receipts, by the partner's supernode and the month.
    stored: BTreeMap<(NodeId, Month), MonthRecord>,
    /// The work that waits for Contract's sums.
    tasks: Vec<Task>,
    /// This node's statements that wait for a response.
    sent: BTreeMap<NodeId, (Statements, Credentials)>,
    /// The operators who wait until all statements in `sent` have been answered.
    waiting: Vec<Ticket>,
    /// The nodes that have not signed the latest sums.
    unsigned: BTreeSet<NodeId>,
    /// The nodes in `unsigned` that could not be asked, because they were not connected as partners.
    absent: BTreeSet<NodeId>,
}

/// Work that needs Contract's sums.
#[derive(Debug)]
pub(crate) enum Task {
    /// Sign with all partners. The ticket is that of the operator who has asked for it, if any.
    Sign(Option<Ticket>),
    /// Add this node's sums to a response.
    Respond(Box<DeferredResponse>),
}

/// The response to a HELLO in which a partner has offered its sums. It waits until Contract has supplied this
/// node's own sums, which are sent with it.
#[derive(Debug)]
pub(crate) struct DeferredResponse {
    ticket: Ticket,
    offer: Offer,
    response: Hello,
}

/// The signed sums that a partner's supernode offers in a HELLO, with the credentials that prove its signature.
#[derive(Debug)]
pub(crate) struct Offer {
    from: NodeId,
    statements: Statements,
    credentials: Credentials,
}

impl Offer {
    /// Returns the sums that a request offers, if it is a HELLO with any.
    pub(crate) fn of(from: NodeId, request: &FederationRequest) -> Option<Self> {
        let FederationRequest::Hello(hello) = request else { return None };
        Self::read(from, hello)
    }

    fn read(from: NodeId, hello: &Hello) -> Option<Self> {
        if hello.usage.is_empty() {
            return None;
        }
        let credentials = hello.credentials.clone()?;
        Some(Self { from, statements: hello.usage.clone(), credentials })
    }

    /// Combines one of this node's statements with the offered statement for the same month.
    ///
    /// Returns the month and the receipt, or `None` if there is no such statement, or if the receipt would be invalid.
    fn receipt_with(&self, own: &Signed<UsageStatement>, credentials: &Credentials) -> Option<(Month, Receipt)> {
        let month = month_of(own)?;
        let theirs = self.statements.iter().find(|theirs| month_of(theirs) == Some(month))?;
        let receipt = Receipt([(own.clone(), credentials.clone()), (theirs.clone(), self.credentials.clone())]);
        if receipt.verify().is_ok() { Some((month, receipt)) } else { None }
    }
}

/// The receipts of one month and supernode.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct MonthRecord {
    latest: Receipt,
    /// An earlier receipt with a higher agreed figure. It is kept so that a partner can't take back what it has signed
    /// by counting less later.
    higher: Option<Receipt>,
}

impl Record for MonthRecord {}

impl Receipts {
    pub(crate) fn restore(&mut self, record: MonthRecord) {
        if let Some(own) = record.latest.own() {
            let (_, partner_node) = own.with;
            self.stored.insert((partner_node, own.month), record);
        }
    }

    /// Returns the latest receipt of each month and supernode.
    ///
    /// If an earlier receipt has agreed on notably more than the latest one, it is returned too, just before the
    /// latest.
    pub fn latest(&self) -> impl Iterator<Item = &Receipt> {
        self.stored.values().flat_map(|MonthRecord { latest, higher }| {
            let notable = higher.as_ref().filter(|earlier| agrees_on_notably_more(earlier, latest));
            notable.into_iter().chain([latest])
        })
    }

    /// Returns the supernodes that did not sign when this node last asked.
    pub fn unsigned_nodes(&self) -> impl Iterator<Item = &NodeId> {
        self.unsigned.iter()
    }

    /// Makes sure that a round of signing starts within [`SIGNING_INTERVAL`].
    pub(crate) fn plan_signing(&self, env: &mut Env, now: Time) {
        env.timers.set_earlier(Timer::Sign, now + SIGNING_INTERVAL);
    }

    /// Brings the next round forward if a partner's supernode that missed the last round has connected.
    pub(crate) fn signer_connected(&mut self, env: &mut Env, now: Time, node: &NodeId) {
        if self.absent.remove(node) {
            env.timers.set_earlier(Timer::Sign, now + RETURN_PAUSE);
        }
    }

    /// Starts a round of signing: the sums that have changed are signed with all connected partners.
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
        match (offer, answer) {
            (Some(offer), Response::Hello(hello)) if may_sign(view, cx.now, &offer.from) => {
                self.await_sums(cx, Task::Respond(Box::new(DeferredResponse { ticket, offer, response: hello })));
            }
            (_, answer) => cx.emit(Effect::Reply { ticket, answer }),
        }
    }

    fn await_sums(&mut self, cx: &mut Context<'_>, task: Task) {
        // If other tasks are waiting, Contract has already been asked, and its response will serve this task too.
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
        deferred: DeferredResponse,
        usage: &PartnerUsage,
    ) {
        let DeferredResponse { ticket, offer, mut response } = deferred;
        let months = offer.statements.iter().filter_map(month_of).collect();
        let own = self.sign_months(view, cx.now, offer.from, months, usage);
        if let Some(credentials) = &response.credentials {
            self.keep_receipts(cx, &own, credentials, &offer);
        }
        response.usage = own;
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
        if let Some(ticket) = ticket {
            self.waiting.push(ticket);
        }

        let mut changed = BTreeMap::<NodeId, BTreeSet<Month>>::new();
        for (&(node, month), used) in usage.sums.iter().filter(|((_, month), _)| usage.months.contains(month)) {
            let last_signed = self.stored.get(&(node, month)).and_then(|stored| stored.latest.own());
            if last_signed.is_none_or(|statement| statement.used != *used) {
                changed.entry(node).or_default().insert(month);
            }
        }
        self.unsigned = changed.keys().copied().collect();
        self.absent.clear();

        let mut signed = Vec::new();
        for (node, months) in changed {
            if !may_sign(view, now, &node) || !view.peers.is_announced(&node) {
                self.absent.insert(node);
                continue;
            }
            // The response to an earlier round has to be paired with that round's statements, so don't replace them.
            if self.sent.contains_key(&node) {
                continue;
            }
            let Some(credentials) = view.own_domain.credentials() else { continue };
            let own = self.sign_months(view, now, node, months, usage);
            self.sent.insert(node, (own.clone(), credentials));
            signed.push((node, own));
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

    /// Signs the sums of some months with a partner's supernode.
    fn sign_months(
        &self,
        view: DomainView<'_>,
        now: Time,
        node: NodeId,
        months: BTreeSet<Month>,
        usage: &PartnerUsage,
    ) -> Statements {
        let Some(own_key) = view.own_domain.key() else { return Vec::new() };
        let Some(partner) = view.partners.foreign().get(&node) else { return Vec::new() };

        let mut statements = Statements::new();
        for month in months {
            // The partner may have chosen the months, so only sign real months that the sums cover.
            if !usage.months.contains(&month) || !(1..=12).contains(&month.number) {
                continue;
            }
            let statement = UsageStatement {
                month,
                at: now,
                by: (own_key, view.own_domain.me()),
                with: (partner.domain, node),
                used: usage.sums.get(&(node, month)).cloned().unwrap_or_default(),
            };
            statements.push(Signed::new(statement, view.own_domain.signer()));
        }
        statements
    }

    /// Handles a partner's response to this node's signed sums, or the failure to get a response.
    pub(crate) fn handle_usage_response(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        answer: Result<Response, Refusal>,
    ) {
        let sent = self.sent.remove(&from);
        if let Some((own, credentials)) = sent
            && let Ok(Response::Hello(hello)) = answer
            && let Some(offer) = Offer::read(from, &hello)
        {
            let is_complete = self.keep_receipts(cx, &own, &credentials, &offer);
            if is_complete {
                self.unsigned.remove(&from);
            }
        }
        self.answer_signers(cx);
    }

    /// Responds to the operators who have asked for a round of signing, once no statement waits for a response.
    fn answer_signers(&mut self, cx: &mut Context<'_>) {
        if !self.sent.is_empty() {
            return;
        }
        for ticket in self.waiting.drain(..) {
            cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::Operated(CommandResult::Done)) });
        }
    }

    /// Combines this node's statements with a partner's, and stores the valid receipts.
    ///
    /// Returns whether each of this node's statements has led to a receipt.
    fn keep_receipts(
        &mut self,
        cx: &mut Context<'_>,
        own: &Statements,
        credentials: &Credentials,
        offer: &Offer,
    ) -> bool {
        let receipts: Vec<_> = own.iter().filter_map(|statement| offer.receipt_with(statement, credentials)).collect();
        let is_complete = receipts.len() == own.len();

        for (month, latest) in receipts {
            let higher = match self.stored.remove(&(offer.from, month)) {
                Some(MonthRecord { higher: Some(earlier), .. }) if agrees_on_more(&earlier, &latest) => Some(earlier),
                Some(MonthRecord { latest: earlier, .. }) if agrees_on_more(&earlier, &latest) => Some(earlier),
                Some(_) | None => None,
            };
            let record = MonthRecord { latest, higher };
            let key = [offer.from.as_bytes(), month.to_string().as_bytes()].concat();
            cx.emit(Effect::Keep(record::interconnect(record::RECEIPTS, &key, Some(&record))));
            self.restore(record);
        }
        is_complete
    }
}

/// Returns whether this node signs receipts with a node. It does so with partners, even while they are suspended.
fn may_sign(view: DomainView<'_>, now: Time, node: &NodeId) -> bool {
    let (caller, _) = view.caller(now, node);
    matches!(caller, Caller::Partner { .. })
}

fn month_of(signed: &Signed<UsageStatement>) -> Option<Month> {
    signed.claimed().map(|statement| statement.month)
}

/// Returns whether any agreed figure is higher in an earlier receipt than in the latest one.
fn agrees_on_more(earlier: &Receipt, latest: &Receipt) -> bool {
    let earlier = earlier.agreed();
    let latest = latest.agreed();
    earlier.lent.least(&latest.lent) != earlier.lent || earlier.borrowed.least(&latest.borrowed) != earlier.borrowed
}

/// Like [`agrees_on_more`], but ignores the small differences that are normal between two counts.
fn agrees_on_notably_more(earlier: &Receipt, latest: &Receipt) -> bool {
    let earlier = earlier.agreed();
    let latest = latest.agreed();
    exceeds(&earlier.lent, &latest.lent) || exceeds(&earlier.borrowed, &latest.borrowed)
}
