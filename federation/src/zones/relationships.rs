//! Relationships in operation: creates the relationships, and exchanges statements with partners.
//!
//! A statement is repeated until the partner has acknowledged it, either in the response or in a later HELLO.

use kernel::{AllocationId, Digest, DomainKey, NodeId, OutgoingRequestId, Time, planted::Bug};
use rear_proto::{
    Code, Epoch, Refusal, Request, Response, Table,
    operator::{Quota, Statement, ZoneGrant, ZoneId, ZoneRequestNumber},
    record::decode,
};

use super::{Zones, http_partners::Attempt, introductions::may_be_named};
use crate::{
    env::{Env, PendingRequest},
    interconnect::Relationship,
    messages::{Context, Effect},
    partners::Partners,
    quota_use::QuotaTable,
    record::{self, FederationSharesRecord, FederatorRecord, Grant, InvitationRecord, ZoneRecord},
    timers::Timer,
    view::DomainView,
};

/// Maximum number of messages about zones and federations that a partner domain may send within `rate_window`: enough
/// for more than a hundred domains that vote at once.
const MAX_PARTNER_MESSAGES: u32 = 400;

/// Progress of sending a statement to a partner.
#[derive(Debug, Default)]
pub(super) struct StatementDelivery {
    /// The STATEMENT that waits for its response. Each partner has at most one.
    pending: Option<OutgoingRequestId>,
    /// For an HTTP partner: the latest notification.
    pub(super) notification: Option<Attempt>,
    /// The number of failed attempts in a row.
    pub(super) failures: u32,
    /// Why the last attempt failed.
    pub(super) failure: Option<String>,
    /// The error in an invalid message from the partner.
    pub(super) invalid_message: Option<String>,
    /// For an HTTP partner: why the last connection to the partner has failed.
    pub(super) connection_failure: Option<String>,
    /// For an HTTP partner: when and why the gateway has last refused a caller whose certificate had the partner's
    /// names.
    pub(super) refused_caller: Option<(Time, String)>,
}

kernel::rebase!(StatementDelivery: refused_caller);

impl Zones {
    pub(super) fn delivery(&mut self, partner: DomainKey) -> &mut StatementDelivery {
        self.deliveries.entry(partner).or_default()
    }

    /// Resets the failures when a partner has received the current statement.
    pub(super) fn reset_failures(&mut self, partner: &DomainKey) {
        if let Some(delivery) = self.deliveries.get_mut(partner) {
            delivery.failures = 0;
            delivery.failure = None;
        }
    }

    /// Records a failed delivery to a partner, which is reported to waiting operators at once.
    pub(crate) fn record_failure(&mut self, now: Time, partner: DomainKey, why: String) {
        let delivery = self.delivery(partner);
        delivery.failures = delivery.failures.saturating_add(1);
        delivery.failure = Some(why);
        for waiting in self.waiting.iter_mut().filter(|waiting| waiting.partner == partner) {
            waiting.until = waiting.until.min(now);
        }
    }

    /// Forgets the failed connections to and from an HTTP partner.
    pub(super) fn forget_connection_trouble(&mut self, partner: &DomainKey) {
        if let Some(delivery) = self.deliveries.get_mut(partner) {
            delivery.connection_failure = None;
            delivery.refused_caller = None;
        }
    }

    /// Returns how often sending the current statement to a partner has failed.
    ///
    /// Returns `None` if the partner has received the statement, or has no relationship at this supernode.
    pub fn failed_notifications(&self, partner: &DomainKey) -> Option<u32> {
        let is_pending = self
            .interconnect
            .relationship(partner)
            .is_some_and(|relationship| relationship.pending_statement().is_some());
        if !is_pending {
            return None;
        }
        Some(self.deliveries.get(partner).map_or(0, |delivery| delivery.failures))
    }

    /// Returns why a partner has not received the current statement, or the error in its last message.
    pub fn trouble(&self, partner: &DomainKey) -> Option<&str> {
        let delivery = self.deliveries.get(partner)?;
        let StatementDelivery { failure, connection_failure, invalid_message, .. } = delivery;
        [failure, connection_failure, invalid_message].into_iter().find_map(Option::as_deref)
    }

