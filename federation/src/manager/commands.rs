//! Passes each operator command to the parts that it concerns.
//!
//! A *planned* domain is one that the operator has added, but that has not become a partner yet. There is already a
//! relationship for it, which says how to reach it.

use kernel::{DomainKey, NodeId, Resources, Ticket};
use rear_proto::{
    Code, Refusal,
    membership::Role,
    operator::ZoneRequestNumber,
    partner::{PartnerState, PartnerToken},
    user::UserName,
};

use super::{Manager, loans::LoanOrder};
use crate::{
    commands::{CommandContext, CommandResult, OperatorCommand, UsedContract},
    interconnect::{HttpPartner, PartnerContact, local_name},
    membership::Invitee,
    messages::{CommandResponse, Context, Effect},
    secrets::NO_SECRET,
    view::view,
    zones::{AwaitedEvent, DONE, NextStep, OwnContracts},
};

impl Manager {
    fn invite_node(&mut self, cx: &mut Context<'_>, invitee: Invitee, ttl: kernel::Span) -> Result<NextStep, Refusal> {
        let token = self.issuer.invite(cx, &mut self.env, &self.own_domain, &self.rosters, invitee, ttl)?;
        Ok(NextStep::Respond(Box::new(CommandResponse::Invited(token))))
    }

    /// Executes an operator command, or refuses it with a list of everything that blocks it.
    pub(super) fn operate(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        command: OperatorCommand,
        context: &CommandContext,
    ) {
        let result = match self.execute(cx, ticket, command, context) {
            Ok(NextStep::Done(operated)) => Ok(CommandResponse::Operated(operated)),
            Ok(NextStep::Wait(partner, event)) => {
                self.zones.wait_for(cx, &mut self.env, view!(self), ticket, partner, event);
                return;
            }
            // The command has kept the ticket, and responds when the other nodes have responded.
            Ok(NextStep::Meet) => return,
            Ok(NextStep::Respond(response)) => Ok(*response),
            Ok(NextStep::Invited(token)) => Ok(CommandResponse::PartnerInvited(*token)),
            Err(refusal) => Err(refusal),
        };
        cx.emit(Effect::Respond { ticket, result });
    }

