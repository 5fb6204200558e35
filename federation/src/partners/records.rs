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

    /// Checks a local name for a partner: a DNS label (RFC 1123) that no other partner has.
    pub(crate) fn check_name(
        &self,
        own_domain: &OwnDomain,
        interconnect: &Interconnect,
        name: &str,
        domain: Option<&DomainKey>,
    ) -> Result<(), Refusal> {
        let malformed = |text: String| Err(Refusal::new(Code::Malformed, text));
        if partner_name(name).is_err() {
            let shown: String = name.chars().take(MAX_LABEL).collect();
            return malformed(format!(
                "'{shown}' is not a valid partner name: use up to {MAX_LABEL} lower-case letters, digits and hyphens, \
                 starting and ending with a letter or digit"
            ));
        }
        if own_domain.trust().is_some_and(|trust| trust.domain().name == name) {
            return malformed(format!("'{name}' is the name of this domain itself"));
        }
        let planned = interconnect.named(name).filter(|known| Some(known) != domain);
        if self.is_taken(name, domain) || planned.is_some() {
            return malformed(format!("there is already a partner '{name}'"));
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

    /// Forgets the partner that was removed longest ago, if there are too many; `false` if none was removed.
    pub(crate) fn make_room(&mut self, cx: &mut Context<'_>, env: &mut Env) -> bool {
        match self.oldest_removed(self.config.partners) {
            Ok(None) => true,
            Ok(Some(domain)) => {
                self.forget(cx, env, &domain);
                true
            }
            Err(()) => false,
        }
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

    /// Stores a partner's record, and schedules the end of a removed one; `false` if the partner is unknown.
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
    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, env: &mut Env, set: &ClockCorrection) {
        self.sharing.rebase(set);
        self.news.rebase(set);
        for domain in self.rebase_records(set) {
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
            // Just enough for the domain's other nodes to adopt the name. A decision of today would lift a ban from the pool.
            partner.decided = (partner.decided.0 + Span::millis(1), self.me);
        }
    }
}

/// Returns the time of a new decision, which must be later than the previous one.
fn next_decision_time(now: Time, before: Option<(Time, NodeId)>) -> Time {
    before.map_or(now, |(at, _)| now.max(at + Span::millis(1)))
}
