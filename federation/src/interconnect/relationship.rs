//! Relationships: the statements that two domains have made to each other, and the state that follows from both.
//!
//! A statement's number has two parts: a *run*, and a count of the changes within that run. A partner ignores a
//! statement that is no newer than the last one it has received, so a relationship starts a higher run whenever it can't
//! continue its count, for example after another supernode has taken it over.

use std::collections::BTreeMap;

use kernel::{DomainKey, NodeId};
use rear_proto::{
    Epoch,
    flavour::Party,
    operator::{
        Description, Federator, Introductions, Quota, RelationshipState, Statement, ZoneGrant, ZoneId, ZoneInfo,
        ZoneRequestNumber, ZoneResponse,
    },
};
use serde::{Deserialize, Serialize};

use super::{
    CommandError,
    http_partner::{HttpMessage, HttpPartner},
};

/// The phase of a registration, either for access to a domain's zones or for one zone. Both sides must agree on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Phase {
    /// Not requested.
    Planned,
    /// Requested, but not confirmed by the other side.
    Registering,
    /// Confirmed by both sides.
    Registered,
    /// Given up, but the provider has not confirmed that yet, or the borrower still has contracts.
    Deregistering,
    /// Refused by the other side, with the reason.
    Refused(String),
}

impl Phase {
    /// Returns the phase's name, as in JSON.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Planned => "Planned",
            Self::Registering => "Registering",
            Self::Registered => "Registered",
            Self::Deregistering => "Deregistering",
            Self::Refused(_) => "Refused",
        }
    }
}

/// A domain's role towards its partner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The domain uses zones that the partner shares.
    Borrower,
    /// The domain shares zones with the partner.
    Provider,
}

/// The result of receiving a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatementOutcome {
    /// The statement has replaced the previous one.
    New,
    /// The statement was ignored, because it is no newer than the known one.
    Old,
}

/// How to reach a planned partner, with the secret that its operator has passed on.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartnerContact {
    /// One of the partner's supernodes.
    pub at: Party,
    /// The partner's secret, or zeroes for a request that the partner's operator must approve.
    pub secret: [u8; 16],
    /// The message for the operator who must approve the request.
    pub message: String,
}

impl std::fmt::Debug for PartnerContact {
    /// Leaves out the secret, which must not be logged.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dial").field("at", &self.at).finish_non_exhaustive()
    }
}

/// A relationship: the state between this domain and one partner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relationship {
    /// Local name of the partner.
    pub(super) name: String,
    /// This domain's statement.
    pub(super) ours: Statement,
    /// The number of the last of this domain's statements that the partner has received.
    pub(super) acknowledged: Option<Epoch>,
    /// The partner's last statement.
    pub(super) theirs: Option<Statement>,
    /// The partner's quotas by zone; without an entry, the partner may use the whole zone.
    pub(super) quotas: BTreeMap<ZoneId, Quota>,
    /// Requests for zones that this domain has given up, until the partner no longer reports them as granted.
    pub(super) given_back: BTreeMap<ZoneId, ZoneRequestNumber>,
    /// How to reach the partner, until the two domains have connected.
    pub(super) dial: Option<PartnerContact>,
    /// How to reach the partner, if it speaks HTTP.
    pub(crate) web: Option<HttpPartner>,
    /// The partner's name as the operator's script has written it, if that differs from `name`.
    pub(crate) written_name: Option<String>,
    /// The partner's description in the operator's script.
    pub(crate) planned_description: Option<Box<Description>>,
    /// What an HTTP partner has said about itself, until that is a complete description.
    pub(super) partial_description: Option<Box<Description>>,
    /// Whether the partner has taken back everything that it had lent to this domain.
    pub(super) has_ended_loan: bool,
}