    /// Creates the relationship with a new partner, unless this or another supernode has one already.
    ///
    /// If `registers` is set, also requests access to the partner's zones.
    pub(crate) fn create_relationship(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        name: &str,
        registers: bool,
    ) {
        let is_managed_elsewhere = view.replicas.check_home(view.own_domain, &self.interconnect, &partner).is_err();
        if is_managed_elsewhere {
            return;
        }

        let request = env.new_request_number();
        if self.interconnect.relationship(&partner).is_none() {
            let planned = self.interconnect.plan(partner, name, run_number(cx.now));
            if planned.is_err() {
                return;
            }
        }

        // The two domains have connected, so the contact details of a planned domain are no longer needed.
        let _ = self.interconnect.dial(&partner, None);
        if registers {
            // It is not an error if access was requested before.
            let _ = self.interconnect.register(&partner, request);
        }
        self.relationship_changed(cx, env, view, partner);
    }

    /// Handles a changed relationship: stores it, sends the partner a statement, and updates Discovery, waiting
    /// operators and the domain's other supernodes.
    pub(crate) fn relationship_changed(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
    ) {
        // First complete this domain's statement with everything that follows automatically from the change.
        self.apply_federation_shares(cx, env, view, &partner);
        if let Ok(relationship) = self.interconnect.relationship_mut(&partner) {
            relationship.follow_zones(|| ZoneRequestNumber(env.rng.bytes()));
        }
        let introductions = self.introductions(view, &partner);
        if let Ok(relationship) = self.interconnect.relationship_mut(&partner) {
            let (decide, is_used) = request_rules(self.me, cx.now, relationship, &partner, &self.quota_uses);
            relationship.set_introductions(introductions);
            relationship.answer_requests(decide, is_used);
            cx.emit(Effect::Keep(record::relationship(&partner, Some(relationship))));
        }

        self.announce_loan(cx, view, &partner);
        self.update_visible_zones(cx, view);
        self.send_statement(cx, env, view, partner);
        self.plan_notification(env, cx.now, partner);
        self.answer_waiting(cx, env);
        self.schedule_update(env, view, cx.now, Some(partner));
    }

    /// Cleans up after the relationship with a former partner was deleted.
    pub(super) fn relationship_removed(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: &DomainKey,
    ) {
        self.deliveries.remove(partner);
        self.replication.oversized.remove(partner);
        env.timers.cancel(&Timer::Statement(*partner));
        env.timers.cancel(&Timer::Notify(*partner));
        cx.emit(Effect::Keep(record::relationship(partner, None)));
        self.update_visible_zones(cx, view);
        self.answer_waiting(cx, env);
        self.schedule_update(env, view, cx.now, None);
        self.update_introductions(cx, env, view, partner);
    }

    /// Sends a partner the current statement, if the partner has not received it yet.
    pub(crate) fn send_statement(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
    ) {
        let Some(statement) =
            self.interconnect.relationship(&partner).and_then(Relationship::pending_statement).cloned()
        else {
            return;
        };
        if view.partners.get_live(&partner).is_none() {
            return;
        }
        let delivery = self.delivery(partner);
        if delivery.pending.is_some() {
            return;
        }

        // Only one of the partner's supernodes manages the relationship with this domain, so each retry goes to the next of them.
        let failures = delivery.failures as usize;
        let connected: Vec<NodeId> =
            view.partners.connected_nodes_of(view.peers, &partner).map(|(node, _)| *node).collect();
        let Some(node) = connected.get(failures % connected.len().max(1)).copied() else { return };

        env.timers.cancel(&Timer::Statement(partner));
        let to = view.peers.party(node);
        let pending = PendingRequest::Statement(partner, statement.number);
        let request_id = env.send_request(cx, pending, to, Request::Statement(Box::new(statement)));
        self.delivery(partner).pending = Some(request_id);
    }

    /// Handles the response to a statement, or the failure to get one.
    pub(crate) fn handle_statement_response(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        number: Epoch,
        answer: &Result<Response, Refusal>,
    ) {
        let Some(delivery) = self.deliveries.get_mut(&partner) else { return };
        delivery.pending = None;

        if matches!(answer, Ok(Response::Noted)) || Bug::BelieveHeard.is_active() {
            self.reset_failures(&partner);
            if let Ok(relationship) = self.interconnect.relationship_mut(&partner) {
                relationship.acknowledged(number);
            }
            // The statement may have changed again while this request was pending.
            self.send_statement(cx, env, view, partner);
            self.answer_waiting(cx, env);
            return;
        }

        let wait = self.config.backoff().wait(delivery.failures);
        delivery.failures = delivery.failures.saturating_add(1);
        delivery.failure = answer.as_ref().err().map(Refusal::text);
        env.timers.set_later(Timer::Statement(partner), cx.now, cx.now + wait);
    }

