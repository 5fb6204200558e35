//! Partner records: adds, suspends and removes partners as the operators decide, stores each change, and informs all
//! nodes and managers that it concerns.

use std::sync::Arc;

use kernel::{Digest, DomainKey, NodeId, Span, Time};
use rear_proto::{
    Code, Refusal, Table,
    flavour::Domain,
    limits::{MAX_LABEL, partner_name},
    membership::{Credentials, Role},
    partner::PartnerState,
    signed::alike,
};

use super::{Manager, peer::limit_addresses};
use crate::{
    domain_trust::DomainTrust,
    messages::{CommandResponse, Context, Effect, PartnerView},
    partners::Partner,
    record::{self, InvitationRecord},
    timers::Timer,
};

impl Manager {
    // -- operator commands ------------------------------------------------------------------------------

    /// Suspends, resumes or ends a partnership.
    pub(super) fn set_state(
        &mut self,
        cx: &mut Context<'_>,
        name: &str,
        state: PartnerState,
    ) -> Result<CommandResponse, Refusal> {
        self.acting_domain()?;
        let domain = self.connected_partner(name)?;
        let me = self.me;
        let Some(partner) = self.partners.get_mut(&domain) else { return Err(Code::NotFound.into()) };
        if partner.state != state {
            partner.state = state;
            partner.decided = (next_decision_time(cx.now, Some(partner.decided)), me);
            let nodes: Vec<NodeId> = self.nodes_of(&domain).map(|(node, _)| *node).collect();
            self.partner_changed(cx, domain);
            // Its supernodes must learn whether it may use this domain's offers.
            self.send_news(cx);
            if state == PartnerState::Removed {
                nodes.into_iter().for_each(|node| self.send_hello(cx, node));
            }
        }
        self.changed(&domain)
    }

    pub(super) fn changed(&self, domain: &DomainKey) -> Result<CommandResponse, Refusal> {
        let partner = self.partners.get(domain).ok_or_else(|| Refusal::from(Code::NotFound))?;
        Ok(CommandResponse::PartnerChanged(self.partner_view(domain, partner)))
    }

    pub(super) fn own_trust(&self) -> Result<&DomainTrust, Refusal> {
        let text = "this node doesn't belong to a domain: run 'tombolo init' first";
        self.trust.as_ref().ok_or_else(|| Refusal::new(Code::NotFound, text))
    }

    /// Returns the partners, active or suspended, by domain.
    pub fn partners(&self, _now: Time) -> impl Iterator<Item = PartnerView> {
        self.partners.live().map(|(domain, partner)| self.partner_view(domain, partner))
    }

    /// Returns the domain, if this node may act for it towards other domains.
    pub(super) fn acting_domain(&self) -> Result<Domain, Refusal> {
        let domain = self.own_trust()?.domain();
        if self.role == Role::Supernode {
            return Ok(domain.clone());
        }
        let has_supernode = self.members.iter().any(|(_, member)| member.role() == Role::Supernode);
        let remedy = match has_supernode {
            true => "run the command on one of them",
            false if self.is_issuer() => {
                "set `role = \"supernode\"` in config.toml, and restart this node to make it a supernode"
            }
            false => "to add a supernode, run `tombolo domain invite --role supernode` on the domain's first node",
        };
        let text = format!(
            "this node isn't a supernode of domain {}, and only supernodes manage partners: {remedy}",
            domain.name
        );
        Err(Refusal::new(Code::NotAMember, text))
    }

    /// Checks a local name for a partner: a DNS label (RFC 1123) that no other partner has.
    pub(super) fn check_name(&self, name: &str, domain: Option<&DomainKey>) -> Result<(), Refusal> {
        let malformed = |text: String| Err(Refusal::new(Code::Malformed, text));
        if partner_name(name).is_err() {
            let shown: String = name.chars().take(MAX_LABEL).collect();
            return malformed(format!(
                "'{shown}' is not a valid partner name: use up to {MAX_LABEL} lower-case letters, digits and hyphens, \
                 starting and ending with a letter or digit"
            ));
        }
        if self.trust.as_ref().is_some_and(|trust| trust.domain().name == name) {
            return malformed(format!("'{name}' is the name of this domain itself"));
        }
        let planned = self.interconnect().named(name).filter(|known| Some(known) != domain);
        if self.partners.is_taken(name, domain) || planned.is_some() {
            return malformed(format!("there is already a partner '{name}'"));
        }
        Ok(())
    }