impl Relationship {
    /// Creates an empty relationship. `run` must be higher each time another supernode takes over the relationship.
    pub(super) fn new(name: String, run: u32, federator: Option<Federator>) -> Self {
        let ours = Statement { number: Epoch { starts: run, changes: 0 }, federator, ..Statement::default() };
        Self {
            name,
            ours,
            acknowledged: None,
            theirs: None,
            quotas: BTreeMap::new(),
            given_back: BTreeMap::new(),
            dial: None,
            web: None,
            written_name: None,
            planned_description: None,
            partial_description: None,
            has_ended_loan: false,
        }
    }

    /// Returns the partner's name as it was written when it was planned, with capitals and underscores.
    pub fn written_name(&self) -> &str {
        self.written_name.as_deref().unwrap_or(&self.name)
    }

    pub(crate) fn rename(&mut self, name: String) {
        self.name = name;
        self.written_name = None;
    }

    /// Returns the partner's local name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the relationship in the form that the domain's other supernodes receive.
    pub fn replica(&self, partner: DomainKey) -> RelationshipState {
        let Self { name, ours, theirs, quotas, web, partial_description, has_ended_loan, .. } = self.clone();
        let web = web.as_ref().map(HttpPartner::state);
        RelationshipState { partner, name, ours, theirs, quotas, web, partial_description, has_ended_loan }
    }

    /// Continues the relationship of another supernode. The statement gets a new run number, and its grants name `supernode`.
    pub fn from_replica(relationship: RelationshipState, run: u32, supernode: NodeId) -> Self {
        let RelationshipState { partner: _, name, mut ours, theirs, quotas, web, partial_description, has_ended_loan } =
            relationship;
        let run = run.max(ours.number.starts.saturating_add(1));
        ours.number = Epoch { starts: run, changes: 0 };
        for response in ours.grants.values_mut() {
            if let ZoneResponse::Granted { grant, .. } = response {
                grant.supernode = supernode;
                grant.epoch = u64::from(run);
            }
        }
        let web = web.map(HttpPartner::from);
        Self { ours, theirs, quotas, web, partial_description, has_ended_loan, ..Self::new(name, run, None) }
    }

    /// Returns this domain's statement, unless the partner has received it.
    pub fn pending_statement(&self) -> Option<&Statement> {
        if self.acknowledged == Some(self.ours.number) { None } else { Some(&self.ours) }
    }

    /// Returns whether either domain has registered with the other. Until then the partner is only planned, and must
    /// not be contacted.
    pub const fn has_begun(&self) -> bool {
        self.ours.registers.is_some() || self.theirs.is_some()
    }

    /// Returns the number of the partner's last statement.
    pub fn partner_epoch(&self) -> Option<Epoch> {
        self.theirs.as_ref().map(|theirs| theirs.number)
    }

    /// Handles the partner's report of the last statement that it has received from this domain.
    ///
    /// If the partner reports an older statement than it had acknowledged, the partner has lost state, and gets the
    /// current statement again. If it reports a newer statement than this domain remembers, this domain has lost state.
    /// Its statement then gets a new run number, because the partner would ignore an older number.
    ///
    /// `run` is the run number that a relationship would get if it were created now.
    pub fn handle_receipt(&mut self, number: Option<Epoch>, run: u32) {
        match number {
            Some(number) if number > self.ours.number => {
                self.acknowledged = None;
                // Run numbers are times, so ignore a report of a run that would have started in the future.
                if number.starts <= run {
                    self.ours.number = Epoch { starts: run.max(number.starts.saturating_add(1)), changes: 0 };
                }
            }
            Some(_) | None => self.acknowledged = number,
        }
    }

    /// Handles the partner's report that it has ended the partnership, by withdrawing this domain's requests.
    ///
    /// Returns `false` if the end was already known, or if the partner has never sent a statement.
    pub fn handle_leave(&mut self) -> bool {
        let Some(theirs) = &mut self.theirs else { return false };
        if theirs.is_gone {
            return false;
        }

        theirs.is_gone = true;
        self.update_statement(|ours| {
            ours.registers = None;
            ours.wants.clear();
        });
        true
    }

