//! Shares the list of partners within the domain: a supernode sends it to each member that connects, and every change
//! to all of them. So the domain's supernodes agree on its partners, and its plain nodes know which domains to trust.

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    Extensions, Refusal, Request, Response, flavour::Party, limits::MAX_PARTNERS, membership::Role, message::Partners,
    partner::PartnerRecord, wire::codec,
};

use super::{
    Manager,
    requests::{MAX_CONTENT, PendingRequest},
};
use crate::{authorise::not_a_member, messages::Context, timers::Timer};

impl Manager {
    /// Sends a changed partner to this domain's nodes; at most one round per `spread_every`.
    pub(super) fn schedule_sharing(&mut self, cx: &mut Context<'_>, domain: DomainKey) {
        if self.role == Role::Supernode {
            self.unsent_partners.insert(domain);
            self.share(cx);
        }
    }

    /// Sends all changed partners to this domain's connected nodes.
    pub(super) fn share(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        if !self.sharing.begin(now, self.config.spread_every, Timer::Share, &mut self.timers) {
            return;
        }
        let changed = std::mem::take(&mut self.unsent_partners);
        let records: Vec<PartnerRecord> =
            changed.iter().filter_map(|domain| self.partners.get(domain)).map(|partner| partner.record()).collect();
        let members: Vec<NodeId> = self.announced_peers().filter(|node| self.is_live(now, node)).collect();
        for node in members {
            self.send_partners(cx, node, &records);
        }
    }

    /// Sends all partners to a member.
    pub(super) fn share_with(&mut self, cx: &mut Context<'_>, node: NodeId) {
        self.timers.cancel(&Timer::ShareWith(node));
        if self.role != Role::Supernode || !self.is_announced(&node) || !self.is_live(cx.now, &node) {
            return;
        }
        let records: Vec<PartnerRecord> = self.partners.iter().map(|(_, partner)| partner.record()).collect();
        self.send_partners(cx, node, &records);
    }

    /// Repeats the partners at once to a member that refused them because it did not know this node's credentials yet.
    pub(super) fn retry_sharing(&mut self, cx: &mut Context<'_>, node: NodeId) {
        if self.peers.get(&node).is_some_and(|peer| peer.unacknowledged > 0) {
            self.share_with(cx, node);
        }
    }

    fn send_partners(&mut self, cx: &mut Context<'_>, node: NodeId, records: &[PartnerRecord]) {
        let Some(peer) = self.peers.get(&node) else { return };
        let to = Party { node, addresses: peer.addresses.to_vec() };
        for partners in split_messages(records) {
            let request = Request::Partners(Partners { partners, extensions: Extensions::new() });
            self.send_request(cx, PendingRequest::Partners, to.clone(), request);
        }
    }

    /// Handles the response to PARTNERS; anything but an acknowledgement is followed by a retry.
    pub(super) fn handle_partners_response(&mut self, now: Time, node: NodeId, answer: &Result<Response, Refusal>) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        if matches!(answer, Ok(Response::Noted)) {
            peer.unacknowledged = 0;
            return;
        }
        let wait = self.config.backoff().wait(peer.unacknowledged);
        peer.unacknowledged = peer.unacknowledged.saturating_add(1);
        self.timers.set_later(Timer::ShareWith(node), now, now + wait);
    }

    /// Merges partners from another supernode of this domain; the latest decision on each is valid.
    pub(super) fn handle_partners(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        shared: Partners,
    ) -> Result<Response, Refusal> {
        if !self.is_own_supernode(cx.now, &from) {
            return Err(not_a_member());
        }
        let own = self.own_domain();
        for record in shared.partners.into_iter().take(MAX_PARTNERS) {
            let Some(domain) = record.list.claimed().map(|list| list.domain.key) else { continue };
            if Some(domain) == own || (self.partners.get(&domain).is_none() && !self.make_room_for_partner(cx)) {
                continue;
            }
            let before = self.partners.get(&domain).map(|partner| partner.state);
            if let Some(domain) = self.partners.merge(record, cx.now) {
                self.partner_changed(cx, domain);
                // Its supernodes must learn whether it may use this domain's offers.
                if self.partners.get(&domain).map(|partner| partner.state) != before {
                    self.send_news(cx);
                }
            }
        }
        Ok(Response::Noted)
    }
}

/// Splits records into messages below the size limit.
fn split_messages(records: &[PartnerRecord]) -> Vec<Vec<PartnerRecord>> {
    let mut messages: Vec<Vec<PartnerRecord>> = Vec::new();
    let mut bytes = 0;
    for record in records {
        let size = codec::size(record);
        match messages.last_mut() {
            Some(message) if message.len() < MAX_PARTNERS && bytes + size <= MAX_CONTENT => {
                message.push(record.clone());
                bytes += size;
            }
            Some(_) | None => {
                messages.push(vec![record.clone()]);
                bytes = size;
            }
        }
    }
    messages
}
