//! Partner records: stores the decisions of operators about each partner.

use kernel::{ClockCorrection, DomainKey, NodeId, Rebase as _, Span, Time};
use rear_proto::{
    Code, Refusal, Table,
    limits::{MAX_LABEL, partner_name},
    partner::PartnerState,
};

use super::{Partner, Partners};
use crate::{
    domain_trust::DomainTrust,
    env::Env,
    interconnect::Interconnect,
    membership::OwnDomain,
    messages::{Context, Effect},
    record,
    timers::Timer,
};

impl Partners {
    /// Records the operator's decision about a partner. Returns whether its state has changed.
    pub(crate) fn decide(&mut self, now: Time, domain: DomainKey, state: PartnerState) -> Result<bool, Refusal> {
        let partner = self.by_domain.get_mut(&domain).ok_or(Code::NotFound)?;
        if partner.state == state {
            return Ok(false);
        }
        partner.state = state;
        partner.decided = (next_decision_time(now, Some(partner.decided)), self.me);
        Ok(true)
    }

    /// Checks a local name for a partner: it must be a DNS label (RFC 1123) that no other partner or planned partner
    /// has. `domain` is the domain that is to get the name, if it is known; it may have that name already.
    pub(crate) fn check_name(
        &self,
        own_domain: &OwnDomain,
        interconnect: &Interconnect,
        name: &str,
        domain: Option<&DomainKey>,
    ) -> Result<(), Refusal> {
        if partner_name(name).is_err() {
            let shown: String = name.chars().take(MAX_LABEL).collect();
            let text = format!(
                "'{shown}' is not a valid partner name: use up to {MAX_LABEL} lower-case letters, digits and hyphens, \
                 starting and ending with a letter or digit"
            );
            return Err(Refusal::new(Code::Malformed, text));
        }
        if own_domain.trust().is_some_and(|trust| trust.domain().name == name) {
            return Err(Refusal::new(Code::Malformed, format!("'{name}' is the name of this domain itself")));
        }
        let is_planned_for_other = interconnect.named(name).is_some_and(|planned| Some(&planned) != domain);
        if self.is_taken(name, domain) || is_planned_for_other {
            return Err(Refusal::new(Code::Malformed, format!("there is already a partner '{name}'")));
        }
        Ok(())
    }

