//! HELLO: peers exchange their credentials, and news about the domain.
//!
//! The request and the response have the same form. *News* is anything in this node's HELLO that has changed, such as
//! the issuer list, the domain's description or the node's addresses. A peer is *announced* once this manager has told
//! the other managers about it, which it never does for a stranger.

use std::sync::Arc;

use kernel::{DomainKey, NodeId, OutgoingRequestId, Ticket, Time};
use rear_proto::{
    Code, Epoch, Refusal, Request, Response, Signed, flavour::Party, membership::Descriptor, message::Hello,
};

use super::Manager;
use crate::{
    commands::CommandResult,
    env::PendingRequest,
    messages::{CommandResponse, Context, Effect, not_a_member},
    peers::limit_addresses,
    record,
    timers::Timer,
    view::view,
};

impl Manager {
    pub(super) fn peer_up(&mut self, cx: &mut Context<'_>, party: Party) {
        let Party { node, addresses } = party;
        if node == self.me || self.own_domain.is_blocked(&node) {
            return;
        }

        let is_new = self.peers.connect(node, addresses);
        // A node that has proven its membership before needn't wait for HELLO: the connection authenticates its key.
        self.announce_peer(cx, node);
        if is_new {
            self.send_hello(cx, node);
        }
    }

    pub(super) fn peer_down(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        self.env.timers.cancel(&Timer::Hello(*node));
        self.env.timers.cancel(&Timer::ShareWith(*node));
        self.partners.forget_visitor(node);
        self.partner_requests.note_source(*node, None);

        let was_connected = self.peers.disconnect(cx, node);
        if was_connected {
            self.own_domain.heard_from(cx.now, node);
            self.own_domain.expect_absence(&mut self.env, cx.now, *node);
        }
    }

    /// Sends HELLO to a connected node.
    pub(super) fn send_hello(&mut self, cx: &mut Context<'_>, node: NodeId) {
        self.env.timers.cancel(&Timer::Hello(node));
        let Some(to) = self.peers.begin_hello(node) else { return };
        let hello = self.hello(cx.now, &node);
        let request_id = self.env.send_request(cx, PendingRequest::Hello, to, Request::Hello(hello));
        self.peers.hello_sent(node, request_id);
    }

    /// Creates this node's HELLO for the node `to`.
    ///
    /// Only members, partners and catalogues get this node's addresses. Only members get the list of other members.
    pub(super) fn hello(&mut self, now: Time, to: &NodeId) -> Hello {
        let is_member = self.own_domain.is_live(now, to);
        let addresses = if is_member {
            self.own_domain.addresses().to_vec()
        } else if self.partners.may_know_addresses(&self.own_domain, to) {
            self.own_domain.addresses_for_others()
        } else {
            Vec::new()
        };
        let mut hello = Hello {
            credentials: self.own_domain.credentials(),
            descriptor: self.own_domain.trust().and_then(|trust| trust.descriptor().cloned()),
            addresses,
            now,
            // A lost response may have contained the peer's list of members, so ask the peer to send that list again.
            is_unanswered: self.peers.get(to).is_some_and(|peer| peer.unanswered > 0),
            ..Hello::default()
        };

        self.own_domain.add_known_members(&mut self.env, &mut self.peers, now, to, &mut hello);
        if is_member {
            hello.name = self.own_domain.name(&self.me).map(str::to_owned);
            hello.outer_addresses = self.own_domain.outer_addresses();
            self.rosters.add_roster(&mut hello);
        } else {
            self.add_partner_report(to, &mut hello);
        }

        // Messages can overtake each other, so the receiver needs the number to tell which HELLO is newest.
        if is_member
            || self.partners.may_know_addresses(&self.own_domain, to)
            || self.partners.visitors().get(to).is_some()
        {
            self.hello_number += 1;
            hello.number = Some(Epoch { starts: self.env.run, changes: self.hello_number });
        }
        hello
    }