    /// Carries out the part of a command that needs no other node, and returns how the command continues.
    fn execute(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        command: OperatorCommand,
        context: &CommandContext,
    ) -> Result<NextStep, Refusal> {
        // Commands that only concern this domain's members don't need a supernode that can act for the domain.
        let is_about_members = matches!(
            command,
            OperatorCommand::LimitUser(..)
                | OperatorCommand::InviteUser(..)
                | OperatorCommand::InviteTemporary(..)
                | OperatorCommand::RevokeTemporary(_)
                | OperatorCommand::RemoveUser(_)
                | OperatorCommand::Rejoin(_)
        );
        if !is_about_members {
            self.own_domain.acting_domain()?;
        }

        let own = self.own_domain.own_trust()?.domain().clone();
        let request = self.env.new_request_number();
        let ours = self.own_contracts(&context.uses);
        match command {
            OperatorCommand::LimitUser(user, limit) => {
                self.limit_user(cx, user, limit)?;
                Ok(DONE)
            }
            OperatorCommand::InviteUser(user, ttl) => {
                self.invite_node(cx, Invitee { role: Role::Node, user: Some(user), is_temporary: false }, ttl)
            }
            OperatorCommand::InviteTemporary(user, ttl) => {
                self.invite_node(cx, Invitee { role: Role::Node, user, is_temporary: true }, ttl)
            }
            OperatorCommand::RevokeTemporary(user) => {
                self.revoke_temporary(cx, user)?;
                Ok(NextStep::Respond(Box::new(CommandResponse::Operated(CommandResult::Done))))
            }
            OperatorCommand::RemoveUser(user) => {
                self.remove_user(cx, user)?;
                Ok(DONE)
            }
            OperatorCommand::Describe(federator) => {
                self.zones.describe_self(cx, &mut self.env, view!(self), &own, federator)
            }
            OperatorCommand::MakeSecret => self.zones.make_secret(cx, &mut self.env),
            OperatorCommand::DeleteDescription => self.zones.delete_description(cx),
            OperatorCommand::TakeOver(supernode) => {
                self.take_over(cx, supernode)?;
                Ok(DONE)
            }
            OperatorCommand::CreateZone(zone) => {
                self.zones.create_zone(cx, &mut self.env, view!(self), &zone)?;
                self.zones.share_new_zones(cx, &mut self.env, view!(self), &[zone.info.id]);
                Ok(DONE)
            }
            OperatorCommand::DeleteZone(zone) => self.zones.delete_zone(cx, &mut self.env, view!(self), &zone),
            OperatorCommand::Plan { name, domain, dial } => {
                self.zones.plan_partner(cx, &mut self.env, view!(self), &name, domain, dial)
            }
            OperatorCommand::PlanHttp { name, domain, web } => {
                self.zones.plan_http_partner(cx, &mut self.env, view!(self), &name, domain, web)?;
                Ok(DONE)
            }
            OperatorCommand::Add(plan) => self.plan_and_register(cx, ticket, *plan, request),
            OperatorCommand::SetKey { partner, key } => {
                self.zones.change_http_partner(cx, &mut self.env, view!(self), &partner, "API key", |web| HttpPartner {
                    key,
                    ..web
                })
            }
            OperatorCommand::SetCertificate { partner, fingerprint } => {
                self.zones.change_http_partner(cx, &mut self.env, view!(self), &partner, "certificate", |web| {
                    web.pinned(fingerprint)
                })
            }
            OperatorCommand::SetPlannedDescription { partner, description } => {
                self.zones.set_planned_description(cx, &mut self.env, view!(self), partner, description)
            }
            OperatorCommand::SetSecret { partner, secret } => self.set_secret(cx, &partner, secret),
            OperatorCommand::Request { name, domain, at, message } => {
                self.request_partnership(cx, ticket, &name, domain, PartnerContact { at, secret: NO_SECRET, message })
            }
            OperatorCommand::Approve { domain, name } => {
                self.approve(cx, &domain, name)?;
                Ok(DONE)
            }
            OperatorCommand::Reject(domain) => {
                self.partner_requests.reject(&domain)?;
                Ok(DONE)
            }
            OperatorCommand::Ping(name) => {
                let partner = self.zones.connected_partner(&self.partners, &name)?;
                self.ping(cx, ticket, partner)?;
                Ok(NextStep::Meet)
            }
            OperatorCommand::Register(name) => self.register(cx, ticket, &name, request),
            OperatorCommand::Deregister(name) => self.zones.deregister(cx, &mut self.env, view!(self), name, ours),
            OperatorCommand::Delete(name) => {
                let partner = self.zones.managed_partner(view!(self), &name)?;
                self.zones.delete_relationship(cx, &mut self.env, view!(self), partner, ours)?;
                // A planned domain or an HTTP partner has a relationship, but no partner record.
                if self.partners.get_live(&partner).is_some() {
                    self.set_partner_state(cx, &partner.to_string(), PartnerState::Removed)?;
                }
                Ok(DONE)
            }
            OperatorCommand::ListBlockers(name) => self.zones.list_blockers(view!(self), name, ours),
            OperatorCommand::Share { zone, partner, quota } => {
                let partner = self.zones.managed_partner(view!(self), &partner)?;
                match quota {
                    Some(quota) => self.zones.share_with_quota(view!(self), &zone, quota, &partner, &context.offers)?,
                    None => self.zones.share_zones(view!(self), &[(zone, None)], &partner, &context.offers)?,
                }
                self.zones.send_zone_change(cx, &mut self.env, view!(self), partner)
            }
            OperatorCommand::ShareAll { partner, limit } => {
                let partner = self.zones.managed_partner(view!(self), &partner)?;
                self.zones.share_all_zones(view!(self), &partner, limit.as_ref(), &context.offers)?;
                self.zones.send_zone_change(cx, &mut self.env, view!(self), partner)
            }
            OperatorCommand::UnshareAll(partner) => {
                self.zones.unshare_all(cx, &mut self.env, view!(self), partner, ours)
            }
            OperatorCommand::Unshare { zone, partner } => {
                self.zones.unshare(cx, &mut self.env, view!(self), zone, partner, ours)
            }
            OperatorCommand::ShareWithFederation { zone, federation, limit } => {
                self.zones.share_with_federation(cx, &mut self.env, view!(self), zone, federation, limit)?;
                Ok(DONE)
            }
            OperatorCommand::UnshareFromFederation { zone, federation } => {
                self.zones.unshare_from_federation(cx, &mut self.env, view!(self), zone, federation)?;
                Ok(DONE)
            }
            OperatorCommand::RegisterZone { zone, partner } => {
                self.zones.register_zone(cx, &mut self.env, view!(self), zone, partner, request)
            }
            OperatorCommand::DeregisterZone { zone, partner } => {
                self.zones.deregister_zone(cx, &mut self.env, view!(self), zone, partner, ours)
            }
            OperatorCommand::Lend { zone, to, limit, ttl, keeps_invitations, is_separate } => {
                let id = self.zones.provide_loan_zone(cx, &mut self.env, view!(self), &zone)?;
                let order = LoanOrder { to, limit_changes: limit, ttl, keeps_invitations, is_separate };
                let token = self.lend(cx, &id, order, &context.offers)?;
                Ok(done_with_invitation(token))
            }
            OperatorCommand::EndLoan { zone, to } => {
                let remaining_contracts = self.end_loan(cx, &zone, to.as_deref())?;
                Ok(NextStep::Done(CommandResult::Plan(remaining_contracts)))
            }
            OperatorCommand::Borrow(name) => {
                let partner = self.zones.managed_partner(view!(self), &name)?;
                self.zones.borrow_from(cx, &mut self.env, view!(self), partner)?;
                Ok(NextStep::Wait(partner, AwaitedEvent::Registered))
            }
            OperatorCommand::ReplaceBorrower { zone, name } => {
                self.replace_borrower(cx, &name, &zone)?;
                Ok(DONE)
            }
            OperatorCommand::Reply(token, name) => {
                let reply = self.reply(cx, &token, name)?;
                Ok(NextStep::Invited(Box::new(reply)))
            }
            OperatorCommand::Rejoin(token) => {
                self.own_domain.rejoin(cx, &mut self.env, ticket, &token)?;
                Ok(NextStep::Meet)
            }
            OperatorCommand::FoundPool(name) => {
                self.found_pool(cx, name)?;
                Ok(DONE)
            }
            OperatorCommand::InviteToPool { pool, name, ttl } => {
                let token = self.invite_to_pool(cx, pool, name, ttl)?;
                Ok(done_with_invitation(token))
            }
            OperatorCommand::ReplaceInPool { pool, name } => {
                self.replace_in_pool(cx, pool, &name)?;
                Ok(DONE)
            }
            OperatorCommand::UninviteFromPool { pool, name } => {
                self.uninvite_from_pool(cx, pool, &name)?;
                Ok(DONE)
            }
            OperatorCommand::LendToPool { zone, pool, limit } => {
                self.zones.lend_to_pool(cx, &mut self.env, view!(self), &zone, pool, limit)?;
                Ok(DONE)
            }
            OperatorCommand::SignUsage => {
                self.receipts.sign_usage(cx, Some(ticket));
                Ok(NextStep::Meet)
            }
        }
    }