    /// Returns whether the partner has ended the partnership.
    pub fn has_left(&self) -> bool {
        self.theirs.as_ref().is_some_and(|theirs| theirs.is_gone)
    }

    /// Returns how to reach the partner, if it speaks HTTP.
    pub const fn web(&self) -> Option<&HttpPartner> {
        self.web.as_ref()
    }

    /// Returns this domain's statement.
    pub const fn statement(&self) -> &Statement {
        &self.ours
    }

    /// Returns the partner's last statement.
    pub const fn theirs(&self) -> Option<&Statement> {
        self.theirs.as_ref()
    }

    /// Applies one message of an HTTP partner, which sends changes instead of whole statements.
    ///
    /// # Errors
    /// When the partner names more zones than a domain may have.
    pub fn apply_http_message(&mut self, message: HttpMessage) -> Result<(), CommandError> {
        let before = self.description().unwrap_or_default();
        // The partner's first message starts from an empty statement.
        let theirs = self.theirs.get_or_insert_default();
        if let HttpMessage::Description(description) = &message {
            let description = description.clone().or(before);
            theirs.federator = description.whole();
            self.partial_description = if theirs.federator.is_some() { None } else { Some(Box::new(description)) };
        }
        message.apply(theirs)
    }

    /// Returns how to reach the partner, if the two domains have not connected yet.
    pub const fn dial(&self) -> Option<&PartnerContact> {
        self.dial.as_ref()
    }

    /// Returns the partner's quotas, for zones with a quota.
    pub const fn quotas(&self) -> &BTreeMap<ZoneId, Quota> {
        &self.quotas
    }

    /// Returns the partner's quota in a zone.
    pub fn quota(&self, zone: &ZoneId) -> Quota {
        self.quotas.get(zone).cloned().unwrap_or_else(Quota::whole)
    }

    /// Sets the partner's quota in a zone. If the zone is granted, the grant shows the new quota too.
    pub fn set_quota(&mut self, zone: &ZoneId, quota: Quota) {
        self.quotas.insert(zone.clone(), quota.clone());
        self.update_statement(|ours| {
            if let Some(ZoneResponse::Granted { grant, .. }) = ours.grants.get_mut(zone) {
                grant.quota = quota;
            }
        });
    }

    /// Returns this domain's zones that are shared with the partner.
    pub fn shared(&self) -> impl Iterator<Item = &ZoneId> {
        self.ours.shares.keys()
    }

    /// Returns whether this domain shares one of its zones with the partner.
    pub(crate) fn is_shared(&self, zone: &ZoneId) -> bool {
        self.ours.shares.contains_key(zone)
    }

    /// Returns the number of the borrower's request for a zone, or for access if `zone` is `None`.
    ///
    /// `role` is the role of this domain.
    pub fn request(&self, role: Role, zone: Option<&ZoneId>) -> Option<ZoneRequestNumber> {
        let statement = match role {
            Role::Borrower => Some(&self.ours),
            Role::Provider => self.theirs.as_ref(),
        };
        match zone {
            Some(zone) => statement?.wants.get(zone).copied(),
            None => statement?.registers,
        }
    }

    /// Returns the partner's statement, unless the partner has left.
    pub fn partner_statement(&self) -> Option<&Statement> {
        self.theirs.as_ref().filter(|theirs| !theirs.is_gone)
    }

    /// Replaces the introductions in this domain's statement.
    pub fn set_introductions(&mut self, introductions: Introductions) {
        self.update_statement(|ours| ours.introductions = introductions);
    }

    /// Returns the quota for each zone if this domain shares all its zones with the partner, including future zones.
    pub fn shares_all(&self) -> Option<Quota> {
        self.ours.shares_all.clone()
    }

    /// Starts or stops sharing future zones with the partner. The zones that are already shared stay shared.
    pub fn set_shares_all(&mut self, quota: Option<&Quota>) {
        self.update_statement(|ours| ours.shares_all = quota.cloned());
    }

