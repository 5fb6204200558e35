//! Changes to zones and relationships, and the conditions under which each is refused.

use std::collections::BTreeSet;

use kernel::{ContractId, DomainKey};
use rear_proto::{
    Code,
    operator::{Federator, Origin, Zone, ZoneId, ZoneRequestNumber, ZoneResponse},
};

use super::{
    CommandError, HttpPartner, Interconnect, Obstacle, PartnerContact, Phase, Relationship, Role, Side, local_name,
};

/// Provides the contracts that run in zones.
pub trait ContractLookup {
    /// Returns the contracts that the side `by` has bought in a zone of the other side.
    fn contracts(&self, partner: &DomainKey, by: Side, zone: &ZoneId) -> Vec<ContractId>;
}

impl Interconnect {
    // -- the domain itself ------------------------------------------------------------------------------

    /// Sets the domain's description, and adds the description to the statements to all partners.
    pub fn describe(&mut self, federator: Federator) {
        for relationship in self.relationships.values_mut() {
            relationship.update_statement(|ours| ours.federator = Some(federator.clone()));
        }
        self.federator = Some(federator);
    }

    /// Deletes the domain's description.
    ///
    /// # Errors
    /// While there are partners.
    pub fn undescribe(&mut self) -> Result<(), CommandError> {
        if self.federator.is_none() {
            return Err(CommandError::refused(Code::NotFound, "this domain has no description"));
        }
        let obstacles = self
            .relationships
            .values()
            .map(|relationship| Obstacle::Partner { partner: relationship.name.clone() })
            .collect();
        check_unblocked("cannot delete this domain's description".to_owned(), obstacles)?;
        self.federator = None;
        Ok(())
    }

    /// Creates a zone. Repeating it changes nothing.
    ///
    /// # Errors
    /// When there is a different zone with this name.
    pub fn create_zone(&mut self, zone: Zone) -> Result<(), CommandError> {
        match self.zones.get(&zone.info.id) {
            Some(known) if *known == zone => Ok(()),
            Some(_) => {
                let text = format!("a different zone {} already exists", zone.info.id);
                Err(CommandError::refused(Code::Malformed, text))
            }
            None => {
                self.zones.insert(zone.info.id.clone(), zone);
                Ok(())
            }
        }
    }

    /// Deletes a zone.
    ///
    /// # Errors
    /// While it is shared with a partner, or granted to one.
    pub fn delete_zone(&mut self, id: &ZoneId) -> Result<(), CommandError> {
        self.find_zone(id)?;

        // The registrations come first, because a zone can't be unshared while it is registered.
        let mut obstacles = Vec::new();
        for relationship in self.relationships.values().filter(|relationship| relationship.is_granted(id)) {
            obstacles.push(relationship.registration_obstacle(Side::Theirs, id));
        }
        for relationship in self.relationships.values().filter(|relationship| relationship.is_shared(id)) {
            obstacles.push(Obstacle::Share { partner: relationship.name.clone(), zone: id.clone() });
        }
        check_unblocked(format!("cannot delete zone {id}"), obstacles)?;

        self.zones.remove(id);
        Ok(())
    }

    fn find_zone(&self, id: &ZoneId) -> Result<&Zone, CommandError> {
        self.zones.get(id).ok_or_else(|| CommandError::refused(Code::NotFound, format!("there is no zone {id}")))
    }

    // -- partners ---------------------------------------------------------------------------------------

    /// Plans a partnership, without contacting the partner.
    ///
    /// `written` is the partner's name as the operator has written it, which may have capitals and underscores.
    ///
    /// # Errors
    /// When there is a partner with this key or name.
    pub fn plan(&mut self, partner: DomainKey, written: &str, run: u32) -> Result<(), CommandError> {
        let name = local_name(written);
        if let Some(relationship) = self.relationships.get(&partner) {
            let text = format!("the domain is already a partner, named '{}'", relationship.name);
            return Err(CommandError::refused(Code::Malformed, text));
        }
        if self.relationships.values().any(|relationship| relationship.name == name) {
            return Err(CommandError::refused(Code::Malformed, format!("there is already a partner '{name}'")));
        }

        // The partner may remember the statements of a deleted relationship, and would ignore any statement that is not newer.
        let run = run.max(self.next_run);
        let written_name = if written == name { None } else { Some(written.to_owned()) };
        let relationship = Relationship::new(name, run, self.federator.clone());
        self.relationships.insert(partner, Relationship { written_name, ..relationship });
        Ok(())
    }