    /// Handles a partner's report of the last statement that it has received from this domain.
    pub(crate) fn statement_received(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        number: Option<Epoch>,
    ) {
        if Bug::BelieveHeard.is_active() {
            return;
        }
        let Ok(relationship) = self.interconnect.relationship_mut(&partner) else { return };
        let old_number = relationship.statement().number;
        relationship.handle_receipt(number, run_number(cx.now));
        // The number only changes if this domain turns out to have lost state. The new number must then be stored.
        if relationship.statement().number == old_number {
            self.send_statement(cx, env, view, partner);
        } else {
            self.relationship_changed(cx, env, view, partner);
        }
    }

    /// Handles a partner's report that it has ended the partnership.
    pub(crate) fn partner_left(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
    ) {
        let Ok(relationship) = self.interconnect.relationship_mut(&partner) else { return };
        let is_news = relationship.handle_leave();
        if !is_news {
            return;
        }

        // The partner has ended all contracts without sending RELEASE to this domain, so end those contracts here too.
        for (node, foreign) in view.partners.foreign() {
            if foreign.domain == partner {
                cx.emit(Effect::Contract(manager_messages::ToContract::MemberGone { node: *node }));
            }
        }
        self.relationship_changed(cx, env, view, partner);
    }

    /// Counts a partner's message, and refuses it if the partner sends too many. Messages are costly, because each is
    /// stored and passed on.
    pub(crate) fn check_message_rate(&mut self, now: Time, partner: &DomainKey) -> Result<(), Refusal> {
        let Err(after) = self.partner_messages.check(now, partner, 1, MAX_PARTNER_MESSAGES) else { return Ok(()) };
        let window = self.config.rate_window;
        let text = format!("your domain has sent more than {MAX_PARTNER_MESSAGES} messages in {window}");
        Err(Refusal::new(Code::Overloaded, text).retry_after(after))
    }

    /// Handles STATEMENT: the partner's shared zones, requests and grants. Returns whether the relationship has changed.
    pub(crate) fn handle_statement(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        from: NodeId,
        statement: Statement,
    ) -> Result<bool, Refusal> {
        let now = cx.now;
        let partner = view.partners.foreign().get(&from).ok_or_else(managed_elsewhere)?.domain;
        self.check_message_rate(now, &partner)?;
        let relationship = self.interconnect.relationship_mut(&partner).map_err(|_| managed_elsewhere())?;

        let (decide, is_used) = request_rules(self.me, now, relationship, &partner, &self.quota_uses);
        let before = relationship.clone();
        relationship.apply_statement(statement, decide, is_used);
        let has_consent_changed = may_be_named(relationship) != may_be_named(&before);
        let has_changed = *relationship != before;

        if has_changed {
            self.relationship_changed(cx, env, view, partner);
        }
        // The partner has given or withdrawn its consent to being introduced, which affects the other partners'
        // statements.
        if has_consent_changed {
            self.update_introductions(cx, env, view, &partner);
        }
        Ok(has_changed)
    }