    /// Checks that a domain is not a partner yet, or is one with this name.
    pub(super) fn check_known(&self, domain: &DomainKey, name: &str) -> Result<(), Refusal> {
        match self.partners.get_live(domain) {
            Some(partner) if partner.name != name => {
                let text = format!("the domain is already a partner, named '{}'", partner.name);
                Err(Refusal::new(Code::Malformed, text))
            }
            Some(_) | None => Ok(()),
        }
    }

    // -- changes ----------------------------------------------------------------------------------------

    /// Makes a domain a partner, or restores a removed partner.
    pub(super) fn add_partner(
        &mut self,
        cx: &mut Context<'_>,
        domain: DomainKey,
        name: String,
        trust: DomainTrust,
    ) -> Result<(), Refusal> {
        self.check_not_replaced(&domain)?;
        let before = self.partners.get(&domain);
        let (theirs, last_heard) = before.map_or((None, None), |partner| (partner.grants_access, partner.last_heard));
        let before = before.map(|partner| partner.decided);
        if before.is_none() && !self.make_room_for_partner(cx) {
            let text = format!("too many partners: the limit is {}", self.config.partners);
            return Err(Refusal::new(Code::Overloaded, text));
        }
        self.reinstate(cx, domain, &name);
        let decided = (next_decision_time(cx.now, before), self.me);
        let partner = Partner { name, state: PartnerState::On, decided, trust, grants_access: theirs, last_heard };
        self.partners.put(domain, partner);
        self.partner_requests.settle(&domain);
        self.partner_changed(cx, domain);
        Ok(())
    }

    /// Forgets the partner that was removed longest ago, if there are too many; `false` if none was removed.
    pub(super) fn make_room_for_partner(&mut self, cx: &mut Context<'_>) -> bool {
        match self.partners.make_room(self.config.partners) {
            Ok(None) => true,
            Ok(Some(domain)) => {
                self.forget_partner(cx, &domain);
                true
            }
            Err(()) => false,
        }
    }

    pub(super) fn forget_partner(&mut self, cx: &mut Context<'_>, domain: &DomainKey) {
        if self.partners.remove(domain) {
            self.unsent_partners.remove(domain);
            self.timers.cancel(&Timer::PartnerEnds(*domain));
            cx.emit(Effect::Keep(record::partner(domain, None)));
        }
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
        let Some(partner) = self.partners.get_mut(domain) else { return };
        partner.last_heard = Some(cx.now);
        if let Ok(proven) = partner.trust.verify(&credentials.certificate, &node, cx.now) {
            self.admit_foreign(cx, node, &credentials.certificate, &proven, limit_addresses(addresses));
        }
        self.send_news(cx);
    }

    /// Stores a changed partner, and informs all nodes and managers that it concerns.
    pub(super) fn partner_changed(&mut self, cx: &mut Context<'_>, domain: DomainKey) {
        let Some(partner) = self.partners.get_mut(&domain) else { return };
        partner.trust.purge(cx.now);
        cx.emit(Effect::Keep(record::partner(&domain, Some(partner.record()))));
        match partner.ends() {
            Some(ends) => self.timers.set_later(Timer::PartnerEnds(domain), cx.now, ends),
            None => self.timers.cancel(&Timer::PartnerEnds(domain)),
        }
        if self.partners.get_live(&domain).is_none() {
            self.forget_partner_connections(&domain);
            if self.links.interconnect.link(&domain).is_some() {
                self.links.interconnect.drop_link(&domain);
                self.link_removed(cx, &domain);
            }
        }
        self.reverify_foreign(cx, &domain);
        self.announce(cx);
        self.keep_partner(cx, &domain);
        self.send_hello_to_partner(cx, &domain);
        self.schedule_sharing(cx, domain);
        self.pools_changed(cx.now);
    }

    /// Sends HELLO to a partner's connected supernodes whose credentials have not been verified yet.
    fn send_hello_to_partner(&mut self, cx: &mut Context<'_>, domain: &DomainKey) {
        let now = cx.now;
        if self.role != Role::Supernode {
            return;
        }
        let Some(partner) = self.partners.get_live(domain) else { return };
        let unknown = |node: &NodeId| self.peers.get(node).is_some_and(|peer| peer.announced.is_none());
        let nodes: Vec<NodeId> = self
            .supernodes_of(domain, partner)
            .into_iter()
            .map(|party| party.node)
            .filter(|node| unknown(node) && !self.is_live(now, node))
            .collect();
        for node in nodes {
            self.send_hello(cx, node);
        }
    }