    /// Applies a HELLO, and responds with this node's own. Strangers get a response too.
    pub(super) fn handle_hello(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        hello: &Hello,
    ) -> Result<Response, Refusal> {
        if self.own_domain.is_blocked(&from) {
            return Err(not_a_member());
        }
        let limit = self.config.hellos;
        self.hellos.check(cx.now, &from, 1, limit).map_err(|after| self.config.too_many(limit, "HELLO", after))?;

        let reported_elsewhere = self.apply_hello(cx, from, hello);
        let mut answer = self.hello(cx.now, &from);
        // The sender has other addresses for these members than this node, so tell it the addresses that are known
        // here.
        self.own_domain.add_members(&mut answer, &reported_elsewhere);
        Ok(Response::Hello(answer))
    }

    pub(super) fn handle_hello_response(
        &mut self,
        cx: &mut Context<'_>,
        request_id: OutgoingRequestId,
        from: NodeId,
        answer: Result<Response, Refusal>,
    ) {
        if let Some(hello) = self.peers.end_hello(cx, &mut self.env, request_id, from, answer) {
            self.apply_hello(cx, from, &hello);
            // The member may have refused PARTNERS only because it did not know this node's credentials yet.
            if self.peers.get(&from).is_some_and(|peer| peer.unacknowledged > 0) {
                self.share_with(cx, from);
            }
        }
    }

    /// Sends HELLO to one of a partner's supernodes, to tell the operator how long the response takes.
    pub(super) fn ping(&mut self, cx: &mut Context<'_>, ticket: Ticket, partner: DomainKey) -> Result<(), Refusal> {
        let Some((&node, supernode)) = self.partners.connected_nodes_of(&self.peers, &partner).next() else {
            return Err(Refusal::new(Code::Unavailable, "no supernode of the partner is connected"));
        };
        let to = Party { node, addresses: supernode.addresses.to_vec() };
        let hello = self.hello(cx.now, &node);
        self.env.send_request(cx, PendingRequest::Ping(ticket, cx.now), to, Request::Hello(hello));
        Ok(())
    }

    pub(super) fn handle_ping_response(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        from: NodeId,
        asked_at: Time,
        answer: Result<Response, Refusal>,
    ) {
        let result = match answer {
            Ok(Response::Hello(hello)) => {
                self.apply_hello(cx, from, &hello);
                Ok(CommandResponse::Operated(CommandResult::Pong(cx.now.since(asked_at))))
            }
            Ok(_) => Err(Refusal::new(Code::Malformed, format!("unexpected response type from supernode {from}"))),
            Err(refusal) => Err(refusal),
        };
        cx.emit(Effect::Respond { ticket, result });
    }