    /// Requests access to a partner's zones.
    ///
    /// # Errors
    /// When access is already requested.
    pub fn register(&mut self, partner: &DomainKey, request: ZoneRequestNumber) -> Result<(), CommandError> {
        let relationship = self.relationship_mut(partner)?;
        if relationship.ours.registers.is_some() {
            let text = format!("this domain is already registered with {}", relationship.name);
            return Err(CommandError::refused(Code::Malformed, text));
        }
        relationship.update_statement(|ours| ours.registers = Some(request));
        Ok(())
    }

    /// Gives up access to a partner's zones.
    ///
    /// # Errors
    /// When access was not requested, or while any of the partner's zones is registered.
    pub fn deregister(&mut self, partner: &DomainKey, uses: &dyn ContractLookup) -> Result<(), CommandError> {
        let relationship = self.relationship_mut(partner)?;
        if relationship.ours.registers.is_none() {
            let text = format!("this domain is not registered with {}", relationship.name);
            return Err(CommandError::refused(Code::NotFound, text));
        }

        let mut obstacles = Vec::new();
        for zone in relationship.requested_zones() {
            obstacles.extend(relationship.zone_obstacles(partner, Side::Ours, &zone, uses));
        }
        check_unblocked(format!("cannot deregister from {}", relationship.name), obstacles)?;

        relationship.update_statement(|ours| {
            ours.registers = None;
            // The remaining requests were refused. They must not be granted if this domain registers again.
            ours.wants.clear();
        });
        Ok(())
    }

    /// Removes a partner. Shared zones do not block this: without access, the partner can't use them.
    ///
    /// # Errors
    /// While one side has access to the other's zones.
    pub fn delete(&mut self, partner: &DomainKey, uses: &dyn ContractLookup) -> Result<(), CommandError> {
        let relationship = self.relationship_mut(partner)?;
        check_unblocked(
            format!("cannot delete partner {}", relationship.name),
            relationship.all_obstacles(partner, uses),
        )?;
        self.drop_relationship(partner);
        Ok(())
    }

    /// Sets how to reach a partner that this domain has not connected to yet.
    ///
    /// # Errors
    /// When there is no such partner.
    pub fn dial(&mut self, partner: &DomainKey, dial: Option<PartnerContact>) -> Result<(), CommandError> {
        self.relationship_mut(partner)?.dial = dial;
        Ok(())
    }

    /// Sets how to reach an HTTP partner.
    ///
    /// # Errors
    /// When there is no such partner, or another partner has the same certificate.
    pub fn web(&mut self, partner: &DomainKey, web: HttpPartner) -> Result<(), CommandError> {
        web.state().validate().map_err(CommandError::Refused)?;
        // The certificate alone identifies an HTTP partner.
        for (key, other) in &self.relationships {
            if key != partner && other.web.as_ref().is_some_and(|known| known.fingerprint == web.fingerprint) {
                let text = format!("partner '{}' already has this certificate", other.name);
                return Err(CommandError::refused(Code::Malformed, text));
            }
        }

        let relationship = self.relationship_mut(partner)?;
        // The partner still has to be told about the zones that it has lost.
        let unshared = relationship.web.take().map(|known| known.unshared).unwrap_or_default();
        relationship.web = Some(HttpPartner { unshared, ..web });
        Ok(())
    }

