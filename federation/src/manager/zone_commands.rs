//! Operator commands at a supernode, for zones and partners.

use kernel::{ContractId, Digest, DomainKey, Ticket};
use rear_proto::{
    Code, Refusal,
    flavour::Domain,
    limits::MAX_ZONES,
    operator::{Federator, Zone, ZoneId, ZoneRequestNumber},
    partner::PartnerState,
    partner::PartnerToken,
};

use super::{
    Manager,
    partner_links::{LinkState, run_number},
    waiting::AwaitedEvent,
};
use crate::{
    commands::{CommandContext, CommandResult, OperatorCommand, UsedContract},
    interconnect::{ContractLookup, HttpPartner, PartnerContact, Phase, Role, Side, local_name},
    messages::{CommandResponse, Context, Effect},
    quota_use::QuotaTable,
    record::{self, FederatorRecord},
    tokens::NO_SECRET,
};

/// Contracts in zones. Contract and Discovery report those in partners' zones; the use of quotas shows those in this
/// domain's.
struct RunningContracts<'a> {
    ours: Vec<(DomainKey, Option<ZoneId>, ContractId)>,
    quota_uses: &'a QuotaTable,
}

impl ContractLookup for RunningContracts<'_> {
    fn contracts(&self, partner: &DomainKey, by: Side, zone: &ZoneId) -> Vec<ContractId> {
        match by {
            // A contract whose zone is unknown may be in this one.
            Side::Ours => {
                let here = |used: &&(DomainKey, Option<ZoneId>, ContractId)| {
                    used.0 == *partner && used.1.as_ref().is_none_or(|context| context == zone)
                };
                self.ours.iter().filter(here).map(|(.., contract)| *contract).collect()
            }
            Side::Theirs => self.quota_uses.of(*partner, zone).map(|(contract, _)| contract).collect(),
        }
    }
}

/// How a command continues.
enum NextStep {
    /// It is finished.
    Done(CommandResult),
    /// The operator waits for the partner.
    Wait(DomainKey, AwaitedEvent),
    /// The operator gets the result when the other nodes have responded.
    Meet,
    /// It is finished, and has created an invitation.
    Invited(Box<PartnerToken>),
    /// It is finished, with this response.
    Respond(Box<CommandResponse>),
}

/// The command is finished, and has no result.
const DONE: NextStep = NextStep::Done(CommandResult::Done);

