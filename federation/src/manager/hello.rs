//! HELLO: peers exchange their credentials, and news about the domain.

use std::sync::Arc;

use kernel::{DomainKey, NodeId, OutgoingRequestId, Ticket, Time};
use rear_proto::{
    Code, Extensions, Refusal, Request, Response,
    extensions::{
        Extended as _,
        hello::{KNOWN_MEMBERS, NUMBER, RUN, UNANSWERED},
    },
    flavour::Party,
    message::Hello,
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
        // Membership that was proven before counts at once: the connection authenticates the node's key.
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
        if self.peers.disconnect(cx, node) {
            self.own_domain.heard_from(cx.now, node);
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

    /// Creates this node's HELLO. Only members, partners and catalogues receive its addresses; only members receive the
    /// members that it knows.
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
            extensions: Extensions::new(),
        };
        self.own_domain.add_known_members(&mut self.env, &mut self.peers, now, to, &mut hello);
        if is_member {
            hello.set(RUN, &self.env.run);
            self.own_domain.add_name(&mut hello);
            self.rosters.add_roster(&mut hello);
            self.own_domain.add_outer_addresses(&mut hello);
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
        if self.own_domain.is_blocked(&from) {
            return Err(not_a_member());
        }
        let most = self.config.hellos;
        self.hellos.check(cx.now, &from, 1, most).map_err(|after| self.config.too_many(most, "HELLO", after))?;
        let elsewhere = self.apply_hello(cx, from, hello);
        let mut answer = self.hello(cx.now, &from);
        self.own_domain.add_members(&mut answer, &elsewhere);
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
            self.partners.retry_sharing(cx, &mut self.env, &self.peers, &self.own_domain, from);
        }
    }

    /// Sends HELLO to a partner, to tell the operator its response time.
    pub(super) fn ping(&mut self, cx: &mut Context<'_>, ticket: Ticket, partner: DomainKey) -> Result<(), Refusal> {
        let supernode = self.partners.connected_nodes_of(&self.peers, &partner).next();
        let Some((node, addresses)) = supernode.map(|(node, foreign)| (*node, foreign.addresses.to_vec())) else {
            return Err(Refusal::new(Code::Unavailable, "no supernode of the partner is connected"));
        };
        let hello = self.hello(cx.now, &node);
        self.env.send_request(
            cx,
            PendingRequest::Ping(ticket, cx.now),
            Party { node, addresses },
            Request::Hello(hello),
        );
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
        let hello = if self.peers.is_outdated(&from, hello) {
            lasting = without_state(hello);
            &lasting
        } else {
            hello
        };
        let Hello { credentials, descriptor, addresses, extensions: _, now: theirs } = hello;
        let mut is_news = false;
        if let Some(credentials) = credentials {
            is_news = self.own_domain.learn_issuers(cx, &mut self.env, &mut self.peers, credentials);
        }
        let before = self.own_domain.members().get(&from).map(|member| Arc::clone(&member.addresses));
        let mut is_certified = false;
        let mut outer_changed = false;
        if let (Some(trust), Some(credentials)) = (self.own_domain.trust(), credentials) {
            // A removed node may still know of other removals.
            let role = trust.verify(&credentials.certificate, &from, now).ok().map(|proven| proven.role);
            is_certified = role.is_some();
            // This comes first: new addresses lead to a new description.
            outer_changed = role.is_some_and(|role| self.own_domain.learn_outer_addresses(from, role, hello));
            self.admit(cx, from, &credentials.certificate, limit_addresses(addresses.clone()));
            // A node tells its addresses only to those that it knows as members, and then tells its run, too.
            if is_certified && addresses.is_empty() && hello.has(RUN) && self.own_domain.forget_addresses(cx, from) {
                self.announce_peer(cx, from);
            }
        }
        if is_certified && let Some(descriptor) = descriptor {
            let news = self.own_domain.learn_description(now, descriptor);
            if news.adopted {
                is_news = true;
                cx.emit(Effect::Keep(record::descriptor(descriptor)));
                self.own_domain.schedule_reissue(&mut self.env, now);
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
        if !is_certified && !self.own_domain.is_live(now, &from) {
            self.handle_foreign_hello(cx, from, hello);
        }
        let has_moved = before.is_some_and(|before| {
            !before.is_empty()
                && self
                    .own_domain
                    .members()
                    .get(&from)
                    .is_some_and(|member| !member.addresses.is_empty() && member.addresses != before)
        });
        if has_moved {
            self.announce_move(cx, from);
        }
        self.peers.compare_clock(now, &from, *theirs);
        if self.own_domain.is_live(now, &from) {
            self.own_domain.learn_name(cx, from, hello);
            self.rosters.learn_roster(cx, &self.own_domain, from, hello);
        }
        let elsewhere = self.apply_known_members(cx, &from, hello);
        // A restarted node may have forgotten the other managers' messages, even if its old connections are still open.
        if self.peers.detect_restart(from, hello) {
            self.announce_peer(cx, from);
        }
        if hello.has(UNANSWERED) {
            self.peers.set_sent_members(&from, false);
        }
        self.own_domain.heard_from(now, &from);
        if is_news {
            self.send_news(cx);
        }
        if is_certified {
            self.federations.sync_with(cx, &mut self.env, &self.peers, &self.own_domain, &self.partners, from);
            self.zones.schedule_full_update(&mut self.env, view!(self), now, from);
            if let Some(descriptor) = descriptor
                && self.replicas.update_fences(from, descriptor)
            {
                self.zones.update_visible_zones(cx, view!(self));
            }
        }
        self.update_description(cx);
        elsewhere
    }

    /// Passes on news in a HELLO to every connected member, partner and catalogue; at most one round per
    /// `spread_every`.
    pub(super) fn send_news(&mut self, cx: &mut Context<'_>) {
        if !self.news_rounds.begin(cx.now, self.config.spread_every, Timer::SendNews, &mut self.env.timers) {
            return;
        }
        for node in self.peers.announced().collect::<Vec<_>>() {
            self.send_hello(cx, node);
        }
    }

    /// Handles new addresses of this node: members and partners receive them.
    pub(super) fn addresses_changed(&mut self, cx: &mut Context<'_>, addresses: Vec<String>) {
        if self.own_domain.set_addresses(addresses) {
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