    /// Sends the partners to the other managers, if the loans of one have begun or ended.
    pub(super) fn announce_loan(&mut self, cx: &mut Context<'_>, domain: &DomainKey) {
        let known = self.announced.iter().flat_map(|all| all.iter()).find(|partner| partner.domain.key == *domain);
        if known.is_some_and(|known| known.loan != self.loan_phase(domain)) {
            self.announce(cx);
        }
    }

    /// Sends the partners to the other managers, if anything has changed.
    pub(super) fn announce(&mut self, cx: &mut Context<'_>) {
        let partners = self
            .partners
            .live()
            .map(|(domain, partner)| manager_messages::Partner {
                domain: partner.trust.domain().clone(),
                name: partner.name.clone(),
                on: partner.is_on() && self.business_ban(domain).is_none(),
                is_suspended: !partner.is_on(),
                is_of_pool: self.is_of_pool(domain),
                loan: self.loan_phase(domain),
                supernodes: self.supernodes_of(domain, partner).into_iter().map(|party| party.node).collect(),
            })
            .collect();
        let partners = alike::slice(partners);
        if self.announced.as_ref() != Some(&partners) {
            self.announced = Some(Arc::clone(&partners));
            cx.emit(Effect::Partners(partners));
        }
    }

    /// Resumes the partnerships at the start.
    pub(super) fn resume_partners(&mut self, cx: &mut Context<'_>) {
        let domains: Vec<DomainKey> = self.partners.iter().map(|(domain, _)| *domain).collect();
        for domain in domains {
            let Some(partner) = self.partners.get_mut(&domain) else { continue };
            partner.trust.purge(cx.now);
            if let Some(ends) = partner.ends() {
                self.timers.set_later(Timer::PartnerEnds(domain), cx.now, ends);
            }
        }
        self.resume_foreign(cx);
        self.resume_links(cx);
        self.announce(cx);
        let live: Vec<DomainKey> = self.partners.live().map(|(domain, _)| *domain).collect();
        for domain in live {
            self.keep_partner(cx, &domain);
        }
        self.keep_catalogues(cx);
        self.resume_successions(cx);
        self.pools_changed(cx.now);
    }

    pub(super) fn restore_partners(&mut self, key: &[u8], value: &[u8]) -> Result<(), rear_proto::RecordError> {
        let table = Table::Partners;
        if let Some(domain) = key.strip_prefix(record::PARTNER) {
            let domain = DomainKey(record::key32(table, domain)?);
            let record::StoredPartnerRecord { partner } = rear_proto::record::decode(table, value)?;
            let trust = DomainTrust::new(&partner.list).filter(|trust| trust.domain().key == domain);
            let mut trust = trust.ok_or_else(|| {
                record::damaged(
                    table,
                    "a partner's list of the nodes that may admit its members has an invalid signature",
                )
            })?;
            if let Some(descriptor) = &partner.descriptor {
                // Expired removals are dropped at the start, when the time is known.
                trust.learn_descriptor(descriptor, Time::default());
            }
            let rear_proto::partner::PartnerRecord { name, state, decided, .. } = partner;
            self.partners.put(domain, Partner { name, state, decided, trust, grants_access: None, last_heard: None });
        } else if let Some(digest) = key.strip_prefix(record::INVITATION) {
            let digest = Digest(record::key32(table, digest)?);
            let invitation: InvitationRecord = rear_proto::record::decode(table, value)?;
            self.timers.set(Timer::InvitationEnds(digest), invitation.expires);
            self.invitations.put(digest, invitation);
        } else if let Some(node) = key.strip_prefix(record::FOREIGN) {
            let node = NodeId(record::key32(table, node)?);
            self.restore_foreign(node, rear_proto::record::decode(table, value)?)?;
        } else {
            return Err(record::damaged(table, format!("unknown key '{}'", String::from_utf8_lossy(key))));
        }
        Ok(())
    }
}

/// Returns the time of a new decision, which must be later than the previous one.
fn next_decision_time(now: Time, before: Option<(Time, NodeId)>) -> Time {
    before.map_or(now, |(at, _)| now.max(at + Span::millis(1)))
}
