//! Partners that use HTTP: decides when the gateway sends them news, and stores the gateway's reports.
//!
//! A *notification* is the series of calls that tells a partner about the changes in this domain's statement. The calls
//! follow from the latest statements of both sides, so no queue is stored. Each partner has at most one notification
//! under way.

use kernel::{Backoff, DomainKey, Span, Time, planted::Bug};
use rear_proto::{Code, Epoch, Refusal};

use super::Zones;
use crate::{
    commands::CommandResult,
    env::Env,
    interconnect::{GatewayReport, HttpMessage, HttpPartner, Notification},
    messages::{CommandResponse, Context, Effect},
    partners::PartnerRequests,
    timers::Timer,
    view::DomainView,
};

/// The delay before a notification. If the partner's own call has caused the news, the partner must get the response to
/// that call first.
const DELAY: Span = Span::millis(250);

/// Pauses after failed notifications.
const BACKOFF: Backoff = Backoff { first: Span::secs(1), longest: Span::secs(60) };

/// How long a refused caller is shown. A partner that only reads the library may call just once a day.
const CALLER_SHOWN: Span = Span::secs(86_400);

/// A notification that the gateway has been asked for.
#[derive(Debug)]
pub(super) struct Attempt {
    /// The number of the statement that the notification delivers.
    number: Epoch,
    /// The partner's details at the time of the attempt.
    web: HttpPartner,
    /// Whether the gateway has yet to report the result.
    is_running: bool,
}

impl Zones {
    /// Returns the news for a partner, or `None` if the partner doesn't use HTTP, is only planned, or is up to date.
    fn news_for(&self, partner: DomainKey) -> Option<Notification> {
        let relationship = self.interconnect.relationship(&partner).filter(|relationship| relationship.has_begun())?;
        Some(Notification {
            partner,
            web: relationship.web()?.clone(),
            ours: relationship.pending_statement()?.clone(),
            own: self.interconnect.federator()?.clone(),
            name: relationship.name().to_owned(),
            theirs: relationship.theirs().cloned(),
        })
    }

    /// Sets the timer for a partner's news. After a failure, the same news to the same address waits longer each time.
    pub(super) fn plan_notification(&mut self, env: &mut Env, now: Time, partner: DomainKey) {
        let Some(news) = self.news_for(partner) else { return };
        let delivery = self.delivery(partner);
        let pause = match &delivery.notification {
            // `notified` plans the next notification when the running one has ended.
            Some(last) if last.is_running => return,
            Some(last) if last.number == news.ours.number && last.web == news.web && delivery.failures > 0 => {
                if Bug::NotifyOnce.is_active() {
                    return;
                }
                BACKOFF.wait(delivery.failures - 1)
            }
            Some(_) | None => DELAY,
        };
        env.timers.set_earlier(Timer::Notify(partner), now + pause);
    }

    /// Sets the timers for the news of all partners.
    pub(super) fn plan_notifications(&mut self, env: &mut Env, now: Time) {
        let partners: Vec<DomainKey> = self.interconnect.relationships().map(|(partner, _)| *partner).collect();
        for partner in partners {
            self.plan_notification(env, now, partner);
        }
    }

    /// Tells the gateway to send a partner its news.
    pub(crate) fn notify(&mut self, cx: &mut Context<'_>, partner: DomainKey) {
        let Some(news) = self.news_for(partner) else { return };
        let attempt = Attempt { number: news.ours.number, web: news.web.clone(), is_running: true };
        self.delivery(partner).notification = Some(attempt);
        cx.emit(Effect::NotifyPartner(Box::new(news)));
    }

