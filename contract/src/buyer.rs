//! The buyer: this node's own orders, for itself or as a relay, until they become contracts.
//!
//! | file | contents |
//! |---|---|
//! | `place.rs` | signs and sends RESERVE and PURCHASE |
//! | `retry.rs` | retries those requests, or gives up |
//! | `accept.rs` | verifies and stores the seller's holds and contracts |
//! | `own_orders.rs`, `standbys.rs` | the orders with their tries, and the sellers that have standby orders |

mod accept;
mod own_orders;
mod place;
mod retry;
mod standbys;

use kernel::{ClockCorrection, Key, NodeId, Rebase as _, Time};
use rear_proto::{Refusal, Request, Trace, message::EndReason};

pub(crate) use self::own_orders::{OwnOrder, Stage, Tries};
use self::{own_orders::OwnOrders, standbys::Standbys};
use crate::{
    agenda::{Agenda, Purpose, Task},
    keys::Keys,
    messages::Context,
    record::OrderName,
    releases::{Notify, release_message},
    this_node::ThisNode,
};

#[derive(Debug, Default)]
pub(crate) struct Buyer {
    orders: OwnOrders,
    standbys: Standbys,
    /// The keys of orders that have ended. They are only kept in memory.
    keys: Keys,
}

/// The reason to give up an order. The manager then ends the order, and tells whoever waits for it.
pub(crate) struct Failure {
    /// What to tell whoever waits for the order.
    pub(crate) refusal: Refusal,
    /// Whether the seller must get a RELEASE.
    pub(crate) notify: Notify,
    pub(crate) reason: EndReason,
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self { refusal, notify: Notify::Yes, reason: EndReason::Released }
    }
}

impl Buyer {
    pub(crate) const fn orders(&self) -> &OwnOrders {
        &self.orders
    }

    pub(crate) const fn standbys(&self) -> &Standbys {
        &self.standbys
    }

    pub(crate) const fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Restores the order of a hold or a live contract. After a restart, no request waits for it.
    pub(crate) fn restore(&mut self, key: Key, own_order: OwnOrder) {
        self.orders.add(key, own_order);
    }

    /// Forgets an order, but remembers its key as used. Returns the order, if it existed.
    pub(crate) fn forget(
        &mut self,
        now: Time,
        me: &ThisNode,
        agenda: &mut Agenda,
        key: Key,
        reason: EndReason,
    ) -> Option<OwnOrder> {
        let own_order = self.orders.remove(&key)?;
        agenda.tasks.cancel(&Task::Retry(key));
        self.keys.release(me.order(key), reason, now + me.config.keys_kept, me.config.max_refusals_per_buyer);
        Some(own_order)
    }

    pub(crate) fn forget_due_keys(&mut self, now: Time) {
        self.keys.forget_due(now);
    }

    /// Forgets the standby orders at a node that is no longer a member.
    pub(crate) fn forget_seller(&mut self, node: &NodeId) {
        self.standbys.forget_seller(node);
    }

    /// Withdraws a standby order from the sellers that this node has sent it to.
    ///
    /// The RELEASE is sent only once. If it is lost, the standby order expires by itself.
    pub(crate) fn withdraw_standby(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        name: OrderName,
    ) {
        let deadline = me.config.release_answer_within;
        for (key, seller) in self.standbys.withdraw(cx.now, name) {
            let mut release = release_message(me.order(key), EndReason::Released);
            release.withdraw_standby = true;
            agenda.send(cx, Purpose::WithdrawStandby, seller, Request::Release(release), deadline, Trace::None);
        }
    }

    pub(crate) fn rebase_times(&mut self, set: &ClockCorrection) {
        self.orders.rebase(set);
        self.standbys.rebase(set);
        self.keys.rebase_times(set);
    }
}
