//! The operator's commands for zones and relationships, at a supernode.
//!
//! The argument `ours` is the list of contracts that this node has bought from partners. Such contracts block the
//! commands that would take their zone away.

use kernel::{ContractId, Digest, DomainKey};
use rear_proto::{
    Code, Refusal,
    flavour::Domain,
    limits::MAX_ZONES,
    operator::{Description, Federator, Zone, ZoneId, ZoneRequestNumber},
    partner::PartnerToken,
};

use super::{Zones, relationships::run_number, waiting::AwaitedEvent};
use crate::{
    commands::CommandResult,
    env::Env,
    interconnect::{CommandError, ContractLookup, HttpPartner, PartnerContact, Phase, Role, Side, local_name},
    messages::{CommandResponse, Context, Effect},
    partners::Partners,
    quota_use::QuotaTable,
    record::{self, FederatorRecord},
    secrets::NO_SECRET,
    view::DomainView,
};

/// The contracts in the zones of both sides.
struct RunningContracts<'a> {
    /// This domain's contracts in partners' zones, as Contract and Discovery have reported them.
    ours: OwnContracts,
    /// The use of quotas, which shows the partners' contracts in this domain's zones.
    quota_uses: &'a QuotaTable,
}

impl ContractLookup for RunningContracts<'_> {
    fn contracts(&self, partner: &DomainKey, by: Side, zone: &ZoneId) -> Vec<ContractId> {
        match by {
            Side::Ours => {
                let mut contracts = Vec::new();
                for (seller, known_zone, contract) in &self.ours {
                    // A contract whose zone is unknown may be in this zone, so count it.
                    if seller == partner && known_zone.as_ref().is_none_or(|known_zone| known_zone == zone) {
                        contracts.push(*contract);
                    }
                }
                contracts
            }
            Side::Theirs => self.quota_uses.of(*partner, zone).map(|(contract, _)| contract).collect(),
        }
    }
}

/// How a command continues.
pub(crate) enum NextStep {
    /// The command is finished.
    Done(CommandResult),
    /// The operator waits until this event has happened in the relationship with this partner.
    Wait(DomainKey, AwaitedEvent),
    /// The operator gets the result when the other nodes have responded.
    Meet,
    /// The command is finished, and has created an invitation.
    Invited(Box<PartnerToken>),
    /// The command is finished, with this response.
    Respond(Box<CommandResponse>),
}

/// The command is finished, and has no result.
pub(crate) const DONE: NextStep = NextStep::Done(CommandResult::Done);

/// This node's contracts as a buyer, each with its partner, and its zone if that is known.
pub(crate) type OwnContracts = Vec<(DomainKey, Option<ZoneId>, ContractId)>;

impl Zones {
    /// Deletes this domain's description, and its secret.
    pub(crate) fn delete_description(&mut self, cx: &mut Context<'_>) -> Result<NextStep, Refusal> {
        self.interconnect.undescribe()?;
        self.secret = None;
        self.keep_federator(cx);
        Ok(DONE)
    }

    /// Stores the operator's own description of a planned partner.
    pub(crate) fn set_planned_description(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: String,
        description: Box<Description>,
    ) -> Result<NextStep, Refusal> {
        let partner = self.managed_partner(view, &partner)?;
        self.interconnect.relationship_mut(&partner)?.planned_description = Some(description);
        self.relationship_changed(cx, env, view, partner);
        Ok(DONE)
    }

    /// Gives up access to a partner's zones.
    pub(crate) fn deregister(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        name: String,
        ours: OwnContracts,
    ) -> Result<NextStep, Refusal> {
        let partner = self.managed_partner(view, &name)?;
        // If the partner has not confirmed an earlier deregistration yet, the operator waits for that one.
        if self.access_phase(&partner) != Phase::Deregistering {
            let contracts = RunningContracts { ours, quota_uses: &self.quota_uses };
            self.interconnect.deregister(&partner, &contracts)?;
            self.relationship_changed(cx, env, view, partner);
        }
        Ok(NextStep::Wait(partner, AwaitedEvent::Deregistered))
    }

    /// Lists everything that blocks the removal of a partner.
    pub(crate) fn list_blockers(
        &self,
        view: DomainView<'_>,
        name: String,
        ours: OwnContracts,
    ) -> Result<NextStep, Refusal> {
        let partner = self.managed_partner(view, &name)?;
        let contracts = RunningContracts { ours, quota_uses: &self.quota_uses };
        let plan = self.interconnect.removal_blockers(&partner, &contracts)?;
        Ok(NextStep::Done(CommandResult::Plan(plan)))
    }

