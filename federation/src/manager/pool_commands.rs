//! The operator's commands for pools, including the replacement of a member that returns with a new key.

use kernel::{DomainKey, FederationId, Span};
use rear_proto::{
    Code, Refusal,
    governance::{Change, FederationRules, Policy},
    limits::partner_name,
    partner::PartnerToken,
};

use super::{Manager, views::PoolView};
use crate::{
    commands::FederationAction,
    federations::MAX_POOL_MEMBERS,
    genesis::DEFAULT_DOMAIN,
    governance::{ABSENCE_PERIOD, FederationStatus, replaced_name},
    messages::Context,
    record::Grant,
    view::view,
};

/// How long the vote on creating a pool stays open. It can be short, because only the founder votes.
const VOTING_TIME: Span = Span::secs(60);

impl Manager {
    /// Creates a pool with this domain as its only member.
    pub(super) fn found_pool(&mut self, cx: &mut Context<'_>, name: String) -> Result<(), Refusal> {
        if partner_name(&name).is_err() {
            let text = "a pool's name may only contain lower-case letters, digits and hyphens, and must start and end with a \
                 letter or digit";
            return Err(Refusal::new(Code::Malformed, text));
        }
        if self.is_federation_name(&name) {
            let text = format!(
                "there is already a pool or federation '{name}' (see `tombolo federation show`): ask its founder for an \
                 invitation, or choose another name"
            );
            return Err(Refusal::new(Code::Closed, text));
        }

        // The members know the founder by this name. If the domain only has the default name, use the node's name
        // instead.
        let mut founder = self.own_domain.acting_domain()?;
        if founder.name == DEFAULT_DOMAIN
            && let Some(name) = self.own_domain.name(&self.me)
        {
            name.clone_into(&mut founder.name);
        }

        let statute = FederationRules { policy: Policy::Majority, closed: false, least_term: Span::ZERO, pool: true };
        let purpose = Change::CreateFederation { name, description: String::new(), statute, members: vec![founder] };
        self.execute_action(cx, FederationAction::Propose { federation: None, purpose, lasts: VOTING_TIME })?;
        Ok(())
    }

    /// Returns whether an activated federation, or a pool that this domain belongs to or is joining, has this name.
    fn is_federation_name(&self, name: &str) -> bool {
        if let Some(governance) = self.federations.governance() {
            for federation in governance.memberships() {
                if federation.name == name && federation.standing == FederationStatus::Activated {
                    return true;
                }
            }
        }
        self.pools().iter().any(|pool| pool.name == name)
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

        // An unused invitation with the same name doesn't count, because the new invitation replaces it.
        let other_invitations = pool.invited.iter().filter(|invited| **invited != name).count();
        let others = pool.members.len() + pool.joining.len() + other_invitations;
        // `pool.members` doesn't include this domain.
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

    /// Refuses a command unless this node is an issuer of the domain that founded the pool.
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
        let was_invited = self.invitations.withdraw(cx, &mut self.env, name, &Grant::Pool(id));
        if was_invited {
            return Ok(());
        }

        let has_joined = self.partners.find(name).is_ok_and(|key| self.federations.is_in_pool(&id, &key));
        if !has_joined {
            return Err(Refusal::new(Code::NotFound, format!("{name} has no unused invitation to pool {pool}")));
        }
        let text = format!(
            "{name} has already joined pool {pool}: vote to remove it with `tombolo pool remove {name}`, or \
             keep it off your own machines with `tombolo partner suspend {name}`"
        );
        Err(Refusal::new(Code::Closed, text))
    }

    /// At the founder: frees a member's name for the member's new key, and proposes to remove the old key.
    ///
    /// Repeating this changes nothing.
    pub(super) fn replace_in_pool(
        &mut self,
        cx: &mut Context<'_>,
        pool: FederationId,
        name: &str,
    ) -> Result<(), Refusal> {
        let view = self.pool_view(pool).ok_or(Code::NotFound)?;
        self.check_founder(&view)?;
        self.zones.check_pool_home(view!(self), &pool)?;
        let Some(membership) = self.federations.pool(&pool) else { return Ok(()) };

        // The name can be a member's name in the pool, or its local name as a partner.
        let mut old_keys = Vec::new();
        for (key, member) in &membership.members {
            if member.domain.name == name && Some(*key) != self.own_domain.key() {
                old_keys.push(*key);
            }
        }
        let name_holder = self.partners.find(name).ok();
        if let Some(holder) = name_holder
            && membership.members.contains_key(&holder)
            && !old_keys.contains(&holder)
        {
            old_keys.push(holder);
        }

        // The name may already belong to the new key, if a loan has been passed on to that key. It keeps the name then.
        let is_heir = !self.successions.predecessors(self.zones.interconnect(), name).is_empty();
        let to_rename = name_holder.filter(|key| !is_heir || old_keys.contains(key));

        for member in old_keys {
            if !self.federations.is_said_to_be_absent(&pool, member) {
                self.execute_action(cx, FederationAction::RemoveAbsent { pool, member, lasts: ABSENCE_PERIOD })?;
            }
        }
        if let Some(key) = to_rename {
            self.rename_replaced(cx, key);
        }
        Ok(())
    }

    /// At any member: frees a newcomer's name if the founder has admitted the newcomer in place of an earlier member
    /// with that name.
    pub(super) fn free_name_for(&mut self, cx: &mut Context<'_>, pool: FederationId, newcomer: &DomainKey, name: &str) {
        let Some(pool) = self.federations.pool(&pool) else { return };
        let Ok(name_holder) = self.partners.find(name) else { return };
        let Some(newcomer) = pool.members.get(newcomer) else { return };

        let is_predecessor = match pool.members.get(&name_holder) {
            Some(earlier) => earlier.domain.name == newcomer.domain.name && earlier.joined_at < newcomer.joined_at,
            None => pool.former_members.contains_key(&name_holder),
        };
        let is_admitted_by_founder = pool.founder().is_some_and(|founder| founder.key == newcomer.sponsor);
        if is_predecessor && is_admitted_by_founder {
            self.rename_replaced(cx, name_holder);
        }
    }

    /// Frees a partner's name by appending the start of the partner's key to it.
    ///
    /// The domain stays a partner, so nothing is lost if the replacement was a mistake.
    fn rename_replaced(&mut self, cx: &mut Context<'_>, key: DomainKey) {
        let Some(partner) = self.partners.get_live(&key) else { return };
        let name = replaced_name(&partner.name, key);
        if self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, Some(&key)).is_err() {
            return;
        }
        self.partners.rename(key, &name);
        self.partner_changed(cx, key);
        self.zones.rename_relationship(cx, &mut self.env, view!(self), key, name);
    }
}
