//! The operator's commands for pools, including the replacement of a lab that returns with a new key.

use kernel::{DomainKey, FederationId, Span};
use rear_proto::{
    Code, Extensions, Refusal,
    extensions::{Extended as _, rules},
    governance::{Change, FederationRules, Policy},
    limits::partner_name,
    partner::PartnerToken,
};

use super::{Manager, views::PoolView};
use crate::{
    commands::FederationAction,
    federations::MAX_POOL_MEMBERS,
    genesis::DEFAULT_DOMAIN,
    governance::{ABSENCE_PERIOD, replaced_name},
    messages::Context,
    record::Grant,
    view::view,
};

/// Nobody else votes on the creation of a pool.
const VOTING_TIME: Span = Span::secs(60);

impl Manager {
    /// Creates a pool with this domain as its only member.
    pub(super) fn found_pool(&mut self, cx: &mut Context<'_>, name: String) -> Result<(), Refusal> {
        if partner_name(&name).is_err() {
            let text = "a pool's name may only contain lower-case letters, digits and hyphens, and must start and end with a \
                 letter or digit";
            return Err(Refusal::new(Code::Malformed, text));
        }
        let is_taken = |federation: &crate::governance::Membership| {
            federation.name == name && federation.standing == crate::governance::FederationStatus::Activated
        };
        if self.federations.governance().is_some_and(|governance| governance.memberships().any(is_taken))
            || self.pools().iter().any(|pool| pool.name == name)
        {
            let text = format!(
                "there is already a pool or federation '{name}' (see `tombolo federation show`): ask its founder for an \
                 invitation, or choose another name"
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        let mut founder = self.own_domain.acting_domain()?;
        if founder.name == DEFAULT_DOMAIN
            && let Some(name) = self.own_domain.name(&self.me)
        {
            name.clone_into(&mut founder.name);
        }
        let mut statute = FederationRules {
            policy: Policy::Majority,
            closed: false,
            least_term: Span::ZERO,
            extensions: Extensions::new(),
        };
        statute.mark(rules::POOL);
        let purpose = Change::CreateFederation { name, description: String::new(), statute, members: vec![founder] };
        self.execute_action(cx, FederationAction::Propose { federation: None, purpose, lasts: VOTING_TIME }).map(drop)
    }

    /// Invites a domain to a pool. Returns `None` if it has joined already.
    pub(super) fn invite_to_pool(
        &mut self,
        cx: &mut Context<'_>,
        id: FederationId,
        name: String,
        ttl: Span,
    ) -> Result<Option<PartnerToken>, Refusal> {
        let pool = self.pool_view(id).ok_or(Code::NotFound)?;
        let partner = self.partners.find(&name).ok();
        if partner.is_some_and(|key| self.federations.is_in_pool(&id, &key)) {
            return Ok(None);
        }
        self.check_founder(&pool)?;
        self.zones.check_pool_home(view!(self), &id)?;
        let others =
            pool.members.len() + pool.joining.len() + pool.invited.iter().filter(|invited| **invited != name).count();
        if others + 1 >= MAX_POOL_MEMBERS {
            let text = format!(
                "pool {} has reached the limit of {MAX_POOL_MEMBERS} members, including open invitations: withdraw an \
                 invitation, remove a member, or create a second pool",
                pool.name
            );
            return Err(Refusal::new(Code::TooLarge, text));
        }
        self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, partner.as_ref())?;
        self.invitations.issue(cx, &mut self.env, &self.own_domain, name, ttl, Grant::Pool(id)).map(Some)
    }

    fn check_founder(&self, pool: &PoolView) -> Result<(), Refusal> {
        let name = &pool.name;
        let text = match &pool.founder {
            Some(_) if pool.is_founder && self.own_domain.is_issuer() => return Ok(()),
            Some(_) if pool.is_founder => format!("run this command on the node that founded pool {name}"),
            Some(founder) => format!(
                "only {founder}, the founder of pool {name}, can invite new members: ask its operator to send the \
                 invitation"
            ),
            None => format!(
                "the founder has left pool {name}, so new members must be admitted by a vote: see `tombolo \
                 federation propose --help`"
            ),
        };
        Err(Refusal::new(Code::Closed, text))
    }

    /// Withdraws an unused invitation to a pool.
    pub(super) fn uninvite_from_pool(
        &mut self,
        cx: &mut Context<'_>,
        id: FederationId,
        name: &str,
    ) -> Result<(), Refusal> {
        let pool = self.pool_view(id).ok_or(Code::NotFound)?.name;
        if self.invitations.withdraw(cx, &mut self.env, name, &Grant::Pool(id)) {
            return Ok(());
        }
        if !self.partners.find(name).is_ok_and(|key| self.federations.is_in_pool(&id, &key)) {
            return Err(Refusal::new(Code::NotFound, format!("{name} has no unused invitation to pool {pool}")));
        }
        let text = format!(
            "{name} has already joined pool {pool}: propose its removal with `tombolo federation propose remove {pool} \
             --member {name}`, or keep it off your own machines with `tombolo partner suspend {name}`"
        );
        Err(Refusal::new(Code::Closed, text))
    }

    /// At the founder: frees a lab's name for its new key, and proposes to remove the old one. Repeating this changes nothing.
    pub(super) fn replace_in_pool(
        &mut self,
        cx: &mut Context<'_>,
        pool: FederationId,
        name: &str,
    ) -> Result<(), Refusal> {
        self.check_founder(&self.pool_view(pool).ok_or(Code::NotFound)?)?;
        self.zones.check_pool_home(view!(self), &pool)?;
        let Some(membership) = self.federations.pool(&pool) else { return Ok(()) };
        let mut old_keys = Vec::new();
        for (key, member) in &membership.members {
            if member.domain.name == name && Some(*key) != self.own_domain.key() {
                old_keys.push(*key);
            }
        }
        let holder = self.partners.find(name).ok();
        if let Some(holder) = holder.filter(|key| membership.members.contains_key(key) && !old_keys.contains(key)) {
            old_keys.push(holder);
        }
        // The name may already belong to the new key, if a loan has been passed on to it.
        let is_heir = !self.successions.predecessors(self.zones.interconnect(), name).is_empty();
        let replaced = holder.filter(|key| !is_heir || old_keys.contains(key));

        for member in old_keys {
            if !self.federations.is_said_to_be_absent(&pool, member) {
                self.execute_action(cx, FederationAction::RemoveAbsent { pool, member, lasts: ABSENCE_PERIOD })?;
            }
        }
        if let Some(key) = replaced {
            self.rename_replaced(cx, key);
        }
        Ok(())
    }

    /// At any member: frees a newcomer's name if the founder has admitted it in place of an earlier member with that name.
    pub(super) fn free_name_for(&mut self, cx: &mut Context<'_>, pool: FederationId, newcomer: &DomainKey, name: &str) {
        let (Some(pool), Ok(holder)) = (self.federations.pool(&pool), self.partners.find(name)) else { return };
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
        if self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, Some(&key)).is_err() {
            return;
        }
        self.partners.rename(key, &name);
        self.partner_changed(cx, key);
        self.zones.rename_link(cx, &mut self.env, view!(self), key, name);
    }
}
