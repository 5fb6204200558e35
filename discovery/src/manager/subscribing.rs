//! Subscribes to the feeds of partners and catalogues, as configured, and takes their snapshots.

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
    pub(super) fn subscribe(&mut self, now: Time, party: &Party, realm: Realm) {
        if self.offers.visibility().role() != Role::Supernode {
            return;
        }
        let name = match realm {
            Realm::Own => return,
            Realm::Catalogue => CATALOGUES,
            Realm::Partner(domain) => match self.offers.visibility().partner(&domain) {
                Some(partner) if partner.on => partner.name.as_str(),
                // Offers received so far expire by themselves.
                Some(_) | None => return self.subscriptions.end(&party.node),
            },
        };
        let subscription = self.config.subscribe.iter().find(|subscription| subscription.to == name);
        if let Some(subscription) = subscription {
            let selector = query::with_domain_keys(&subscription.selector, self.offers.visibility());
            self.subscriptions.subscribe(now, party.clone(), realm, &selector);
        }
    }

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

    /// Handles the response to a SUBSCRIBE; returns whether the request was one.
    pub(super) fn handle_subscription_response(&mut self, cx: &mut Context<'_>, response: &PeerResponse) -> bool {
        let Some(node) = self.subscriptions.node_of(&response.request_id) else { return false };
        let mut has_feed = false;
        if let Ok(Response::Snapshot(snapshot)) = &response.answer
            && node == response.from
            && let Some(role) = self.sender_role(&node, &Caller::Stranger)
            && self.offers.admit_sender(&node).is_ok()
        {
            let message = snapshot.clone().into();
            has_feed = self.offers.receive(cx, &mut self.peers, &mut self.subscriptions, node, role, message) > 0;
        }
        self.subscriptions.answered(cx.now, &node, has_feed, self.config.subscribe_within);
        true
    }
}
