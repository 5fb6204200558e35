//! Subscribes to the feeds of partners and catalogues, as configured, and accepts the snapshots that they respond with.

use kernel::Time;
use rear_proto::{
    Request, Response, Trace,
    flavour::Party,
    local::{Caller, Realm},
    membership::Role,
};

use super::Manager;
use crate::{
    messages::{Context, Effect, PeerResponse},
    query,
    subscriptions::CATALOGUES,
};

impl Manager {
    /// Subscribes to a connected node's offers, if this node is a supernode and its configuration asks for them.
    pub(super) fn subscribe(&mut self, now: Time, party: &Party, realm: Realm) {
        if self.offers.visibility().role() != Role::Supernode {
            return;
        }

        let name = match realm {
            Realm::Own => return,
            Realm::Catalogue => CATALOGUES,
            Realm::Partner(domain) => match self.offers.visibility().partner(&domain) {
                Some(partner) if partner.on => partner.name.as_str(),
                Some(_) | None => {
                    // The domain isn't an active partner. The offers that it has sent so far expire by themselves.
                    self.subscriptions.end(&party.node);
                    return;
                }
            },
        };

        if let Some(subscription) = self.config.subscribe.iter().find(|subscription| subscription.to == name) {
            let selector = query::with_domain_keys(&subscription.selector, self.offers.visibility());
            self.subscriptions.subscribe(now, party.clone(), realm, &selector);
        }
    }

    /// Sends a SUBSCRIBE for each subscription that is new, or due for renewal.
    pub(super) fn send_subscriptions(&mut self, cx: &mut Context<'_>) {
        while let Some((at, node)) = self.subscriptions.due()
            && at <= cx.now
        {
            let request_id = self.peers.next_request_id();
            let within = self.config.subscribe_within;
            let Some((to, message)) = self.subscriptions.start_request(cx.now, &node, request_id, within) else {
                break;
            };
            let deadline = self.config.feed_deadline;
            let request = Request::Subscribe(message);
            cx.emit(Effect::SendRequest { request_id, to, request, deadline, trace: Trace::None });
        }
    }

    /// Handles the response to a SUBSCRIBE. Returns `false` if the response belongs to another kind of request.
    pub(super) fn handle_subscription_response(&mut self, cx: &mut Context<'_>, response: &PeerResponse) -> bool {
        let Some(node) = self.subscriptions.node_of(&response.request_id) else { return false };

        let mut has_feed = false;
        // The subscription determines the sender's role, so the `Caller` doesn't matter.
        if let Ok(Response::Snapshot(snapshot)) = &response.answer
            && node == response.from
            && let Some(role) = self.sender_role(&node, &Caller::Stranger)
            && self.offers.admit_sender(&node).is_ok()
        {
            let message = snapshot.clone().into();
            let next_expected = self.offers.receive(cx, &mut self.peers, &mut self.subscriptions, node, role, message);
            // A feed begins with message 0. If that is still expected, the snapshot wasn't accepted.
            has_feed = next_expected > 0;
        }
        self.subscriptions.answered(cx.now, &node, has_feed, self.config.subscribe_within);
        true
    }
}
