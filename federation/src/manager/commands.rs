//! Passes each operator command to the parts that it concerns.

use kernel::{DomainKey, NodeId, Resources, Ticket};
use rear_proto::{
    Code, Refusal,
    membership::Role,
    operator::ZoneRequestNumber,
    partner::{PartnerState, PartnerToken},
    user::UserName,
};

use super::Manager;
use crate::{
    commands::{CommandContext, CommandResult, OperatorCommand, UsedContract},
    interconnect::{HttpPartner, PartnerContact, local_name},
    messages::{CommandResponse, Context, Effect},
    secrets::NO_SECRET,
    view::view,
    zones::{AwaitedEvent, DONE, NextStep, OwnContracts},
};

impl Manager {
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
            Ok(NextStep::Wait(partner, what)) => {
                return self.zones.wait_for(cx, &mut self.env, view!(self), ticket, partner, what);
            }
            Ok(NextStep::Meet) => return,
            Ok(NextStep::Respond(response)) => Ok(*response),
            Ok(NextStep::Invited(token)) => Ok(CommandResponse::PartnerInvited(*token)),
            Err(refusal) => Err(refusal),
        };
        cx.emit(Effect::Respond { ticket, result });
    }

    fn execute(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        command: OperatorCommand,
        context: &CommandContext,
    ) -> Result<NextStep, Refusal> {
        if !matches!(
            command,
            OperatorCommand::LimitUser(..) | OperatorCommand::InviteUser(..) | OperatorCommand::Rejoin(_)
        ) {
            self.own_domain.acting_domain()?;
        }
        let own = self.own_domain.own_trust()?.domain().clone();
        let request = self.env.new_request_number();
        let ours = self.uses(&context.uses);
        match command {
            OperatorCommand::LimitUser(user, limit) => self.limit_user(cx, user, limit).map(|()| DONE),
            OperatorCommand::InviteUser(user, ttl) => self
                .issuer
                .invite(cx, &mut self.env, &self.own_domain, &self.rosters, (Role::Node, Some(user)), ttl)
                .map(|token| NextStep::Respond(Box::new(CommandResponse::Invited(token)))),
            OperatorCommand::Describe(federator) => {
                self.zones.describe_self(cx, &mut self.env, view!(self), &own, federator)
            }
            OperatorCommand::MakeSecret => self.zones.make_secret(cx, &mut self.env),
            OperatorCommand::DeleteDescription => self.zones.delete_description(cx),
            OperatorCommand::TakeOver(supernode) => self.take_over(cx, supernode).map(|()| DONE),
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
                self.zones.plan_http_partner(cx, &mut self.env, view!(self), &name, domain, web).map(|()| DONE)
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
            OperatorCommand::Approve { domain, name } => self.approve(cx, &domain, name).map(|()| DONE),
            OperatorCommand::Reject(domain) => self.partner_requests.reject(&domain).map(|()| DONE),
            OperatorCommand::Ping(name) => {
                let partner = self.zones.connected_partner(&self.partners, &name)?;
                self.ping(cx, ticket, partner)?;
                Ok(NextStep::Meet)
            }
            OperatorCommand::Register(name) => self.register(cx, ticket, &name, request),
            OperatorCommand::Deregister(name) => self.zones.deregister(cx, &mut self.env, view!(self), name, ours),
            OperatorCommand::Delete(name) => {
                let partner = self.zones.managed_partner(view!(self), &name)?;
                self.zones.delete_link(cx, &mut self.env, view!(self), partner, ours)?;
                if self.partners.get_live(&partner).is_some() {
                    self.set_partner_state(cx, &partner.to_string(), PartnerState::Removed)?;
                }
                Ok(DONE)
            }
            OperatorCommand::ListBlockers(name) => self.zones.list_blockers(view!(self), name, ours),
            OperatorCommand::Share { zone, partner, quota } => {
                let partner = self.zones.managed_partner(view!(self), &partner)?;
                self.zones.share_zones(view!(self), &[(zone, quota)], &partner, &context.offers)?;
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
                self.zones.share_with_federation(cx, &mut self.env, view!(self), zone, federation, limit).map(|()| DONE)
            }
            OperatorCommand::UnshareFromFederation { zone, federation } => {
                self.zones.unshare_from_federation(cx, &mut self.env, view!(self), zone, federation).map(|()| DONE)
            }
            OperatorCommand::RegisterZone { zone, partner } => {
                self.zones.register_zone(cx, &mut self.env, view!(self), zone, partner, request)
            }
            OperatorCommand::DeregisterZone { zone, partner } => {
                self.zones.deregister_zone(cx, &mut self.env, view!(self), zone, partner, ours)
            }
            OperatorCommand::Lend { zone, to, limit, ttl } => {
                let id = self.zones.provide_loan_zone(cx, &mut self.env, view!(self), &zone)?;
                self.lend(cx, &id, to, (limit, ttl), &context.offers).map(invited)
            }
            OperatorCommand::EndLoan { zone, to } => {
                Ok(NextStep::Done(CommandResult::Plan(self.end_loan(cx, &zone, to.as_deref())?)))
            }
            OperatorCommand::Borrow(name) => {
                let partner = self.zones.managed_partner(view!(self), &name)?;
                self.zones.borrow_from(cx, &mut self.env, view!(self), partner)?;
                Ok(NextStep::Wait(partner, AwaitedEvent::Registered))
            }
            OperatorCommand::ReplaceBorrower { zone, name } => self.replace_borrower(cx, &name, &zone).map(|()| DONE),
            OperatorCommand::Reply(token, name) => self.reply(cx, &token, name).map(Some).map(invited),
            OperatorCommand::Rejoin(token) => {
                self.own_domain.rejoin(cx, &mut self.env, ticket, &token).map(|()| NextStep::Meet)
            }
            OperatorCommand::FoundPool(name) => self.found_pool(cx, name).map(|()| DONE),
            OperatorCommand::InviteToPool { pool, name, ttl } => self.invite_to_pool(cx, pool, name, ttl).map(invited),
            OperatorCommand::ReplaceInPool { pool, name } => self.replace_in_pool(cx, pool, &name).map(|()| DONE),
            OperatorCommand::UninviteFromPool { pool, name } => self.uninvite_from_pool(cx, pool, &name).map(|()| DONE),
            OperatorCommand::LendToPool { zone, pool, limit } => {
                self.zones.lend_to_pool(cx, &mut self.env, view!(self), &zone, pool, limit).map(|()| DONE)
            }
            OperatorCommand::SignUsage => {
                self.receipts.sign_usage(cx, Some(ticket));
                Ok(NextStep::Meet)
            }
        }
    }

    /// Plans a partnership, or changes how to reach a domain that is planned under this name already, and registers there.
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
        let (local, domain) = (local_name(name), *domain);
        let known = self.interconnect().link(&domain).filter(|link| link.name() == local);
        let (is_planned, known_web) = known.map_or((false, None), |link| (link.dial().is_some(), link.web().cloned()));
        match (plan, known_web) {
            (OperatorCommand::Plan { dial, .. }, _) if is_planned => self.zones.set_contact(domain, dial)?,
            (OperatorCommand::PlanHttp { web, .. }, Some(known)) => {
                self.zones.set_http_contact(domain, known.added_again(web))?;
            }
            (plan, _) => drop(self.execute(cx, ticket, plan, &CommandContext::default())?),
        }
        self.zones.link_changed(cx, &mut self.env, view!(self), domain);
        self.register(cx, ticket, &local, request)
    }

    /// Replaces the secret of a planned domain, and tries it.
    fn set_secret(&mut self, cx: &mut Context<'_>, partner: &str, secret: [u8; 16]) -> Result<NextStep, Refusal> {
        let partner = self.zones.managed_partner(view!(self), partner)?;
        // Once the domains are partners, the secret is no longer needed.
        if let Some(dial) = self.interconnect().link(&partner).and_then(|link| link.dial().cloned()) {
            self.zones.set_contact(partner, PartnerContact { secret, ..dial })?;
            self.zones.link_changed(cx, &mut self.env, view!(self), partner);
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
        let requested = self.interconnect().link(&domain).filter(|link| link.name() == name);
        if requested.and_then(|link| link.dial()).is_some_and(|dial| dial.secret == NO_SECRET) {
            // An earlier request may have been rejected; this one repeats it.
            self.zones.set_contact(domain, dial)?;
            self.zones.link_changed(cx, &mut self.env, view!(self), domain);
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
        if self.zones.request_access(cx, &mut self.env, view!(self), partner, name, request)? {
            self.contact_planned(cx, Some(ticket), partner)?;
            return Ok(NextStep::Meet);
        }
        Ok(NextStep::Wait(partner, AwaitedEvent::Registered))
    }

    /// Returns this node's contracts with partners.
    fn uses(&self, uses: &[UsedContract]) -> OwnContracts {
        let partner = |used: &UsedContract| self.partners.foreign().get(&used.seller).map(|foreign| foreign.domain);
        uses.iter().filter_map(|used| Some((partner(used)?, used.zone.clone(), used.contract))).collect()
    }

    /// Removes a partner. Registration and shared zones end with it. Zones that either side has registered or uses
    /// block the removal, unless `force` is set.
    pub(super) fn remove_partner(
        &mut self,
        cx: &mut Context<'_>,
        name: &str,
        force: bool,
        uses: &[UsedContract],
    ) -> Result<CommandResponse, Refusal> {
        self.own_domain.acting_domain()?;
        let ours = self.uses(uses);
        let context = self.interconnect().named(name).or_else(|| self.partners.find(name).ok());
        if let Some(partner) = context.as_ref().filter(|_| !force) {
            self.replicas.check_home(&self.own_domain, self.zones.interconnect(), partner)?;
        }
        if let Some(partner) = context.filter(|partner| self.interconnect().link(partner).is_some()) {
            if force {
                self.zones.drop_link(cx, &mut self.env, view!(self), partner);
            } else if self.interconnect().uses_http(&partner) {
                // Nobody would tell an HTTP partner about the removal, so neither may use the other.
                self.zones.delete_link(cx, &mut self.env, view!(self), partner, ours)?;
            } else {
                self.zones.end_link(cx, &mut self.env, view!(self), partner, ours)?;
            }
            if self.partners.get_live(&partner).is_none() {
                return Ok(CommandResponse::Operated(CommandResult::Done));
            }
        }
        self.set_partner_state(cx, name, PartnerState::Removed)
    }

    /// Takes the place of a supernode that was removed from the domain, and manages its zones and partners from now on.
    fn take_over(&mut self, cx: &mut Context<'_>, supernode: NodeId) -> Result<(), Refusal> {
        let replica = self.replicas.release(cx, &self.own_domain, supernode)?;
        self.zones.adopt_replica(cx, &mut self.env, view!(self), replica);
        // Each member responds with the description of the domain that it knows.
        self.send_news(cx);
        Ok(())
    }

    fn limit_user(&mut self, cx: &mut Context<'_>, user: UserName, limit: Resources) -> Result<(), Refusal> {
        if self.rosters.set_limit(cx, &self.own_domain, user, limit)? {
            self.send_news(cx);
        }
        self.rosters.announce(cx);
        Ok(())
    }
}

/// The command is finished, and may have created an invitation.
fn invited(token: Option<PartnerToken>) -> NextStep {
    token.map_or(DONE, |token| NextStep::Invited(Box::new(token)))
}