    /// Returns the partner's description, which may be incomplete.
    pub fn description(&self) -> Option<Description> {
        self.federator().map(Description::from).or_else(|| self.partial_description.as_deref().cloned())
    }

    /// Returns the description with which the operator has planned the partner.
    pub fn planned_description(&self) -> Option<&Description> {
        self.planned_description.as_deref()
    }

    /// Returns the partner's description, if it is complete.
    pub fn federator(&self) -> Option<&Federator> {
        self.theirs.as_ref()?.federator.as_ref()
    }

    /// Changes this domain's statement, and gives the statement a new number if it differs from before.
    pub(super) fn update_statement(&mut self, change: impl FnOnce(&mut Statement)) {
        let before = self.ours.clone();
        change(&mut self.ours);
        if self.ours != before {
            self.ours.number.changes += 1;
        }

        // An HTTP partner gets changes instead of whole statements, so remember which zones it has lost.
        if let Some(web) = &mut self.web {
            web.unshared.extend(before.shares.into_keys());
            web.unshared.retain(|zone| !self.ours.shares.contains_key(zone));
        }
    }

    /// Handles the partner's acknowledgement of the statement with this number.
    pub fn acknowledged(&mut self, number: Epoch) {
        // Ignore a number that was never used. Otherwise, a later statement with that number would count as received.
        if number <= self.ours.number {
            self.acknowledged = self.acknowledged.max(Some(number));
        }
        if number == self.ours.number
            && let Some(web) = &mut self.web
        {
            web.unshared.clear();
        }
    }

    /// Applies the partner's statement, and answers the requests in it.
    ///
    /// `decide` returns the grant for a zone that the partner requests, or the reason for a refusal. `is_used` returns
    /// whether the partner still runs something in a zone.
    pub fn apply_statement(
        &mut self,
        statement: Statement,
        decide: impl Fn(&ZoneId) -> Result<ZoneGrant, String>,
        is_used: impl Fn(&ZoneId) -> bool,
    ) -> StatementOutcome {
        if let Some(known) = &self.theirs {
            if statement.number <= known.number {
                return StatementOutcome::Old;
            }
            if known.number.starts < statement.number.starts {
                // The partner has restarted its numbering, and may have lost the statements that it had received.
                self.acknowledged = None;
            }
        }

        self.theirs = Some(statement);
        self.answer_requests(decide, is_used);
        StatementOutcome::New
    }

    /// Answers the partner's requests, each of which is granted or refused once.
    ///
    /// A grant that the partner has given up is withdrawn as soon as nothing runs in its zone. The arguments are those
    /// of [`Self::apply_statement`].
    pub fn answer_requests(
        &mut self,
        decide: impl Fn(&ZoneId) -> Result<ZoneGrant, String>,
        is_used: impl Fn(&ZoneId) -> bool,
    ) {
        let Some(theirs) = self.theirs.clone() else { return };
        self.update_statement(|ours| {
            // Drop the responses to withdrawn requests. A grant stays until its last contract has ended, which is safe
            // because nothing new can start in the zone without a request.
            ours.grants.retain(|zone, response| match response {
                ZoneResponse::Granted { .. } => open_request(&theirs, zone).is_some() || is_used(zone),
                ZoneResponse::Refused { request, .. } => open_request(&theirs, zone) == Some(*request),
            });

            let access_request = if theirs.is_gone || ours.is_gone { None } else { theirs.registers };
            if access_request.is_none() {
                // The partner's access only ends after all of its grants have ended.
                let has_grants = ours.grants.values().any(|response| matches!(response, ZoneResponse::Granted { .. }));
                if !has_grants {
                    ours.admits = None;
                }
                return;
            }
            ours.admits = access_request;

            for (zone, request) in &theirs.wants {
                let response = match ours.grants.get(zone) {
                    // If the partner has withdrawn a request and then made a new one for the zone, the grant continues.
                    Some(ZoneResponse::Granted { grant, .. }) => {
                        ZoneResponse::Granted { request: *request, grant: grant.clone() }
                    }
                    Some(ZoneResponse::Refused { request: refused, .. }) if refused == request => continue,
                    Some(ZoneResponse::Refused { .. }) | None if !ours.shares.contains_key(zone) => {
                        ZoneResponse::Refused { request: *request, why: format!("zone {zone} is not shared with you") }
                    }
                    Some(ZoneResponse::Refused { .. }) | None => match decide(zone) {
                        Ok(grant) => ZoneResponse::Granted { request: *request, grant: Box::new(grant) },
                        Err(why) => ZoneResponse::Refused { request: *request, why },
                    },
                };
                ours.grants.insert(zone.clone(), response);
            }
        });
    }

