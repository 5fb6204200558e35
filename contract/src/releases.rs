//! RELEASEs to other parties, each retried until the other party answers or the contract would have ended by itself.

use std::collections::BTreeMap;

use kernel::{ContractId, NodeId, OutgoingRequestId, Time};
use manager_messages::ToRear;
use rear_proto::{
    Request, Trace,
    flavour::Party,
    message::{EndReason, Release},
};

use crate::{
    agenda::{Agenda, Expiry, Purpose, Task},
    allocation::virtual_node,
    config::LOST_AFTER,
    messages::{Context, Effect},
    record::{End, OrderName},
    this_node::ThisNode,
};

/// The pending RELEASEs, by the names of their orders.
#[derive(Debug, Default)]
pub(crate) struct Releases(BTreeMap<OrderName, PendingRelease>);

/// A pending RELEASE.
#[derive(Debug)]
pub(crate) struct PendingRelease {
    peer: Party,
    reason: EndReason,
    /// Whether REAR waits for the response.
    awaited: bool,
    about: ReleaseSubject,
    /// How many tries got no response.
    failures: u32,
    /// The latest try, while it waits for its response.
    inflight: Option<OutgoingRequestId>,
    /// Whether the time for retries has passed.
    expired: bool,
    /// When the other party ends the contract by itself, if the contract outlasts one lease of silence.
    until: Option<Time>,
    /// Whether the other party has been silent for a lease, so that nothing waits for its response any more.
    is_overdue: bool,
}

/// The subject of a RELEASE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReleaseSubject {
    /// A request that this node gave up; nothing of it is stored.
    Request,
    /// A hold.
    Hold,
    /// A contract.
    Contract(ContractId),
}

/// Whether to send a RELEASE to the other party.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Notify {
    /// Send no RELEASE: the other party knows of the end, or sending to that party is forbidden.
    No,
    /// Send a RELEASE.
    Yes,
    /// Send a RELEASE, and only tell REAR of the end after the response, which says that the capacity is free.
    Awaited,
}

impl Notify {
    /// Returns the record of an end with this reason.
    pub(crate) fn end(self, reason: EndReason, at: Time) -> End {
        End { reason, at, untold: self != Self::No, awaited: self == Self::Awaited }
    }
}

impl PendingRelease {
    pub(crate) const fn new(peer: Party, End { reason, awaited, .. }: End, about: ReleaseSubject) -> Self {
        Self {
            peer,
            reason,
            awaited,
            about,
            failures: 0,
            inflight: None,
            expired: false,
            until: None,
            is_overdue: false,
        }
    }
}

impl Releases {
    pub(crate) fn contains(&self, name: &OrderName) -> bool {
        self.0.contains_key(name)
    }

    /// Returns how many RELEASEs something still waits for.
    pub(crate) fn unsettled(&self) -> usize {
        self.0.values().filter(|pending| !pending.is_overdue).count()
    }

    /// Returns the orders whose RELEASE goes to `node`.
    pub(crate) fn to(&self, node: &NodeId) -> Vec<OrderName> {
        self.0.iter().filter(|(_, pending)| pending.peer.node == *node).map(|(name, _)| *name).collect()
    }

    /// Returns whether a RELEASE from `sender` makes this node's own RELEASE unnecessary. A RELEASE that REAR awaits is
    /// still needed, because only its response says that the capacity is free.
    pub(crate) fn is_settled_by(&self, name: &OrderName, sender: NodeId) -> bool {
        self.0.get(name).is_some_and(|pending| pending.peer.node == sender && !pending.awaited)
    }

    /// Lets REAR wait for the response to an order's RELEASE. Returns `false` if no RELEASE is pending, or if the other
    /// party has been silent for too long to wait for.
    pub(crate) fn await_response(&mut self, name: &OrderName) -> bool {
        let Some(pending) = self.0.get_mut(name).filter(|pending| !pending.is_overdue) else { return false };
        pending.awaited = true;
        true
    }

    /// Sends RELEASE to the other party until it responds or a lease has passed; see also [`Self::prolong`].
    pub(crate) fn start(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        name: OrderName,
        release: PendingRelease,
    ) {
        if self.contains(&name) {
            return;
        }
        self.0.insert(name, release);
        agenda.expiries.set(Expiry::ReleaseRetries(name), cx.now + me.config.lease);
        self.send(cx, me, agenda, name);
    }