    /// Stops sharing all zones with a partner.
    pub(crate) fn unshare_all(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: String,
        ours: OwnContracts,
    ) -> Result<NextStep, Refusal> {
        let partner = self.managed_partner(view, &partner)?;
        let contracts = RunningContracts { ours, quota_uses: &self.quota_uses };
        let result = self.interconnect.unshare_all(&partner, &contracts);
        // The relationship changes even if the command is refused, because the unused zones are unshared anyway.
        self.relationship_changed(cx, env, view, partner);
        result?;
        self.send_zone_change(cx, env, view, partner)
    }

    /// Stops sharing a zone with a partner.
    pub(crate) fn unshare(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: ZoneId,
        partner: String,
        ours: OwnContracts,
    ) -> Result<NextStep, Refusal> {
        let partner = self.managed_partner(view, &partner)?;
        let contracts = RunningContracts { ours, quota_uses: &self.quota_uses };
        self.interconnect.unshare(&zone, &partner, &contracts)?;
        self.send_zone_change(cx, env, view, partner)
    }

    /// Requests the use of a partner's zone.
    pub(crate) fn register_zone(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: ZoneId,
        partner: String,
        request: ZoneRequestNumber,
    ) -> Result<NextStep, Refusal> {
        let partner = self.managed_partner(view, &partner)?;
        // If the partner has not answered an earlier request yet, the operator waits for that one.
        if self.zone_phase(&partner, &zone) != Phase::Registering {
            self.interconnect.register_zone(&zone, &partner, request)?;
            self.relationship_changed(cx, env, view, partner);
        }
        Ok(NextStep::Wait(partner, AwaitedEvent::Zone(zone)))
    }

    /// Gives up the use of a partner's zone.
    pub(crate) fn deregister_zone(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: ZoneId,
        partner: String,
        ours: OwnContracts,
    ) -> Result<NextStep, Refusal> {
        let partner = self.managed_partner(view, &partner)?;
        if self.zone_phase(&partner, &zone) != Phase::Deregistering {
            let contracts = RunningContracts { ours, quota_uses: &self.quota_uses };
            self.interconnect.deregister_zone(&zone, &partner, &contracts)?;
            self.relationship_changed(cx, env, view, partner);
        }
        Ok(NextStep::Wait(partner, AwaitedEvent::NoZone(zone)))
    }

    /// Deletes the relationship with a partner, if nothing is left between the two domains.
    pub(crate) fn delete_relationship(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        ours: OwnContracts,
    ) -> Result<(), Refusal> {
        self.interconnect.delete(&partner, &RunningContracts { ours, quota_uses: &self.quota_uses })?;
        self.relationship_removed(cx, env, view, &partner);
        Ok(())
    }

    /// Creates the secret with which planned domains connect to this domain. Only the secret's digest is stored.
    pub(crate) fn make_secret(&mut self, cx: &mut Context<'_>, env: &mut Env) -> Result<NextStep, Refusal> {
        if self.interconnect.federator().is_none() {
            return Err(Refusal::new(
                Code::NotFound,
                "this domain has no description for partners to see yet: set one first with `tombolo federator set`",
            ));
        }
        let secret: [u8; 16] = env.rng.bytes();
        self.secret = Some(Digest::of(&secret));
        self.keep_federator(cx);
        Ok(NextStep::Done(CommandResult::Secret(secret)))
    }

    /// Creates a zone, without sharing it with any partner.
    pub(crate) fn create_zone(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: &Zone,
    ) -> Result<(), Refusal> {
        zone.info.validate()?;
        if let Some(supernode) = view.replicas.supernode_of_zone(view.own_domain, &zone.info.id) {
            let text = format!("zone {} already exists at supernode {supernode}", zone.info.id);
            return Err(Refusal::new(Code::Malformed, text));
        }
        if self.interconnect.zones().count() >= MAX_ZONES {
            return Err(Refusal::new(Code::TooLarge, format!("too many zones: the limit is {MAX_ZONES}")));
        }

        self.interconnect.create_zone(zone.clone())?;
        cx.emit(Effect::Keep(record::zone(&zone.info.id, Some(zone))));
        self.schedule_update(env, view, cx.now, None);
        Ok(())
    }

