//! Partner links: the statements of two domains to each other, and the state that follows from both.

use std::collections::BTreeMap;

use kernel::{DomainKey, NodeId};
use rear_proto::{
    Epoch, Extensions,
    extensions::{
        Extended as _,
        statement::{FOLLOWS, FOR_FEDERATIONS, LOAN_ENDED, REGISTERED_FOR_FEDERATIONS, SHARES_ALL},
    },
    flavour::Party,
    operator::{
        Description, Federator, PartnerLinkState, Quota, Statement, ZoneGrant, ZoneId, ZoneInfo, ZoneRequestNumber,
        ZoneResponse,
    },
};
use serde::{Deserialize, Serialize};

use super::{
    CommandError,
    http_partner::{HttpMessage, HttpPartner, described},
};

/// The phase of something that both sides must agree on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Phase {
    /// Not requested.
    Planned,
    /// Requested, but not confirmed by the other side.
    Registering,
    /// Confirmed by both sides.
    Registered,
    /// Given up, but the other side has not confirmed it, or still runs something there.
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
    Consumer,
    /// The domain shares zones with the partner.
    Provider,
}

/// The result of receiving a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatementOutcome {
    /// It replaced the previous statement.
    New,
    /// It was no newer than the known one.
    Old,
}

/// How to reach a planned partner, with the secret that its operator has passed on.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartnerContact {
    /// One of its supernodes.
    pub at: Party,
    /// The secret; zeroes for a request that the partner's operator must approve.
    pub secret: [u8; 16],
    /// The message for that operator.
    pub message: String,
}

impl std::fmt::Debug for PartnerContact {
    /// Leaves out the secret, which must not be logged.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dial").field("at", &self.at).finish_non_exhaustive()
    }
}

/// A partner link: the state between this domain and one partner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartnerLink {
    /// Local name of the partner.
    pub(super) name: String,
    /// This domain's statement.
    pub(super) ours: Statement,
    /// The last of this domain's statements that the partner has received.
    pub(super) acknowledged: Option<Epoch>,
    /// The partner's last statement.
    pub(super) theirs: Option<Statement>,
    /// The partner's quotas by zone; by default it may use the whole zone.
    pub(super) quotas: BTreeMap<ZoneId, Quota>,
    /// Requests for zones that this domain has given up, until the partner no longer reports them as granted.
    pub(super) given_back: BTreeMap<ZoneId, ZoneRequestNumber>,
    /// How to reach the partner, until the two domains have connected.
    pub(super) dial: Option<PartnerContact>,
    /// How to reach the partner, if it speaks HTTP.
    pub(crate) web: Option<HttpPartner>,
    /// The partner's name as its operator's script has written it, if that differs. Its record stores it separately.
    #[serde(skip)]
    pub(crate) written_name: Option<String>,
    /// The partner's description in that script. Its record stores it separately.
    #[serde(skip)]
    pub(crate) planned_description: Option<Box<Description>>,
}

/// The extensions of this domain's statement that concern zones. All others are introductions.
const ABOUT_ZONES: [u16; 5] = [
    SHARES_ALL.number(),
    FOR_FEDERATIONS.number(),
    REGISTERED_FOR_FEDERATIONS.number(),
    FOLLOWS.number(),
    LOAN_ENDED.number(),
];