    /// Returns the phase of the borrower's access to the provider's zones. `role` is the role of this domain.
    pub fn federation(&self, role: Role) -> Phase {
        let theirs = self.partner_statement();
        match role {
            Role::Borrower => access_phase(self.ours.registers, theirs.and_then(|theirs| theirs.admits)),
            Role::Provider => access_phase(theirs.and_then(|theirs| theirs.registers), self.ours.admits),
        }
    }

    /// Returns the phase of a zone's registration.
    ///
    /// `role` is the role of this domain, so the zone is the partner's for `Borrower`, and this domain's for
    /// `Provider`.
    pub fn registration(&self, role: Role, zone: &ZoneId) -> Phase {
        let (borrower, provider) = match role {
            Role::Borrower => (Some(&self.ours), self.theirs.as_ref()),
            Role::Provider => (self.partner_statement(), Some(&self.ours)),
        };
        let wanted = borrower.and_then(|statement| statement.wants.get(zone));
        let response = provider.and_then(|statement| statement.grants.get(zone));
        match (wanted, response) {
            (Some(wanted), Some(ZoneResponse::Refused { request, why })) if wanted == request => {
                Phase::Refused(why.clone())
            }
            (Some(wanted), Some(ZoneResponse::Granted { request, .. })) if wanted == request => Phase::Registered,
            (Some(_), _) => Phase::Registering,
            (None, Some(ZoneResponse::Granted { .. })) => Phase::Deregistering,
            (None, _) => Phase::Planned,
        }
    }

    /// Returns the zones that the partner shares with this domain.
    pub fn offered(&self) -> impl Iterator<Item = (&ZoneId, &ZoneInfo)> {
        self.partner_statement().into_iter().flat_map(|theirs| &theirs.shares)
    }

    /// Returns the partner's grant for one of its zones, if the grant answers this domain's current request.
    pub fn granted(&self, zone: &ZoneId) -> Option<&ZoneGrant> {
        let wanted = self.ours.wants.get(zone)?;
        match self.theirs.as_ref()?.grants.get(zone)? {
            ZoneResponse::Granted { request, grant } if wanted == request => Some(grant),
            ZoneResponse::Granted { .. } | ZoneResponse::Refused { .. } => None,
        }
    }

    /// Returns whether the partner sees a zone's flavours: this domain shares the zone, and the partner has registered
    /// it.
    pub fn is_visible(&self, zone: &ZoneId) -> bool {
        self.is_shared(zone) && self.registration(Role::Provider, zone) == Phase::Registered
    }
}

/// Returns a borrower's request for a zone. The request doesn't count if the borrower has given up its access or left.
fn open_request(borrower: &Statement, zone: &ZoneId) -> Option<ZoneRequestNumber> {
    if borrower.registers.is_none() || borrower.is_gone {
        return None;
    }
    borrower.wants.get(zone).copied()
}

/// Returns the phase of a borrower's access, from its request and the request that the provider has accepted.
fn access_phase(wanted: Option<ZoneRequestNumber>, accepted: Option<ZoneRequestNumber>) -> Phase {
    match (wanted, accepted) {
        (Some(wanted), Some(accepted)) if wanted == accepted => Phase::Registered,
        (Some(_), _) => Phase::Registering,
        (None, Some(_)) => Phase::Deregistering,
        (None, None) => Phase::Planned,
    }
}