    /// Removes a partner. Access and unused shared zones do not block this: both result from the partnership itself.
    ///
    /// # Errors
    /// While one side has registered or uses a zone of the other.
    pub fn end_partnership(&mut self, partner: &DomainKey, uses: &dyn ContractLookup) -> Result<(), CommandError> {
        let relationship = self.relationship_mut(partner)?;
        let mut obstacles = relationship.all_obstacles(partner, uses);
        obstacles.retain(|obstacle| matches!(obstacle, Obstacle::Contract { .. } | Obstacle::Registration { .. }));
        check_unblocked(format!("cannot remove partner {}", relationship.name), obstacles)?;
        self.drop_relationship(partner);
        Ok(())
    }

    /// Deletes a relationship in any state.
    pub fn drop_relationship(&mut self, partner: &DomainKey) {
        if let Some(relationship) = self.relationships.remove(partner) {
            self.next_run = self.next_run.max(relationship.ours.number.starts.saturating_add(1));
        }
    }

    /// Returns everything that blocks the removal of a partner, in the order in which it must be removed.
    ///
    /// # Errors
    /// When there is no such partner.
    pub fn removal_blockers(
        &self,
        partner: &DomainKey,
        uses: &dyn ContractLookup,
    ) -> Result<Vec<Obstacle>, CommandError> {
        let relationship = self.relationships.get(partner).ok_or_else(no_partner)?;
        let mut plan = relationship.all_obstacles(partner, uses);
        plan.push(Obstacle::Partner { partner: relationship.name.clone() });
        Ok(plan)
    }

    /// Ends a partnership despite obstacles, and reports the end in all further statements to the partner.
    ///
    /// # Errors
    /// When there is no such partner.
    pub fn force_local(&mut self, partner: &DomainKey) -> Result<(), CommandError> {
        let relationship = self.relationship_mut(partner)?;
        relationship.set_shares_all(None);
        relationship.update_statement(|ours| {
            ours.registers = None;
            ours.admits = None;
            ours.is_gone = true;
            ours.wants.clear();
            ours.shares.clear();
            ours.grants.clear();
        });
        Ok(())
    }

    // -- zones of both sides ----------------------------------------------------------------------------

    /// Shares a zone with a partner. Repeating it changes nothing.
    ///
    /// # Errors
    /// When there is no such zone.
    pub fn share(&mut self, zone: &ZoneId, partner: &DomainKey) -> Result<(), CommandError> {
        let info = self.find_zone(zone)?.info.clone();
        let relationship = self.relationship_mut(partner)?;
        relationship.update_statement(|ours| {
            ours.shares.insert(zone.clone(), info);
        });
        relationship.set_origin(zone, Origin::Operator);
        Ok(())
    }

    /// Stops sharing a zone with a partner.
    ///
    /// # Errors
    /// When the zone is not shared with the partner by name, or while the zone is granted to the partner.
    pub fn unshare(
        &mut self,
        zone: &ZoneId,
        partner: &DomainKey,
        uses: &dyn ContractLookup,
    ) -> Result<(), CommandError> {
        let relationship = self.relationship_mut(partner)?;
        if !relationship.is_shared(zone) {
            let text = format!("zone {zone} is not shared with {}", relationship.name);
            return Err(CommandError::refused(Code::NotFound, text));
        }

        match relationship.ours.federation_zones.get(zone) {
            // Only the share by name ends. The partner keeps the zone as a member of a federation.
            Some(Origin::Operator | Origin::OwnQuota) => {
                relationship.set_origin(zone, Origin::Federation);
                return Ok(());
            }
            Some(Origin::Federation) => {
                let text = format!(
                    "{} can use zone {zone} as a member of a federation: to stop sharing the zone with that federation, run \
                     `tombolo zone unshare {zone} --federation NAME`",
                    relationship.name
                );
                return Err(CommandError::refused(Code::Closed, text));
            }
            None => {}
        }

        if relationship.is_granted(zone) {
            let obstacles = relationship.zone_obstacles(partner, Side::Theirs, zone, uses);
            return check_unblocked(format!("cannot unshare zone {zone} from {}", relationship.name), obstacles);
        }
        relationship.update_statement(|ours| {
            ours.shares.remove(zone);
        });
        Ok(())
    }

