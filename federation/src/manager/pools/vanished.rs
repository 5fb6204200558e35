//! Members of a pool whose nodes have vanished, and labs that return with a new key.

use kernel::{DomainKey, FederationId, Span};
use rear_proto::{Code, Refusal};

use super::Manager;
use crate::{
    commands::FederationAction,
    governance::{ABSENCE_PERIOD, absent_member, replaced_name},
    messages::Context,
};

impl Manager {
    /// Objects to every proposal that would remove this domain for being absent.
    pub(super) fn deny_absence(&mut self, cx: &mut Context<'_>) {
        let (Some(me), Some(governance)) = (self.own_domain(), self.governance()) else { return };
        let mut proposals = Vec::new();
        for (pool, _) in self.own_pools() {
            for (digest, proposal, _, votes) in governance.open(&pool) {
                if absent_member(proposal) == Some(me) && !votes.contains_key(&me) {
                    proposals.push(digest);
                }
            }
        }
        for proposal in proposals {
            let remark = "this domain's node is running".to_owned();
            // Only an issuer can vote, and only in time. Otherwise, the teller may still notice that this domain is connected.
            let _ = self.execute_action(cx, FederationAction::Vote { proposal, decision: false, remark });
        }
    }

    /// At the founder: frees a lab's name for its new key, and proposes to remove the old one. Repeating this changes nothing.
    pub(crate) fn replace_in_pool(
        &mut self,
        cx: &mut Context<'_>,
        pool: FederationId,
        name: &str,
    ) -> Result<(), Refusal> {
        self.check_founder(&self.pool_view(pool).ok_or(Code::NotFound)?)?;
        self.check_pool_home(&pool)?;
        let Some(membership) = self.pool(&pool) else { return Ok(()) };
        let mut old_keys = Vec::new();
        for (key, member) in &membership.members {
            if member.domain.name == name && Some(*key) != self.own_domain() {
                old_keys.push(*key);
            }
        }
        let holder = self.partners.find(name).ok();
        if let Some(holder) = holder.filter(|key| membership.members.contains_key(key) && !old_keys.contains(key)) {
            old_keys.push(holder);
        }
        // The name may already belong to the new key, if a loan has been passed on to it.
        let is_heir = !self.predecessors(name).is_empty();
        let replaced = holder.filter(|key| !is_heir || old_keys.contains(key));

        for member in old_keys {
            if !self.is_said_to_be_absent(&pool, member) {
                self.execute_action(cx, FederationAction::RemoveAbsent { pool, member, lasts: ABSENCE_PERIOD })?;
            }
        }
        if let Some(key) = replaced {
            self.rename_replaced(cx, key);
        }
        Ok(())
    }

    fn is_said_to_be_absent(&self, pool: &FederationId, member: DomainKey) -> bool {
        let Some(governance) = self.governance() else { return false };
        governance.open(pool).any(|(_, proposal, ..)| absent_member(proposal) == Some(member))
    }

    /// At any member: frees a newcomer's name if the founder has admitted it in place of an earlier member with that name.
    pub(super) fn free_name_for(&mut self, cx: &mut Context<'_>, pool: FederationId, newcomer: &DomainKey, name: &str) {
        let (Some(pool), Ok(holder)) = (self.pool(&pool), self.partners.find(name)) else { return };
        let Some(newcomer) = pool.members.get(newcomer) else { return };
        let is_predecessor = match pool.members.get(&holder) {
            Some(earlier) => earlier.domain.name == newcomer.domain.name && earlier.joined_at < newcomer.joined_at,
            None => pool.former_members.contains_key(&holder),
        };
        if is_predecessor && pool.founder().is_some_and(|founder| founder.key == newcomer.sponsor) {
            self.rename_replaced(cx, holder);
        }
    }

    /// Appends the start of its key to a partner's name. It stays a partner, so nothing is lost if the replacement was a mistake.
    fn rename_replaced(&mut self, cx: &mut Context<'_>, key: DomainKey) {
        let Some(partner) = self.partners.get_live(&key) else { return };
        let name = replaced_name(&partner.name, key);
        if self.check_name(&name, Some(&key)).is_err() {
            return;
        }
        if let Some(partner) = self.partners.get_mut(&key) {
            partner.name.clone_from(&name);
            // Just enough for the domain's other nodes to adopt the name. A decision of today would lift a ban from the pool.
            partner.decided = (partner.decided.0 + Span::millis(1), self.me);
        }
        self.partner_changed(cx, key);
        if let Ok(link) = self.links.interconnect.link_mut(&key) {
            link.rename(name);
            self.link_changed(cx, key);
        }
    }
}