    /// Deletes a zone that nobody uses.
    pub(crate) fn delete_zone(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        zone: &ZoneId,
    ) -> Result<NextStep, Refusal> {
        self.interconnect.delete_zone(zone)?;
        let mut shares = self.federation_shares.clone();
        shares.retain(|(shared, _), _| shared != zone);
        self.set_federation_shares(cx, env, view, shares);
        cx.emit(Effect::Keep(record::zone(zone, None)));
        self.schedule_update(env, view, cx.now, None);
        Ok(DONE)
    }

    /// Plans a partnership, without contacting the domain.
    pub(crate) fn plan_partner(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        name: &str,
        domain: DomainKey,
        dial: PartnerContact,
    ) -> Result<NextStep, Refusal> {
        if domain == view.own_domain.acting_domain()?.key {
            return Err(Refusal::new(Code::Malformed, "a domain cannot be its own partner"));
        }
        view.partners.check_name(view.own_domain, &self.interconnect, &local_name(name), Some(&domain))?;
        view.replicas.check_home(view.own_domain, &self.interconnect, &domain)?;

        self.interconnect.plan(domain, name, run_number(cx.now))?;
        self.interconnect.dial(&domain, Some(dial))?;
        self.relationship_changed(cx, env, view, domain);
        Ok(DONE)
    }

    /// Plans a partnership with a domain that uses HTTP.
    pub(crate) fn plan_http_partner(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        name: &str,
        domain: DomainKey,
        web: HttpPartner,
    ) -> Result<(), Refusal> {
        view.partners.check_name(view.own_domain, &self.interconnect, &local_name(name), Some(&domain))?;
        self.interconnect.plan(domain, name, run_number(cx.now))?;
        if let Err(error) = self.interconnect.web(&domain, web) {
            // Undo the plan, so that a refused command leaves no relationship behind.
            self.interconnect.drop_relationship(&domain);
            return Err(error.into());
        }
        self.relationship_changed(cx, env, view, domain);
        Ok(())
    }

    /// Changes how to reach a planned domain. The caller must call `relationship_changed` afterwards.
    pub(crate) fn set_contact(&mut self, domain: DomainKey, contact: PartnerContact) -> Result<(), CommandError> {
        self.interconnect.dial(&domain, Some(contact))
    }

    /// Changes how to reach an HTTP partner. The caller must call `relationship_changed` afterwards.
    pub(crate) fn set_http_contact(&mut self, domain: DomainKey, web: HttpPartner) -> Result<(), CommandError> {
        self.interconnect.web(&domain, web)
    }

    /// Requests access to a partner's zones.
    ///
    /// Returns `true` if the other domain is only planned, so that the caller must first make it a partner.
    pub(crate) fn request_access(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        name: &str,
        request: ZoneRequestNumber,
    ) -> Result<bool, Refusal> {
        let is_partner = view.partners.get_live(&partner).is_some();
        let dial = self.interconnect.relationship(&partner).and_then(|relationship| relationship.dial().cloned());
        if dial.as_ref().is_some_and(|dial| dial.secret == NO_SECRET) {
            let text = format!("{name} has not approved the partnership request yet");
            return Err(Refusal::new(Code::Unavailable, text));
        }
        let uses_http = self.interconnect.uses_http(&partner);
        if dial.is_none() && !is_partner && !uses_http {
            // Addresses and secrets of planned domains are not replicated between supernodes.
            let text = format!(
                "this supernode has taken over partner {name} but doesn't know the partner's address: remove the partner with \
                 'tombolo partner remove {name} --force-local', and add it again with 'tombolo partner plan'"
            );
            return Err(Refusal::new(Code::Unavailable, text));
        }

        // If the partner has not confirmed an earlier request yet, the operator waits for that one.
        if self.access_phase(&partner) != Phase::Registering {
            self.interconnect.register(&partner, request)?;
            self.relationship_changed(cx, env, view, partner);
        }
        Ok(dial.is_some() && !is_partner)
    }

    /// Changes how to reach an HTTP partner.
    ///
    /// `what` names the changed detail, for the refusal in case the partner doesn't use HTTP.
    pub(crate) fn change_http_partner(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        name: &str,
        what: &str,
        change: impl FnOnce(HttpPartner) -> HttpPartner,
    ) -> Result<NextStep, Refusal> {
        let partner = self.managed_partner(view, name)?;
        let Some(web) = self.interconnect.relationship(&partner).and_then(|relationship| relationship.web().cloned())
        else {
            let text = format!("partner {name} does not use HTTP and has no {what}");
            return Err(Refusal::new(Code::Malformed, text));
        };
        self.interconnect.web(&partner, change(web))?;

        // The change may have fixed the cause of earlier failures, so try again without the usual pause.
        self.reset_failures(&partner);
        self.forget_connection_trouble(&partner);
        self.relationship_changed(cx, env, view, partner);
        Ok(DONE)
    }