    /// Applies the content of a HELLO, whether it is a request or a response. Only accepts facts that signatures prove.
    ///
    /// Returns the members that are connected to this node, but that the sender reports at other addresses.
    fn apply_hello(&mut self, cx: &mut Context<'_>, from: NodeId, hello: &Hello) -> Vec<NodeId> {
        let now = cx.now;
        // A HELLO that a later one has overtaken must not undo what the later one has said.
        let stripped;
        let hello = if self.peers.is_outdated(&from, hello) {
            stripped = without_state(hello);
            &stripped
        } else {
            hello
        };
        let Hello { credentials, descriptor, addresses, now: sender_time, .. } = hello;

        // Check the credentials before the description, which is long, and is only read if its sender is certified.
        let mut has_news = false;
        if let Some(credentials) = credentials {
            has_news = self.own_domain.learn_issuers(cx, &mut self.env, &mut self.peers, credentials);
        }
        let old_addresses = self.own_domain.members().get(&from).map(|member| Arc::clone(&member.addresses));
        let mut is_certified = false;
        let mut has_new_outer_addresses = false;
        if let (Some(trust), Some(credentials)) = (self.own_domain.trust(), credentials) {
            // A removed node also counts as certified here, because its description may list other removals.
            if let Ok(proven) = trust.verify(&credentials.certificate, &from, now) {
                is_certified = true;
                // Learn the outer addresses before admitting the node: its new addresses lead to a new description.
                has_new_outer_addresses = self.own_domain.learn_outer_addresses(from, proven.role, hello);
            }
            self.admit(cx, from, &credentials.certificate, limit_addresses(addresses.clone()));

            // A node leaves its addresses out if it doesn't know the receiver as a member, and then leaves out the
            // number, too. An empty list therefore only means that the sender has no addresses if there is a number.
            let has_no_addresses = is_certified && addresses.is_empty() && hello.number.is_some();
            if has_no_addresses {
                let had_addresses = self.own_domain.forget_addresses(cx, from);
                if had_addresses {
                    self.announce_peer(cx, from);
                }
            }
        }

        if is_certified && let Some(descriptor) = descriptor {
            has_news |= self.apply_description(cx, descriptor);
        }
        if has_new_outer_addresses {
            self.outer_addresses_changed(cx, &from);
        }
        if !is_certified && !self.own_domain.is_live(now, &from) {
            self.handle_foreign_hello(cx, from, hello);
        }

        if let Some(old_addresses) = old_addresses
            && !old_addresses.is_empty()
            && let Some(member) = self.own_domain.members().get(&from)
            && !member.addresses.is_empty()
            && member.addresses != old_addresses
        {
            self.announce_move(cx, from);
        }

        self.peers.compare_clock(now, &from, *sender_time);
        if self.own_domain.is_live(now, &from) {
            if let Some(name) = &hello.name {
                self.own_domain.learn_name(cx, from, name);
            }
            self.rosters.learn_roster(cx, &self.own_domain, from, hello);
        }
        let reported_elsewhere = self.apply_known_members(cx, &from, hello);

        // A restarted node may have forgotten the other managers' messages, even if its old connections are still open.
        if self.peers.detect_restart(from, hello) {
            self.announce_peer(cx, from);
        }
        // The sender has missed a response, which may have been the one with the list of members.
        if hello.is_unanswered {
            self.peers.set_sent_members(&from, false);
        }
        self.own_domain.heard_from(now, &from);

        if has_news {
            self.send_news(cx);
        }
        if is_certified {
            self.federations.sync_with(cx, &mut self.env, &self.peers, &self.own_domain, &self.partners, from);
            self.zones.schedule_full_update(&mut self.env, view!(self), now, from);
            // A zone that this supernode has taken over stays closed until all of its nodes know that the previous
            // supernode was removed. The sender's description shows whether the sender knows.
            if let Some(descriptor) = descriptor
                && self.replicas.update_fences(from, descriptor)
            {
                self.zones.update_visible_zones(cx, view!(self));
            }
        }
        self.update_description(cx);
        reported_elsewhere
    }

    /// Applies a description of this node's domain from a certified peer. Returns whether it contained news.
    fn apply_description(&mut self, cx: &mut Context<'_>, descriptor: &Signed<Descriptor>) -> bool {
        let changes = self.own_domain.learn_description(cx.now, descriptor);
        let has_news = changes.adopted || !changes.revoked.is_empty();
        if changes.adopted {
            cx.emit(Effect::Keep(record::descriptor(descriptor)));
            self.own_domain.schedule_reissue(&mut self.env, cx.now);
            self.keep_supernodes(cx);
        }
        for (node, until) in changes.revoked {
            self.handle_removal(cx, node, until);
        }
        has_news
    }

    /// Passes on news by sending HELLO to every connected member, partner and catalogue.
    ///
    /// There is at most one such round per `spread_every`. News that comes sooner goes out with the next round.
    pub(super) fn send_news(&mut self, cx: &mut Context<'_>) {
        if !self.news_rounds.begin(cx.now, self.config.spread_every, Timer::SendNews, &mut self.env.timers) {
            return;
        }
        for node in self.peers.announced().collect::<Vec<_>>() {
            self.send_hello(cx, node);
        }
    }

    /// Stores this node's addresses, and tells members and partners if the addresses have changed.
    pub(super) fn addresses_changed(&mut self, cx: &mut Context<'_>, addresses: Vec<String>) {
        if self.own_domain.set_addresses(addresses) {
            self.send_news(cx);
            self.update_description(cx);
        }
    }
}

/// Returns a HELLO without the facts that a later HELLO may have changed: the sender's addresses and its reports.
fn without_state(hello: &Hello) -> Hello {
    let Hello { credentials, descriptor, now, known_members, is_unanswered, .. } = hello.clone();
    Hello { credentials, descriptor, now, is_unanswered, known_members, ..Hello::default() }
}