    /// Plans a partnership, and requests access to the domain's zones.
    ///
    /// If the domain is already planned under this name, only its contact details are updated before the request.
    fn plan_and_register(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        plan: OperatorCommand,
        request: ZoneRequestNumber,
    ) -> Result<NextStep, Refusal> {
        let (OperatorCommand::Plan { name, domain, .. } | OperatorCommand::PlanHttp { name, domain, .. }) = &plan
        else {
            return Err(Refusal::new(
                Code::Malformed,
                "a request to add a partner must contain the partner's details, as for `tombolo partner plan`",
            ));
        };
        let name = local_name(name);
        let domain = *domain;

        let known_relationship =
            self.interconnect().relationship(&domain).filter(|relationship| relationship.name() == name);
        let is_planned = known_relationship.is_some_and(|relationship| relationship.dial().is_some());
        let known_web = known_relationship.and_then(|relationship| relationship.web().cloned());
        match (plan, known_web) {
            (OperatorCommand::Plan { dial, .. }, _) if is_planned => self.zones.set_contact(domain, dial)?,
            (OperatorCommand::PlanHttp { web, .. }, Some(known)) => {
                self.zones.set_http_contact(domain, known.added_again(web))?;
            }
            (plan, _) => {
                self.execute(cx, ticket, plan, &CommandContext::default())?;
            }
        }
        self.zones.relationship_changed(cx, &mut self.env, view!(self), domain);

        self.register(cx, ticket, &name, request)
    }

    /// Replaces the secret of a planned domain, and contacts the domain with the new secret.
    fn set_secret(&mut self, cx: &mut Context<'_>, partner: &str, secret: [u8; 16]) -> Result<NextStep, Refusal> {
        let partner = self.zones.managed_partner(view!(self), partner)?;
        // Once the domains are partners, the secret is no longer needed.
        if let Some(dial) =
            self.interconnect().relationship(&partner).and_then(|relationship| relationship.dial().cloned())
        {
            self.zones.set_contact(partner, PartnerContact { secret, ..dial })?;
            self.zones.relationship_changed(cx, &mut self.env, view!(self), partner);
            self.contact_planned(cx, None, partner)?;
        }
        Ok(DONE)
    }

