//! Shares the list of partners within the domain.
//!
//! A supernode sends the whole list to each member that connects, and every change to all connected members. The
//! domain's supernodes thus agree on its partners, and its other nodes know which domains to trust.
//!
//! A message that a member doesn't acknowledge is not repeated by itself. Instead, the member gets the whole list
//! again, after a pause that grows with each failure (see `Peers::handle_partners_response`).

use kernel::{DomainKey, NodeId};
use rear_proto::{Request, limits::MAX_PARTNERS, membership::Role, message, partner::PartnerRecord, wire::codec};

use super::Partners;
use crate::{
    env::{Env, MAX_CONTENT, PendingRequest},
    membership::OwnDomain,
    messages::Context,
    peers::Peers,
    timers::Timer,
};

impl Partners {
    /// Notes that a partner has changed, and sends its record to this domain's nodes, at once or with the next round.
    pub(crate) fn schedule_sharing(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &Peers,
        own_domain: &OwnDomain,
        domain: DomainKey,
    ) {
        if own_domain.role() == Role::Supernode {
            self.unsent.insert(domain);
            self.share(cx, env, peers, own_domain);
        }
    }

    /// Sends all changed partners to this domain's connected nodes, at most once per `spread_every`.
    pub(crate) fn share(&mut self, cx: &mut Context<'_>, env: &mut Env, peers: &Peers, own_domain: &OwnDomain) {
        let now = cx.now;
        if !self.sharing.begin(now, self.config.spread_every, Timer::Share, &mut env.timers) {
            return;
        }
        let changed = std::mem::take(&mut self.unsent);
        let records: Vec<PartnerRecord> =
            changed.iter().filter_map(|domain| self.get(domain)).map(|partner| partner.record()).collect();
        let members: Vec<NodeId> = peers.announced().filter(|node| own_domain.is_live(now, node)).collect();
        for node in members {
            self.send_partners(cx, env, peers, node, &records);
        }
    }

    /// Sends all partners to a member.
    pub(crate) fn share_with(
        &self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &Peers,
        own_domain: &OwnDomain,
        node: NodeId,
    ) {
        env.timers.cancel(&Timer::ShareWith(node));
        if own_domain.role() != Role::Supernode || !peers.is_announced(&node) || !own_domain.is_live(cx.now, &node) {
            return;
        }
        let records: Vec<PartnerRecord> = self.iter().map(|(_, partner)| partner.record()).collect();
        self.send_partners(cx, env, peers, node, &records);
    }

    fn send_partners(
        &self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &Peers,
        node: NodeId,
        records: &[PartnerRecord],
    ) {
        let to = peers.party(node);
        for partners in split_messages(records) {
            let request = Request::Partners(message::Partners { partners, report: None });
            env.send_request(cx, PendingRequest::Partners, to.clone(), request);
        }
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