impl PartnerLink {
    /// Creates an empty link. `run` must be higher each time another supernode takes over the link.
    pub(super) fn new(name: String, run: u32, federator: Option<Federator>) -> Self {
        let ours = Statement {
            number: Epoch { starts: run, changes: 0 },
            federator,
            registers: None,
            wants: BTreeMap::new(),
            admits: None,
            shares: BTreeMap::new(),
            grants: BTreeMap::new(),
            is_gone: false,
            extensions: Extensions::new(),
        };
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

    /// Returns the link in the form that the domain's other supernodes receive.
    pub fn replica(&self, partner: DomainKey) -> PartnerLinkState {
        let Self { name, mut ours, theirs, quotas, web, .. } = self.clone();
        if let Some(web) = web {
            web.replicate(&mut ours);
        }
        PartnerLinkState { partner, name, ours, theirs, quotas }
    }

    /// Continues the link of another supernode: the statement gets a new run number, and its grants name this supernode.
    pub fn from_replica(link: PartnerLinkState, run: u32, supernode: NodeId) -> Self {
        let PartnerLinkState { partner: _, name, mut ours, theirs, quotas } = link;
        let run = run.max(ours.number.starts.saturating_add(1));
        ours.number = Epoch { starts: run, changes: 0 };
        for response in ours.grants.values_mut() {
            if let ZoneResponse::Granted { grant, .. } = response {
                (grant.supernode, grant.epoch) = (supernode, u64::from(run));
            }
        }
        let web = HttpPartner::take_replicated(&mut ours);
        Self { ours, theirs, quotas, web, ..Self::new(name, run, None) }
    }

    /// Returns this domain's statement, unless the partner has received it.
    pub fn pending_statement(&self) -> Option<&Statement> {
        (self.acknowledged != Some(self.ours.number)).then_some(&self.ours)
    }

    /// Returns whether either domain has registered with the other: partners that are only planned must not be contacted.
    pub const fn has_begun(&self) -> bool {
        self.ours.registers.is_some() || self.theirs.is_some()
    }

    /// Returns the number of the partner's last statement.
    pub fn partner_epoch(&self) -> Option<Epoch> {
        self.theirs.as_ref().map(|theirs| theirs.number)
    }

    /// Handles the partner's report of the last statement that it has received from this domain.
    ///
    /// If the partner reports an older statement than it had acknowledged, it has lost state, and gets the current one
    /// again. If it reports a newer one than this domain remembers, this domain has lost state: its statement gets a
    /// new run number, since the partner would ignore an older one.
    pub fn handle_receipt(&mut self, number: Option<Epoch>, run: u32) {
        self.acknowledged = number.filter(|number| *number <= self.ours.number);
        // No run can have started later than now.
        if let Some(number) = number.filter(|number| *number > self.ours.number && number.starts <= run) {
            self.ours.number = Epoch { starts: run.max(number.starts.saturating_add(1)), changes: 0 };
        }
    }

    /// Handles the partner's report that it has ended the partnership: this domain withdraws its requests. Returns
    /// whether that is new.
    pub fn handle_leave(&mut self) -> bool {
        let Some(theirs) = self.theirs.as_mut().filter(|theirs| !theirs.is_gone) else { return false };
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
        message.apply(self.theirs.get_or_insert_with(|| Self::new(String::new(), 0, None).ours))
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

    /// Sets the partner's quota in a zone, and in an existing grant.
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

    /// Returns the number of the consumer's request for access or for a zone; `role` is this domain's.
    pub fn request(&self, role: Role, zone: Option<&ZoneId>) -> Option<ZoneRequestNumber> {
        let statement = match role {
            Role::Consumer => Some(&self.ours),
            Role::Provider => self.theirs.as_ref(),
        };
        match zone {
            Some(zone) => statement?.wants.get(zone).copied(),
            None => statement?.registers,
        }
    }

    /// Returns the partner's statement, unless the partner has left.
    pub fn partner_statement(&self) -> Option<&Statement> {
        self.theirs.as_ref().filter(|it| !it.is_gone)
    }

    /// Returns whether this domain's statement names exactly these introductions.
    pub fn has_introductions(&self, introductions: &Extensions) -> bool {
        self.ours.extensions.iter().filter(|(id, _)| !ABOUT_ZONES.contains(id)).eq(introductions)
    }

    /// Replaces the introductions in this domain's statement.
    pub fn set_introductions(&mut self, introductions: Extensions) {
        self.update_statement(|ours| {
            ours.extensions.retain(|id, _| ABOUT_ZONES.contains(id));
            ours.extensions.extend(introductions);
        });
    }

    /// Returns the quota for each zone, if this domain shares all of its zones with the partner, also later ones.
    pub fn shares_all(&self) -> Option<Quota> {
        self.ours.get(SHARES_ALL)
    }

    /// Sets or ends the sharing of all zones, also later ones. The zones that are shared now stay shared.
    pub fn set_shares_all(&mut self, quota: Option<&Quota>) {
        self.update_statement(|ours| match quota {
            Some(quota) => ours.set(SHARES_ALL, quota),
            None => ours.unset(SHARES_ALL),
        });
    }

    /// Returns the partner's description, which may be incomplete.
    pub fn description(&self) -> Option<Description> {
        described(self.theirs.as_ref()?)
    }

    /// Returns the description with which the operator has planned the partner.
    pub fn planned_description(&self) -> Option<&Description> {
        self.planned_description.as_deref()
    }

    /// Returns the partner's description, if it is complete.
    pub fn federator(&self) -> Option<&Federator> {
        self.theirs.as_ref()?.federator.as_ref()
    }

    /// Changes this domain's statement, and gives it a new number.
    pub(super) fn update_statement(&mut self, change: impl FnOnce(&mut Statement)) {
        let before = self.ours.clone();
        change(&mut self.ours);
        if self.ours != before {
            self.ours.number.changes += 1;
        }
        if let Some(web) = &mut self.web {
            web.unshared.extend(before.shares.into_keys());
            web.unshared.retain(|zone| !self.ours.shares.contains_key(zone));
        }
    }

    /// Handles the partner's acknowledgement of a statement. A number that was never used is ignored: otherwise a later
    /// statement with that number would count as received.
    pub fn acknowledged(&mut self, number: Epoch) {
        self.acknowledged = self.acknowledged.max(Some(number).filter(|number| *number <= self.ours.number));
        if let Some(web) = self.web.as_mut().filter(|_| number == self.ours.number) {
            web.unshared.clear();
        }
    }

    /// Applies the partner's statement. `decide` returns the grant for a zone that the partner requests; `is_used`
    /// returns whether the partner still runs something in a zone.
    pub fn apply_statement(
        &mut self,
        statement: Statement,
        decide: impl Fn(&ZoneId) -> Result<ZoneGrant, String>,
        is_used: impl Fn(&ZoneId) -> bool,
    ) -> StatementOutcome {
        if self.theirs.as_ref().is_some_and(|known| statement.number <= known.number) {
            return StatementOutcome::Old;
        }
        if self.theirs.as_ref().is_some_and(|known| known.number.starts < statement.number.starts) {
            // The partner has restarted its numbering, and may have lost the statements that it had received.
            self.acknowledged = None;
        }
        self.theirs = Some(statement);
        self.answer_requests(decide, is_used);
        StatementOutcome::New
    }

    /// Answers the partner's requests: each is granted or refused once. A grant that the partner has given up is
    /// withdrawn as soon as nothing runs there.
    pub fn answer_requests(
        &mut self,
        decide: impl Fn(&ZoneId) -> Result<ZoneGrant, String>,
        is_used: impl Fn(&ZoneId) -> bool,
    ) {
        let Some(theirs) = self.theirs.clone() else { return };
        self.update_statement(|ours| {
            let wants = |zone: &ZoneId| theirs.registers.and(theirs.wants.get(zone)).filter(|_| !theirs.is_gone);
            // Without a request nothing new can start, and the grant ends with the last contract.
            ours.grants.retain(|zone, response| match response {
                ZoneResponse::Granted { .. } => wants(zone).is_some() || is_used(zone),
                ZoneResponse::Refused { request, .. } => wants(zone) == Some(request),
            });
            let registers = theirs.registers.filter(|_| !theirs.is_gone && !ours.is_gone);
            let is_empty = ours.grants.values().all(|response| matches!(response, ZoneResponse::Refused { .. }));
            ours.admits = match (registers, ours.admits) {
                (Some(request), _) => Some(request),
                // Grants for zones end before the access does.
                (None, admitted) if !is_empty => admitted,
                (None, _) => None,
            };
            if registers.is_none() {
                return;
            }
            for (zone, request) in &theirs.wants {
                let response = match ours.grants.get(zone) {
                    // A new request for the same zone, after one that was withdrawn: the grant continues.
                    Some(ZoneResponse::Granted { grant, .. }) => {
                        ZoneResponse::Granted { request: *request, grant: grant.clone() }
                    }
                    Some(ZoneResponse::Refused { request: known, .. }) if known == request => continue,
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

    /// Returns the phase of the consumer's access to the provider's zones; `role` is this domain's.
    pub fn federation(&self, role: Role) -> Phase {
        let theirs = self.partner_statement();
        match role {
            Role::Consumer => phase(self.ours.registers, theirs.and_then(|it| it.admits)),
            Role::Provider => phase(theirs.and_then(|it| it.registers), self.ours.admits),
        }
    }

    /// Returns the phase of a zone's registration: a zone of the partner if this domain is the consumer, else one of
    /// this domain.
    pub fn registration(&self, role: Role, zone: &ZoneId) -> Phase {
        let theirs = self.theirs.as_ref();
        let (wanted, response) = match role {
            Role::Consumer => (self.ours.wants.get(zone), theirs.and_then(|it| it.grants.get(zone))),
            Role::Provider => (self.partner_statement().and_then(|it| it.wants.get(zone)), self.ours.grants.get(zone)),
        };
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
        self.theirs.iter().filter(|it| !it.is_gone).flat_map(|it| &it.shares)
    }

    /// Returns the partner's grant for one of its zones.
    pub fn granted(&self, zone: &ZoneId) -> Option<&ZoneGrant> {
        match (self.ours.wants.get(zone)?, self.theirs.as_ref()?.grants.get(zone)?) {
            (wanted, ZoneResponse::Granted { request, grant }) if wanted == request => Some(grant),
            _ => None,
        }
    }

    /// Returns whether the partner sees a zone's flavours: this domain shares the zone, and the partner has registered
    /// it.
    pub fn is_visible(&self, zone: &ZoneId) -> bool {
        self.ours.shares.contains_key(zone) && self.registration(Role::Provider, zone) == Phase::Registered
    }
}

fn phase(wanted: Option<ZoneRequestNumber>, accepted: Option<ZoneRequestNumber>) -> Phase {
    match (wanted, accepted) {
        (Some(wanted), Some(accepted)) if wanted == accepted => Phase::Registered,
        (Some(_), _) => Phase::Registering,
        (None, Some(_)) => Phase::Deregistering,
        (None, None) => Phase::Planned,
    }
}