    /// Stops sharing all zones with a partner, including future zones.
    ///
    /// The partner keeps the zones that it has as a member of a federation.
    ///
    /// # Errors
    /// While any of the other zones is granted to the partner. The granted zones stay shared, but the rest are
    /// unshared.
    pub fn unshare_all(&mut self, partner: &DomainKey, uses: &dyn ContractLookup) -> Result<(), CommandError> {
        let relationship = self.relationship_mut(partner)?;
        let federation_zones = relationship.ours.federation_zones.clone();
        for zone in federation_zones.keys() {
            relationship.set_origin(zone, Origin::Federation);
        }

        let granted: Vec<ZoneId> = relationship
            .shared()
            .filter(|zone| relationship.is_granted(zone) && !federation_zones.contains_key(zone))
            .cloned()
            .collect();
        let obstacles =
            granted.iter().flat_map(|zone| relationship.zone_obstacles(partner, Side::Theirs, zone, uses)).collect();

        relationship.set_shares_all(None);
        relationship.update_statement(|ours| {
            ours.shares.retain(|zone, _| granted.contains(zone) || federation_zones.contains_key(zone))
        });
        check_unblocked(
            format!(
                "{} still uses some zones, so those remain shared; only the unused ones were unshared",
                relationship.name
            ),
            obstacles,
        )
    }

    /// Requests one of a partner's zones.
    ///
    /// # Errors
    /// When this domain has no access to the partner's zones, the partner does not share this zone, or the zone is
    /// already requested.
    pub fn register_zone(
        &mut self,
        zone: &ZoneId,
        partner: &DomainKey,
        request: ZoneRequestNumber,
    ) -> Result<(), CommandError> {
        let relationship = self.relationship_mut(partner)?;
        if relationship.federation(Role::Borrower) != Phase::Registered {
            let text = format!(
                "this domain has no access to the zones of {}: register with that partner first, using \
                 `tombolo partner register`",
                relationship.name
            );
            return Err(CommandError::refused(Code::NotShared, text));
        }
        if relationship.offered().all(|(offered, _)| offered != zone) {
            let text = format!("zone {zone} is not shared by {}", relationship.name);
            return Err(CommandError::refused(Code::NotFound, text));
        }
        if let Phase::Registering | Phase::Registered = relationship.registration(Role::Borrower, zone) {
            let text = format!("zone {zone} of {} is already registered", relationship.name);
            return Err(CommandError::refused(Code::Malformed, text));
        }

        relationship.given_back.remove(zone);
        relationship.update_statement(|ours| {
            ours.wants.insert(zone.clone(), request);
        });
        Ok(())
    }

    /// Gives up one of a partner's zones.
    ///
    /// # Errors
    /// When the zone is not registered, or while this domain has contracts in it.
    pub fn deregister_zone(
        &mut self,
        zone: &ZoneId,
        partner: &DomainKey,
        uses: &dyn ContractLookup,
    ) -> Result<(), CommandError> {
        let relationship = self.relationship_mut(partner)?;
        let Some(&wanted) = relationship.ours.wants.get(zone) else {
            let text = format!("zone {zone} of {} is not registered", relationship.name);
            return Err(CommandError::refused(Code::NotFound, text));
        };
        let obstacles = relationship.contract_obstacles(partner, Side::Ours, zone, uses);
        check_unblocked(format!("cannot deregister zone {zone} of {}", relationship.name), obstacles)?;

        relationship.given_back.insert(zone.clone(), wanted);
        relationship.update_statement(|ours| {
            ours.wants.remove(zone);
        });
        Ok(())
    }

    /// Returns a relationship, to change it.
    ///
    /// # Errors
    /// When there is no such partner.
    pub fn relationship_mut(&mut self, partner: &DomainKey) -> Result<&mut Relationship, CommandError> {
        self.relationships.get_mut(partner).ok_or_else(no_partner)
    }
}