    /// Sets this domain's description of itself, and sends the description to all partners.
    pub(crate) fn describe_self(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        own: &Domain,
        federator: Federator,
    ) -> Result<NextStep, Refusal> {
        federator.validate()?;
        if federator.id.as_str() != own.key.to_string() {
            return Err(Refusal::new(
                Code::Malformed,
                format!("the description has the wrong id: the federation id of this domain is {}", own.key),
            ));
        }

        self.interconnect.describe(federator);
        self.keep_federator(cx);
        let partners: Vec<DomainKey> = self.interconnect.relationships().map(|(partner, _)| *partner).collect();
        for partner in partners {
            self.relationship_changed(cx, env, view, partner);
        }
        Ok(DONE)
    }

    /// Stores this domain's description and the digest of its secret, or deletes the row if there is no description.
    pub(super) fn keep_federator(&self, cx: &mut Context<'_>) {
        let secret = self.secret;
        let federator = self.interconnect.federator().cloned();
        let record = federator.map(|federator| FederatorRecord { federator, secret });
        cx.emit(Effect::Keep(record::interconnect(record::FEDERATOR, b"", record.as_ref())));
    }

    /// Sends a partner the change after a zone was shared or unshared.
    ///
    /// A planned domain only receives the change once it has become a partner, so the operator doesn't wait for it.
    pub(crate) fn send_zone_change(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
    ) -> Result<NextStep, Refusal> {
        self.relationship_changed(cx, env, view, partner);
        let can_be_told = view.partners.get_live(&partner).is_some() || self.interconnect.uses_http(&partner);
        if can_be_told { Ok(NextStep::Wait(partner, AwaitedEvent::Acknowledged)) } else { Ok(DONE) }
    }

    /// Returns the phase of this domain's access to a partner's zones.
    fn access_phase(&self, partner: &DomainKey) -> Phase {
        self.interconnect
            .relationship(partner)
            .map_or(Phase::Planned, |relationship| relationship.federation(Role::Borrower))
    }

    /// Returns the phase of this domain's registration of a partner's zone.
    fn zone_phase(&self, partner: &DomainKey, zone: &ZoneId) -> Phase {
        self.interconnect
            .relationship(partner)
            .map_or(Phase::Planned, |relationship| relationship.registration(Role::Borrower, zone))
    }

    /// Returns the partner with this name, if the two domains have connected over the protocol between nodes.
    pub(crate) fn connected_partner(&self, partners: &Partners, name: &str) -> Result<DomainKey, Refusal> {
        // `find` doesn't know the partners that only have a relationship, and would claim that they don't exist.
        if let Some(domain) = self.interconnect.named(name)
            && partners.get_live(&domain).is_none()
            && let Some(relationship) = self.interconnect.relationship(&domain)
        {
            let why = if relationship.web().is_some() { "uses HTTP and has no nodes" } else { "has not connected yet" };
            return Err(Refusal::new(Code::Unavailable, format!("partner {name} {why}")));
        }
        partners.find(name)
    }

    /// Returns the partner with this local name or key, if this supernode manages it.
    pub(crate) fn managed_partner(&self, view: DomainView<'_>, name: &str) -> Result<DomainKey, Refusal> {
        if let Some(partner) = self.interconnect.named(name) {
            return Ok(partner);
        }
        let domain = view.partners.find(name)?;
        view.replicas.check_home(view.own_domain, &self.interconnect, &domain)?;
        if self.interconnect.relationship(&domain).is_none() {
            let text = format!("partner {name} is managed by another supernode, which this one has not heard from yet");
            return Err(Refusal::new(Code::Unavailable, text));
        }
        Ok(domain)
    }

    /// Deletes the relationship with a partner, unless either side has registered or uses a zone.
    pub(crate) fn end_relationship(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        ours: OwnContracts,
    ) -> Result<(), Refusal> {
        self.interconnect.end_partnership(&partner, &RunningContracts { ours, quota_uses: &self.quota_uses })?;
        self.relationship_removed(cx, env, view, &partner);
        Ok(())
    }
}