    /// Checks that a domain is not a partner yet, or is one with this name.
    pub(crate) fn check_known(&self, domain: &DomainKey, name: &str) -> Result<(), Refusal> {
        match self.get_live(domain) {
            Some(partner) if partner.name != name => {
                let text = format!("the domain is already a partner, named '{}'", partner.name);
                Err(Refusal::new(Code::Malformed, text))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Makes a domain an active partner. The caller has made space for it.
    pub(crate) fn add(&mut self, now: Time, domain: DomainKey, name: String, trust: DomainTrust) {
        let before = self.get(&domain);
        let grants_access = before.and_then(|partner| partner.grants_access);
        let last_heard = before.and_then(|partner| partner.last_heard);
        let decided = (next_decision_time(now, before.map(|partner| partner.decided)), self.me);
        self.put(domain, Partner { name, state: PartnerState::On, decided, trust, grants_access, last_heard });
    }

    /// Makes space for another partner, if necessary by forgetting the one that was removed longest ago. Returns
    /// `false` if there is no space, because all known partners are live.
    pub(crate) fn make_room(&mut self, cx: &mut Context<'_>, env: &mut Env) -> bool {
        if self.by_domain.len() < self.config.partners {
            return true;
        }
        let Some(domain) = self.oldest_removed() else { return false };
        self.forget(cx, env, &domain);
        true
    }

    pub(crate) fn forget(&mut self, cx: &mut Context<'_>, env: &mut Env, domain: &DomainKey) {
        if self.remove(domain) {
            self.unsent.remove(domain);
            env.timers.cancel(&Timer::PartnerEnds(*domain));
            cx.emit(Effect::Keep(record::partner(domain, None)));
        }
    }

    pub(crate) fn mark_heard(&mut self, now: Time, domain: &DomainKey) -> Option<&Partner> {
        let partner = self.get_mut(domain)?;
        partner.last_heard = Some(now);
        Some(partner)
    }

    /// Stores a partner's record, and if the partner was removed, schedules when to forget it. Returns `false` if the
    /// partner is unknown.
    pub(crate) fn store(&mut self, cx: &mut Context<'_>, env: &mut Env, domain: DomainKey) -> bool {
        let Some(partner) = self.get_mut(&domain) else { return false };
        partner.trust.purge(cx.now);
        cx.emit(Effect::Keep(record::partner(&domain, Some(partner.record()))));
        match partner.ends() {
            Some(ends) => env.timers.set_later(Timer::PartnerEnds(domain), cx.now, ends),
            None => env.timers.cancel(&Timer::PartnerEnds(domain)),
        }
        true
    }

    /// Drops what has expired while the node was stopped, and schedules the other expiries.
    pub(crate) fn resume(&mut self, cx: &mut Context<'_>, env: &mut Env, own_domain: &OwnDomain) {
        for (domain, partner) in &mut self.by_domain {
            partner.trust.purge(cx.now);
            if let Some(ends) = partner.ends() {
                env.timers.set_later(Timer::PartnerEnds(*domain), cx.now, ends);
            }
        }
        self.resume_foreign(cx, env, own_domain);
    }

    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), rear_proto::RecordError> {
        let table = Table::Partners;
        if let Some(domain) = key.strip_prefix(record::PARTNER) {
            let domain = DomainKey(record::key32(table, domain)?);
            let record::StoredPartnerRecord { partner } = rear_proto::record::decode(table, value)?;
            let trust = DomainTrust::new(&partner.list).filter(|trust| trust.domain().key == domain);
            let mut trust = trust.ok_or_else(|| {
                record::damaged(
                    table,
                    "a partner's list of the nodes that may admit its members has an invalid signature",
                )
            })?;
            if let Some(descriptor) = &partner.descriptor {
                // Expired removals are dropped at the start, when the time is known.
                trust.learn_descriptor(descriptor, Time::default());
            }
            let rear_proto::partner::PartnerRecord { name, state, decided, .. } = partner;
            self.put(domain, Partner { name, state, decided, trust, grants_access: None, last_heard: None });
        } else if let Some(node) = key.strip_prefix(record::FOREIGN) {
            let node = NodeId(record::key32(table, node)?);
            self.restore_foreign(node, rear_proto::record::decode(table, value)?)?;
        } else {
            return Err(record::unknown_key(table, key));
        }
        Ok(())
    }

    /// Adjusts all times to the new clock, and stores the records that this changes.
    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, env: &mut Env, correction: &ClockCorrection) {
        self.sharing.rebase(correction);
        self.news.rebase(correction);
        for domain in self.rebase_records(correction) {
            let Some(partner) = self.get(&domain) else { continue };
            cx.emit(Effect::Keep(record::partner(&domain, Some(partner.record()))));
            if let Some(ends) = partner.ends() {
                env.timers.set(Timer::PartnerEnds(domain), ends);
            }
        }
    }

    pub(crate) fn rename(&mut self, key: DomainKey, name: &str) {
        if let Some(partner) = self.by_domain.get_mut(&key) {
            name.clone_into(&mut partner.name);
            // Advance the time of the decision just enough for the domain's other nodes to adopt the name. If it were
            // set to the present, it would lift a ban that results from the partner's removal from a pool.
            partner.decided = (partner.decided_at() + Span::millis(1), self.me);
        }
    }
}

/// Returns the time for a new decision. It must be later than the previous decision in order to override it, whatever
/// this node's clock says.
fn next_decision_time(now: Time, previous: Option<(Time, NodeId)>) -> Time {
    match previous {
        Some((decided_at, _)) => now.max(decided_at + Span::millis(1)),
        None => now,
    }
}
