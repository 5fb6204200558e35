//! The steps that pools take by themselves: proposals, votes, and partnerships between the members.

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

    pub(super) fn set_undecided(&mut self, cx: &mut Context<'_>, undecided: Undecided) {
        if !self.federations.store_undecided(cx, undecided) {
            return;
        }
        self.zones.follow_memberships(cx, &mut self.env, view!(self));
        self.zones.announce_partners(cx, view!(self));
        self.pools.schedule(&mut self.env, &self.federations, cx.now);
    }

    /// Forgets the admissions that are over, and makes the proposals that are missing.
    fn advance_admissions(&mut self, cx: &mut Context<'_>) {
        let Some(me) = self.own_domain.key() else { return };
        let mut undecided = self.federations.still_undecided(&self.partners, me);
        for ((pool, key), admission) in undecided.open_admissions() {
            let Some(governance) = self.federations.governance() else { return };
            if let Some(action) = admission.advance(governance, pool, key, self.federations.belongs_to(pool, &me)) {
                admission.proposed(self.execute_action(cx, action).ok());
            }
        }
        self.set_undecided(cx, undecided);
    }

    /// Takes every step that is due in any pool.
    pub(super) fn tend_pools(&mut self, cx: &mut Context<'_>) {
        self.advance_admissions(cx);
        for proposal in self.federations.welcome_admissions(&self.own_domain, cx.now) {
            // An earlier vote of these may have decided it.
            let _ = self.execute_action(cx, FederationAction::Vote { proposal, decision: true, remark: String::new() });
        }
        for proposal in self.federations.claims_of_absence() {
            let remark = "this domain's node is running".to_owned();
            // Only an issuer can vote, and only in time. Otherwise, the teller may still notice that this domain is connected.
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
        let Some((pool, _, name)) = self.federations.common_pool(self.zones.interconnect(), &key).filter(|_| is_new)
        else {
            return Ok(());
        };
        let name = local_name(name);
        self.free_name_for(cx, pool, &key, &name);
        let name = self.name_for_member(&Domain { key, name });
        self.add_partner(cx, key, name.clone(), trust)?;
        self.zones.create_link(cx, &mut self.env, view!(self), key, &name, true);
        Ok(())
    }

    /// Returns a free local name for a member.
    fn name_for_member(&self, Domain { key, name }: &Domain) -> String {
        let planned = self.interconnect().link(key).map(|link| link.name().to_owned());
        let id: String = key.to_string().chars().take(12).collect();
        let mut names = planned.into_iter().chain([name.clone(), format!("{name}-{}", &id[..4])]);
        let is_free = |name: &String| {
            self.partners.check_name(&self.own_domain, self.zones.interconnect(), name, Some(key)).is_ok()
                && self.successions.awaited_heir(name).is_none()
        };
        names.find(is_free).unwrap_or_else(|| format!("member-{id}"))
    }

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