impl Relationship {
    /// Returns whether the partner may use a zone of this domain.
    fn is_granted(&self, zone: &ZoneId) -> bool {
        matches!(self.ours.grants.get(zone), Some(ZoneResponse::Granted { .. }))
    }

    /// Returns the partner's zones that this domain requests, or has given up without the partner's confirmation.
    fn requested_zones(&self) -> BTreeSet<ZoneId> {
        let mut zones = BTreeSet::new();
        // A refused request leaves nothing to give back.
        for zone in self.ours.wants.keys() {
            if !matches!(self.registration(Role::Borrower, zone), Phase::Refused(_)) {
                zones.insert(zone.clone());
            }
        }

        // Neither does a grant that this domain never requested, so only count the grants that answer a returned
        // request.
        for (zone, returned) in &self.given_back {
            let response = self.partner_statement().and_then(|theirs| theirs.grants.get(zone));
            if matches!(response, Some(ZoneResponse::Granted { request, .. }) if request == returned) {
                zones.insert(zone.clone());
            }
        }
        zones
    }

    /// Returns the obstacle that the side `by` has registered a zone.
    fn registration_obstacle(&self, by: Side, zone: &ZoneId) -> Obstacle {
        let is_over = by == Side::Ours && !self.ours.wants.contains_key(zone);
        Obstacle::Registration { by, partner: self.name.clone(), zone: zone.clone(), is_over }
    }

    /// Returns an obstacle for each contract that the side `by` has in a zone.
    fn contract_obstacles(
        &self,
        partner: &DomainKey,
        by: Side,
        zone: &ZoneId,
        uses: &dyn ContractLookup,
    ) -> Vec<Obstacle> {
        uses.contracts(partner, by, zone)
            .into_iter()
            .map(|contract| Obstacle::Contract { by, partner: self.name.clone(), zone: zone.clone(), contract })
            .collect()
    }

    /// Returns the obstacles in a zone that the side `by` has registered: its contracts, and then the registration
    /// itself.
    fn zone_obstacles(&self, partner: &DomainKey, by: Side, zone: &ZoneId, uses: &dyn ContractLookup) -> Vec<Obstacle> {
        let mut obstacles = self.contract_obstacles(partner, by, zone, uses);
        obstacles.push(self.registration_obstacle(by, zone));
        obstacles
    }

    /// Returns everything that exists between the two domains, in the order in which it must be removed.
    fn all_obstacles(&self, partner: &DomainKey, uses: &dyn ContractLookup) -> Vec<Obstacle> {
        // The set sorts the obstacles by their variant, which is the order of removal.
        let mut obstacles: BTreeSet<Obstacle> = BTreeSet::new();
        for zone in self.requested_zones() {
            obstacles.extend(self.zone_obstacles(partner, Side::Ours, &zone, uses));
        }
        for zone in self.ours.grants.keys().filter(|zone| self.is_granted(zone)) {
            obstacles.extend(self.zone_obstacles(partner, Side::Theirs, zone, uses));
        }

        if self.federation(Role::Borrower) != Phase::Planned {
            let is_over = self.ours.registers.is_none();
            obstacles.insert(Obstacle::Federation { by: Side::Ours, partner: self.name.clone(), is_over });
        }
        if self.federation(Role::Provider) != Phase::Planned {
            obstacles.insert(Obstacle::Federation { by: Side::Theirs, partner: self.name.clone(), is_over: false });
        }
        obstacles.into_iter().collect()
    }
}

fn no_partner() -> CommandError {
    CommandError::refused(Code::NotFound, "there is no such partner")
}

/// Refuses a command if there are any obstacles. `what` describes the failure, as in "cannot delete zone z".
fn check_unblocked(what: String, obstacles: Vec<Obstacle>) -> Result<(), CommandError> {
    if obstacles.is_empty() { Ok(()) } else { Err(CommandError::Blocked { what, obstacles }) }
}
