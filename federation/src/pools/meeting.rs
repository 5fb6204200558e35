//! Makes the members of a pool partners of each other, which is called a *meeting*.
//!
//! The *sponsor*, the member that has proposed the admission of one of two members, introduces them to each other. Each
//! then sends the other an ACCEPT without a secret. Both ask, because it may be that only one of them can be reached. A
//! partner that the operator has suspended or removed stays that way.

use std::collections::btree_map::Entry;

use kernel::{Backoff, DomainKey, Span, Time};
use rear_proto::Request;

use super::Pools;
use crate::{
    env::{Env, PendingRequest},
    interconnect::Interconnect,
    messages::Context,
    secrets::NO_SECRET,
    timers::Timer,
    view::DomainView,
};

/// The pauses between attempts. The first pauses are short, because the other member may only be a moment late in
/// learning of the admission.
const RETRY_BACKOFF: Backoff = Backoff { first: Span::secs(1), longest: Span::secs(60) };

/// How long the domain with the larger key waits before it asks, so that usually only one of the two domains asks.
const HEAD_START: Span = Span::secs(2);

impl Pools {
    /// Schedules a first attempt for each introduced member that has never been a partner, and isn't being asked yet.
    pub(crate) fn plan_meetings(
        &mut self,
        env: &mut Env,
        view: DomainView<'_>,
        interconnect: &Interconnect,
        now: Time,
    ) {
        let own_key = view.own_domain.key();
        for key in view.federations.unmet_members(view.own_domain, interconnect, view.partners).into_keys() {
            if let Entry::Vacant(failures) = self.meetings.entry(key) {
                failures.insert(0);
                let pause = if own_key < Some(key) { Span::ZERO } else { HEAD_START };
                env.timers.set(Timer::Meet(key), now + pause);
            }
        }
    }

    /// Asks a member to become a partner, unless that has become unnecessary.
    pub(crate) fn meet(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        interconnect: &Interconnect,
        key: DomainKey,
    ) {
        let mut unmet = view.federations.unmet_members(view.own_domain, interconnect, view.partners);
        let supernodes = unmet.remove(&key).unwrap_or_default();
        // Each retry goes to the member's next supernode.
        let failures = self.meetings.get(&key).map_or(0, |failures| *failures as usize);

        if let Some(to) = supernodes.get(failures % supernodes.len().max(1))
            && let Some((id, pool, _)) = view.federations.common_pool(interconnect, &key)
            && let Ok(mut accept) = view.own_domain.accept_request(NO_SECRET)
        {
            accept.pool = Some((id, pool.name.clone()));
            let deadline = self.config.accept_deadline;
            env.send_request_within(cx, PendingRequest::Meet(key), to.clone(), Request::Accept(accept), deadline);
        } else {
            self.end_meeting(key);
        }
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
