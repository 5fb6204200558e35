//! The operator's commands for pools.

use kernel::{Digest, FederationId, Span};
use rear_proto::{
    Code, Extensions, Refusal,
    extensions::{Extended as _, rules},
    governance::{Change, FederationRules, Policy},
    limits::partner_name,
    partner::PartnerToken,
};

use super::{MAX_POOL_MEMBERS, Manager, PoolView};
use crate::{commands::FederationAction, genesis::DEFAULT_DOMAIN, messages::Context, record::Grant};

/// Nobody else votes on the creation of a pool.
const VOTING_TIME: Span = Span::secs(60);

impl Manager {
    /// Creates a pool with this domain as its only member.
    pub(crate) fn found_pool(&mut self, cx: &mut Context<'_>, name: String) -> Result<(), Refusal> {
        if partner_name(&name).is_err() {
            let text = "a pool's name may only contain lower-case letters, digits and hyphens, and must start and end with a \
                 letter or digit";
            return Err(Refusal::new(Code::Malformed, text));
        }
        let is_taken = |it: &crate::governance::Membership| {
            it.name == name && it.standing == crate::governance::FederationStatus::Activated
        };
        if self.governance().is_some_and(|it| it.memberships().any(is_taken))
            || self.pools().iter().any(|it| it.name == name)
        {
            let text = format!(
                "there is already a pool or federation '{name}' (see `tombolo federation show`): ask its founder for an \
                 invitation, or choose another name"
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        let mut founder = self.acting_domain()?;
        if founder.name == DEFAULT_DOMAIN && !self.name.is_empty() {
            founder.name.clone_from(&self.name);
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
    pub(crate) fn invite_to_pool(
        &mut self,
        cx: &mut Context<'_>,
        id: FederationId,
        name: String,
        ttl: Span,
    ) -> Result<Option<PartnerToken>, Refusal> {
        let pool = self.pool_view(id).ok_or(Code::NotFound)?;
        let partner = self.partners.find(&name).ok();
        if partner.is_some_and(|key| self.is_in_pool(&id, &key)) {
            return Ok(None);
        }
        self.check_founder(&pool)?;
        self.check_pool_home(&id)?;
        let others = pool.members.len() + pool.joining.len() + pool.invited.iter().filter(|it| **it != name).count();
        if others + 1 >= MAX_POOL_MEMBERS {
            let text = format!(
                "pool {} has reached the limit of {MAX_POOL_MEMBERS} members, including open invitations: withdraw an \
                 invitation, remove a member, or create a second pool",
                pool.name
            );
            return Err(Refusal::new(Code::TooLarge, text));
        }
        self.check_name(&name, partner.as_ref())?;
        self.issue_invitation(cx, name, ttl, Grant::Pool(id)).map(Some)
    }

    /// Refuses a command if another supernode of this domain has founded or joined a pool. Only that one deals with the members.
    pub(crate) fn check_pool_home(&self, id: &FederationId) -> Result<(), Refusal> {
        let (Some(me), Some(pool), Some(governance)) = (self.own_domain(), self.pool(id), self.governance()) else {
            return Ok(());
        };
        let home = if pool.founder().is_some_and(|founder| founder.key == me) {
            let creation = governance.chronicle(id)?.decision(&Digest(id.0));
            creation
                .and_then(|it| Some(it.claimed()?.proposal.claimed()?.teller))
                .filter(|node| self.is_announced(node))
        } else {
            None
        };
        let is_here = pool.members.keys().any(|key| self.interconnect().link(key).is_some());
        let elsewhere = || pool.members.keys().find_map(|key| self.supernode_of(key)).filter(|_| !is_here);
        let Some(node) = home.or_else(elsewhere) else { return Ok(()) };
        let (name, own) = (self.name(&node).map_or_else(|| node.to_string(), str::to_owned), self.me);
        let text = format!(
            "supernode {name} manages pool {} for this domain, so run the command there; to lend this machine, add --node {own}",
            pool.name
        );
        Err(Refusal::new(Code::Unavailable, text))
    }

    pub(super) fn check_founder(&self, pool: &PoolView) -> Result<(), Refusal> {
        let name = &pool.name;
        let text = match &pool.founder {
            Some(_) if pool.is_founder && self.is_issuer() => return Ok(()),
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
    pub(crate) fn uninvite_from_pool(
        &mut self,
        cx: &mut Context<'_>,
        id: FederationId,
        name: &str,
    ) -> Result<(), Refusal> {
        let pool = self.pool_view(id).ok_or(Code::NotFound)?.name;
        if self.withdraw_invitations(cx, name, &Grant::Pool(id)) {
            return Ok(());
        }
        if !self.partners.find(name).is_ok_and(|key| self.is_in_pool(&id, &key)) {
            return Err(Refusal::new(Code::NotFound, format!("{name} has no unused invitation to pool {pool}")));
        }
        let text = format!(
            "{name} has already joined pool {pool}: propose its removal with `tombolo federation propose remove {pool} \
             --member {name}`, or keep it off your own machines with `tombolo partner suspend {name}`"
        );
        Err(Refusal::new(Code::Closed, text))
    }
}