    /// Sends RELEASE once, unless the time for retries has passed. Returns whether it was sent.
    pub(crate) fn send(&mut self, cx: &mut Context<'_>, me: &ThisNode, agenda: &mut Agenda, name: OrderName) -> bool {
        let Some(pending) = self.0.get_mut(&name).filter(|pending| !pending.expired) else { return false };
        let deadline = me.config.release_answer_within;
        let request = Request::Release(release_message(name, pending.reason));
        let to = pending.peer.clone();
        pending.inflight = Some(agenda.send(cx, Purpose::Release(name), to, request, deadline, Trace::None));
        agenda.tasks.set(Task::Release(name), cx.now + deadline + LOST_AFTER);
        true
    }

    /// Notes that a try was not confirmed, and schedules the next try. Returns whether the time for retries has passed,
    /// in which case the caller must finish the RELEASE.
    pub(crate) fn try_failed(
        &mut self,
        now: Time,
        me: &ThisNode,
        agenda: &mut Agenda,
        name: OrderName,
        request_id: OutgoingRequestId,
    ) -> bool {
        let Some(pending) = self.0.get_mut(&name) else { return false };
        if pending.inflight != Some(request_id) {
            return false;
        }

        pending.inflight = None;
        let pause = me.config.release_again(pending.is_overdue).wait(pending.failures);
        agenda.tasks.set(Task::Release(name), now + pause);
        pending.failures = pending.failures.saturating_add(1);
        pending.expired
    }

    /// Extends the RELEASE of a contract that lasts without contact: it is repeated until `release_until`, but REAR
    /// only waits for the response until `awaited_until`. Does nothing if `release_until` is `None`.
    pub(crate) fn prolong(
        &mut self,
        agenda: &mut Agenda,
        name: OrderName,
        awaited_until: Time,
        release_until: Option<Time>,
    ) {
        if release_until.is_some()
            && let Some(pending) = self.0.get_mut(&name)
        {
            pending.until = release_until;
            agenda.expiries.set(Expiry::ReleaseRetries(name), awaited_until);
        }
    }

    /// Handles the end of the time for a RELEASE's retries.
    ///
    /// After one lease, the other party has normally ended the contract by itself, so the retries stop. If the contract
    /// lasts without contact, they continue until its term ends, but REAR waits no longer.
    ///
    /// Returns whether the RELEASE is over. It isn't while a pending try may still get a response.
    pub(crate) fn stop_retries(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        name: OrderName,
    ) -> bool {
        let Some(pending) = self.0.get_mut(&name) else { return false };
        let Some(until) = pending.until.take_if(|until| *until > cx.now) else {
            pending.expired = true;
            return pending.inflight.is_none();
        };

        pending.is_overdue = true;
        agenda.expiries.set(Expiry::ReleaseRetries(name), until);
        let was_awaited = std::mem::take(&mut pending.awaited);
        if was_awaited && name.buyer == me.id {
            report_end(cx, &name, pending.reason);
        }
        false
    }

    /// Removes a RELEASE that is over. Returns its subject, and the reason to report if REAR waits for it.
    pub(crate) fn remove(
        &mut self,
        agenda: &mut Agenda,
        name: &OrderName,
    ) -> Option<(ReleaseSubject, Option<EndReason>)> {
        let pending = self.0.remove(name)?;
        agenda.tasks.cancel(&Task::Release(*name));
        agenda.expiries.cancel(&Expiry::ReleaseRetries(*name));

        let awaited_reason = if pending.awaited { Some(pending.reason) } else { None };
        Some((pending.about, awaited_reason))
    }
}

pub(crate) fn release_message(OrderName { buyer, key }: OrderName, reason: EndReason) -> Release {
    Release { key, buyer, reason, vacate: false, withdraw_standby: false }
}

/// Tells REAR that an order of this node has ended.
pub(crate) fn report_end(cx: &mut Context<'_>, name: &OrderName, reason: EndReason) {
    cx.emit(Effect::Rear(ToRear::Ended { key: name.key, allocation: virtual_node(name), reason }));
}