    /// Asks a domain to become a partner.
    fn request_partnership(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        name: &str,
        domain: DomainKey,
        dial: PartnerContact,
    ) -> Result<NextStep, Refusal> {
        let known_relationship =
            self.interconnect().relationship(&domain).filter(|relationship| relationship.name() == name);
        let has_asked_before = known_relationship
            .and_then(|relationship| relationship.dial())
            .is_some_and(|dial| dial.secret == NO_SECRET);
        if has_asked_before {
            // The earlier request may have been rejected, so the operator is allowed to repeat it.
            self.zones.set_contact(domain, dial)?;
            self.zones.relationship_changed(cx, &mut self.env, view!(self), domain);
        } else {
            self.zones.plan_partner(cx, &mut self.env, view!(self), name, domain, dial)?;
        }
        self.contact_planned(cx, Some(ticket), domain)?;
        Ok(NextStep::Meet)
    }

    /// Requests access to a partner's zones.
    fn register(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        name: &str,
        request: ZoneRequestNumber,
    ) -> Result<NextStep, Refusal> {
        let partner = self.zones.managed_partner(view!(self), name)?;
        let is_only_planned = self.zones.request_access(cx, &mut self.env, view!(self), partner, name, request)?;
        if is_only_planned {
            self.contact_planned(cx, Some(ticket), partner)?;
            return Ok(NextStep::Meet);
        }
        Ok(NextStep::Wait(partner, AwaitedEvent::Registered))
    }

    /// Returns the contracts that this node has bought from other domains, each with the seller's domain.
    fn own_contracts(&self, uses: &[UsedContract]) -> OwnContracts {
        let mut contracts = OwnContracts::new();
        for used in uses {
            if let Some(seller) = self.partners.foreign().get(&used.seller) {
                contracts.push((seller.domain, used.zone.clone(), used.contract));
            }
        }
        contracts
    }

    /// Removes a partner, which also ends the access to each other's zones, and the sharing of zones.
    ///
    /// A zone that either side has registered or uses blocks the removal, unless `force` is set.
    pub(super) fn remove_partner(
        &mut self,
        cx: &mut Context<'_>,
        name: &str,
        force: bool,
        uses: &[UsedContract],
    ) -> Result<CommandResponse, Refusal> {
        self.own_domain.acting_domain()?;
        let ours = self.own_contracts(uses);
        let partner = self.interconnect().named(name).or_else(|| self.partners.find(name).ok());

        // Only the supernode that manages the partner can check whether any zone is in use.
        if !force && let Some(partner) = &partner {
            self.replicas.check_home(&self.own_domain, self.zones.interconnect(), partner)?;
        }

        if let Some(partner) = partner
            && self.interconnect().relationship(&partner).is_some()
        {
            if force {
                self.zones.drop_relationship(cx, &mut self.env, view!(self), partner);
            } else if self.interconnect().uses_http(&partner) {
                // Nobody would tell an HTTP partner about the removal, so both sides must have given up their access.
                self.zones.delete_relationship(cx, &mut self.env, view!(self), partner, ours)?;
            } else {
                self.zones.end_relationship(cx, &mut self.env, view!(self), partner, ours)?;
            }
            // A planned domain or an HTTP partner has no partner record, so nothing is left to remove.
            if self.partners.get_live(&partner).is_none() {
                return Ok(CommandResponse::Operated(CommandResult::Done));
            }
        }

        self.set_partner_state(cx, name, PartnerState::Removed)
    }

    /// Takes over the zones and partners of a supernode that was removed from the domain.
    fn take_over(&mut self, cx: &mut Context<'_>, supernode: NodeId) -> Result<(), Refusal> {
        let replica = self.replicas.take_removed(cx, &self.own_domain, supernode)?;
        self.zones.adopt_replica(cx, &mut self.env, view!(self), replica);
        // A zone only opens again once all of its nodes know of the removal. To find out, send each member a HELLO: the
        // response contains the description of the domain that the member knows.
        self.send_news(cx);
        Ok(())
    }

    pub(super) fn limit_user(&mut self, cx: &mut Context<'_>, user: UserName, limit: Resources) -> Result<(), Refusal> {
        let has_roster_changed = self.rosters.set_limit(cx, &self.own_domain, user, limit)?;
        if has_roster_changed {
            self.send_news(cx);
        }
        self.rosters.announce(cx);
        Ok(())
    }
}

/// Returns the step that finishes a command, with the invitation if the command has created one.
fn done_with_invitation(token: Option<PartnerToken>) -> NextStep {
    match token {
        Some(token) => NextStep::Invited(Box::new(token)),
        None => DONE,
    }
}
