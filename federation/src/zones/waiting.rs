//! Operators who wait until a partner has received or confirmed a change.

use kernel::{DomainKey, Ticket, Time};
use rear_proto::{Code, Refusal, operator::ZoneId};

use super::Zones;
use crate::{
    commands::CommandResult,
    env::Env,
    interconnect::{PartnerLink, Phase, Role},
    messages::{CommandResponse, Context, Effect},
    timers::Timer,
    view::DomainView,
};

/// An operator who waits for a partner.
#[derive(Debug)]
pub(super) struct WaitingOperator {
    pub(super) ticket: Ticket,
    pub(super) partner: DomainKey,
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
    /// Returns the result, if the event has happened.
    fn outcome(&self, link: &PartnerLink) -> Option<Result<(), Refusal>> {
        let is_so = match self {
            Self::Acknowledged => link.pending_statement().is_none(),
            Self::Registered => link.federation(Role::Consumer) == Phase::Registered,
            Self::Deregistered => link.federation(Role::Consumer) == Phase::Planned,
            Self::Zone(zone) => match link.registration(Role::Consumer, zone) {
                Phase::Registered => true,
                Phase::Refused(why) => return Some(Err(Refusal::new(Code::NotShared, why))),
                Phase::Planned | Phase::Registering | Phase::Deregistering => false,
            },
            Self::NoZone(zone) => link.registration(Role::Consumer, zone) == Phase::Planned,
        };
        is_so.then_some(Ok(()))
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
        let is_here = view.partners.connected_nodes_of(view.peers, &partner).next().is_some();
        let is_notified = self.interconnect.link(&partner).is_some_and(|link| link.web().is_some() && link.has_begun());
        let is_here = is_here && view.partners.get_live(&partner).is_some() || is_notified;
        let until = if is_here { cx.now + self.config.accept_deadline } else { cx.now };
        self.waiting.push(WaitingOperator { ticket, partner, until, what });
        self.answer_waiting(cx, env);
    }

    /// Responds to operators whose event has happened, or whose time is over.
    pub(crate) fn answer_waiting(&mut self, cx: &mut Context<'_>, env: &mut Env) {
        let now = cx.now;
        let mut waiting = std::mem::take(&mut self.waiting);
        let (interconnect, deliveries) = (&self.interconnect, &self.deliveries);
        waiting.retain(|operator| {
            let outcome = match interconnect.link(&operator.partner) {
                Some(link) => operator.what.outcome(link),
                // Without a partner link nothing is left to wait for.
                None => Some(Ok(())),
            };
            let result = match outcome {
                Some(Ok(())) => Ok(CommandResponse::Operated(CommandResult::Done)),
                Some(Err(refusal)) => Err(refusal),
                None if operator.until <= now => {
                    let why = deliveries.get(&operator.partner).and_then(|delivery| delivery.failure.clone());
                    Ok(CommandResponse::Operated(why.map_or(CommandResult::Pending, CommandResult::SendFailed)))
                }
                None => return true,
            };
            cx.emit(Effect::Respond { ticket: operator.ticket, result });
            false
        });
        match waiting.iter().map(|operator| operator.until).min() {
            Some(until) => env.timers.set(Timer::Waiting, until),
            None => env.timers.cancel(&Timer::Waiting),
        }
        self.waiting = waiting;
    }
}