/// The command is finished, and may have created an invitation.
fn invited(token: Option<PartnerToken>) -> NextStep {
    token.map_or(DONE, |token| NextStep::Invited(Box::new(token)))
}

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
            Ok(NextStep::Wait(partner, what)) => return self.wait_for(cx, ticket, partner, what),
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
            self.acting_domain()?;
        }
        let own = self.own_trust()?.domain().clone();
        let request = self.new_request_number();
        let ours = self.uses(&context.uses);
        match command {
            OperatorCommand::LimitUser(user, limit) => self.limit_user(cx, user, limit).map(|()| DONE),
            OperatorCommand::InviteUser(user, ttl) => self
                .invite(cx, rear_proto::membership::Role::Node, Some(user), ttl)
                .map(Box::new)
                .map(NextStep::Respond),
            OperatorCommand::Describe(federator) => self.describe_self(cx, &own, federator),
            OperatorCommand::MakeSecret => self.make_secret(cx),
            OperatorCommand::DeleteDescription => {
                self.links.interconnect.undescribe()?;
                self.links.secret = None;
                self.keep_federator(cx);
                Ok(DONE)
            }
            OperatorCommand::TakeOver(supernode) => self.take_over(cx, supernode).map(|()| DONE),
            OperatorCommand::CreateZone(zone) => {
                self.create_zone(cx, &zone)?;
                self.share_new_zones(cx, &[zone.info.id]);
                Ok(DONE)
            }
            OperatorCommand::DeleteZone(zone) => self.delete_zone(cx, &zone),
            OperatorCommand::Plan { name, domain, dial } => self.plan_partner(cx, &name, domain, dial),
            OperatorCommand::PlanHttp { name, domain, web } => {
                self.plan_http_partner(cx, &name, domain, web).map(|()| DONE)
            }
            OperatorCommand::Add(plan) => self.plan_and_register(cx, ticket, *plan, request),
            OperatorCommand::SetKey { partner, key } => {
                self.change_http_partner(cx, &partner, "API key", |web| HttpPartner { key, ..web })
            }
            OperatorCommand::SetCertificate { partner, fingerprint } => {
                self.change_http_partner(cx, &partner, "certificate", |web| web.pinned(fingerprint))
            }
            OperatorCommand::SetPlannedDescription { partner, description } => {
                let partner = self.managed_partner(&partner)?;
                self.links.interconnect.link_mut(&partner)?.planned_description = Some(description);
                self.link_changed(cx, partner);
                Ok(DONE)
            }
            OperatorCommand::SetSecret { partner, secret } => self.set_secret(cx, &partner, secret),
            OperatorCommand::Request { name, domain, at, message } => {
                self.request_partnership(cx, ticket, &name, domain, PartnerContact { at, secret: NO_SECRET, message })
            }
            OperatorCommand::Approve { domain, name } => self.approve(cx, &domain, name).map(|()| DONE),
            OperatorCommand::Reject(domain) => self.reject(&domain).map(|()| DONE),
            OperatorCommand::Ping(name) => {
                let partner = self.connected_partner(&name)?;
                self.ping(cx, ticket, partner)?;
                Ok(NextStep::Meet)
            }
            OperatorCommand::Register(name) => self.register(cx, ticket, &name, request),
            OperatorCommand::Deregister(name) => {
                let partner = self.managed_partner(&name)?;
                if self.edge_phase(&partner, None) != Phase::Deregistering {
                    let LinkState { interconnect, quota_uses, .. } = &mut *self.links;
                    interconnect.deregister(&partner, &RunningContracts { ours, quota_uses })?;
                    self.link_changed(cx, partner);
                }
                Ok(NextStep::Wait(partner, AwaitedEvent::Deregistered))
            }
            OperatorCommand::Delete(name) => {
                let partner = self.managed_partner(&name)?;
                let LinkState { interconnect, quota_uses, .. } = &mut *self.links;
                interconnect.delete(&partner, &RunningContracts { ours, quota_uses })?;
                self.link_removed(cx, &partner);
                if self.partners.get_live(&partner).is_some() {
                    self.set_state(cx, &partner.to_string(), PartnerState::Removed)?;
                }
                Ok(DONE)
            }
            OperatorCommand::ListBlockers(name) => {
                let partner = self.managed_partner(&name)?;
                let LinkState { interconnect, quota_uses, .. } = &*self.links;
                let plan = interconnect.removal_blockers(&partner, &RunningContracts { ours, quota_uses })?;
                Ok(NextStep::Done(CommandResult::Plan(plan)))
            }
            OperatorCommand::Share { zone, partner, quota } => {
                let partner = self.managed_partner(&partner)?;
                self.share_zones(&[(zone, quota)], &partner, &context.offers)?;
                self.send_zone_change(cx, partner)
            }
            OperatorCommand::ShareAll { partner, limit } => {
                let partner = self.managed_partner(&partner)?;
                self.share_all_zones(&partner, limit.as_ref(), &context.offers)?;
                self.send_zone_change(cx, partner)
            }
            OperatorCommand::UnshareAll(partner) => {
                let partner = self.managed_partner(&partner)?;
                let LinkState { interconnect, quota_uses, .. } = &mut *self.links;
                let result = interconnect.unshare_all(&partner, &RunningContracts { ours, quota_uses });
                self.link_changed(cx, partner);
                result?;
                self.send_zone_change(cx, partner)
            }
            OperatorCommand::Unshare { zone, partner } => {
                let partner = self.managed_partner(&partner)?;
                let LinkState { interconnect, quota_uses, .. } = &mut *self.links;
                interconnect.unshare(&zone, &partner, &RunningContracts { ours, quota_uses })?;
                self.send_zone_change(cx, partner)
            }
            OperatorCommand::ShareWithFederation { zone, federation, limit } => {
                self.share_with_federation(cx, zone, federation, limit).map(|()| DONE)
            }
            OperatorCommand::UnshareFromFederation { zone, federation } => {
                self.unshare_from_federation(cx, zone, federation).map(|()| DONE)
            }
            OperatorCommand::RegisterZone { zone, partner } => {
                let partner = self.managed_partner(&partner)?;
                if self.edge_phase(&partner, Some(&zone)) != Phase::Registering {
                    self.links.interconnect.register_zone(&zone, &partner, request)?;
                    self.link_changed(cx, partner);
                }
                Ok(NextStep::Wait(partner, AwaitedEvent::Zone(zone)))
            }
            OperatorCommand::DeregisterZone { zone, partner } => {
                let partner = self.managed_partner(&partner)?;
                if self.edge_phase(&partner, Some(&zone)) != Phase::Deregistering {
                    let LinkState { interconnect, quota_uses, .. } = &mut *self.links;
                    interconnect.deregister_zone(&zone, &partner, &RunningContracts { ours, quota_uses })?;
                    self.link_changed(cx, partner);
                }
                Ok(NextStep::Wait(partner, AwaitedEvent::NoZone(zone)))
            }
            OperatorCommand::Lend { zone, to, limit, ttl } => {
                let id = self.provide_loan_zone(cx, &zone)?;
                self.lend(cx, &id, to, (limit, ttl), &context.offers).map(invited)
            }
            OperatorCommand::EndLoan { zone, to } => {
                Ok(NextStep::Done(CommandResult::Plan(self.end_loan(cx, &zone, to.as_deref())?)))
            }
            OperatorCommand::Borrow(name) => {
                let partner = self.managed_partner(&name)?;
                self.borrow_from(cx, partner)?;
                Ok(NextStep::Wait(partner, AwaitedEvent::Registered))
            }
            OperatorCommand::ReplaceBorrower { zone, name } => self.replace_borrower(cx, &name, &zone).map(|()| DONE),
            OperatorCommand::Reply(token, name) => self.reply(cx, &token, name).map(Some).map(invited),
            OperatorCommand::Rejoin(token) => self.rejoin(cx, ticket, &token).map(|()| NextStep::Meet),
            OperatorCommand::FoundPool(name) => self.found_pool(cx, name).map(|()| DONE),
            OperatorCommand::InviteToPool { pool, name, ttl } => self.invite_to_pool(cx, pool, name, ttl).map(invited),
            OperatorCommand::ReplaceInPool { pool, name } => self.replace_in_pool(cx, pool, &name).map(|()| DONE),
            OperatorCommand::UninviteFromPool { pool, name } => self.uninvite_from_pool(cx, pool, &name).map(|()| DONE),
            OperatorCommand::LendToPool { zone, pool, limit } => {
                self.lend_to_pool(cx, &zone, pool, limit).map(|()| DONE)
            }
            OperatorCommand::SignUsage => {
                self.sign_usage(cx, Some(ticket));
                Ok(NextStep::Meet)
            }
        }
    }

    /// Creates the secret with which planned domains connect to this one.
    fn make_secret(&mut self, cx: &mut Context<'_>) -> Result<NextStep, Refusal> {
        if self.links.interconnect.federator().is_none() {
            return Err(Refusal::new(
                Code::NotFound,
                "this domain has no description for partners to see yet: set one first with `tombolo federator set`",
            ));
        }
        let secret: [u8; 16] = self.rng.bytes();
        self.links.secret = Some(Digest::of(&secret));
        self.keep_federator(cx);
        Ok(NextStep::Done(CommandResult::Secret(secret)))
    }

    /// Creates a zone that no partner has.
    pub(super) fn create_zone(&mut self, cx: &mut Context<'_>, zone: &Zone) -> Result<(), Refusal> {
        zone.info.validate()?;
        if let Some(supernode) = self.supernode_of_zone(&zone.info.id) {
            let text = format!("zone {} already exists at supernode {supernode}", zone.info.id);
            return Err(Refusal::new(Code::Malformed, text));
        }
        if self.links.interconnect.zones().count() >= MAX_ZONES {
            return Err(Refusal::new(Code::TooLarge, format!("too many zones: the limit is {MAX_ZONES}")));
        }
        self.links.interconnect.create_zone(zone.clone())?;
        cx.emit(Effect::Keep(record::zone(&zone.info.id, Some(zone))));
        self.schedule_update(cx.now, None);
        Ok(())
    }

    /// Deletes a zone that nobody uses.
    fn delete_zone(&mut self, cx: &mut Context<'_>, zone: &ZoneId) -> Result<NextStep, Refusal> {
        self.links.interconnect.delete_zone(zone)?;
        let mut shares = self.links.federation_shares.clone();
        shares.retain(|(shared, _), _| shared != zone);
        self.set_federation_shares(cx, shares);
        cx.emit(Effect::Keep(record::zone(zone, None)));
        self.schedule_update(cx.now, None);
        Ok(DONE)
    }

    /// Plans a partnership, without contacting the domain.
    fn plan_partner(
        &mut self,
        cx: &mut Context<'_>,
        name: &str,
        domain: DomainKey,
        dial: PartnerContact,
    ) -> Result<NextStep, Refusal> {
        if domain == self.acting_domain()?.key {
            return Err(Refusal::new(Code::Malformed, "a domain cannot be its own partner"));
        }
        self.check_name(&local_name(name), Some(&domain))?;
        self.check_home(&domain)?;
        self.links.interconnect.plan(domain, name, run_number(cx.now))?;
        self.links.interconnect.dial(&domain, Some(dial))?;
        self.link_changed(cx, domain);
        Ok(DONE)
    }

    /// Plans a partnership with a domain that uses HTTP.
    pub(super) fn plan_http_partner(
        &mut self,
        cx: &mut Context<'_>,
        name: &str,
        domain: DomainKey,
        web: HttpPartner,
    ) -> Result<(), Refusal> {
        self.check_name(&local_name(name), Some(&domain))?;
        self.links.interconnect.plan(domain, name, run_number(cx.now))?;
        if let Err(error) = self.links.interconnect.web(&domain, web) {
            self.links.interconnect.drop_link(&domain);
            return Err(error.into());
        }
        self.link_changed(cx, domain);
        Ok(())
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
            (OperatorCommand::Plan { dial, .. }, _) if is_planned => {
                self.links.interconnect.dial(&domain, Some(dial))?;
            }
            (OperatorCommand::PlanHttp { web, .. }, Some(known)) => {
                self.links.interconnect.web(&domain, known.added_again(web))?;
            }
            (plan, _) => drop(self.execute(cx, ticket, plan, &CommandContext::default())?),
        }
        self.link_changed(cx, domain);
        self.register(cx, ticket, &local, request)
    }

    /// Replaces the secret of a planned domain, and tries it.
    fn set_secret(&mut self, cx: &mut Context<'_>, partner: &str, secret: [u8; 16]) -> Result<NextStep, Refusal> {
        let partner = self.managed_partner(partner)?;
        // Once the domains are partners, the secret is no longer needed.
        if let Some(dial) = self.interconnect().link(&partner).and_then(|link| link.dial().cloned()) {
            self.links.interconnect.dial(&partner, Some(PartnerContact { secret, ..dial }))?;
            self.link_changed(cx, partner);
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
            self.links.interconnect.dial(&domain, Some(dial))?;
            self.link_changed(cx, domain);
        } else {
            self.plan_partner(cx, name, domain, dial)?;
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
        let partner = self.managed_partner(name)?;
        let is_met = self.partners.get_live(&partner).is_some();
        let dial = self.links.interconnect.link(&partner).and_then(|link| link.dial().cloned());
        if dial.as_ref().is_some_and(|dial| dial.secret == NO_SECRET) {
            let text = format!("{name} has not approved the partnership request yet");
            return Err(Refusal::new(Code::Unavailable, text));
        }
        let uses_http = self.interconnect().uses_http(&partner);
        if dial.is_none() && !is_met && !uses_http {
            // Addresses and secrets of planned domains are not replicated between supernodes.
            let text = format!(
                "this supernode has taken over partner {name} but doesn't know the partner's address: remove the partner with \
                 'tombolo partner remove {name} --force-local', and add it again with 'tombolo partner plan'"
            );
            return Err(Refusal::new(Code::Unavailable, text));
        }
        // If the partner has not confirmed an earlier request yet, the operator waits for that one.
        if self.edge_phase(&partner, None) != Phase::Registering {
            self.links.interconnect.register(&partner, request)?;
            self.link_changed(cx, partner);
        }
        if dial.is_some() && !is_met {
            self.contact_planned(cx, Some(ticket), partner)?;
            return Ok(NextStep::Meet);
        }
        Ok(NextStep::Wait(partner, AwaitedEvent::Registered))
    }

    /// Changes how to reach an HTTP partner. `what` names the changed part, for the refusal if it uses no HTTP.
    fn change_http_partner(
        &mut self,
        cx: &mut Context<'_>,
        name: &str,
        what: &str,
        change: impl FnOnce(HttpPartner) -> HttpPartner,
    ) -> Result<NextStep, Refusal> {
        let partner = self.managed_partner(name)?;
        let Some(web) = self.interconnect().link(&partner).and_then(|link| link.web().cloned()) else {
            let text = format!("partner {name} does not use HTTP and has no {what}");
            return Err(Refusal::new(Code::Malformed, text));
        };
        self.links.interconnect.web(&partner, change(web))?;
        self.links.reset_failures(&partner);
        self.links.forget_connection_trouble(&partner);
        self.link_changed(cx, partner);
        Ok(DONE)
    }

    fn describe_self(&mut self, cx: &mut Context<'_>, own: &Domain, federator: Federator) -> Result<NextStep, Refusal> {
        federator.validate()?;
        if federator.id.as_str() != own.key.to_string() {
            return Err(Refusal::new(
                Code::Malformed,
                format!("the description has the wrong id: the federation id of this domain is {}", own.key),
            ));
        }
        self.links.interconnect.describe(federator);
        self.keep_federator(cx);
        let partners: Vec<DomainKey> = self.links.interconnect.links().map(|(partner, _)| *partner).collect();
        for partner in partners {
            self.link_changed(cx, partner);
        }
        Ok(DONE)
    }

    pub(super) fn keep_federator(&self, cx: &mut Context<'_>) {
        let secret = self.links.secret;
        let federator = self.links.interconnect.federator().cloned();
        let record = federator.map(|federator| FederatorRecord { federator, secret });
        cx.emit(Effect::Keep(record::interconnect(record::FEDERATOR, b"", record.as_ref())));
    }

    /// Sends the change after a zone was shared or unshared. A planned domain receives it once the two are partners.
    fn send_zone_change(&mut self, cx: &mut Context<'_>, partner: DomainKey) -> Result<NextStep, Refusal> {
        self.link_changed(cx, partner);
        let uses_http = self.interconnect().uses_http(&partner);
        let is_met = self.partners.get_live(&partner).is_some() || uses_http;
        Ok(if is_met { NextStep::Wait(partner, AwaitedEvent::Acknowledged) } else { DONE })
    }

    /// Returns the phase of this domain's access to a partner, or to one of its zones.
    fn edge_phase(&self, partner: &DomainKey, zone: Option<&ZoneId>) -> Phase {
        self.interconnect().link(partner).map_or(Phase::Planned, |link| match zone {
            Some(zone) => link.registration(Role::Consumer, zone),
            None => link.federation(Role::Consumer),
        })
    }

    /// Returns the partner with this name, if the two domains have connected over the protocol between nodes.
    pub(super) fn connected_partner(&self, name: &str) -> Result<DomainKey, Refusal> {
        let planned = self.interconnect().named(name).filter(|domain| self.partners.get_live(domain).is_none());
        let Some(link) = planned.and_then(|domain| self.interconnect().link(&domain)) else {
            return self.partners.find(name);
        };
        let why = if link.web().is_some() { "uses HTTP and has no nodes" } else { "has not connected yet" };
        Err(Refusal::new(Code::Unavailable, format!("partner {name} {why}")))
    }

    /// Returns the partner with this local name or key, if this supernode manages it.
    pub(super) fn managed_partner(&self, name: &str) -> Result<DomainKey, Refusal> {
        let links = &self.links.interconnect;
        if let Some(partner) = links.named(name) {
            return Ok(partner);
        }
        let domain = self.partners.find(name)?;
        self.check_home(&domain)?;
        if links.link(&domain).is_none() {
            let text = format!("partner {name} is managed by another supernode, which this one has not heard from yet");
            return Err(Refusal::new(Code::Unavailable, text));
        }
        Ok(domain)
    }

    /// Returns this node's contracts with partners.
    fn uses(&self, uses: &[UsedContract]) -> Vec<(DomainKey, Option<ZoneId>, ContractId)> {
        let partner = |used: &UsedContract| self.foreign.get(&used.seller).map(|foreign| foreign.domain);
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
        self.acting_domain()?;
        let ours = self.uses(uses);
        let context = self.links.interconnect.named(name).or_else(|| self.partners.find(name).ok());
        if let Some(partner) = context.as_ref().filter(|_| !force) {
            self.check_home(partner)?;
        }
        if let Some(partner) = context.filter(|partner| self.links.interconnect.link(partner).is_some()) {
            let LinkState { interconnect, quota_uses, .. } = &mut *self.links;
            let uses_http = interconnect.uses_http(&partner);
            if force {
                interconnect.drop_link(&partner);
            } else if uses_http {
                // Nobody would tell an HTTP partner about the removal, so neither may use the other.
                interconnect.delete(&partner, &RunningContracts { ours, quota_uses })?;
            } else {
                interconnect.end_partnership_link(&partner, &RunningContracts { ours, quota_uses })?;
            }
            self.link_removed(cx, &partner);
            if self.partners.get_live(&partner).is_none() {
                return Ok(CommandResponse::Operated(CommandResult::Done));
            }
        }
        self.set_state(cx, name, PartnerState::Removed)
    }
}
