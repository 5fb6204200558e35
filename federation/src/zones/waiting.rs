//! Operators who wait until a partner has received or confirmed a change.

use kernel::{DomainKey, Ticket, Time};
use rear_proto::{Code, Refusal, operator::ZoneId};

use super::Zones;
use crate::{
    commands::CommandResult,
    env::Env,
    interconnect::{Phase, Relationship, Role},
    messages::{CommandResponse, Context, Effect},
    timers::Timer,
    view::DomainView,
};

/// An operator who waits for a partner.
#[derive(Debug)]
pub(super) struct WaitingOperator {
    pub(super) ticket: Ticket,
    pub(super) partner: DomainKey,
    /// When the operator gets a response even if the event has not happened.
    pub(super) until: Time,
    pub(super) what: AwaitedEvent,
}

kernel::rebase!(WaitingOperator: until);

/// The event that an operator waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AwaitedEvent {
    /// The partner has received the current statement.
    Acknowledged,
    /// The partner has given this domain access to its zones.
    Registered,
    /// The partner has confirmed that this domain's access has ended.
    Deregistered,
    /// The partner has granted or refused one of its zones.
    Zone(ZoneId),
    /// The partner has confirmed that the zone is deregistered.
    NoZone(ZoneId),
}

impl AwaitedEvent {
    /// Returns the result for the operator, or `None` if the event has not happened yet.
    fn outcome(&self, relationship: &Relationship) -> Option<Result<(), Refusal>> {
        let has_happened = match self {
            Self::Acknowledged => relationship.pending_statement().is_none(),
            Self::Registered => relationship.federation(Role::Borrower) == Phase::Registered,
            Self::Deregistered => relationship.federation(Role::Borrower) == Phase::Planned,
            Self::Zone(zone) => match relationship.registration(Role::Borrower, zone) {
                Phase::Registered => true,
                Phase::Refused(why) => return Some(Err(Refusal::new(Code::NotShared, why))),
                Phase::Planned | Phase::Registering | Phase::Deregistering => false,
            },
            Self::NoZone(zone) => relationship.registration(Role::Borrower, zone) == Phase::Planned,
        };
        if has_happened { Some(Ok(())) } else { None }
    }
}

impl Zones {
    /// Lets an operator wait for a partner, up to `accept_deadline`.
    pub(crate) fn wait_for(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        ticket: Ticket,
        partner: DomainKey,
        what: AwaitedEvent,
    ) {
        let is_connected = view.partners.connected_nodes_of(view.peers, &partner).next().is_some()
            && view.partners.get_live(&partner).is_some();
        let is_notified = self
            .interconnect
            .relationship(&partner)
            .is_some_and(|relationship| relationship.web().is_some() && relationship.has_begun());
        // There is no point in waiting for a partner that can't hear of the change, so respond at once in that case.
        let until = if is_connected || is_notified { cx.now + self.config.accept_deadline } else { cx.now };
        self.waiting.push(WaitingOperator { ticket, partner, until, what });
        self.answer_waiting(cx, env);
    }

    /// Responds to the operators whose event has happened, or whose time is over.
    pub(crate) fn answer_waiting(&mut self, cx: &mut Context<'_>, env: &mut Env) {
        for operator in std::mem::take(&mut self.waiting) {
            match self.result_for(&operator, cx.now) {
                Some(result) => cx.emit(Effect::Respond { ticket: operator.ticket, result }),
                None => self.waiting.push(operator),
            }
        }

        match self.waiting.iter().map(|operator| operator.until).min() {
            Some(until) => env.timers.set(Timer::Waiting, until),
            None => env.timers.cancel(&Timer::Waiting),
        }
    }

    /// Returns the response for a waiting operator, or `None` if the operator has to keep waiting.
    fn result_for(&self, operator: &WaitingOperator, now: Time) -> Option<Result<CommandResponse, Refusal>> {
        let outcome = match self.interconnect.relationship(&operator.partner) {
            Some(relationship) => operator.what.outcome(relationship),
            // Without a relationship, nothing is left to wait for.
            None => Some(Ok(())),
        };
        let result = match outcome {
            Some(Ok(())) => CommandResult::Done,
            Some(Err(refusal)) => return Some(Err(refusal)),
            None if operator.until <= now => {
                let failure = self.deliveries.get(&operator.partner).and_then(|delivery| delivery.failure.clone());
                failure.map_or(CommandResult::Pending, CommandResult::SendFailed)
            }
            None => return None,
        };
        Some(Ok(CommandResponse::Operated(result)))
    }
}
