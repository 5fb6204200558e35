//! This node's subscriptions to offers of other nodes, and when to renew each.
//!
//! A subscription starts a normal feed. If the feed has a gap, the subscription is renewed, and the response to that is
//! a complete snapshot.

use std::collections::BTreeMap;

use kernel::{Backoff, NodeId, OutgoingRequestId, Span, Time, Timers};
use rear_proto::{Selector, flavour::Party, local::Realm, message};
use serde::{Deserialize, Serialize};

/// The value of [`Subscribe::to`] that stands for all catalogues.
pub const CATALOGUES: &str = "catalogues";
/// Back-off after a node has refused a subscription.
const BACKOFF: Backoff = Backoff { first: Span::secs(2), longest: Span::secs(60) };

/// A configured subscription to offers of others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Subscribe {
    /// Name of a partner, or `catalogues` for every catalogue. The first entry that matches a node applies.
    pub to: String,
    /// Filter for the offers; by default all.
    #[serde(default, with = "crate::selector_text")]
    pub selector: Selector,
}

/// The active subscriptions.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    active: BTreeMap<NodeId, Subscription>,
    /// When to send the next SUBSCRIBE to each node.
    due: Timers<NodeId>,
}

kernel::rebase!(Subscriptions: active, due);

/// A subscription at one node.
#[derive(Debug)]
pub(crate) struct Subscription {
    pub(crate) to: Party,
    pub(crate) realm: Realm,
    selector: Selector,
    last_request: Option<Time>,
    pending_request: Option<OutgoingRequestId>,
    failures: u32,
}

kernel::rebase!(Subscription: last_request);

impl Subscriptions {
    /// Subscribes to a node's offers; an unchanged subscription continues.
    pub(crate) fn subscribe(&mut self, now: Time, to: Party, realm: Realm, selector: &Selector) {
        let node = to.node;
        if let Some(known) = self.active.get_mut(&node)
            && known.realm == realm
            && known.selector == *selector
        {
            // The node's addresses may have changed.
            known.to = to;
            return;
        }

        let selector = selector.clone();
        let subscription = Subscription { to, realm, selector, last_request: None, pending_request: None, failures: 0 };
        self.active.insert(node, subscription);
        self.due.set(node, now);
    }

    /// Ends the subscription at a node.
    pub(crate) fn end(&mut self, node: &NodeId) {
        self.active.remove(node);
        self.due.cancel(node);
    }

    /// Returns the subscription at a node.
    pub(crate) fn at(&self, node: &NodeId) -> Option<&Subscription> {
        self.active.get(node)
    }

    /// Returns the first subscription to renew, and when.
    pub(crate) fn due(&self) -> Option<(Time, NodeId)> {
        self.due.first().map(|(at, node)| (at, *node))
    }

    /// Returns the SUBSCRIBE message for a node, valid for `within`, and stores its request id.
    pub(crate) fn start_request(
        &mut self,
        now: Time,
        node: &NodeId,
        request_id: OutgoingRequestId,
        within: Span,
    ) -> Option<(Party, message::Subscribe)> {
        let subscription = self.active.get_mut(node)?;
        let message = message::Subscribe { selector: subscription.selector.clone(), within };
        subscription.last_request = Some(now);
        subscription.pending_request = Some(request_id);
        self.due.cancel(node);
        Some((subscription.to.clone(), message))
    }

    /// Returns the node that a pending SUBSCRIBE request went to.
    pub(crate) fn node_of(&self, request_id: &OutgoingRequestId) -> Option<NodeId> {
        self.active
            .iter()
            .find(|(_, subscription)| subscription.pending_request == Some(*request_id))
            .map(|(node, _)| *node)
    }

    /// Handles the response to a SUBSCRIBE, and plans the next request: a renewal halfway through the term `within` if
    /// the response was an `accepted` snapshot, and otherwise a retry.
    pub(crate) fn answered(&mut self, now: Time, node: &NodeId, accepted: bool, within: Span) {
        let Some(subscription) = self.active.get_mut(node) else { return };
        subscription.pending_request = None;
        if accepted {
            subscription.failures = 0;
            self.due.set(*node, now + within.divided(2));
        } else {
            self.due.set(*node, now + BACKOFF.wait(subscription.failures));
            subscription.failures = subscription.failures.saturating_add(1);
        }
    }

    /// Handles a gap in the node's feed: subscribes again, but not more often than `every`.
    pub(crate) fn gap(&mut self, now: Time, node: &NodeId, every: Span) {
        let Some(subscription) = self.active.get(node) else { return };
        // The response to a pending request is a new snapshot anyway.
        if subscription.pending_request.is_some() {
            return;
        }
        let at = match subscription.last_request {
            Some(last_request) => now.max(last_request + every),
            None => now,
        };
        self.due.set_earlier(*node, at);
    }
}
