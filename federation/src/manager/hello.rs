//! HELLO: peers exchange their credentials, and news about the domain.

use std::sync::Arc;

use kernel::{DomainKey, NodeId, OutgoingRequestId, Ticket, Time};
use manager_messages::ToDiscovery;
use rear_proto::{
    Code, Extensions, Refusal, Request, Response,
    extensions::{
        Extended as _,
        hello::{KNOWN_MEMBERS, NUMBER, RUN, UNANSWERED},
    },
    flavour::Party,
    message::Hello,
    signed::alike,
};

use super::{Manager, peer::limit_addresses, requests::PendingRequest};
use crate::{
    authorise::not_a_member,
    commands::CommandResult,
    messages::{CommandResponse, Context, Effect},
    record,
    timers::Timer,
};

impl Manager {
    pub(super) fn peer_up(&mut self, cx: &mut Context<'_>, party: Party) {
        let Party { node, addresses } = party;
        if node == self.me || self.is_blocked(&node) {
            return;
        }
        let is_new = !self.peers.contains_key(&node);
        let peer = self.peers.entry(node).or_default();
        peer.addresses = alike::list(limit_addresses(addresses));
        // Membership that was proven before counts at once: the connection authenticates the node's key.
        self.announce_peer(cx, node);
        if is_new {
            self.send_hello(cx, node);
        }
    }

    pub(super) fn peer_down(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        self.timers.cancel(&Timer::Hello(*node));
        self.timers.cancel(&Timer::ShareWith(*node));
        self.visitors.forget(node);
        self.partner_requests.sources.remove(node);
        let peer = self.peers.remove(node);
        if peer.is_some()
            && let Some(member) = self.members.get_mut(node)
        {
            member.record_contact(cx.now);
        }
        if peer.is_some_and(|peer| peer.announced.is_some()) {
            cx.emit(Effect::Discovery(ToDiscovery::EndpointDown { node: *node }));
        }
        if self.clock_trouble.is_some() {
            self.find_clock_trouble();
        }
    }