    /// Restores a row of the table `Interconnect` that belongs to this part.
    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), rear_proto::RecordError> {
        let table = Table::Interconnect;

        if key == record::FEDERATOR {
            let FederatorRecord { federator, secret } = decode(table, value)?;
            self.interconnect.restore_federator(federator);
            self.secret = secret;
        } else if key == record::FEDERATION_SHARES {
            let FederationSharesRecord { shares } = decode(table, value)?;
            self.federation_shares = shares;
        } else if key == record::FORMER_SHARES {
            let FederationSharesRecord { shares } = decode(table, value)?;
            self.former_shares = shares;
        } else if key.starts_with(record::ZONE) {
            let ZoneRecord { zone } = decode(table, value)?;
            self.interconnect.restore_zone(zone);
        } else if let Some(partner) = key.strip_prefix(record::RELATIONSHIP) {
            let relationship = decode(table, value)?;
            self.interconnect.restore_relationship(DomainKey(record::key32(table, partner)?), relationship);
        } else if let Some(order) = key.strip_prefix(record::QUOTA_USE) {
            let order =
                order.try_into().map_err(|_| record::damaged(table, "the record's key is not an allocation id"))?;
            self.quota_uses.put(AllocationId(order), decode(table, value)?);
        } else {
            return Err(record::unknown_key(table, key));
        }
        Ok(())
    }

    /// Resumes the relationships when the node starts.
    pub(crate) fn resume(&mut self, cx: &mut Context<'_>, env: &mut Env, view: DomainView<'_>) {
        if view.own_domain.role() != rear_proto::membership::Role::Supernode {
            return;
        }

        // If no supernode has a relationship with a partner, the supernode that made the last decision about the partner creates
        // it.
        let mut without_relationship = Vec::new();
        for (domain, partner) in view.partners.live() {
            let (_, decided_by) = partner.decided;
            if decided_by == self.me
                && self.interconnect.relationship(domain).is_none()
                && view.replicas.supernode_of(view.own_domain, domain).is_none()
            {
                without_relationship.push((*domain, partner.name.clone()));
            }
        }
        for (domain, name) in without_relationship {
            // With `registers` set, the new relationship also requests access to the partner's zones.
            self.create_relationship(cx, env, view, domain, &name, true);
        }

        self.plan_notifications(env, cx.now);
        self.update_visible_zones(cx, view);
    }

    /// Deletes the relationship with a former partner, whatever is left in it.
    pub(crate) fn drop_relationship(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        domain: DomainKey,
    ) {
        if self.interconnect.relationship(&domain).is_some() {
            self.interconnect.drop_relationship(&domain);
            self.relationship_removed(cx, env, view, &domain);
        }
    }

    /// Returns the permanent invitation for a domain that was planned here, if `secret` is this domain's secret.
    pub(crate) fn planned(
        &self,
        partners: &Partners,
        secret: &[u8; 16],
        domain: &DomainKey,
    ) -> Option<InvitationRecord> {
        let relationship = self.interconnect.relationship(domain)?;
        if self.secret != Some(Digest::of(secret)) {
            return None;
        }

        // The invitation counts as used once the domain is a partner.
        let used = if partners.get_live(domain).is_some() { Some(*domain) } else { None };
        Some(InvitationRecord { name: relationship.name().to_owned(), expires: Time::MAX, used, grant: Grant::Nothing })
    }

    pub(crate) fn rename_relationship(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        key: DomainKey,
        name: String,
    ) {
        if let Ok(relationship) = self.interconnect.relationship_mut(&key) {
            relationship.rename(name);
            self.relationship_changed(cx, env, view, key);
        }
    }
}

/// Returns the run number for a relationship that is created now.
///
/// The number is the time in seconds, so that it is higher than the run numbers of earlier relationships.
pub(super) fn run_number(Time(millis): Time) -> u32 {
    u32::try_from(millis / 1000).unwrap_or(u32::MAX)
}

fn managed_elsewhere() -> Refusal {
    Refusal::new(Code::Unavailable, "another supernode of this domain manages the partnership with your domain")
}

/// Returns the two functions that `Relationship::answer_requests` needs: the grant for a zone that the partner wants,
/// and whether the partner still uses a zone.
fn request_rules<'a>(
    supernode: NodeId,
    now: Time,
    relationship: &Relationship,
    partner: &'a DomainKey,
    quota_uses: &'a QuotaTable,
) -> (impl Fn(&ZoneId) -> Result<ZoneGrant, String> + use<>, impl Fn(&ZoneId) -> bool + use<'a>) {
    // The quotas are copied, because the relationship is borrowed mutably while it calls the functions.
    let quotas = relationship.quotas().clone();
    let epoch = u64::from(run_number(now));
    let decide = move |zone: &ZoneId| {
        let quota = quotas.get(zone).cloned().unwrap_or_else(Quota::whole);
        Ok(ZoneGrant { zone: zone.clone(), quota, supernode, epoch })
    };
    let is_used = move |zone: &ZoneId| quota_uses.of(*partner, zone).next().is_some();
    (decide, is_used)
}
