//! The steps that pools take without an operator: proposals, votes, and partnerships between the members.
//!
//! An admission is *undecided* from the time a domain uses an invitation to a pool until the members' vote has ended.

use kernel::{DomainKey, FederationId, NodeId};
use rear_proto::{Refusal, Response, flavour::Domain};

use super::Manager;
use crate::{
    commands::FederationAction, domain_trust::DomainTrust, federations::Undecided, interconnect::local_name,
    messages::Context, view::view,
};

impl Manager {
    /// Notes that this domain has used an invitation to a pool, and so consents to its admission.
    pub(super) fn join_pool(&mut self, cx: &mut Context<'_>, (pool, name): (FederationId, String), founder: DomainKey) {
        let undecided = self.federations.with_joining(cx.now, pool, name, founder);
        self.set_undecided(cx, undecided);
    }

    /// Replaces the undecided admissions, and updates what depends on them if they have changed.
    pub(super) fn set_undecided(&mut self, cx: &mut Context<'_>, undecided: Undecided) {
        let has_changed = self.federations.store_undecided(cx, undecided);
        if !has_changed {
            return;
        }

        // A newcomer already trades with the founder while its admission is undecided.
        self.zones.follow_memberships(cx, &mut self.env, view!(self));
        self.zones.announce_partners(cx, view!(self));
        self.pools.schedule(&mut self.env, &self.federations, cx.now);
    }

    /// Forgets the admissions that are over, and proposes each remaining admission that has no open proposal.
    fn advance_admissions(&mut self, cx: &mut Context<'_>) {
        let Some(own_key) = self.own_domain.key() else { return };
        let mut undecided = self.federations.still_undecided(&self.partners, own_key);
        for ((pool, newcomer), admission) in undecided.open_admissions() {
            let Some(governance) = self.federations.governance() else { return };
            let is_own_pool = self.federations.belongs_to(pool, &own_key);
            if let Some(action) = admission.advance(governance, pool, newcomer, is_own_pool) {
                let proposal = self.execute_action(cx, action).ok();
                admission.proposed(proposal);
            }
        }
        self.set_undecided(cx, undecided);
    }

    /// Takes every step that is due in any pool.
    pub(super) fn tend_pools(&mut self, cx: &mut Context<'_>) {
        self.advance_admissions(cx);

        for proposal in self.federations.welcome_admissions(&self.own_domain, cx.now) {
            // The vote may fail, because an earlier vote in this loop may have decided the proposal.
            let _ = self.execute_action(cx, FederationAction::Vote { proposal, decision: true, remark: String::new() });
        }

        // Object to every proposal that would remove this domain for being absent.
        for proposal in self.federations.absence_proposals() {
            let remark = "this domain's node is running".to_owned();
            // Only an issuer can vote, and only before the deadline. If the vote fails, the teller, which is the node
            // that counts the votes, may still notice that this domain is connected.
            let _ = self.execute_action(cx, FederationAction::Vote { proposal, decision: false, remark });
        }

        self.zones.introduce_anew(cx, &mut self.env, view!(self), |domain| self.federations.is_of_pool(domain));
        self.pools.plan_meetings(&mut self.env, view!(self), self.zones.interconnect(), cx.now);
        self.pools.update_peers(&mut self.env, view!(self), self.zones.interconnect(), cx.now);
    }

    /// Makes a verified domain a partner if it is a member of a common pool, and has never been a partner.
    pub(super) fn admit_pool_member(&mut self, cx: &mut Context<'_>, trust: DomainTrust) -> Result<(), Refusal> {
        let key = trust.domain().key;
        let is_new = self.partners.get(&key).is_none() && Some(key) != self.own_domain.key();
        if !is_new {
            return Ok(());
        }
        let Some((pool, _, name)) = self.federations.common_pool(self.zones.interconnect(), &key) else {
            return Ok(());
        };

        let name = local_name(name);
        self.free_name_for(cx, pool, &key, &name);
        let name = self.name_for_member(&Domain { key, name });
        self.add_partner(cx, key, name.clone(), trust)?;
        // With `registers` set, the new relationship also requests access to the partner's zones.
        self.zones.create_relationship(cx, &mut self.env, view!(self), key, &name, true);
        Ok(())
    }

    /// Returns a free local name for a member of a pool.
    ///
    /// Prefers the name under which the operator has planned the member, and then the member's name in the pool. If
    /// both are taken, the start of the member's key makes the name unique.
    fn name_for_member(&self, Domain { key, name }: &Domain) -> String {
        let id: String = key.to_string().chars().take(12).collect();
        let mut candidates = Vec::new();
        if let Some(relationship) = self.interconnect().relationship(key) {
            candidates.push(relationship.name().to_owned());
        }
        candidates.push(name.clone());
        candidates.push(format!("{name}-{}", &id[..4]));

        for candidate in candidates {
            let is_free =
                self.partners.check_name(&self.own_domain, self.zones.interconnect(), &candidate, Some(key)).is_ok();
            if is_free && self.successions.awaited_heir(&candidate).is_none() {
                return candidate;
            }
        }
        format!("member-{id}")
    }

    /// Handles the response to the ACCEPT with which this supernode asks another member of a pool to become a partner.
    pub(super) fn handle_meet_response(
        &mut self,
        cx: &mut Context<'_>,
        key: DomainKey,
        from: NodeId,
        answer: Result<Response, Refusal>,
    ) {
        if let Ok(Response::Accepted(accepted)) = answer
            && let Some(trust) =
                self.partners.verify_supernode(cx.now, &from, &key, &accepted.credentials, accepted.descriptor.as_ref())
            && self.admit_pool_member(cx, trust).is_ok()
            && self.partners.get_live(&key).is_some()
        {
            self.admit_partner_node(cx, from, &key, &accepted.credentials, accepted.addresses);
            self.pools.end_meeting(key);
        } else {
            self.pools.retry_meeting(cx, &mut self.env, key);
        }
    }
}