    /// Sends HELLO to a connected node.
    pub(super) fn send_hello(&mut self, cx: &mut Context<'_>, node: NodeId) {
        self.timers.cancel(&Timer::Hello(node));
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let to = Party { node, addresses: peer.addresses.to_vec() };
        if peer.hello.is_some() {
            // The members named in the pending HELLO may never arrive.
            peer.sent_members = false;
        }
        let hello = self.hello(cx.now, &node);
        let request_id = self.send_request(cx, PendingRequest::Hello, to, Request::Hello(hello));
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.hello = Some(request_id);
        }
    }

    /// Creates this node's HELLO. Only members, partners and catalogues receive its addresses; only members receive the
    /// members that it knows.
    pub(super) fn hello(&mut self, now: Time, to: &NodeId) -> Hello {
        let is_member = self.is_live(now, to);
        let addresses = if is_member {
            self.addresses.clone()
        } else if self.may_know_addresses(to) {
            self.addresses_for_others()
        } else {
            Vec::new()
        };
        let mut hello = Hello {
            credentials: self.credentials(),
            descriptor: self.trust.as_ref().and_then(|trust| trust.descriptor().cloned()),
            addresses,
            now,
            extensions: Extensions::new(),
        };
        self.add_known_members(now, to, &mut hello);
        if is_member {
            hello.set(RUN, &self.run);
            self.add_name(&mut hello);
            self.add_roster(&mut hello);
            self.add_outer_addresses(&mut hello);
        } else {
            self.add_foreign_extensions(to, &mut hello);
        }
        if hello.has(RUN) {
            self.hello_number += 1;
            hello.set(NUMBER, &self.hello_number);
        }
        if self.peers.get(to).is_some_and(|peer| peer.unanswered > 0) {
            hello.mark(UNANSWERED);
        }
        hello
    }

    /// Responds to a HELLO with this node's own; strangers get one too.
    pub(super) fn handle_hello(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        hello: &Hello,
    ) -> Result<Response, Refusal> {
        if self.is_blocked(&from) {
            return Err(not_a_member());
        }
        let most = self.config.hellos;
        self.hellos.check(cx.now, &from, 1, most).map_err(|after| self.config.too_many(most, "HELLO", after))?;
        let elsewhere = self.apply_hello(cx, from, hello);
        let mut answer = self.hello(cx.now, &from);
        self.add_members(&mut answer, &elsewhere);
        Ok(Response::Hello(answer))
    }

    pub(super) fn handle_hello_response(
        &mut self,
        cx: &mut Context<'_>,
        request_id: OutgoingRequestId,
        from: NodeId,
        answer: Result<Response, Refusal>,
    ) {
        let Some(peer) = self.peers.get_mut(&from) else { return };
        let is_last = peer.hello == Some(request_id);
        if is_last {
            peer.hello = None;
        }
        if let Ok(Response::Hello(hello)) = answer {
            peer.unanswered = 0;
            self.timers.cancel(&Timer::Hello(from));
            self.apply_hello(cx, from, &hello);
            self.retry_sharing(cx, from);
        } else if is_last {
            let wait = self.config.backoff().wait(peer.unanswered);
            let wait = match answer {
                Err(refusal) => wait.max(refusal.retry_after.unwrap_or_default().min(self.config.rate_window)),
                Ok(_) => wait,
            };
            peer.unanswered = peer.unanswered.saturating_add(1);
            // The members named in it may not have arrived.
            peer.sent_members = false;
            self.timers.set_later(Timer::Hello(from), cx.now, cx.now + wait);
        }
    }

    /// Sends HELLO to a partner, to tell the operator its response time.
    pub(super) fn ping(&mut self, cx: &mut Context<'_>, ticket: Ticket, partner: DomainKey) -> Result<(), Refusal> {
        let supernode = self.connected_nodes_of(&partner).next();
        let Some((node, addresses)) = supernode.map(|(node, foreign)| (*node, foreign.addresses.to_vec())) else {
            return Err(Refusal::new(Code::Unavailable, "no supernode of the partner is connected"));
        };
        let hello = self.hello(cx.now, &node);
        self.send_request(cx, PendingRequest::Ping(ticket, cx.now), Party { node, addresses }, Request::Hello(hello));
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

    /// Handles the content of a HELLO. Only facts that signatures prove are accepted.
    ///
    /// The credentials come first: a description is long, and only those of certified nodes are read. Returns the
    /// connected members that the sender reports at other addresses.
    fn apply_hello(&mut self, cx: &mut Context<'_>, from: NodeId, hello: &Hello) -> Vec<NodeId> {
        let now = cx.now;
        let lasting;
        let hello = if self.is_outdated(&from, hello) {
            lasting = without_state(hello);
            &lasting
        } else {
            hello
        };
        let Hello { credentials, descriptor, addresses, extensions: _, now: theirs } = hello;
        let mut is_news = false;
        if let (Some(trust), Some(credentials)) = (&mut self.trust, credentials)
            && trust.learn_list(&credentials.list, now)
        {
            is_news = true;
            self.store_credentials(cx);
            self.reverify_members(cx, |_| true);
        }
        let before = self.members.get(&from).map(|member| Arc::clone(&member.addresses));
        let (mut is_certified, mut outer_changed) = (false, false);
        if let (Some(trust), Some(credentials)) = (&self.trust, credentials) {
            // A removed node may still know of other removals.
            let role = trust.verify(&credentials.certificate, &from, now).ok().map(|proven| proven.role);
            is_certified = role.is_some();
            // This comes first: new addresses lead to a new description.
            outer_changed = role.is_some_and(|role| self.learn_outer_addresses(from, role, hello));
            self.admit(cx, from, &credentials.certificate, limit_addresses(addresses.clone()));
            // A node tells its addresses only to those that it knows as members, and then tells its run, too.
            if is_certified && addresses.is_empty() && hello.has(RUN) {
                self.forget_addresses(cx, from);
            }
        }
        if is_certified && let (Some(trust), Some(descriptor)) = (&mut self.trust, descriptor) {
            let news = trust.learn_descriptor(descriptor, now);
            if news.adopted {
                is_news = true;
                cx.emit(Effect::Keep(record::descriptor(descriptor)));
                self.schedule_reissue(now);
                self.keep_supernodes(cx);
            }
            for (node, until) in news.revoked {
                is_news = true;
                self.handle_removal(cx, node, until);
            }
        }
        if outer_changed {
            self.outer_addresses_changed(cx, &from);
        }
        if !is_certified && !self.is_live(now, &from) {
            self.handle_foreign_hello(cx, from, hello);
        }
        let has_moved = before.is_some_and(|before| {
            !before.is_empty()
                && self
                    .members
                    .get(&from)
                    .is_some_and(|member| !member.addresses.is_empty() && member.addresses != before)
        });
        if has_moved {
            self.announce_move(cx, from);
        }
        self.compare_clock(now, &from, *theirs);
        if self.is_live(now, &from) {
            self.learn_name(cx, from, hello);
            self.learn_roster(cx, from, hello);
        }
        let elsewhere = self.apply_known_members(cx, &from, hello);
        self.detect_restart(cx, from, hello);
        if hello.has(UNANSWERED)
            && let Some(peer) = self.peers.get_mut(&from)
        {
            peer.sent_members = false;
        }
        if let Some(member) = self.members.get_mut(&from) {
            member.record_contact(now);
        }
        if is_news {
            self.send_news(cx);
        }
        if is_certified {
            self.sync_with(cx, from);
            self.schedule_full_update(now, from);
            if let Some(descriptor) = descriptor {
                self.update_fences(cx, from, descriptor);
            }
        }
        self.update_description(cx);
        elsewhere
    }

    /// Returns whether a later HELLO of the node has already arrived: messages can overtake each other.
    fn is_outdated(&mut self, node: &NodeId, hello: &Hello) -> bool {
        // Both numbers are big-endian, so their bytes have the same order as their values.
        let bytes = |number| hello.extensions.get(&number).cloned();
        let order = bytes(RUN.number()).zip(bytes(NUMBER.number()));
        let (Some(order), Some(peer)) = (order, self.peers.get_mut(node)) else { return false };
        if order < peer.last_hello {
            return true;
        }
        peer.last_hello = order;
        false
    }

    /// Announces a restarted node to the other managers again, even if its old connections have not timed out yet: it
    /// may have forgotten their messages.
    fn detect_restart(&mut self, cx: &mut Context<'_>, node: NodeId, hello: &Hello) {
        let Some(run) = hello.get(RUN) else { return };
        let Some(peer) = self.peers.get_mut(&node) else { return };
        if peer.run.replace(run).is_some_and(|before| before != run) {
            peer.announced = None;
            peer.sent_members = false;
            self.announce_peer(cx, node);
        }
    }

    /// Passes on news in a HELLO to every connected member, partner and catalogue; at most one round per
    /// `spread_every`.
    pub(super) fn send_news(&mut self, cx: &mut Context<'_>) {
        if !self.news_rounds.begin(cx.now, self.config.spread_every, Timer::SendNews, &mut self.timers) {
            return;
        }
        for node in self.announced_peers().collect::<Vec<_>>() {
            self.send_hello(cx, node);
        }
    }

    /// Handles new addresses of this node: members and partners receive them.
    pub(super) fn addresses_changed(&mut self, cx: &mut Context<'_>, addresses: Vec<String>) {
        let addresses = limit_addresses(addresses);
        if addresses != self.addresses {
            self.addresses = addresses;
            self.send_news(cx);
            self.update_description(cx);
        }
    }
}

/// Returns a HELLO without the facts that a later HELLO may have changed: the sender's addresses and its reports.
fn without_state(hello: &Hello) -> Hello {
    let Hello { credentials, descriptor, now, extensions, .. } = hello.clone();
    let lasting = [KNOWN_MEMBERS.number(), UNANSWERED.number()];
    let extensions = extensions.into_iter().filter(|(number, _)| lasting.contains(number)).collect();
    Hello { credentials, descriptor, addresses: Vec::new(), now, extensions }
}
