//! The members of a pool become partners: a sponsor introduces them, and each asks the other with an ACCEPT without a secret.
//!
//! Both ask, since perhaps only one of them can be reached. A partner that the operator has suspended or removed stays so.

use std::collections::btree_map::Entry;

use kernel::{Backoff, DomainKey, Span, Time};
use rear_proto::{
    Request,
    extensions::{Extended as _, accept},
};

use super::Pools;
use crate::{
    env::{Env, PendingRequest},
    interconnect::Interconnect,
    messages::Context,
    secrets::NO_SECRET,
    timers::Timer,
    view::DomainView,
};

/// The first pauses are short, because the other member may only be a moment late in learning of the admission.
const RETRY_BACKOFF: Backoff = Backoff { first: Span::secs(1), longest: Span::secs(60) };

/// The head start of the smaller key, so that usually only one of the two asks.
const HEAD_START: Span = Span::secs(2);

impl Pools {
    pub(crate) fn plan_meetings(
        &mut self,
        env: &mut Env,
        view: DomainView<'_>,
        interconnect: &Interconnect,
        now: Time,
    ) {
        let me = view.own_domain.key();
        for key in view.federations.unmet_members(view.own_domain, interconnect, view.partners).into_keys() {
            if let Entry::Vacant(failures) = self.meetings.entry(key) {
                failures.insert(0);
                let pause = if me < Some(key) { Span::ZERO } else { HEAD_START };
                env.timers.set(Timer::Meet(key), now + pause);
            }
        }
    }

    /// Asks a member to become a partner, unless that has become unnecessary. Retries take turns among its supernodes.
    pub(crate) fn meet(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        interconnect: &Interconnect,
        key: DomainKey,
    ) {
        let failures = self.meetings.get(&key).map_or(0, |failures| *failures as usize);
        let supernodes = view
            .federations
            .unmet_members(view.own_domain, interconnect, view.partners)
            .remove(&key)
            .unwrap_or_default();
        let to = supernodes.get(failures % supernodes.len().max(1)).cloned();
        let (Some(to), Some((id, pool, _)), Ok(mut accept)) =
            (to, view.federations.common_pool(interconnect, &key), view.own_domain.accept_request(NO_SECRET))
        else {
            self.meetings.remove(&key);
            return;
        };
        accept.set(accept::POOL, &(id, pool.name.clone()));
        // The operator of an earlier version approves the request by hand.
        accept.set(accept::MESSAGE, &format!("a member of pool {}", pool.name));
        let deadline = self.config.accept_deadline;
        env.send_request_within(cx, PendingRequest::Meet(key), to, Request::Accept(accept), deadline);
    }

    pub(crate) fn end_meeting(&mut self, key: DomainKey) {
        self.meetings.remove(&key);
    }

    pub(crate) fn retry_meeting(&mut self, cx: &Context<'_>, env: &mut Env, key: DomainKey) {
        let failures = self.meetings.entry(key).or_default();
        env.timers.set_later(Timer::Meet(key), cx.now, cx.now + RETRY_BACKOFF.wait(*failures));
        *failures = failures.saturating_add(1);
    }
}
