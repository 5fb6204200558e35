//! Adds, suspends and removes partners, and informs all parts, nodes and managers that a change concerns.

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    Code, Refusal, Response,
    flavour::Party,
    limits::MAX_PARTNERS,
    membership::{Credentials, Role},
    message,
    partner::PartnerState,
};

use super::Manager;
use crate::{
    domain_trust::DomainTrust,
    messages::{CommandResponse, Context, PartnerView, not_a_member},
    peers::limit_addresses,
    view::view,
};

impl Manager {
    /// Suspends, resumes or ends a partnership.
    pub(super) fn set_partner_state(
        &mut self,
        cx: &mut Context<'_>,
        name: &str,
        state: PartnerState,
    ) -> Result<CommandResponse, Refusal> {
        self.own_domain.acting_domain()?;
        let domain = self.zones.connected_partner(&self.partners, name)?;
        let has_changed = self.partners.decide(cx.now, domain, state)?;
        if has_changed {
            // Collect the partner's nodes first, because `partner_changed` forgets the nodes of a removed partner.
            let nodes: Vec<NodeId> = self.partners.nodes_of(&domain).map(|(node, _)| *node).collect();
            self.partner_changed(cx, domain);
            // The partner's supernodes must learn whether their domain may use this domain's offers.
            self.send_news(cx);
            // `send_news` doesn't reach a removed partner, which still has to learn that the partnership has ended.
            if state == PartnerState::Removed {
                for node in nodes {
                    self.send_hello(cx, node);
                }
            }
        }
        self.partner_response(&domain)
    }

    /// Returns the response that shows the operator a partner's current state.
    pub(super) fn partner_response(&self, domain: &DomainKey) -> Result<CommandResponse, Refusal> {
        let partner = self.partners.get(domain).ok_or_else(|| Refusal::from(Code::NotFound))?;
        Ok(CommandResponse::PartnerChanged(view!(self).partner_view(domain, partner)))
    }

    /// Returns the partners, active or suspended, by domain.
    pub fn partners(&self, _now: Time) -> impl Iterator<Item = PartnerView> {
        self.partners.live().map(|(domain, partner)| view!(self).partner_view(domain, partner))
    }

    /// Makes a domain a partner, or restores a removed partner.
    pub(super) fn add_partner(
        &mut self,
        cx: &mut Context<'_>,
        domain: DomainKey,
        name: String,
        trust: DomainTrust,
    ) -> Result<(), Refusal> {
        self.successions.check_not_replaced(&domain)?;
        if self.partners.get(&domain).is_none() && !self.partners.make_room(cx, &mut self.env) {
            let text = format!("too many partners: the limit is {}", self.config.partners);
            return Err(Refusal::new(Code::Overloaded, text));
        }

        self.successions.reinstate(cx, domain, &name);
        self.partners.add(cx.now, domain, name, trust);
        self.partner_requests.settle(&domain);
        self.partner_changed(cx, domain);
        Ok(())
    }

    /// Admits the supernode whose domain has just become a partner, and sends it this node's HELLO.
    pub(super) fn admit_partner_node(
        &mut self,
        cx: &mut Context<'_>,
        node: NodeId,
        domain: &DomainKey,
        credentials: &Credentials,
        addresses: Vec<String>,
    ) {
        let Some(partner) = self.partners.mark_heard(cx.now, domain) else { return };
        if let Ok(proven) = partner.trust.verify(&credentials.certificate, &node, cx.now) {
            self.admit_foreign(cx, node, &credentials.certificate, &proven, limit_addresses(addresses));
        }
        self.send_news(cx);
    }

    /// Stores a changed partner, and informs all nodes and managers that it concerns.
    pub(super) fn partner_changed(&mut self, cx: &mut Context<'_>, domain: DomainKey) {
        let is_known = self.partners.store(cx, &mut self.env, domain);
        if !is_known {
            return;
        }

        let is_removed = self.partners.get_live(&domain).is_none();
        if is_removed {
            self.forget_partner_connections(&domain);
            self.zones.drop_relationship(cx, &mut self.env, view!(self), domain);
        }

        self.partners.reverify_foreign(cx, &mut self.env, &mut self.peers, &self.own_domain, &domain);
        self.zones.announce_partners(cx, view!(self));
        self.keep_partner(cx, &domain);
        self.send_hello_to_partner(cx, &domain);
        self.partners.schedule_sharing(cx, &mut self.env, &self.peers, &self.own_domain, domain);
        self.pools.schedule(&mut self.env, &self.federations, cx.now);
    }

    /// Sends HELLO to a partner's connected supernodes whose credentials have not been verified yet.
    fn send_hello_to_partner(&mut self, cx: &mut Context<'_>, domain: &DomainKey) {
        let now = cx.now;
        if self.own_domain.role() != Role::Supernode {
            return;
        }
        let Some(partner) = self.partners.get_live(domain) else { return };

        let mut nodes = Vec::new();
        for Party { node, .. } in self.partners.supernodes_of(&self.own_domain, domain, partner) {
            let is_unverified = self.peers.is_connected(&node) && !self.peers.is_announced(&node);
            if is_unverified && !self.own_domain.is_live(now, &node) {
                nodes.push(node);
            }
        }
        for node in nodes {
            self.send_hello(cx, node);
        }
    }

    /// Resumes the partnerships when the node starts.
    pub(super) fn resume_partners(&mut self, cx: &mut Context<'_>) {
        self.partners.resume(cx, &mut self.env, &self.own_domain);
        self.zones.resume(cx, &mut self.env, view!(self));
        self.zones.announce_partners(cx, view!(self));
        let live: Vec<DomainKey> = self.partners.live().map(|(domain, _)| *domain).collect();
        for domain in live {
            self.keep_partner(cx, &domain);
        }
        self.keep_catalogues(cx);
        self.successions.send_lineages(cx);
        self.pools.schedule(&mut self.env, &self.federations, cx.now);
    }

    /// Handles PARTNERS: merges the partner records from a supernode of this domain. The latest decision on a partner
    /// wins.
    pub(super) fn handle_partners(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        shared: message::Partners,
    ) -> Result<Response, Refusal> {
        if !self.own_domain.is_own_supernode(cx.now, &from) {
            return Err(not_a_member());
        }

        if let Some(report) = shared.report
            && self.peers.note_report(&from, report.number)
        {
            self.reports.store(cx, &self.own_domain, from, report.names);
        }

        let own_key = self.own_domain.key();
        for record in shared.partners.into_iter().take(MAX_PARTNERS) {
            let Some(domain) = record.list.claimed().map(|list| list.domain.key) else { continue };
            if Some(domain) == own_key {
                continue;
            }
            let is_new = self.partners.get(&domain).is_none();
            if is_new && !self.partners.make_room(cx, &mut self.env) {
                continue;
            }

            let old_state = self.partners.get(&domain).map(|partner| partner.state);
            let Some(changed) = self.partners.merge(record, cx.now) else { continue };
            self.partner_changed(cx, changed);
            // The partner's supernodes must learn whether their domain may use this domain's offers.
            if self.partners.get(&changed).map(|partner| partner.state) != old_state {
                self.send_news(cx);
            }
        }
        Ok(Response::Noted)
    }
}