    /// Handles a report of the gateway.
    pub(crate) fn handle_report(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner_requests: &mut PartnerRequests,
        partner: DomainKey,
        report: GatewayReport,
    ) -> Result<CommandResponse, Refusal> {
        // A request to become a partner comes from a stranger. All other reports must be about an HTTP partner.
        let is_request = matches!(report, GatewayReport::Requested(_));
        if !is_request && self.interconnect.relationship_mut(&partner)?.web().is_none() {
            return Err(Code::NotAMember.into());
        }

        match report {
            GatewayReport::Called(messages) => {
                if !messages.is_empty() {
                    self.check_message_rate(cx.now, &partner)?;
                }
                self.apply_http_messages(cx, env, view, partner, messages)?;
            }
            GatewayReport::Responded(messages) => self.apply_http_messages(cx, env, view, partner, messages)?,
            GatewayReport::Invalid(why) => {
                self.delivery(partner).invalid_message = Some(why);
                self.answer_waiting(cx, env);
            }
            GatewayReport::Notified(number, result) => self.notified(cx, env, view, partner, number, result)?,
            GatewayReport::Connected(failure) => self.delivery(partner).connection_failure = failure,
            GatewayReport::RefusedCaller(why) => self.delivery(partner).refused_caller = Some((cx.now, why)),
            GatewayReport::Answered => self.try_again(env, cx.now, partner),
            GatewayReport::Presented(first) => self.learn_certificate(cx, env, view, partner, *first),
            GatewayReport::Renewed { replaces, next, proof } => {
                self.renew_partner(cx, env, view, partner, replaces, (*next, proof))?
            }
            GatewayReport::Requested(request) => {
                partner_requests.handle_http_request(&self.interconnect, cx.now, *request)?
            }
        }
        Ok(CommandResponse::Operated(CommandResult::Done))
    }

    /// Returns why the gateway has recently refused a caller whose certificate had a partner's names.
    ///
    /// Anybody can cause such a refusal, so it doesn't prove that the partner has a problem.
    pub fn refused_caller(&self, now: Time, partner: &DomainKey) -> Option<&str> {
        let (refused_at, why) = self.deliveries.get(partner)?.refused_caller.as_ref()?;
        if now < *refused_at + CALLER_SHOWN { Some(why) } else { None }
    }

    /// Returns whether the last connection to a partner has failed.
    pub fn has_failed_to_connect(&self, partner: &DomainKey) -> bool {
        self.deliveries.get(partner).is_some_and(|delivery| delivery.connection_failure.is_some())
    }

    /// Forgets the failures of a partner that works again, and sends the partner its news without the usual pause.
    pub(super) fn try_again(&mut self, env: &mut Env, now: Time, partner: DomainKey) {
        self.reset_failures(&partner);
        self.forget_connection_trouble(&partner);
        self.plan_notification(env, now, partner);
    }

    /// Applies an HTTP partner's messages in order, up to the first one that is refused.
    fn apply_http_messages(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        messages: Vec<HttpMessage>,
    ) -> Result<(), Refusal> {
        view.own_domain.acting_domain()?;
        // With a grant of access, the partner sends all of its zones again, so an earlier error in them no longer
        // applies.
        if messages.iter().any(|message| matches!(message, HttpMessage::AccessGrant(_))) {
            self.delivery(partner).invalid_message = None;
        }

        let relationship = self.interconnect.relationship_mut(&partner)?;
        let applied = messages.into_iter().try_for_each(|message| relationship.apply_http_message(message));
        // The messages before a refused one have been applied, so the relationship may have changed in either case.
        self.relationship_changed(cx, env, view, partner);
        Ok(applied?)
    }

    /// Handles the end of a notification.
    fn notified(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        number: Epoch,
        result: Result<(), String>,
    ) -> Result<(), Refusal> {
        let delivery = self.delivery(partner);
        // Ignore the result of an unknown attempt: the partner may have been removed and added again meanwhile.
        let Some(attempt) = delivery.notification.as_mut().filter(|attempt| attempt.number == number) else {
            return Ok(());
        };
        attempt.is_running = false;

        match result {
            Ok(()) => {
                self.reset_failures(&partner);
                self.interconnect.relationship_mut(&partner)?.acknowledged(number);
                self.relationship_changed(cx, env, view, partner);
            }
            Err(why) => {
                self.record_failure(cx.now, partner, why);
                self.answer_waiting(cx, env);
                self.plan_notification(env, cx.now, partner);
            }
        }
        Ok(())
    }
}
